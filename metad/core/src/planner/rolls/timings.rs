//! Gathers the measurements that arrive after a roll, so that many rolls share one command.
//!
//! No decision depends on them. They wait in the leader's memory, and a change of leader loses
//! them.

use super::Rolls;
use crate::Command;
use crate::planner::outbox::Subject;
use crate::planner::{Context, Outbox};
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::report::GateStats;
use seamlog_wire::roll::RollPause;
use seamlog_wire::{SegmentId, Tick};
use std::collections::BTreeMap;

/// After a `RecordTimings`, new reports gather for this long.
const GATHER_MS: u64 = 250;
/// One command takes at most this many measurements of each kind.
const MAX_IN_COMMAND: usize = 1024;

/// The measurements that the leader has not proposed yet, by the new segment.
#[derive(Debug, Default)]
pub(super) struct Timings {
    /// How long each `CommitRoll` took. These wait for a report or a tick, so that their write
    /// does not compete with the new segment's first records.
    pub commits_us: BTreeMap<SegmentId, u64>,
    gates: BTreeMap<SegmentId, GateStats>,
    /// A router may report a pause before metad has recorded the roll. It waits here until then.
    pauses: BTreeMap<SegmentId, RollPause>,
    gather_until: Tick,
}

impl Timings {
    fn add_pauses(&mut self, pauses: impl Iterator<Item = (SegmentId, RollPause)>) {
        for (id, pause) in pauses {
            let longer = pause.longer(self.pauses.get(&id).copied());
            self.pauses.insert(id, longer);
        }
    }
}

impl Rolls {
    /// Keeps the measurements of a new primary.
    pub fn on_gate_opened(&mut self, segment: SegmentId, gate: GateStats) {
        self.timings.gates.insert(segment, gate);
    }

    /// Keeps the pauses that a router has measured, for the next periodic `RecordTimings`.
    pub fn on_pauses(&mut self, cx: Context<'_>, pauses: Vec<(SegmentId, RollPause)>) {
        if cx.meta.format_level().number >= LEVEL_OF_0_4 {
            let is_known = |(id, _): &(SegmentId, _)| cx.meta.segments.contains_key(id);
            self.timings.add_pauses(pauses.into_iter().filter(is_known));
        }
    }

    /// Proposes the measurements once a report waits and the gathering is over. This needs no
    /// timer, because the planner calls it after every heartbeat.
    pub fn propose_timings_if_due(&mut self, cx: Context<'_>, out: &mut Outbox) {
        if !self.timings.gates.is_empty() && cx.now >= self.timings.gather_until {
            self.propose_timings(cx, out);
        }
    }

    /// Proposes the waiting measurements, unless a `RecordTimings` is in flight.
    pub fn propose_timings(&mut self, cx: Context<'_>, out: &mut Outbox) {
        let timings = &mut self.timings;
        if !out.is_proposed(&Subject::RecordTimings) {
            let gates = take_oldest(&mut timings.gates);
            let commits_us = take_oldest(&mut timings.commits_us);
            let is_recorded = |id: &SegmentId, _: &mut RollPause| {
                let segment = cx.meta.segments.get(id);
                segment.is_none_or(|it| !it.state.is_candidate())
            };
            let recorded = timings.pauses.extract_if(.., is_recorded);
            let pauses = Vec::from_iter(recorded.take(MAX_IN_COMMAND));
            if !gates.is_empty() || !commits_us.is_empty() || !pauses.is_empty() {
                timings.gather_until = cx.now.after_ms(GATHER_MS);
                out.propose(
                    cx,
                    Command::RecordTimings {
                        gates,
                        commits_us,
                        pauses,
                    },
                );
            }
        }
    }

    /// Keeps the measurements of an abandoned command, because no caller would repeat them. A
    /// newer report of the same segment stays.
    pub fn on_abandoned(&mut self, command: &Command) {
        let timings = &mut self.timings;
        if let Command::RecordTimings {
            gates,
            commits_us,
            pauses,
        } = command
        {
            timings.commits_us.extend(commits_us.iter().copied());
            timings.add_pauses(pauses.iter().copied());
            for &(segment, gate) in gates {
                timings.gates.entry(segment).or_insert(gate);
            }
        }
    }
}

fn take_oldest<T>(waiting: &mut BTreeMap<SegmentId, T>) -> Vec<(SegmentId, T)> {
    std::iter::from_fn(|| waiting.pop_first())
        .take(MAX_IN_COMMAND)
        .collect()
}
