//! The ledger stores the latest assessment of each sealed segment: its findings, such as a missing
//! copy. It sums them for health reports, and queues the due tasks and timers.
//!
//! A node is present if it works and has listed its copies. An object is a segment's copy in the
//! bucket.

use crate::location::{HostId, ZoneId};
use crate::tally::{Amount, Tally};
use seamlog_wire::{NodeId, RangeId, SegmentId, Tick};
use std::collections::{BTreeMap, BTreeSet};

/// One fact about a sealed segment. An under-replicated segment has exactly one of the first four.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Finding {
    /// Good copies are too few, and none of the next three causes applies.
    Missing,
    /// A holder's copy is corrupt or has the wrong digest, and none is disputed.
    Corrupt,
    /// A holder is absent, and no copy is corrupt or disputed.
    Away,
    /// The holders report different digests, and none is committed or has the most votes.
    Disputed,
    /// The segment is under-replicated, and this many copies are good or not yet listed.
    GoodCopies(u8),
    /// Some records are readable on no live node.
    Unreadable,
    /// The segment needs another holder and cannot get one.
    Blocked,
    /// The segment is under-replicated or crowded, and a holder's repairs keep failing.
    Failing,
    /// This holder's repair cannot be expected to succeed, so no estimate of its time is true.
    Hopeless(NodeId),
    /// The segment has all its copies, but in too few zones or on too few hosts.
    Crowded,
    /// The segment is crowded, and no node that would spread it has room.
    CrowdedWithoutRoom,
    /// The segment has all its copies, is not crowded, and one holder is to be dropped.
    Moving,
    /// Dropping another holder or deleting a copy waits until this holder has verified its own.
    ToRead(NodeId),
    /// A copy has no present node yet. The finding appears once for each such copy.
    Unplaced,
    /// The segment is under-replicated, and this holder has no good copy.
    LackingOn(NodeId),
    /// This present holder has to repair its copy, now or after a wait.
    ToRepair(NodeId),
    /// The segment would be unreadable while this node is stopped.
    ForbidsStop(NodeId),
    /// The segment would be unreadable while all nodes of this zone are stopped.
    ForbidsZoneStop(ZoneId),
    /// The segment would be unreadable while all nodes of this host are stopped.
    ForbidsHostStop(HostId),
    /// The segment would keep too few copies if this node were wiped.
    ForbidsWipe(NodeId),
    /// Some records of this replicated segment may be only in this node's journal.
    NeedsJournal(NodeId),
    /// This holder has to repair its copy, and only the segment's object has the records.
    ToDownload(NodeId),
    /// The topic has `bucket = off`, and the segment does not have all its copies yet.
    NeedsObject,
    /// The leader can act now.
    Due(Task),
}

/// Something that the leader does for a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Task {
    /// Order this holder to repair its copy.
    Repair(NodeId),
    /// Order this holder to repair its copy from the segment's object.
    Download(NodeId),
    /// Order this holder to read its copy, because a drop or a deletion relies on it.
    Read(NodeId),
    /// Order this node, which is not a holder, to delete its copy.
    DeleteSpare(NodeId),
    /// Commit the digest or a change of holders.
    Change,
    /// Drop all holders, because the object takes their place.
    Offload,
    /// Have a node read the object, because a deletion relies on it or it is marked as bad.
    ReadObject,
    /// Have a node upload the segment in the place of its bad object.
    Replace,
    /// Assess the segment again when the bucket has a newer backup.
    AwaitBackup,
}

/// The findings of one segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Assessment {
    pub range: RangeId,
    /// The size of one copy.
    pub bytes: u64,
    /// Tasks with a lower rank run first. It is the number of good copies, or `u8::MAX` if the
    /// segment has enough of them or is unreadable.
    pub rank: u8,
    pub findings: Vec<Finding>,
    /// The leader must keep the segment's readings: its object is bad, or a drop or a deletion is
    /// due or waits for them.
    pub needs_readings: bool,
    /// When the earliest wait ends, so that the findings may change without any event.
    pub review_at: Option<Tick>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Ledger {
    /// Only the segments with a finding or a timer.
    segments: BTreeMap<SegmentId, Assessment>,
    /// The sums of each range, and under `None` those of the cluster. Tasks are not summed.
    sums: Tally<(Option<RangeId>, Finding)>,
    /// The due tasks, each with the rank of its segment.
    tasks: BTreeSet<(Task, u8, SegmentId)>,
    /// The `review_at` of each segment that has one.
    reviews: BTreeSet<(Tick, SegmentId)>,
}

impl Ledger {
    /// Replaces the findings of a segment. `None` removes them.
    pub fn replace(&mut self, id: SegmentId, new: Option<Assessment>) {
        let new = new.filter(|new| !new.findings.is_empty() || new.review_at.is_some());
        if self.segments.get(&id) == new.as_ref() {
            return;
        }
        if let Some(old) = self.segments.remove(&id) {
            for finding in old.findings {
                if let Finding::Due(task) = finding {
                    self.tasks.remove(&(task, old.rank, id));
                } else {
                    self.sums.remove((None, finding), old.bytes);
                    self.sums.remove((Some(old.range), finding), old.bytes);
                }
            }
            if let Some(at) = old.review_at {
                self.reviews.remove(&(at, id));
            }
        }
        if let Some(new) = new {
            for &finding in &new.findings {
                if let Finding::Due(task) = finding {
                    self.tasks.insert((task, new.rank, id));
                } else {
                    self.sums.add((None, finding), new.bytes);
                    self.sums.add((Some(new.range), finding), new.bytes);
                }
            }
            self.reviews.extend(new.review_at.map(|at| (at, id)));
            self.segments.insert(id, new);
        }
    }

    /// Returns the segment whose wait ended first, if any has. It stays due until it is replaced.
    pub fn due_review(&self, now: Tick) -> Option<SegmentId> {
        let &(at, id) = self.reviews.first()?;
        (at <= now).then_some(id)
    }

    /// Iterates over the segments for which `task` was due at their last assessment, the most
    /// urgent first.
    pub fn queue(&self, task: Task) -> impl Iterator<Item = SegmentId> {
        let all = (task, 0, SegmentId(0))..=(task, u8::MAX, SegmentId(u64::MAX));
        self.tasks.range(all).map(|(_, _, id)| *id)
    }

    /// Iterates over the segments of a range that have no good copy, oldest first.
    pub fn without_good_copy(&self, range: RangeId) -> impl Iterator<Item = SegmentId> {
        self.segments.iter().filter_map(move |(id, found)| {
            let has_none = || found.rank == 0 || found.findings.contains(&Finding::Unreadable);
            (found.range == range && has_none()).then_some(*id)
        })
    }

    /// Sums a finding over the cluster.
    pub fn total(&self, finding: Finding) -> Amount {
        self.sums.get((None, finding))
    }

    /// Sums a finding over one range.
    pub fn in_range(&self, range: RangeId, finding: Finding) -> Amount {
        self.sums.get((Some(range), finding))
    }

    /// Returns the fewest good copies among the under-replicated segments of a range.
    pub fn fewest_copies(&self, range: RangeId) -> Option<u8> {
        let key = |count| (Some(range), Finding::GoodCopies(count));
        let ((_, Finding::GoodCopies(count)), _) = self.sums.range(key(0)..=key(u8::MAX)).next()?
        else {
            unreachable!("no other finding lies between these keys");
        };
        Some(count)
    }

    /// Counts the under-replicated segments of a range, or of the cluster for `None`.
    pub fn under_replicated(&self, range: Option<RangeId>) -> u64 {
        let causes = self
            .sums
            .range((range, Finding::Missing)..=(range, Finding::Disputed));
        causes.map(|(_, amount)| amount.count).sum()
    }
}
