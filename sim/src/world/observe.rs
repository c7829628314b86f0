//! Detects the situations that `coverage` counts. These functions change nothing but counters. `n`
//! is the index of a node or a router.

use super::World;
use super::event::Proc;
use super::sometimes::Sometimes;
use metad_core::{Command, Outcome, RollBy};
use seam_wire::meta::{BeginRight, MetaItem, NodeState, SegmentState, SegmentView};
use seam_wire::msg::Peer;
use seam_wire::topic::AckMode;
use seam_wire::{NodeId, Offset, SegmentId};
use segd_core::io::Counter;
use segd_core::primary::Phase;

impl World {
    /// Counts one occurrence of the situation if `holds` is `true`.
    pub(super) fn reached(&mut self, state: Sometimes, holds: bool) {
        self.stats.reached.hit_if(state, holds);
    }

    /// Observes an event that a node has counted.
    pub(super) fn see_counter(&mut self, counter: Counter) {
        let leaderless = counter == Counter::Switched && self.metad.leader.is_none();
        self.reached(Sometimes::SwitchLeaderless, leaderless);
    }

    /// Observes a peer message just before node `n` handles it.
    pub(super) fn see_peer(&mut self, n: u8, segment: SegmentId, msg: &Peer) {
        let node = self.segds[usize::from(n)].node.as_ref();
        let is_begun = || node.and_then(|it| it.primary(segment)?.start()).is_some();
        match msg {
            Peer::Fenced { .. } => self.reached(Sometimes::ZombieRefused, is_begun()),
            Peer::Opened => self.reached(Sometimes::Straggler, is_begun()),
            Peer::Begin { begin_right, .. } if *begin_right == BeginRight::Primary => {
                let view = self.metad.meta.segment(segment);
                let asked = view.is_some_and(|view| view.release_asked);
                self.reached(Sometimes::ReleaseLost, asked);
            }
            _ => {}
        }
    }

    /// Observes that node `n` acks `offset` on an append stream to `segment`.
    pub(super) fn see_ack(&mut self, n: u8, segment: SegmentId, offset: Offset) {
        let node = self.segds[usize::from(n)].node.as_ref();
        let start = node.and_then(|node| node.primary(segment)?.start());
        self.reached(
            Sometimes::DuplicateAcross,
            start.is_some_and(|start| offset < start),
        );
    }

    /// Observes a command that metad has just applied. `items` are the views that it changed.
    pub(super) fn see_commit(&mut self, command: &Command, outcome: &Outcome, items: &[MetaItem]) {
        for item in items {
            if let MetaItem::Segment(view) = item
                && view.state == SegmentState::Reclaiming
            {
                let begun = self
                    .primary_of(view)
                    .is_some_and(|primary| primary.start().is_some());
                self.reached(Sometimes::BegunAndReclaimed, begun);
            }
        }
        match command {
            Command::CommitRoll(metad_core::RollDecision {
                segment,
                by,
                next,
                recovery,
                end,
                ..
            }) if *outcome == Outcome::Done => {
                let Some(view) = self.metad.meta.segment(*segment) else {
                    return;
                };
                let empty =
                    matches!(view.state, SegmentState::Sealed { start, .. } if start == *end);
                let all_ack = view.spec.replicas.len() == usize::from(view.spec.ack_quorum)
                    && view.spec.ack_quorum > 1;
                self.reached(Sometimes::AllAckRolls, all_ack);
                match by {
                    RollBy::Planned => {
                        self.reached(Sometimes::EmptyPlanned, empty);
                        let next = self.metad.meta.segment(*next);
                        let next = next.map(|view| view.spec.replicas).unwrap_or_default();
                        let left = |node: &NodeId| self.is_draining(*node) && !next.contains(node);
                        let away = view.spec.replicas.iter().any(left);
                        self.reached(Sometimes::DrainedAway, away);
                    }
                    RollBy::Recovery(_) => {
                        let copied = recovery
                            .as_ref()
                            .is_some_and(|recovery| recovery.stats.copied_records > 0);
                        let candidate = self.metad.meta.segment(*next);
                        let sealed = candidate
                            .is_some_and(|view| view.spec.begin_right == BeginRight::Primary);
                        let lost =
                            |node: &NodeId| self.segd_of(*node).lost_through >= Some(*segment);
                        let disk_lost = view.spec.replicas.iter().any(lost);
                        self.reached(Sometimes::EmptyRecovered, empty);
                        self.reached(Sometimes::TailsDisagree, copied);
                        self.reached(Sometimes::SealFound, sealed);
                        let replicated = view.spec.config.ack == AckMode::Replicated;
                        self.reached(Sometimes::RecoveryDiskLost, disk_lost && !replicated);
                        self.reached(Sometimes::ReplicatedRecovery, disk_lost && replicated);
                    }
                }
            }
            Command::Recover(metad_core::Appointment { expected_epoch, .. })
                if matches!(outcome, Outcome::Appointed { .. }) =>
            {
                self.reached(Sometimes::SecondAgent, expected_epoch.0 > 0);
            }
            Command::AskRelease { .. } => {
                self.reached(Sometimes::ReleaseAsked, *outcome == Outcome::Done)
            }
            Command::Released { .. } => {
                self.reached(Sometimes::Released, *outcome == Outcome::Done)
            }
            _ => {}
        }
    }

    fn is_draining(&self, node: NodeId) -> bool {
        self.metad
            .meta
            .node(node)
            .is_some_and(|view| view.state == NodeState::Draining)
    }

    /// Returns the segment's primary, or `None` if its node is down or no longer has that role.
    pub(super) fn primary_of(&self, view: &SegmentView) -> Option<&segd_core::primary::Primary> {
        let node = self.segd_of(view.spec.primary()).node.as_ref()?;
        node.primary(view.spec.id)
    }

    /// Returns the unsealed segments whose primary is node `n`.
    fn own_segments(&self, n: u8) -> Vec<SegmentView> {
        let node = NodeId(u32::from(n) + 1);
        let views = self.metad.meta.segments();
        views
            .filter(|view| view.spec.primary() == node && view.state.is_unsealed())
            .collect()
    }

    /// Observes node `n` just before it crashes.
    pub(super) fn see_segd_crash(&mut self, n: u8) {
        for view in self.own_segments(n) {
            let Some(primary) = self.primary_of(&view) else {
                continue;
            };
            let (phase, shut) = (primary.phase(), !primary.gate().is_open());
            let begun = primary.start().is_some();
            self.reached(
                Sometimes::PrimaryDiesSwitched,
                matches!(phase, Phase::Switched(_)),
            );
            self.reached(Sometimes::SuccessorDiesGated, begun && shut);
            self.reached(
                Sometimes::CandidateDies,
                !begun
                    && view.spec.prior.is_some()
                    && matches!(view.state, SegmentState::Ready { .. }),
            );
        }
    }

    /// Observes the nodes just before they all nodes lose power.
    pub(super) fn see_power_loss(&mut self) {
        let mut undecided = false;
        for n in 0..self.plan.sizes.segds {
            undecided |= self.own_segments(n).iter().any(|view| {
                self.primary_of(view).is_some_and(|primary| {
                    matches!(primary.phase(), Phase::Switched(_))
                        || primary.start().is_some() && !primary.gate().is_open()
                })
            });
        }
        self.reached(Sometimes::PowerLostBehindGate, undecided);
    }

    /// Observes how far the clocks would be apart if no process had restarted.
    pub(super) fn see_clocks(&mut self) {
        let shown = self.plan.drift.iter().map(|drift| drift.local_us(self.now));
        let apart = shown
            .clone()
            .max()
            .zip(shown.min())
            .is_some_and(|(most, least)| most - least > 10_000);
        self.reached(Sometimes::ClocksApart, apart);
    }

    /// Observes whether a resumed node still writes a segment that was sealed during its pause.
    pub(super) fn see_resume(&mut self, who: Proc) {
        let Proc::Segd(n) = who else { return };
        let me = NodeId(u32::from(n) + 1);
        let own = self
            .metad
            .meta
            .segments()
            .filter(|view| view.spec.primary() == me);
        let sealed = own.filter(|view| matches!(view.state, SegmentState::Sealed { .. }));
        let open = |view: &SegmentView| {
            self.primary_of(view)
                .is_some_and(|primary| primary.phase() == Phase::Open)
        };
        let overtaken = sealed.filter(open).count() > 0;
        self.reached(Sometimes::ZombieResumes, overtaken);
    }

    /// Observes whether a consumer of the crashing router `n` is exactly at a segment boundary.
    pub(super) fn see_router_crash(&mut self, n: u8) {
        let between = self.consumers.iter().any(|consumer| {
            let at = consumer.next_offset().filter(|at| *at > Offset(0));
            consumer.is_at(n) && at.is_some_and(|at| self.begins_at(consumer.range_index, at))
        });
        self.reached(Sometimes::RouterBetween, between);
    }

    fn begins_at(&self, range_index: u32, at: Offset) -> bool {
        let of_range = |id: SegmentId| {
            let range = self
                .metad
                .meta
                .segment(id)
                .and_then(|view| self.metad.meta.range(view.spec.range));
            range.is_some_and(|range| range.index == range_index)
        };
        self.oracle.decided.starting_at(at).any(of_range)
    }

    /// Counts the segment boundaries that each consumer has crossed before the final read.
    pub(super) fn see_readers(&mut self) {
        let Some(topic) = self.metad.meta.topic_named(super::client::TOPIC) else {
            return;
        };
        for n in 0..self.consumers.len() {
            let consumer = &self.consumers[n];
            let (Some(first), Some(next)) = (consumer.first, consumer.next_offset()) else {
                continue;
            };
            let Some(range) = topic.ranges.get(consumer.range_index as usize) else {
                continue;
            };
            let rolls = self.metad.meta.history(*range, 0);
            let crossed = rolls
                .filter(|roll| first < roll.end && roll.end < next)
                .count() as u64;
            self.stats.boundaries_crossed += crossed;
            self.reached(Sometimes::ThreeBoundaries, crossed >= 3);
        }
    }
}
