//! The model's messages and its network.
//!
//! The network is the set of all messages ever sent. Delivery does not remove a message, so each
//! may arrive late, repeatedly or never, at any actor that it concerns.

use crate::layout::{Layout, OLD, PRIMARY_NODE};
use crate::shared::hash_of;
use seamlog_wire::meta::BeginRight;
use seamlog_wire::msg::{Decision, ReplicaTail, SealEntry};
use seamlog_wire::{Epoch, NodeId, Offset, SegmentId};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

/// The most records in a log of the model.
const MAX_RECORDS: usize = 7;

/// A short list of records. Each record is a one-byte name (see `record_name`).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Records {
    len: u8,
    /// The first `len` elements are the records. The rest are 0.
    names: [u8; MAX_RECORDS],
}

impl Records {
    /// Appends a record. Panics if the list has [`MAX_RECORDS`] already.
    pub fn push(&mut self, name: u8) {
        self.names[usize::from(self.len)] = name;
        self.len += 1;
    }

    pub fn names(&self) -> &[u8] {
        &self.names[..usize::from(self.len)]
    }

    pub fn len(&self) -> u64 {
        u64::from(self.len)
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the records at positions `from..to`, or fewer if the list is shorter.
    pub fn slice(&self, from: u64, to: u64) -> Records {
        let prefix = self.names().iter().take(to as usize);
        prefix.skip(from as usize).copied().collect()
    }
}

impl FromIterator<u8> for Records {
    fn from_iter<I: IntoIterator<Item = u8>>(names: I) -> Self {
        let mut records = Records::default();
        names.into_iter().for_each(|name| records.push(name));
        records
    }
}

impl fmt::Debug for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.names()).finish()
    }
}

/// A message. It concerns the old segment unless it names another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Msg {
    /// The primary or agent of the epoch sends the replicas records that start at the offset,
    /// optionally followed by the seal entry.
    Replicate(Epoch, Offset, Records, Option<SealEntry>),
    /// Replica `node` tells the primary or agent of `epoch` that its records below `end` are
    /// durable. `sealed` says whether the seal entry is durable too.
    Stored {
        node: NodeId,
        epoch: Epoch,
        end: Offset,
        sealed: bool,
    },
    /// The segment's replica on the node tells the successor that it holds the seal entry.
    SealHeld(SegmentId, NodeId, SealEntry),
    /// Tells a candidate, under the sender's right to begin it, to start at the offset. The records
    /// are the log below that offset and stand for the producer table.
    Begin(SegmentId, BeginRight, Offset, Records),
    /// The old primary tells its replicas that the segment is decided.
    Decided { decision: Decision },
    /// An agent asks the replicas to refuse lower epochs.
    Fence { epoch: Epoch },
    /// Replica `node` confirms the fence to the agent of `epoch` and says what it holds.
    Promised {
        node: NodeId,
        epoch: Epoch,
        tail: ReplicaTail,
    },

    /// A primary reports to metad that its segment is decided.
    Sealed(SegmentId, Decision),
    /// An agent reports the result of its recovery to metad.
    Recovered { epoch: Epoch, decision: Decision },
    /// The old primary promises metad never to choose this candidate.
    Released { segment: SegmentId },

    /// metad publishes that it has sealed the segment.
    Recorded(SegmentId, Decision),
    /// metad tells the old primary that the spare candidate is ready.
    SpareReady,
    /// metad asks the old primary to release this candidate.
    ReleaseAsked { segment: SegmentId },
    /// metad tells the old primary and the candidate's primary that the candidate is reclaimed.
    Reclaimed { segment: SegmentId },
}

impl Msg {
    /// Returns the sending node, or `None` if the sender is metad or a successor, which never
    /// crash.
    pub fn sender(&self, layout: &Layout) -> Option<NodeId> {
        let writer = |epoch| layout.node_of(epoch);
        let primary = |segment: SegmentId| (segment == OLD).then_some(PRIMARY_NODE);
        match *self {
            Msg::Replicate(epoch, ..) | Msg::Fence { epoch } => Some(writer(epoch)),
            Msg::Recovered { epoch, .. } => Some(writer(epoch)),
            Msg::Stored { node, .. } | Msg::Promised { node, .. } => Some(node),
            Msg::SealHeld(prior, node, _) => (prior == OLD).then_some(node),
            Msg::Begin(_, BeginRight::Recovery(epoch), ..) => Some(writer(epoch)),
            Msg::Begin(segment, ..) => primary(layout.prior(segment)),
            Msg::Sealed(segment, _) => primary(segment),
            Msg::Decided { .. } | Msg::Released { .. } => Some(PRIMARY_NODE),
            Msg::Recorded(..) | Msg::SpareReady => None,
            Msg::ReleaseAsked { .. } | Msg::Reclaimed { .. } => None,
        }
    }
}

/// The set of all messages ever sent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessageSet {
    /// The XOR of the hashes of all messages.
    hash: u64,
    /// The messages in sorted order, shared between states until one changes the set.
    sent: Arc<Vec<Msg>>,
}

impl MessageSet {
    /// Adds a message. Returns `true` if it was not in the set.
    pub fn insert(&mut self, msg: Msg) -> bool {
        let Err(at) = self.sent.binary_search(&msg) else {
            return false;
        };
        self.hash ^= hash_of(&msg);
        Arc::make_mut(&mut self.sent).insert(at, msg);
        true
    }

    /// Removes the messages that `keep` rejects, so that they never arrive again.
    pub fn retain(&mut self, keep: impl Fn(&Msg) -> bool) {
        Arc::make_mut(&mut self.sent).retain(keep);
        self.hash = self.iter().fold(0, |hash, msg| hash ^ hash_of(&msg));
    }

    pub fn iter(&self) -> impl Iterator<Item = Msg> + '_ {
        self.sent.iter().copied()
    }
}

impl Hash for MessageSet {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}
