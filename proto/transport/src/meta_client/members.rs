//! The members of the metadata cluster, and which of them this process takes for the leader.

use super::config::MetaMember;
use super::seen::Seen;
use crate::grpc::Channel;
use crate::grpc::{ChannelError, GrpcConfig, channel};
use crate::tls::TlsMaterial;
use parking_lot::Mutex;
use tokio::sync::watch;
use tonic::metadata::MetadataMap;

/// The gRPC metadata key under which a member sends the leader's name.
pub const LEADER_KEY: &str = "seam-leader";

/// One metad member and the channel to it.
pub(super) struct MemberChannel {
    pub name: String,
    pub addr: String,
    pub channel: Channel,
}

/// All members. Fields and methods name a member by its index in the settings.
pub(super) struct Members {
    all: Vec<MemberChannel>,
    /// The presumed leader, or `None` if it is unknown.
    leader: watch::Sender<Option<usize>>,
    /// The last leader that failed, until a new one is known. Calls ask it last.
    failed: Mutex<Option<usize>>,
    /// How much of the members' history this process knows.
    pub seen: Seen,
}

impl Members {
    /// Creates channels that connect on first use, with no leader known. Fails if `members` is
    /// empty, or has an invalid address or name.
    pub fn new(
        members: &[MetaMember],
        tls: &TlsMaterial,
        grpc: &GrpcConfig,
    ) -> Result<Members, ChannelError> {
        if members.is_empty() {
            return Err(ChannelError::NoMembers);
        }
        let dial = |member: &MetaMember| {
            let channel = channel(&member.addr, &member.name, tls, grpc)?;
            Ok(MemberChannel {
                name: member.name.clone(),
                addr: member.addr.clone(),
                channel,
            })
        };
        let all = members.iter().map(dial).collect::<Result<_, _>>()?;
        Ok(Members {
            all,
            leader: watch::Sender::new(None),
            failed: Mutex::new(None),
            seen: Seen::default(),
        })
    }

    pub fn count(&self) -> usize {
        self.all.len()
    }

    /// Returns the member at index `at`, modulo their number.
    pub fn get(&self, at: usize) -> &MemberChannel {
        &self.all[at % self.all.len()]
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

    /// If member `at` is the presumed leader, forgets that and remembers it as `failed`.
    pub fn forget_leader(&self, at: usize) {
        if self
            .leader
            .send_if_modified(|known| *known == Some(at) && known.take().is_some())
        {
            *self.failed.lock() = Some(at);
        }
    }

    /// Returns the member that an answer's metadata names as the leader. `None` if it names nobody,
    /// or a member that the settings lack.
    pub fn named_in(&self, metadata: &MetadataMap) -> Option<usize> {
        let name = metadata.get(LEADER_KEY)?.to_str().ok()?;
        self.all.iter().position(|member| member.name == name)
    }
}
