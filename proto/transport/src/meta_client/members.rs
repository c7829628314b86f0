//! The members of the metadata cluster, and which of them this process treats as the leader.

use super::config::MetaMember;
use super::level::LevelRefusal;
use super::seen::Seen;
use crate::cluster::KnownCluster;
use crate::grpc::Channel;
use crate::grpc::{ChannelError, GrpcConfig, channel, has_lost_its_runtime};
use crate::tls::TlsMaterial;
use parking_lot::Mutex;
use seamlog_wire::members::MemberAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::sync::watch;
use tonic::metadata::MetadataMap;

/// The gRPC metadata key under which a member sends the leader's name.
pub const LEADER_KEY: &str = "seam-leader";

/// The gRPC metadata key under which a member lists all members, as `name=host:port,...`.
pub const MEMBERS_KEY: &str = "seam-members";

/// One metad member and the channel to it.
pub(super) struct MemberChannel {
    pub name: String,
    pub addr: String,
    channel: Channel,
}

impl MemberChannel {
    fn new(
        name: &str,
        addr: &str,
        tls: &TlsMaterial,
        grpc: &GrpcConfig,
    ) -> Result<Arc<Self>, ChannelError> {
        let channel = channel(addr, name, tls, grpc)?;
        let name = name.to_owned();
        let addr = addr.to_owned();
        Ok(Arc::new(MemberChannel {
            name,
            addr,
            channel,
        }))
    }

    fn is(&self, member: &MemberAddr) -> bool {
        self.name == member.name && self.addr == member.addr
    }
}

/// All members. Fields and methods name a member by its index. An index can become outdated when a
/// member is removed, which costs a call one redirection.
pub(super) struct Members {
    /// The members in the settings, then the further ones that metad named last.
    all: Mutex<Vec<Arc<MemberChannel>>>,
    /// The number of members in the settings. They are never forgotten.
    configured: usize,
    tls: TlsMaterial,
    grpc: GrpcConfig,
    /// The presumed leader, or `None` if it is unknown.
    leader: watch::Sender<Option<usize>>,
    /// The last leader that failed, until a new one is known. Calls ask it last.
    failed: Mutex<Option<usize>>,
    /// The term and the name of the newest leader that a watch has named. Empty before the first.
    announced: Mutex<(u64, String)>,
    /// The newest point of metad's history that this process knows.
    pub seen: Seen,
    pub level: LevelRefusal,
    /// Answers [`MetaClient::watch_may_lag`](super::MetaClient::watch_may_lag).
    pub watch_may_lag: AtomicBool,
}

impl Members {
    /// Creates channels that connect on first use, with no leader known. Fails if `members` is
    /// empty, or has an invalid address or name.
    pub fn new(
        members: &[MetaMember],
        tls: &TlsMaterial,
        grpc: &GrpcConfig,
        cluster: KnownCluster,
    ) -> Result<Members, ChannelError> {
        if members.is_empty() {
            return Err(ChannelError::NoMembers);
        }
        let dial = |member: &MetaMember| MemberChannel::new(&member.name, &member.addr, tls, grpc);
        let all = members.iter().map(dial).collect::<Result<_, _>>()?;
        Ok(Members {
            all: Mutex::new(all),
            configured: members.len(),
            tls: tls.clone(),
            grpc: grpc.clone(),
            leader: watch::Sender::new(None),
            failed: Mutex::new(None),
            announced: Mutex::default(),
            level: LevelRefusal::default(),
            seen: Seen::new(cluster),
            watch_may_lag: AtomicBool::new(false),
        })
    }

    pub fn count(&self) -> usize {
        self.all.lock().len()
    }

    /// Returns the member at index `at`, modulo their number.
    pub fn get(&self, at: usize) -> Arc<MemberChannel> {
        let all = self.all.lock();
        all[at % all.len()].clone()
    }

    /// Returns the channel to the member at index `at`. Replaces one that has lost its runtime,
    /// because an application may use its client on one runtime after another.
    pub fn channel(&self, at: usize) -> Channel {
        let mut all = self.all.lock();
        let at = at % all.len();
        let member = &mut all[at];
        if has_lost_its_runtime(&member.channel) {
            *member = MemberChannel::new(&member.name, &member.addr, &self.tls, &self.grpc)
                .expect("the name and the address have given a channel before");
        }
        member.channel.clone()
    }

    pub fn leader(&self) -> Option<usize> {
        *self.leader.borrow()
    }

    pub fn failed(&self) -> Option<usize> {
        *self.failed.lock()
    }

    pub fn leader_name(&self) -> Option<String> {
        self.leader().map(|at| self.get(at).name.clone())
    }

    /// Returns a receiver that signals each change of the presumed leader.
    pub fn follow_leader(&self) -> watch::Receiver<Option<usize>> {
        self.leader.subscribe()
    }

    /// Records member `at` as the leader, and clears `failed`.
    pub fn set_leader(&self, at: usize) {
        *self.failed.lock() = None;
        self.leader
            .send_if_modified(|known| known.replace(at) != Some(at));
    }

    /// Takes `name` for the leader, if that is news and not from an earlier term. `from` is the
    /// member whose watch has named it. Ignores a name that no member has.
    pub fn note_announced(&self, term: u64, name: &str, from: usize) {
        let mut choices = self
            .leader()
            .into_iter()
            .chain([from])
            .chain(0..self.count());
        let Some(at) = choices.find(|at| self.get(*at).name == name) else {
            return;
        };
        let mut known = self.announced.lock();
        if term > known.0 || (term == known.0 && name != known.1) {
            *known = (term, name.to_owned());
            drop(known);
            *self.failed.lock() = None;
            self.leader.send_replace(Some(at));
        }
    }

    /// Waits until `changes` shows a leader that a watch has named too, and returns it. Skips the
    /// member `except`, at any of its addresses. Never returns in a process without a watch.
    pub async fn next_announced(
        &self,
        changes: &mut watch::Receiver<Option<usize>>,
        except: Option<usize>,
    ) -> usize {
        loop {
            changes.changed().await.expect("`self` keeps the sender");
            let Some(at) = self.leader() else { continue };
            let leader = self.get(at);
            let is_other = except.is_none_or(|except| self.get(except).name != leader.name);
            if is_other && self.announced.lock().1 == leader.name {
                return at;
            }
        }
    }

    /// If member `at` is the presumed leader, forgets that and remembers it as `failed`.
    pub fn forget_leader(&self, at: usize) {
        if self
            .leader
            .send_if_modified(|known| *known == Some(at) && known.take().is_some())
        {
            *self.failed.lock() = Some(at);
        }
    }

    /// Replaces the learned members with metad's `list`; those in the settings stay. Ignores a list
    /// that is empty or malformed.
    pub fn learn(&self, list: &str) {
        let Some(listed) = MemberAddr::parse_list(list) else {
            return;
        };
        let mut all = self.all.lock();
        let learned = all.split_off(self.configured).into_iter();
        all.extend(learned.filter(|known| listed.iter().any(|member| known.is(member))));
        for member in &listed {
            if !all.iter().any(|known| known.is(member)) {
                match MemberChannel::new(&member.name, &member.addr, &self.tls, &self.grpc) {
                    Ok(new) => all.push(new),
                    Err(why) => tracing::debug!(%why, "metad named an invalid member"),
                }
            }
        }
    }

    /// Learns the members that an answer's metadata lists, and returns the one that it names as the
    /// leader, if any. `from` is the member that answered; of a leader's addresses that one is
    /// preferred.
    pub fn named_in(&self, metadata: &MetadataMap, from: Option<usize>) -> Option<usize> {
        let text = |key| metadata.get(key)?.to_str().ok();
        self.learn(text(MEMBERS_KEY).unwrap_or_default());
        let name = text(LEADER_KEY)?;
        let all = self.all.lock();
        let is_leader = |at: &usize| all.get(*at).is_some_and(|member| member.name == name);
        from.into_iter().chain(0..all.len()).find(is_leader)
    }
}
