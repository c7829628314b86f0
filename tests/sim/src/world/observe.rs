//! Detects the situations that `coverage` counts. These functions change nothing but counters. `n`
//! is the index of a node.

use super::World;
use super::coverage::Situation;
use super::process::Proc;
use metad_core::{Command, Outcome, RollBy};
use router_core::tail::{self, TailRelay};
use seamlog_journal::{Disk, Trash};
use seamlog_wire::meta::{BeginRight, MetaItem, NodeState, SegmentState, SegmentView};
use seamlog_wire::msg::Peer;
use seamlog_wire::msg::{FromSegd, TailMode};
use seamlog_wire::topic::AckMode;
use seamlog_wire::{NodeId, Offset, SegmentId};
use segd_core::primary::Phase;

impl World {
    /// Counts one occurrence of the situation if `holds` is `true`.
    pub(super) fn reached(&mut self, state: Situation, holds: bool) {
        self.stats.reached.hit_times(state, holds.into());
    }

    /// Observes a peer message just before `node` handles it.
    pub(super) fn see_peer(
        &mut self,
        node: &segd_core::node::Node,
        segment: SegmentId,
        msg: &Peer,
    ) {
        let is_begun = || node.primary(segment).and_then(|it| it.start()).is_some();
        match msg {
            Peer::Fenced { .. } => self.reached(Situation::ZombieRefused, is_begun()),
            Peer::Testified { .. } => self.reached(Situation::CorruptionTestifies, true),
            Peer::Opened => self.reached(Situation::Straggler, is_begun()),
            Peer::Begin { begin_right, .. } if *begin_right == BeginRight::Primary => {
                let view = self.meta.segment(segment);
                let asked = view.is_some_and(|view| view.release_asked);
                self.reached(Situation::ReleaseLost, asked);
            }
            _ => {}
        }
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
                self.reached(Situation::BegunAndReclaimed, begun);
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
                let Some(view) = self.meta.segment(*segment) else {
                    return;
                };
                let empty =
                    matches!(view.state, SegmentState::Sealed { start, .. } if start == *end);
                let all_ack = view.spec.replicas.len() == usize::from(view.spec.ack_quorum)
                    && view.spec.ack_quorum > 1;
                self.reached(Situation::AllAckRolls, all_ack);
                match by {
                    RollBy::Planned => {
                        self.reached(Situation::EmptyPlanned, empty);
                        let next = self.meta.segment(*next);
                        let next = next.map(|view| view.spec.replicas).unwrap_or_default();
                        let left = |node: &NodeId| self.is_draining(*node) && !next.contains(node);
                        let away = view.spec.replicas.iter().any(left);
                        self.reached(Situation::DrainedAway, away);
                    }
                    RollBy::Recovery(_) => {
                        let copied = recovery
                            .as_ref()
                            .is_some_and(|recovery| recovery.stats.copied_records > 0);
                        let candidate = self.meta.segment(*next);
                        let sealed = candidate
                            .is_some_and(|view| view.spec.begin_right == BeginRight::Primary);
                        let lost = |node: &NodeId| self.node_by_id(*node).lost_below > *segment;
                        let disk_lost = view.spec.replicas.iter().any(lost);
                        self.reached(Situation::EmptyRecovered, empty);
                        self.reached(Situation::TailsDisagree, copied);
                        self.reached(Situation::SealFound, sealed);
                        let replicated = view.spec.config.ack == AckMode::Replicated;
                        self.reached(Situation::RecoveryDiskLost, disk_lost && !replicated);
                        self.reached(Situation::ReplicatedRecovery, disk_lost && replicated);
                    }
                }
            }
            Command::Recover(metad_core::Appointment { expected_epoch, .. })
                if matches!(outcome, Outcome::Appointed { .. }) =>
            {
                self.reached(Situation::SecondAgent, expected_epoch.0 > 0);
            }
            Command::AskRelease { .. } => {
                self.reached(Situation::ReleaseAsked, *outcome == Outcome::Done)
            }
            Command::Released { .. } => {
                self.reached(Situation::Released, *outcome == Outcome::Done)
            }
            _ => {}
        }
    }

    /// Returns whether metad lists the node as draining. `false` while the node is dead.
    pub(super) fn is_draining(&self, node: NodeId) -> bool {
        self.meta
            .node(node)
            .is_some_and(|view| view.state == NodeState::Draining)
    }

    /// Returns the unsealed segments whose primary is node `n`.
    fn own_segments(&self, n: u8) -> Vec<SegmentView> {
        let node = NodeId(u32::from(n) + 1);
        let views = self.meta.segments();
        views
            .filter(|view| view.spec.primary() == node && view.state.is_unsealed())
            .collect()
    }

    /// Observes node `n` just before it crashes.
    pub(super) fn see_segd_crash(&mut self, n: u8) {
        let names = super::servers::node_dir(n, "segments")
            .list()
            .unwrap_or_default();
        self.reached(
            Situation::RepairInterrupted,
            names.iter().any(|name| name.ends_with(".part")),
        );
        self.reached(
            Situation::DeletionInterrupted,
            names.iter().any(|name| Trash::is_its_name(name)),
        );
        for view in self.own_segments(n) {
            let Some(primary) = self.primary_of(&view) else {
                continue;
            };
            let phase = primary.phase();
            let shut = !primary.gate().is_open();
            let begun = primary.start().is_some();
            self.reached(
                Situation::PrimaryDiesSwitched,
                matches!(phase, Phase::Switched(_)),
            );
            self.reached(Situation::SuccessorDiesGated, begun && shut);
            self.reached(
                Situation::CandidateDies,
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
        self.reached(Situation::PowerLostBehindGate, undecided);
    }

    /// Observes how far the clocks would be apart if no process had restarted.
    pub(super) fn see_clocks(&mut self) {
        let shown = self
            .plan
            .drift
            .iter()
            .map(|drift| drift.local_us(crate::host::now_us()));
        let apart = shown
            .clone()
            .max()
            .zip(shown.min())
            .is_some_and(|(most, least)| most - least > 10_000);
        self.reached(Situation::ClocksApart, apart);
    }

    /// Observes that the wall clock of `who` has just jumped.
    pub(super) fn see_clock_jump(&mut self, who: Proc) {
        self.reached(
            Situation::LeaderClockJumps,
            self.leader.map(Proc::Metad) == Some(who),
        );
    }

    /// Observes whether a resumed node still writes a segment that was sealed during its pause.
    pub(super) fn see_resume(&mut self, who: Proc) {
        let Proc::Segd(n) = who else { return };
        let me = NodeId(u32::from(n) + 1);
        let own = self
            .meta
            .segments()
            .filter(|view| view.spec.primary() == me);
        let sealed = own.filter(|view| matches!(view.state, SegmentState::Sealed { .. }));
        let open = |view: &SegmentView| {
            self.primary_of(view)
                .is_some_and(|primary| primary.phase() == Phase::Open)
        };
        let overtaken = sealed.filter(open).count() > 0;
        self.reached(Situation::ZombieResumes, overtaken);
    }

    /// Observes whether a consumer is exactly at a segment boundary when a router crashes.
    pub(super) fn see_router_crash(&mut self) {
        let between = self.consumers.iter().any(|consumer| {
            let at = consumer.next.filter(|at| *at > Offset(0));
            let starting = at
                .into_iter()
                .flat_map(|at| self.oracle.decided.starting_at(at));
            let mut views = starting.filter_map(|id| self.meta.segment(id));
            views.any(|view| self.range_index(view.spec.range) == consumer.range)
        });
        self.reached(Situation::RouterDiesAtBoundary, between);
    }

    /// Observes that a relay gets records on a bulk connection, or is told to leave that.
    pub(super) fn see_relay_input(&mut self, relay: &TailRelay, input: &tail::Input) {
        if let tail::Input::FromSegd { msg, .. } = input
            && relay.mode() == TailMode::CatchUp
        {
            self.reached(
                Situation::TailCatchesUp,
                matches!(msg, FromSegd::Records { .. }),
            );
            self.reached(
                Situation::TailReturns,
                matches!(msg, FromSegd::SuggestMode { .. }),
            );
        }
    }

    /// Counts the segment boundaries that each consumer has crossed before the final read.
    pub(super) fn see_readers(&mut self) {
        let Some(topic) = self.meta.topic_named(super::TOPIC) else {
            return;
        };
        for n in 0..self.consumers.len() {
            let consumer = &self.consumers[n];
            let (Some(first), Some(next)) = (consumer.first, consumer.next) else {
                continue;
            };
            let Some(range) = topic.ranges.get(consumer.range as usize) else {
                continue;
            };
            let rolls = self.meta.history(*range, 0);
            let crossed = rolls
                .filter(|roll| first < roll.end && roll.end < next)
                .count() as u64;
            self.stats.boundaries_crossed += crossed;
            self.reached(Situation::ThreeBoundaries, crossed >= 3);
        }
    }
}
