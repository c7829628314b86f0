//! Bootstraps the cluster again from a state that may be older than what the nodes hold, and keeps
//! track of the orphans: segments that are in no chain, and that nobody may delete.
//!
//! A lineage is the cluster's history from one bootstrap on.

use super::compaction::RunningCompaction;
use super::{CommandResult, Meta};
use crate::{Outcome, Refusal};
use seamlog_wire::identity::Lineage;
use seamlog_wire::meta::{BeginRight, NodeState};
use seamlog_wire::{NodeId, Offset, RangeId, SegmentId};

impl Meta {
    /// Starts a new lineage. Call it on a restored state, before any log or watcher gets that
    /// state.
    ///
    /// Ids, epochs and the version jump above all that earlier lineages can have used (invariant
    /// H7). Every node counts as dead until it registers. The planner then ends each head as an
    /// accepted loss, which skips the offsets that may have been used.
    ///
    /// Refuses a state that never had a leader, and a number that is not above the state's or is
    /// above [`Lineage::MAX_NUMBER`].
    pub fn bootstrap_again(&mut self, lineage: Lineage) -> Result<(), Refusal> {
        let current = self
            .history_point()
            .ok_or(Refusal::NeverBootstrapped)?
            .lineage;
        if !(current.number + 1..=Lineage::MAX_NUMBER).contains(&lineage.number) {
            let given = lineage;
            return Err(Refusal::BadLineage { current, given });
        }
        for range in Vec::from_iter(self.ranges.keys().copied()) {
            self.orphan_candidates(range);
            // The compaction may have been swapped in since, and its inputs deleted.
            for output in self
                .drop_compaction(range)
                .iter()
                .flat_map(RunningCompaction::outputs)
            {
                self.add_orphan(output);
            }
        }
        for node in Vec::from_iter(self.nodes().cloned()) {
            self.set_node_state(node.id, node.incarnation, NodeState::Dead)?;
        }
        // The state cannot know which disks a node has used since.
        self.nodes.values_mut().for_each(|node| node.disks.clear());

        self.await_adoption();

        let first = lineage.first_id();
        let skipped = self.next_segment()..SegmentId(first);
        self.history.skipped_ids.push(skipped);
        self.history.lineage = lineage;
        self.history.terms = [(first, lineage.tag)].into();
        (self.next_topic, self.next_range, self.next_segment) = (first, first, first);
        self.version = first;
        self.changed = Default::default();
        self.assert_invariants();
        Ok(())
    }

    /// Leaves a range with only its chain. Any candidate may have joined the chain after the
    /// snapshot, so the nodes must keep it.
    fn orphan_candidates(&mut self, range: RangeId) {
        let mut candidates = self.candidates(range);
        candidates.retain(|id| !self.is_discarded(*id));
        // A range without a head may have got records too, so it needs a head to end.
        let roots = self.waiting_candidates(&self.ranges[&range].roots, BeginRight::Root);
        if let Some(&root) = roots.last() {
            candidates.retain(|id| *id != root);
            self.record_mut(root).primary_incarnation = Some(Default::default());
            self.make_head(root, Offset(0));
        }
        candidates.iter().for_each(|id| self.add_orphan(*id));
        self.reclaim_trees(candidates);
        if let Some(head) = self.ranges[&range].head {
            self.record_mut(head).recovery = None;
        }
    }

    /// Returns whether an earlier lineage created the segment.
    pub(crate) fn is_inherited(&self, id: SegmentId) -> bool {
        id.0 < self.history.lineage.first_id()
    }

    /// Returns whether a node must keep its data of `id`, although no chain has the segment.
    pub fn is_orphan(&self, id: SegmentId) -> bool {
        let skipped = self.history.skipped_ids.iter().any(|ids| ids.contains(&id));
        skipped || self.history.orphans.contains(&id)
    }

    /// Makes an orphan of a discarded or removed segment that `node` refuses to delete, and stops
    /// waiting for that deletion. Refuses a segment that is in use or was never created.
    pub(super) fn keep_orphan(&mut self, id: SegmentId, node: NodeId) -> CommandResult {
        self.confirm_reclaimed(id, node)?;
        self.add_orphan(id);
        Ok(Outcome::Done)
    }
}
