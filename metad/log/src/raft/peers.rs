//! Connections to the other members, and what those members last said about themselves.
//!
//! A member may have several addresses: one in the local settings, one in the log, and one that it
//! named itself. Each gets a [`Contact`]. A Raft call takes the first at which its receiver
//! answered.

use super::greeting::Greeting;
use super::member_file::FolderIdentity;
use super::settings::RaftSettings;
use super::types::{Membership, RaftId, Types, Vote};
use openraft::RaftMetrics;
use openraft::type_config::alias::WatchReceiverOf;
use parking_lot::Mutex;
use seamlog_grpc::raft_client::RaftClient;
use seamlog_transport::cluster::KnownCluster;
use seamlog_transport::grpc::{Channel, ChannelError};
use seamlog_wire::members::{MAX_MEMBERS, MemberAddr};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use tokio::sync::watch;

/// Returns a channel to a member. The channel must connect on first use and reconnect by itself.
pub type Dialer = Arc<dyn Fn(&MemberAddr) -> Result<Channel, ChannelError> + Send + Sync>;

/// The size limit of one gRPC message between members.
pub const MESSAGE_BYTES: usize = 16 << 20;

/// One address of another member, with three separate connections to it.
pub struct Contact {
    pub member: MemberAddr,
    /// For votes and log entries.
    pub control: RaftClient<Channel>,
    /// For heartbeats, which must not queue behind entries.
    pub heartbeats: RaftClient<Channel>,
    /// For snapshots, which must not delay anything else.
    pub snapshots: RaftClient<Channel>,
    /// The round trip of the last answered greeting, or 0 before the first.
    pub round_trip_us: AtomicU64,
    /// The answer to the last greeting. `None` if there was none.
    pub answer: Mutex<Option<Greeting>>,
}

impl Contact {
    /// Creates the channels, without connecting yet. Fails if the name or address is invalid.
    pub fn new(member: &MemberAddr, dial: &Dialer) -> Result<Contact, ChannelError> {
        let client = || {
            dial(member).map(|channel| {
                RaftClient::new(channel)
                    .max_decoding_message_size(MESSAGE_BYTES)
                    .max_encoding_message_size(MESSAGE_BYTES)
            })
        };
        Ok(Contact {
            member: member.clone(),
            control: client()?,
            heartbeats: client()?,
            snapshots: client()?,
            round_trip_us: AtomicU64::new(0),
            answer: Mutex::new(None),
        })
    }

    fn reaches(&self, id: RaftId) -> bool {
        self.answer
            .lock()
            .as_ref()
            .is_some_and(|answer| answer.id == id)
    }
}

/// This member's identity, its connections to the others, and what it has learned from them.
pub struct Peers {
    pub cluster: KnownCluster,
    pub settings: RaftSettings,
    pub identity: Arc<FolderIdentity>,
    pub dial: Dialer,
    /// Set when another member's answer shows that this one must stop.
    pub reason_to_stop: OnceLock<String>,
    /// This member has lost entries that it had confirmed, so it neither makes nor answers Raft
    /// calls.
    pub went_back: AtomicBool,
    /// Set as soon as openraft runs.
    pub metrics: OnceLock<WatchReceiverOf<Types, RaftMetrics<Types>>>,
    /// The vote of the leader that this member follows, while that leader does not answer it.
    pub lost_leader: watch::Sender<Option<Vote>>,
    /// In order of preference.
    contacts: Mutex<Vec<Arc<Contact>>>,
    /// The last greeting from each of at most [`MAX_MEMBERS`] callers, by name.
    callers: Mutex<BTreeMap<String, Greeting>>,
}

impl Peers {
    /// Starts without contacts. [`Peers::update`] creates them.
    pub fn new(
        cluster: KnownCluster,
        settings: RaftSettings,
        identity: Arc<FolderIdentity>,
        dial: Dialer,
    ) -> Arc<Self> {
        Arc::new(Peers {
            cluster,
            settings,
            identity,
            dial,
            reason_to_stop: OnceLock::new(),
            went_back: AtomicBool::new(false),
            metrics: OnceLock::new(),
            lost_leader: watch::Sender::new(None),
            contacts: Mutex::default(),
            callers: Mutex::default(),
        })
    }

    pub fn contacts(&self) -> Vec<Arc<Contact>> {
        self.contacts.lock().clone()
    }

    /// Returns the contact at which the folder `id` answered, or else the first of member `name`.
    pub fn find(&self, id: RaftId, name: &str) -> Option<Arc<Contact>> {
        let contacts = self.contacts.lock();
        let named = || {
            contacts
                .iter()
                .filter(|contact| contact.member.name == name)
        };
        named()
            .find(|contact| contact.reaches(id))
            .or(named().next())
            .cloned()
    }

    /// Returns whether the folder `id` of another member has answered its last greeting.
    pub fn reaches(&self, id: RaftId) -> bool {
        self.contacts.lock().iter().any(|it| it.reaches(id))
    }

    /// Returns each address that answers, with its last answer.
    pub fn answers(&self) -> Vec<(MemberAddr, Greeting)> {
        let of =
            |contact: &Arc<Contact>| Some((contact.member.clone(), contact.answer.lock().clone()?));
        self.contacts.lock().iter().filter_map(of).collect()
    }

    /// Returns the last greeting of at most [`MAX_MEMBERS`] members that have called, however old.
    pub fn callers(&self) -> Vec<Greeting> {
        self.callers.lock().values().cloned().collect()
    }

    /// Keeps the caller's greeting. If [`MAX_MEMBERS`] are kept, first drops that of the lowest
    /// name.
    pub fn note_caller(&self, greeting: Greeting) {
        let mut callers = self.callers.lock();
        if callers.len() >= MAX_MEMBERS {
            callers.pop_first();
        }
        callers.insert(greeting.member.name.clone(), greeting);
    }

    /// Creates and drops contacts to fit `membership`, and returns the new ones. Without a leader
    /// the membership may be outdated, so all members in the settings are contacted too.
    pub fn update(&self, membership: &Membership, has_leader: bool) -> Vec<Arc<Contact>> {
        let is_member = |name: &str| membership.nodes().any(|(_, member)| member.name == name);
        let mut wanted = self.settings.others();
        wanted.retain(|member| !has_leader || is_member(&member.name));
        wanted.extend(membership.nodes().map(|(_, member)| member.clone()));
        let old = self.contacts();
        for caller in self.callers() {
            let reaches =
                |known: &Arc<Contact>| wanted.contains(&known.member) && known.reaches(caller.id);
            if is_member(&caller.member.name) && !old.iter().any(reaches) {
                wanted.push(caller.member);
            }
        }
        let own = self.settings.own();
        let mut all = Vec::<Arc<Contact>>::new();
        let mut new = Vec::new();
        for member in wanted {
            if member.name == own.name || all.iter().any(|known| known.member == member) {
                continue;
            }
            if let Some(known) = old.iter().find(|known| known.member == member) {
                all.push(known.clone());
                continue;
            }
            match Contact::new(&member, &self.dial).map(Arc::new) {
                Ok(contact) => {
                    all.push(contact.clone());
                    new.push(contact);
                }
                Err(why) => tracing::debug!(%why, "a member named an invalid address"),
            }
        }
        *self.contacts.lock() = all;
        new
    }
}
