//! Checks that corruption leaves no range stuck while its records exist (invariant H16).

use seamlog_wire::{NodeId, Offset, SegmentId};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

#[derive(Default)]
pub struct Testimony {
    /// The corrupt heads in which each batch is readable, and each file shows its end.
    readable: BTreeSet<SegmentId>,
    /// The end of each batch with a flipped bit, by the offset after its first record.
    hit: BTreeMap<(SegmentId, Offset), Offset>,
    /// The corrupt replicas that have told a recovery their end.
    witnesses: BTreeSet<(SegmentId, NodeId)>,
    /// The segments whose recovery had too few sound replicas for its quorum.
    salvaged: BTreeSet<SegmentId>,
}

impl Testimony {
    pub fn note_readable(&mut self, segment: SegmentId) {
        self.readable.insert(segment);
    }

    pub fn note_hit(&mut self, segment: SegmentId, batch: Range<Offset>) {
        self.hit.insert((segment, batch.start.plus(1)), batch.end);
    }

    pub fn note_witness(&mut self, segment: SegmentId, node: NodeId) {
        self.witnesses.insert((segment, node));
    }

    pub fn note_salvaged(&mut self, segment: SegmentId) {
        self.salvaged.insert(segment);
    }

    /// Returns whether a recovery needed the corrupt replica on `node`, which can take no copies.
    pub fn was_needed(&self, segment: SegmentId, node: NodeId) -> bool {
        self.salvaged.contains(&segment) && self.witnesses.contains(&(segment, node))
    }

    /// Returns the end that a testimony stands for. It names only the first record of a corrupt
    /// last batch.
    pub fn whole_end(&self, segment: SegmentId, told: Offset) -> Offset {
        self.hit.get(&(segment, told)).copied().unwrap_or(told)
    }

    /// Checks an agent's report that makes metad advise an operator to accept a loss.
    pub fn check_undecidable(&self, segment: SegmentId, corrupt: &[NodeId]) {
        assert!(
            !self.readable.contains(&segment),
            "H16: all records of {segment} exist, and its agent gives up on {corrupt:?}"
        );
    }
}
