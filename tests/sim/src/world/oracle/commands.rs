//! Checks the committed commands that give data up: dropped holders, forgotten nodes, retention and
//! accepted holes. A holder is a node that should have a copy of a sealed segment. A hole is a run
//! of its offsets that no live node can read.

use super::is_merged;
use crate::host;
use crate::world::coverage::Situation;
use crate::world::fault::Moment;
use crate::world::files::sound_batches;
use crate::world::process::index_of;
use crate::world::{MS, TOPIC, World, after, maintenance};
use metad_core::{Applied, Command, CompactionStep, Departure, Meta};
use seamlog_wire::meta::{MetaItem, SegmentState, SegmentView};
use seamlog_wire::{NodeId, SegmentId};

impl World {
    /// Checks a command that has turned the state `before` into the present one, and panics at a
    /// violation. Ignores a refused command. Also records incarnations and journal ends, triggers a
    /// fault that waits for a registration, and restarts a node that metad has forgotten.
    pub(in crate::world) fn check_command(
        &mut self,
        before: &Meta,
        command: &Command,
        applied: &Applied,
    ) {
        if applied.outcome.refusal().is_some() {
            return;
        }
        for item in &applied.items {
            let MetaItem::Segment(new) = item else {
                continue;
            };
            match before.segment(new.spec.id) {
                Some(old) if !old.off_chain => self.check_change(before, command, &old, new),
                None if new.off_chain => {
                    let times = &mut self.oracle.health.changed_at;
                    times.insert(new.spec.id, host::now_us());
                }
                Some(_) | None => {}
            }
        }
        self.note_times(before, command);
        match command {
            Command::Compact { range, step } => {
                let has_failed = matches!(step, CompactionStep::Fail { .. });
                let is_merge = before.is_merging(*range);
                self.reached(Situation::MergeFailed, has_failed && is_merge);
                self.reached(Situation::CompactionFailed, has_failed && !is_merge);
                self.check_compaction(before, *range);
            }
            Command::RegisterNode(new) => {
                self.check_not_foreign(new);
                let reach = &mut self.node(index_of(new.id)).committed_reach;
                *reach = (new.incarnation, 0).max(*reach);
                self.reach_moment(new.id, Moment::Registered);
            }
            Command::RecordJournals { ends } => {
                for &(node, incarnation, end) in ends {
                    let reach = &mut self.node(index_of(node)).committed_reach;
                    *reach = (incarnation, end).max(*reach);
                }
            }
            &Command::Depart {
                node,
                departure: Departure::Forget,
            } if before.node(node).is_some() => {
                self.check_forgotten(node);
                after(0, move || maintenance::rejoin(index_of(node)));
            }
            Command::DeleteRecords(starts) => {
                for &(range, start) in starts {
                    let index = self.range_index(range);
                    let start = start.max(self.oracle.readers.log_start(index));
                    self.oracle.readers.log_starts(index, start);
                }
            }
            Command::AlterTopic {
                expected, config, ..
            } => {
                self.reached(Situation::MoreReplicas, config.replicas > expected.replicas);
                self.reached(
                    Situation::FewerReplicas,
                    config.replicas < expected.replicas,
                );
            }
            _ => {}
        }
    }

    fn check_change(
        &mut self,
        before: &Meta,
        command: &Command,
        old: &SegmentView,
        new: &SegmentView,
    ) {
        let id = new.spec.id;
        if !matches!(old.state, SegmentState::Sealed { .. }) {
            self.oracle.health.changed_at.insert(id, host::now_us());
            return;
        }
        if new.state.is_discarded() {
            let is_repaired = self.oracle.health.is_being_repaired(id);
            let is_trim = matches!(command, Command::Trim { .. });
            self.reached(Situation::MergedTrimmed, is_trim && is_merged(before, id));
            self.reached(Situation::TrimDuringRepair, is_repaired && is_trim);
            self.reached(Situation::DeletionDuringRepair, is_repaired && !is_trim);
            // The oracle has not heard of this trim yet, so only an operator's floor is that high.
            let start = self
                .oracle
                .readers
                .log_start(self.range_index(old.spec.range));
            let is_below_floor = old.state.decision().is_some_and(|it| it.end <= start);
            if !(is_below_floor && self.plan.reshape_every_us.is_some()) {
                self.check_age(id);
            }
            return;
        }
        assert_eq!(old.state, new.state, "H4: the sealed {id} changes");
        if before.holes(id) != self.meta.holes(id) {
            self.check_holes(before, old);
        } else if old.holders.iter().any(|node| !new.holders.contains(node)) {
            self.assert_enough_copies(new, "H3: metad drops a holder");
            self.reached(Situation::HolderDropped, true);
        } else if let Some(&added) = new.holders.iter().find(|node| !old.holders.contains(node)) {
            self.reached(Situation::SpareTakenBack, self.may_count(added, id));
        }
    }

    /// Asserts that a segment which is deleted for its age really has that age.
    fn check_age(&self, id: SegmentId) {
        let topic = self.meta.topic_named(TOPIC);
        if let Some(topic) = topic.filter(|topic| topic.config.retention_bytes == 0) {
            let age_us = host::now_us() - self.oracle.health.seal_proposed_at[&id];
            // Ages count in whole milliseconds, on a clock that may run fast.
            let is_due = super::slowest_us(age_us + MS) >= topic.config.retention_ms * MS;
            assert!(
                is_due,
                "H14: retention deletes {id} at the age of {age_us} us"
            );
        }
    }

    /// Asserts that no holder, present or absent, can read a record that has just been given up.
    fn check_holes(&mut self, before: &Meta, view: &SegmentView) {
        let id = view.spec.id;
        let mut holes = self.meta.holes(view.spec.id);
        assert!(
            self.oracle.copies.ruined.contains(&id),
            "R1: {id} has lost {holes:?}"
        );
        // The holes of an input also change when a swap takes it off the chain: it then has none.
        assert!(
            holes.is_empty() || !self.is_stored(before, view),
            "H3: {holes:?} of {id} are given up, and its object is sound"
        );
        self.reached(Situation::ObjectGivenUp, view.object.is_some());
        let range = self.range_index(view.spec.range);
        for hole in &holes {
            self.oracle.readers.hole_accepted(range, hole.clone());
        }
        holes.retain(|hole| !before.holes(id).contains(hole));
        for &node in &view.holders {
            let batches = sound_batches(node, id).unwrap_or_default();
            for batch in batches
                .iter()
                .filter(|batch| batch.header.with_records().is_ok())
            {
                let offset = batch.offsets().start;
                let is_given_up = holes.iter().any(|hole| hole.contains(&offset));
                assert!(
                    !is_given_up,
                    "H3: {offset} of {id} is given up, and {node} has it"
                );
            }
        }
        self.reached(Situation::HolesAccepted, true);
    }

    fn check_forgotten(&mut self, node: NodeId) {
        for view in self
            .meta
            .segments()
            .filter(|view| !view.state.is_discarded() && !view.off_chain)
        {
            assert!(
                !view.holders.contains(&node),
                "H10: {} names the removed {node}",
                view.spec.id
            );
        }
        self.reached(Situation::NodeRemoved, true);
    }
}
