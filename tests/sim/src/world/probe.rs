//! Receives every input and effect of the cores inside the running services, and every command that
//! metad commits. Passes them to the oracle, the coverage counters and the trace.

use super::coverage::Situation;
use super::kafka::GROUP_LOG;
use super::metalog::LogEvent;
use super::process::{Proc, id_of};
use super::servers::{crash, replace_disk};
use super::settle::Stage;
use super::trace::trace;
use super::{MS, World, after};
use crate::host::{self, Seen};
use metad_core::{Answer, Command};
use seamlog_sdk_core::group::member::Member;
use seamlog_wire::identity::Verdict;
use seamlog_wire::meta::MetaItem;
use seamlog_wire::msg::{FromSegd, Peer};
use seamlog_wire::report::Report;
use seamlog_wire::topic::AckMode;
use seamlog_wire::{Offset, SegmentId};
use segd_core::io::{Counter, Effect, Input};
use segd_core::node::Node;
use std::any::Any;

/// A run fails as a livelock if its cores take this number of inputs, or for a long run
/// [`MAX_EVENTS_PER_MS`] for each millisecond of its faults.
const MAX_EVENTS: u64 = 1_000_000;
const MAX_EVENTS_PER_MS: u64 = 25;

impl World {
    /// Observes one moment of `core` in the current process. Returns `false` if the process is
    /// crashing and must carry out no more effects.
    pub(super) fn probe(&mut self, core: &dyn Any, seen: Seen<'_>) -> bool {
        let Some(who) = host::current() else {
            return true;
        };
        if let Seen::Stepped = seen {
            self.stats.events += 1;
            assert!(
                self.stats.events < MAX_EVENTS.max(MAX_EVENTS_PER_MS * self.plan.heal_at_us / MS),
                "liveness: {who:?} is still busy: {}",
                self.unsettled()
            );
        }
        if self.leader.map(Proc::Metad) == Some(who)
            && let Seen::Effect(effect) = seen
            && let metad_core::Effect::Reply { answer, .. } = cast(effect)
            && let Answer::Orders(orders) = answer
        {
            self.check_bucket_orders(orders);
        }
        match (who, seen) {
            (_, seen) if self.stage == Stage::Drill => self.see_in_drill(seen),
            (Proc::Segd(n), seen) => {
                let node: &Node = core.downcast_ref().expect("segd has one core");
                match seen {
                    _ if self.node(n).process.is_dying => {}
                    _ if self.node(n).has_foreign_disk => self.on_foreign_disk(n, seen),
                    Seen::Input(input) => self.on_input(n, node, cast(input)),
                    Seen::Stepped => self.on_stepped(n, node),
                    Seen::Effect(effect) => self.on_effect(n, node, cast(effect)),
                }
                return !self.node(n).process.is_dying;
            }
            (Proc::Metad(n), seen) if self.leader == Some(n) => self.on_leader(n, cast(core), seen),
            (Proc::Router(_), Seen::Stepped) => {
                if let Some(forwarder) = core.downcast_ref::<router_core::RangeForwarder>() {
                    forwarder.assert_invariants();
                }
            }
            (Proc::Router(_), Seen::Input(input)) => {
                if let Some(relay) = core.downcast_ref() {
                    self.see_relay_input(relay, cast(input));
                }
            }
            (Proc::Router(_), Seen::Effect(effect)) => {
                if let Some(effect) = effect.downcast_ref::<router_core::forwarder::Effect>() {
                    trace!(self, "{who:?} {effect:?}");
                } else if let Some(effect) = effect.downcast_ref::<router_core::tail::Effect>() {
                    trace!(self, "{who:?} tail {effect:?}");
                }
            }
            (Proc::Client(_), seen) if core.is::<Member>() => {
                self.see_sdk_member(who, cast(core), seen);
            }
            (Proc::Client(n), Seen::Stepped) => {
                if let Some(producer) = core.downcast_ref::<seamlog::unstable::ProducerCore>() {
                    producer.assert_invariants();
                }
                // Only the core knows where a consumer starts that has received nothing yet.
                if let Some(tail) = core.downcast_ref::<seamlog_sdk_core::tail::Tail>()
                    && let Some(index) = n.checked_sub(self.plan.sizes.producers)
                    && let Some(consumer) = self.consumers.get_mut(usize::from(index))
                {
                    consumer.next = consumer.next.or(tail.next_offset());
                }
            }
            _ => {}
        }
        true
    }

    /// Asserts that a node with the disk of another cluster takes no part in this one.
    fn on_foreign_disk(&self, n: u8, seen: Seen<'_>) {
        if let Seen::Input(input) = seen {
            let joins = matches!(
                cast(input),
                Input::Admitted(_) | Input::Meta(_) | Input::Delete { .. }
            );
            assert!(
                !joins,
                "H7: metad serves {}, whose segments are another cluster's",
                id_of(n)
            );
            let is_used = match cast::<Input>(input) {
                Input::Peer { from, .. } => *from != id_of(n),
                input => matches!(input, Input::StreamOpen { .. } | Input::Delivered { .. }),
            };
            assert!(
                !is_used,
                "H7: another cluster's {} serves this one",
                id_of(n)
            );
        }
    }

    fn on_input(&mut self, n: u8, node: &Node, input: &Input) {
        let who = Proc::Segd(n);
        let is_first = !std::mem::replace(&mut self.node(n).process.has_stepped, true);
        if is_first {
            self.check_restart(n, node);
        }
        if !matches!(input, Input::Tick | Input::CheckIdle) {
            trace!(self, "{who:?} <- {input:?}");
        }
        match *input {
            Input::Persisted { token } => {
                self.node(n).persisted(token);
                let is_slow = self.node(n).disk_is_slow;
                self.reached(Situation::DiskSlow, is_slow);
            }
            Input::Admitted(verdict) => self.on_admitted(n, verdict),
            Input::StreamOpen { stream, segment } => {
                self.node(n).process.streams.insert(stream, segment);
            }
            Input::Peer {
                segment, ref msg, ..
            } => self.see_peer(node, segment, msg),
            Input::Meta(ref update) => {
                self.node(n).process.may_vouch_anew = true;
                let is_later = std::mem::replace(&mut self.node(n).process.has_metadata, true);
                self.reached(Situation::WatchReset, update.reset && is_later);
            }
            // An operator restarts the node, and its disk works again.
            Input::JournalFailed if !self.node(n).disk_failed => {
                self.reached(Situation::JournalFails, true);
                let process = self.proc(who);
                let delay_us = process.rng.between(MS, 500 * MS);
                process.unless_restarted(who, delay_us, |who| crash(who, MS));
            }
            _ => {}
        }
    }

    /// Asserts that a starting node has all that it had synced, unless a fault has taken it.
    fn check_restart(&mut self, n: u8, node: &Node) {
        let shadow = &mut self.nodes[usize::from(n)];
        shadow.process.incarnation = node.incarnation();
        if let Some((segment, loss)) = shadow.restart(node) {
            assert!(shadow.corrupted, "R1: {} restarts: {loss}", node.id());
            shadow.newest_loss = shadow.newest_loss.max(Some(segment));
            shadow.lost_below = self.meta.next_segment();
        }
        let intact = shadow.replicas.range(shadow.lost_below..);
        for replica in intact.filter_map(|(id, _)| node.replica(*id)) {
            self.oracle
                .promises
                .restored(n, replica.id(), replica.epoch());
        }
        for (segment, state) in node.copy_states() {
            self.check_listed(n, segment, state);
        }
    }

    /// Notes metad's verdict. Replaces a corrupted disk whose loss nobody could notice.
    fn on_admitted(&mut self, n: u8, verdict: Verdict) {
        let shadow = self.node(n);
        shadow.disk_mark = Some(verdict.create_from);
        shadow.process.admitted_at = Some(host::now_us());
        shadow.process.may_vouch_anew = true;
        match shadow.newest_loss.take() {
            Some(segment) if segment >= verdict.lost_below => {
                assert!(
                    shadow.may_look_torn,
                    "H5: {:?} answers for {segment} without a file of its journal",
                    Proc::Segd(n)
                );
                shadow.process.is_dying = true;
                self.reached(Situation::CorruptionLooksTorn, true);
                after(0, move || replace_disk(n, 1));
            }
            loss => self.reached(Situation::JournalGivenUp, loss.is_some()),
        }
    }

    fn on_stepped(&mut self, n: u8, node: &Node) {
        node.assert_invariants();
        let shadow = self.node(n);
        let has_lost = shadow.lost_below > SegmentId(0) && shadow.process.admitted_at.is_some();
        if std::mem::take(&mut shadow.process.may_vouch_anew) && has_lost {
            self.check_vouching(n, node);
        }
        let shadow = self.node(n);
        for id in shadow.replicas.keys() {
            let copies = &mut shadow.process.primaries;
            match node.primary(*id) {
                primary if primary == copies.get(id) => None,
                Some(primary) => copies.insert(*id, primary.clone()),
                None => copies.remove(id),
            };
        }
    }

    fn on_effect(&mut self, n: u8, node: &Node, effect: &Effect) {
        let who = Proc::Segd(n);
        let process = &mut self.node(n).process;
        match process.crash_after {
            Some((0, down_us)) => {
                process.is_dying = true;
                return after(0, move || crash(who, down_us));
            }
            Some((ref mut effects, _)) => *effects -= 1,
            None => {}
        }
        if !matches!(effect, Effect::Send { .. } | Effect::Step(_)) {
            trace!(self, "{who:?} -> {effect:?}");
        }
        match *effect {
            Effect::Persist {
                token,
                segment,
                ref writes,
                durability,
            } => self.node(n).persist(token, segment, writes, durability),
            Effect::CopyState { segment, state } => self.check_listed(n, segment, state),
            Effect::Report {
                report: Report::Disputed { segment } | Report::Shortened { segment, .. },
                ..
            } => panic!("R5: {who:?} disputes metad's view of {segment}"),
            Effect::Report {
                report:
                    Report::Undecidable {
                        segment,
                        ref corrupt,
                        ..
                    },
                ..
            } => self.oracle.testimony.check_undecidable(segment, corrupt),
            Effect::Report {
                report:
                    Report::Recovered {
                        segment, ref stats, ..
                    },
                ..
            } => self.note_recovered(node, segment, stats.promised as usize),
            Effect::Send {
                segment, ref msg, ..
            } => self.check_promises(n, segment, msg),
            Effect::Reply {
                stream,
                reply: FromSegd::AppendAck { base_offset, .. },
                ..
            } => {
                let process = &self.node(n).process;
                let segment = process.streams[&stream];
                let start = process.primaries.get(&segment).and_then(|it| it.start());
                self.reached(Situation::DuplicateAcross, Some(base_offset) < start);
                self.check_ack(n, segment, base_offset);
            }
            Effect::Publish {
                segment,
                start,
                committed,
                decision,
                open_from: _,
                serves,
            } => {
                let held = self.node(n).replica(segment).written.end;
                let is_closed = node.replica(segment).is_none();
                let has_all =
                    !serves || is_closed || committed <= held.max(start.unwrap_or(committed));
                assert!(has_all, "R6: {who:?} has records below {held}: {effect:?}");
                // A record that readers can see must be as safe as an acked one.
                if serves && decision.is_none() && start.is_some_and(|start| start < committed) {
                    self.check_ack(n, segment, Offset(committed.0 - 1));
                    let own = self.ackable(id_of(n), segment).end;
                    self.oracle.promises.counted(n, segment, committed.min(own));
                }
                self.oracle.published(segment, start, decision);
            }
            Effect::LogStart { range, start } if self.stage != Stage::Deleting => {
                let index = self.range_index(range);
                self.oracle.readers.check_log_start(index, start);
            }
            Effect::Forget { segment, log_start } => {
                self.check_deletion(n, segment);
                self.stats.trimmed_replicas += u64::from(log_start.is_some());
                self.node(n).replicas.remove(&segment);
                self.node(n).process.primaries.remove(&segment);
            }
            Effect::Report {
                report: Report::SoftMark { segment, .. },
                ..
            } => {
                let previous = self.node(n).process.last_soft_mark.replace(segment);
                self.reached(Situation::TwoSoftMarks, previous == Some(segment));
            }
            Effect::Count(counter) => {
                let leaderless = counter == Counter::Switched && self.leader.is_none();
                self.reached(Situation::SwitchLeaderless, leaderless);
                self.stats.count(counter);
                self.trigger_fault(id_of(n), counter);
            }
            _ => {}
        }
    }

    /// Notes whether the `agent` needed corrupt replicas beside the `sound` ones that answered.
    fn note_recovered(&mut self, agent: &Node, segment: SegmentId, sound: usize) {
        let view = self.meta.segment(segment);
        if view.is_some_and(|view| sound < view.spec.quorum().recovery()) {
            self.oracle.testimony.note_salvaged(segment);
            // The agent's own replica testifies without a message.
            if agent.copy_state(segment) == seamlog_wire::copies::CopyState::Corrupt {
                self.oracle.testimony.note_witness(segment, agent.id());
            }
        }
    }

    fn check_promises(&mut self, n: u8, segment: SegmentId, msg: &Peer) {
        let promises = &mut self.oracle.promises;
        match *msg {
            Peer::Promised { epoch, mut tail } | Peer::Testified { epoch, mut tail } => {
                if matches!(msg, Peer::Testified { .. }) {
                    self.oracle.testimony.note_witness(segment, id_of(n));
                    tail.durable_end = self.oracle.testimony.whole_end(segment, tail.durable_end);
                }
                let durable = self.nodes[usize::from(n)].synced(segment).promised;
                // An empty replica may have forgotten the start, which the agent knows anyway. The
                // end is not checked for a segment outside the chain.
                let view = self.meta.segment(segment);
                let start = view.and_then(|view| view.state.retained_start());
                let end = tail.durable_end.max(start.unwrap_or(Offset(u64::MAX)));
                promises.promised(n, segment, (epoch, end), durable);
            }
            Peer::Stored {
                epoch, durable_end, ..
            } => promises.stored(n, segment, epoch, durable_end),
            _ => {}
        }
    }

    /// Counts a crash and forgets the state of that process.
    pub(super) fn on_crash(&mut self, who: Proc) {
        self.stats.crashes += 1;
        match who {
            Proc::Segd(n) => {
                self.see_segd_crash(n);
                self.node(n).process = Default::default();
                if self.plan.topic.ack == AckMode::Replicated {
                    self.node(n).lost_below = self.meta.next_segment();
                }
            }
            Proc::Router(_) => self.see_router_crash(),
            Proc::Metad(_) | Proc::Client(_) => {}
        }
    }

    /// Follows metad's log: updates `meta` and `leader`, and checks each committed change.
    pub(super) fn on_log_event(&mut self, event: LogEvent<'_>) {
        self.oracle.health.log_changed_at = host::now_us();
        match event {
            LogEvent::Committed(command, applied, meta) => {
                trace!(self, "metad commits {command:?}: {:?}", applied.outcome);
                let before = std::mem::replace(&mut self.meta, meta.clone());
                self.check_objects(&before, command, applied);
                if self.stage == Stage::Drill {
                    return;
                }
                let created = || meta.topic_named(GROUP_LOG).map(|log| log.ranges[0]);
                self.group.log = self.group.log.or_else(created);
                self.check_command(&before, command, applied);
                self.note_losses(&applied.items);
                self.oracle.decided.recorded(&applied.items);
                self.see_commit(command, &applied.outcome, &applied.items);
                self.see_heads(&before, command);
                if let Command::Trim { range, .. } = command
                    && let Some(range) = meta.range(*range)
                {
                    self.stats.trims += 1;
                    self.oracle.readers.log_starts(range.index, range.start);
                    let readers = self.consumers.iter().filter(|it| it.range == range.index);
                    let behind = readers.filter_map(|it| it.next).any(|at| at < range.start);
                    self.reached(Situation::TrimUnderReader, behind);
                }
            }
            LogEvent::Elected(n) => {
                trace!(self, "{:?} leads", Proc::Metad(n));
                self.leader = Some(n);
            }
            LogEvent::LeaderLost => {
                trace!(self, "metad has no leader");
                self.leader = None;
                self.reached(
                    Situation::LeaderLostDuringRepair,
                    self.oracle.health.has_repairs(),
                );
                self.stats.leaders_lost += 1;
            }
            LogEvent::LeaderCutOff => self.reached(Situation::LeaderCutOff, true),
            LogEvent::DeposedProposes => self.reached(Situation::DeposedProposes, true),
        }
    }

    /// Tells the oracle of the segments in `items` that were sealed with an accepted loss.
    fn note_losses(&mut self, items: &[MetaItem]) {
        for item in items {
            if let MetaItem::Segment(view) = item
                && let Some(decision) = view.state.decision().filter(|_| view.lost())
                && let range = self.range_index(view.spec.range)
                && let Some(overruled) = self.oracle.loss_accepted(range, view.spec.id, decision)
            {
                self.reached(Situation::LossAccepted, true);
                self.reached(Situation::LossOverrules, overruled);
                if self.is_group_log(view.spec.range) {
                    self.oracle.commits.loss_accepted();
                    self.oracle.members.loss_accepted();
                    self.reached(Situation::GroupLogLost, true);
                }
            }
        }
    }
}

/// Downcasts a core, an input or an effect. Panics if it is no `T`.
pub(super) fn cast<T: Any>(value: &dyn Any) -> &T {
    value.downcast_ref().expect("the process has one core")
}
