//! Tells clusters, their histories and the disks of a node apart (ADR 24).
//!
//! An operator bootstraps a cluster again, from a backup, when metad has lost its state. An
//! incarnation is one run of a node's process.

use crate::frame::{Family, Message};
use crate::{Epoch, Incarnation, Offset, SegmentId};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The most entries in [`DiskClaim::earlier`].
pub const MAX_EARLIER_INCARNATIONS: usize = 64;

/// Identifies a cluster. Its first leader draws the number, and it never changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterId(pub u64);

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cluster-{:016x}", self.0)
    }
}

/// The first messages of each end of a QUIC connection (ADR 45).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hello {
    /// The sender's cluster; `None` if it has not learned it yet.
    Cluster(Option<ClusterId>),
    /// Follows `Cluster`. Release 0.2 neither sends nor reads it.
    Levels(Levels),
}

/// What one end of a connection says about format levels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Levels {
    /// The newest level that the sender's release knows.
    pub known: u32,
    /// The level of the sender's cluster; 0 if metad has not told it.
    pub cluster: u32,
}

impl Levels {
    /// Stands for a peer that has named no levels.
    pub const UNNAMED: Levels = Levels {
        known: 0,
        cluster: 0,
    };

    /// Returns whether the sender's release is too old to work with this one.
    pub fn is_retired(self) -> bool {
        self.known < crate::codec::OLDEST_LEVEL
    }
}

impl Message for Hello {
    const FAMILY: Family = Family::Hello;
}

/// The history of a cluster from one bootstrap on. The default is that of a new cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Lineage {
    /// Rises each time that the cluster is bootstrapped again, up to [`Lineage::MAX_NUMBER`].
    pub number: u32,
    /// A random value that tells two bootstraps with the same number apart.
    pub tag: u64,
}

impl Lineage {
    /// The highest number for which offsets still fit into an `i64`, with room to spare.
    pub const MAX_NUMBER: u32 = 4096;
    const ID_BITS: u32 = 40;
    const OFFSET_BITS: u32 = 50;

    /// Returns where this lineage's ids, epochs and versions start. No earlier one got that far.
    pub fn first_id(self) -> u64 {
        u64::from(self.number) << Self::ID_BITS
    }

    /// Returns whether a recovery in `epoch` belongs to a later lineage than `segment`.
    pub fn inherited(segment: SegmentId, epoch: Epoch) -> bool {
        epoch.0 >> Self::ID_BITS > segment.0 >> Self::ID_BITS
    }

    /// Returns an offset that no lineage before that of `segment` has reached in any range. Each
    /// lineage has room for a thousand accepted losses in one range.
    pub fn unused_offset(segment: SegmentId) -> Offset {
        Offset((segment.0 >> Self::ID_BITS) << Self::OFFSET_BITS)
    }
}

impl fmt::Display for Lineage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "lineage {} ({:x})", self.number, self.tag)
    }
}

/// One moment in the history of one cluster's metadata.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HistoryPoint {
    pub cluster: ClusterId,
    pub lineage: Lineage,
    /// The random number of the leader's term in which the state reached `version`. A state that
    /// was restored from a backup reaches the same version under another tag.
    pub term_tag: u64,
    /// The version of metad's state.
    pub version: u64,
}

impl HistoryPoint {
    /// Returns whether both points belong to the same lineage of the same cluster.
    pub fn same_lineage(&self, other: &HistoryPoint) -> bool {
        (self.cluster, self.lineage) == (other.cluster, other.lineage)
    }

    /// Returns whether this point belongs to a later bootstrap of the cluster of `other`.
    pub fn succeeds(&self, other: &HistoryPoint) -> bool {
        self.cluster == other.cluster && self.lineage.number > other.lineage.number
    }
}

/// What a node says about its disk when it registers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DiskClaim {
    /// The last incarnation that is known to have registered from this disk, and those that
    /// started on it since. Empty for a new disk, and for one that knows that it lost writes.
    pub earlier: Vec<Incarnation>,
    /// The number of the journal's last synced entry, as the start found it or the latest heartbeat
    /// told it; 0 if there is none.
    pub journal_end: u64,
}

/// metad's answer to a [`DiskClaim`]: for which replicas the node's disk can be trusted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Verdict {
    /// The node may create empty replicas only from this id on. Another disk may have acknowledged
    /// records of a lower one.
    pub create_from: SegmentId,
    /// Incomplete replicas below this id may have forgotten records or promises. Only repairs and
    /// the recovery of an accepted loss may read them.
    pub lost_below: SegmentId,
}

/// The leader's answer to a registration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Admission {
    /// The registration is committed, at or before `at`.
    Admitted { verdict: Verdict, at: HistoryPoint },
    /// Refused, because the higher incarnation `current` of this node has registered.
    Outdated { current: Incarnation },
    /// Refused, because this incarnation has reported a longer journal before, up to entry
    /// `synced`. Its machine was resumed from a snapshot.
    RolledBack { synced: u64 },
    /// The cluster has a newer lineage than the node knows. Nothing was registered.
    #[serde(rename = "FoundedAgain")]
    BootstrappedAgain { at: HistoryPoint },
}
