//! The faults that a plan can contain.
//!
//! `node` is the index of a segd process, from 0. `down_us` is the time until a stopped process
//! restarts, and `for_us` is the duration of a fault.

use super::bucket::faults::{BucketFault, ObjectHarm};
use super::process::Proc;
use serde::{Deserialize, Serialize};

/// A step of a roll, a recovery or a repair that can trigger a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Moment {
    Switched,
    GateOpened,
    RecoveryStarted,
    RecoveryDone,
    /// metad commits the node's registration.
    Registered,
    /// The leader orders the node to repair a copy.
    RepairOrdered,
    /// The leader orders another node to repair a copy from this one.
    SourceNamed,
    /// The leader proposes to drop a holder, with this node as a good holder.
    DropProposed,
    /// The leader orders the node to delete a spare.
    DeleteOrdered,
    /// metad plans to move a head for load, whose primary is this node.
    MoveFrom,
    /// metad plans to move a head for load, with this node as its new primary.
    MoveTo,
    /// The leader orders the node to put a copy or a backup into the bucket.
    PutOrdered,
    /// The leader orders the node to read an object or a backup.
    CheckOrdered,
    /// The leader orders the node to collect the bucket's garbage.
    GcOrdered,
}

/// What a [`Fault::OldDisk`] brings back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OldDisk {
    /// A snapshot of the running node's disk.
    Snapshot,
    /// The stopped node's disk, after the node has run on a clone of it.
    Cloned,
    /// The stopped node's disk, after the node has run on a blank one.
    Former,
    /// A snapshot of the folder `segments` alone.
    Segments,
    /// A snapshot of the folder `journal` alone.
    Journal,
}

/// What happens to a segment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Harm {
    FlipBit,
    Delete,
}

/// What happens to a whole journal file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JournalHarm {
    Delete,
    Empty,
    Zero,
}

/// A failure or an operator's action that the simulator injects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fault {
    /// Waits until any node reaches `moment`, and applies `then` to that node `after_us` later.
    At {
        moment: Moment,
        after_us: u64,
        then: Triggered,
    },
    /// The process crashes. With `after_effects`, a segd process first carries out that number of
    /// further effects, so it can crash in the middle of a step.
    Crash {
        who: Proc,
        down_us: u64,
        after_effects: Option<usize>,
    },
    /// The server starts for the first time, and not with the others.
    Join { who: Proc },
    /// The process freezes and later continues with its stale state.
    Pause { who: Proc, for_us: u64 },
    /// Blocks traffic from each of `from` to each of `to`, and the reverse unless `one_way`.
    Cut {
        from: Vec<Proc>,
        to: Vec<Proc>,
        one_way: bool,
        for_us: u64,
    },
    /// An operator drains a node and later puts it back into service.
    Drain { node: u8, for_us: u64 },
    /// All segd nodes lose power at once. Each restarts up to 300 ms after `down_us`.
    PowerLoss { down_us: u64 },
    /// The node crashes and restarts with an empty disk.
    LoseDisk { node: u8, down_us: u64 },
    /// An ack quorum of the head's disks is lost in the range with this index, so no recovery can
    /// find the end. Does nothing if another segment would be lost too.
    Ruin { range: u32, down_us: u64 },
    /// The disk's next write fails. An empty disk replaces the disk when the faults end.
    FailDisk { node: u8 },
    /// If the node is serving, each of its directories fails after `after_operations` operations:
    /// with ENOSPC if `full`, else with EIO. The journal stops until the process restarts.
    DiskError {
        node: u8,
        after_operations: u64,
        full: bool,
    },
    /// Another program leaves each directory of the node only `free_bytes`, for `for_us`. Does
    /// nothing unless metad has admitted the running node.
    FillDisk {
        node: u8,
        free_bytes: u64,
        for_us: u64,
    },
    /// Flips `bits` random bits in the journal and crashes the node.
    Rot { node: u8, bits: u8, down_us: u64 },
    /// Harms the running node's newest journal file, or `all`. The node `crashes` at once, or runs
    /// on. Only episodes have this fault.
    HarmJournal {
        node: u8,
        harm: JournalHarm,
        all: bool,
        crashes: bool,
    },
    /// After `after_operations` disk operations, a write goes to the wrong position. The node
    /// crashes a little later.
    Misdirect {
        node: u8,
        after_operations: u64,
        down_us: u64,
    },
    /// Syncs take `factor` times as long.
    SlowDisk { node: u8, factor: u64, for_us: u64 },
    /// metad has no leader. Each proposal in flight still commits with a chance of `kept_percent`,
    /// up to the first that is lost. The old leader believes for `zombie_us` that it still leads.
    Leaderless {
        for_us: u64,
        kept_percent: u32,
        zombie_us: u64,
    },
    /// Each commit in metad's log takes `by_us` longer.
    SlowMetad { by_us: u64, for_us: u64 },
    /// The connections between nodes `a` and `b` break.
    BreakLink { a: u8, b: u8 },
    /// Each connection of the process breaks with a chance of `percent`.
    BreakPipes { who: Proc, percent: u32 },
    /// From now on the wall clock of the process is this number of days ahead, or behind if
    /// negative. Its timers do not notice.
    ClockJump { who: Proc, days: i16 },
    /// After `age_us` the node restarts with its disk as it is now, unless the disk is blank or
    /// nobody could notice the loss.
    OldDisk {
        node: u8,
        kind: OldDisk,
        age_us: u64,
    },
    /// The node restarts with a copy of another node's disk, and after `for_us` with its own. With
    /// `other_cluster`, the copy says that it is this node's in another cluster. A stranger then
    /// has the node's name and address, and segments with the same ids.
    ForeignDisk {
        node: u8,
        other_cluster: bool,
        for_us: u64,
    },
    /// Each segment file of the node is harmed with a chance of `percent`.
    HarmFiles { node: u8, harm: Harm, percent: u32 },
    /// A bit flips in the node's copy of each sealed segment that has all its copies.
    RotCopies { node: u8 },
    /// All nodes crash. Bits flip in so many followers' files of each head that no recovery quorum
    /// is sound, but in a different batch on each.
    RotHeads,
    /// Each copy of one sealed segment is deleted, or corrupt in one of its first `batches`, and an
    /// operator accepts any loss. With `away_us`, one node keeps its copy but is down for that
    /// time. The segment's object may be harmed too.
    HarmAllCopies {
        harm: Harm,
        batches: usize,
        away_us: Option<u64>,
    },
    /// An operator asks metad to reserve the node, and wipes its disk if metad agrees.
    Wipe { node: u8 },
    /// An operator asks metad to reserve the node for a stop, and lets the reservation expire.
    Reserve { node: u8 },
    /// An operator removes the node. It joins again once metad has forgotten it.
    Remove { node: u8 },
    /// An operator changes the topic's replica count.
    SetReplicas { replicas: u8, ack_quorum: u8 },
    /// An operator rolls all ranges.
    Roll,
    /// The bucket's calls go wrong for a while.
    Bucket(BucketFault),
    /// Each object that the cluster can still repair is harmed with a chance of `percent`.
    HarmObjects { harm: ObjectHarm, percent: u32 },
}

impl Fault {
    /// Returns how long an episode must last for this fault's node to stay down as planned.
    pub fn down_us(&self) -> u64 {
        match *self {
            Fault::Crash { down_us, .. } | Fault::LoseDisk { down_us, .. } => down_us,
            Fault::HarmAllCopies { away_us, .. } => away_us.unwrap_or(0),
            _ => 0,
        }
    }

    /// Returns the node whose disk this fault may destroy, if it names one.
    pub fn destroyed_disk(&self) -> Option<u8> {
        match *self {
            Fault::LoseDisk { node, .. } | Fault::FailDisk { node } => Some(node),
            Fault::HarmJournal { node, .. } => Some(node),
            Fault::Rot { node, .. } | Fault::Misdirect { node, .. } => Some(node),
            _ => None,
        }
    }

    /// Returns whether this fault names `process` as its victim. Always `false` for cuts.
    pub fn targets(&self, process: Proc) -> bool {
        let is_it = |node| Proc::Segd(node) == process;
        match *self {
            Fault::Crash { who, .. } | Fault::Pause { who, .. } => who == process,
            Fault::Join { who } => who == process,
            Fault::OldDisk { node, .. } | Fault::ForeignDisk { node, .. } => is_it(node),
            Fault::HarmFiles { node, .. } | Fault::Wipe { node } | Fault::Remove { node } => {
                is_it(node)
            }
            Fault::BreakPipes { who, .. } | Fault::ClockJump { who, .. } => who == process,
            Fault::DiskError { node, .. } | Fault::SlowDisk { node, .. } => is_it(node),
            Fault::Drain { node, .. } | Fault::FillDisk { node, .. } => is_it(node),
            Fault::RotCopies { node } => is_it(node),
            Fault::Reserve { node } => is_it(node),
            Fault::BreakLink { a, b } => is_it(a) || is_it(b),
            _ => self.destroyed_disk().is_some_and(is_it),
        }
    }
}

/// The fault that a [`Fault::At`] applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Triggered {
    /// The node that reached the moment crashes.
    Crash { down_us: u64 },
    /// The node that reached the moment freezes.
    Pause { for_us: u64 },
    /// All segd nodes lose power.
    PowerLoss { down_us: u64 },
    /// metad loses its leader.
    Leaderless { for_us: u64 },
}
