//! Arranges the phases of one roll or recovery on a timeline.
//!
//! A [`RollRecord`] holds durations that were each measured on one clock. A phase begins with the
//! message that ends another, so the phases can be chained without comparing clocks. A round trip
//! is split evenly between its two directions.

use seamlog::unstable::{RollRecord, RollRecovery, TopicInfo};
use seamlog_wire::roll::GateStats;
use seamlog_wire::{NodeId, SegmentId};
use serde::Serialize;
use std::ops::Range;

/// The name of the phase in which a ready successor stands by and nobody waits.
pub const STANDBY: &str = "slack";

/// One phase. Its start and end count microseconds from the start of the timeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TimelinePhase {
    /// The phase's name, such as `seal`.
    pub phase: &'static str,
    /// The process whose clock measured the phase.
    #[serde(rename = "where")]
    pub process: String,
    pub start_us: u64,
    pub end_us: u64,
    pub took_us: u64,
    /// Whether the phase is on the critical path, whose phases follow each other without gaps.
    pub critical: bool,
    /// Whether an append that comes during the phase waits for it.
    pub holds_appends: bool,
    /// What happens in the phase, in one sentence.
    pub about: &'static str,
}

fn about(phase: &str) -> &'static str {
    match phase {
        "announce" => "the request for a successor travels to metad",
        "placement" => "metad chooses the new segment's nodes",
        "commit" => "metad commits the placement",
        "open" => "the nodes create the new segment's replicas",
        "ready" => "metad commits that the new segment is ready",
        "deliver" => "metad's update travels to the old primary or the recovery agent",
        STANDBY => "a ready successor stands by",
        "switch" => "the roll is due, and the old primary switches",
        "due" => "the roll is due, but no successor is ready",
        "begin" => "the start offset travels to the new primary",
        "gate" => "the new primary waits until the old segment is decided",
        "seal" => "an ack quorum stores the seal entry",
        "begun" => "the new primary's confirmation travels back",
        "first_commit" => "the new segment commits and acknowledges its first records",
        "first_delivery" => "the new primary sends its first records to a reader",
        "record" => "metad commits the roll, while writes continue",
        "detect" => "metad notices that the old primary has failed",
        "wait" => "metad waits until it can appoint a recovery agent",
        "appoint" => "metad commits the appointment",
        "fence" => "the agent fences a recovery quorum",
        "copy" => "the agent copies records until enough replicas hold them",
        "report" => "the agent's result travels to metad",
        "decide" => "metad commits the old segment's end",
        "push" => "the decision travels to the new primary",
        _ => unreachable!("phase {phase} has no description"),
    }
}

/// All phases of one roll or recovery.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// Sorted by start.
    pub phases: Vec<TimelinePhase>,
    /// The length of the critical path: from the announcement, or from a failed primary's last
    /// heartbeat, until the new segment serves appends. Includes the standby time.
    pub total_us: u64,
}

impl Timeline {
    /// Builds the timeline of `roll`. `topic` supplies the names of the primaries.
    pub fn of(roll: &RollRecord, topic: &TopicInfo) -> Timeline {
        let mut timeline = Timeline::default();
        let held_from_us = match &roll.recovery {
            Some(recovery) => {
                timeline.add_recovery(roll, recovery, topic);
                0
            }
            None => timeline.add_planned_roll(roll, topic),
        };
        for it in &mut timeline.phases {
            it.holds_appends = match it.phase {
                "begin" | "seal" | "gate" => true,
                "begun" => false,
                name => (it.critical || name == "due") && it.end_us > held_from_us,
            };
        }
        timeline.phases.sort_by_key(|it| (it.start_us, it.end_us));
        timeline
    }

    /// Returns how long the ready successor stood by before the roll was due; 0 for a recovery.
    pub fn standby_us(&self) -> u64 {
        let standby = self.phases.iter().find(|phase| phase.phase == STANDBY);
        standby.map_or(0, |phase| phase.took_us)
    }

    /// Returns the length of the critical path without the standby time.
    pub fn worked_us(&self) -> u64 {
        self.total_us - self.standby_us()
    }

    /// Adds a phase off the critical path and returns its end.
    fn add(&mut self, phase: &'static str, process: &str, start_us: u64, took_us: u64) -> u64 {
        self.phases.push(TimelinePhase {
            phase,
            process: process.to_owned(),
            start_us,
            end_us: start_us + took_us,
            took_us,
            critical: false,
            holds_appends: false,
            about: about(phase),
        });
        start_us + took_us
    }

    /// Extends the critical path by the added phases with these `names`.
    fn make_critical(&mut self, names: &[&str]) {
        let phases = self.phases.iter_mut();
        for phase in phases.filter(|phase| names.contains(&phase.phase)) {
            phase.critical = true;
            self.total_us += phase.took_us;
        }
    }

    /// Adds a phase at the end of the critical path and returns its end. `phase` must be a name
    /// that `about` knows and that the timeline does not have yet.
    fn then(&mut self, phase: &'static str, process: &str, took_us: u64) -> u64 {
        self.add(phase, process, self.total_us, took_us);
        self.make_critical(&[phase]);
        self.total_us
    }

    /// Returns the time from which appends wait. A head takes them until the switch, unless the
    /// topic lets it grow no further.
    fn add_planned_roll(&mut self, roll: &RollRecord, topic: &TopicInfo) -> u64 {
        let old = &primary(topic, roll.segment).unwrap_or("old primary".into());
        let new = &primary(topic, roll.next).unwrap_or("new primary".into());
        let (stats, opening) = (&roll.stats, &roll.opening);
        self.then("announce", old, roll.announce_us() / 2);
        self.then("placement", "metad", opening.placement_us);
        let commit_us = opening.commit_us.saturating_sub(opening.placement_us);
        self.then("commit", "metad", commit_us);
        self.then("open", "metad", opening.open_us);
        self.then("ready", "metad", roll.ready_us);
        self.then("deliver", old, roll.announce_us().div_ceil(2));
        let switch_us = stats.switch_wait_us.min(stats.ready_to_switch_us);
        self.then(STANDBY, old, stats.ready_to_switch_us - switch_us);
        let switched = self.then("switch", old, switch_us);
        // If the roll was due before the successor was ready, the wait overlaps the phases above.
        let due = switched.saturating_sub(stats.switch_wait_us);
        if stats.switch_wait_us > switch_us {
            self.add("due", old, due, switched - due);
        }

        // Three chains run in parallel from the switch on. The one that ends last is critical.
        let begun = self.add("begin", old, switched, stats.begin_us / 2);
        let opened = self.add("gate", new, begun, roll.gate.gate_us);
        let committed = self.add_first_commit(&roll.gate, new, begun..opened);
        let sealed = self.add("seal", old, switched, stats.seal_us);
        let confirmed = self.add("begun", old, begun, stats.begin_us.div_ceil(2));
        self.make_critical(match committed {
            Some(end) if end >= sealed.max(confirmed) => &["begin", "gate", "first_commit"],
            None if opened >= sealed.max(confirmed) => &["begin", "gate"],
            _ if sealed >= confirmed => &["seal"],
            _ => &["begin", "begun"],
        });
        self.add_first_delivery(&roll.gate, new, begun);
        let reported = sealed + stats.record_after_us;
        self.add("record", "metad", reported, roll.record_us);
        if stats.appends_waited > 0 {
            due
        } else {
            switched
        }
    }

    fn add_recovery(&mut self, roll: &RollRecord, recovery: &RollRecovery, topic: &TopicInfo) {
        let agent = &recovery.agent.to_string();
        let new = &primary(topic, roll.next).unwrap_or("new primary".into());
        let stats = &recovery.stats;
        self.then("detect", "metad", recovery.detect_us);
        self.then("wait", "metad", recovery.wait_us);
        let appointed = self.then("appoint", "metad", recovery.appoint_us);
        let created = self.add("open", "metad", appointed, roll.opening.open_us);
        self.add("ready", "metad", created, roll.ready_us);
        let round_trip_us = recovery.work_us.saturating_sub(stats.safe_us);
        let delivered = self.then("deliver", agent, round_trip_us / 2);
        self.then("fence", agent, stats.fence_us.min(stats.safe_us));
        self.then("copy", agent, stats.safe_us.saturating_sub(stats.fence_us));
        self.then("report", agent, round_trip_us.div_ceil(2));
        let decided = self.then("decide", "metad", roll.record_us);
        // The agent may begin the new segment early. Otherwise metad's decision begins it.
        let begun = stats.begin_us.map_or(decided, |us| delivered + us);
        let opened = self.add("gate", new, begun, roll.gate.gate_us);
        let pushed = self.then("push", new, opened.saturating_sub(decided));
        let committed = self.add_first_commit(&roll.gate, new, begun..pushed);
        if committed.is_some() {
            self.make_critical(&["first_commit"]);
        }
        self.add_first_delivery(&roll.gate, new, begun);
    }

    /// Adds the first commit, if there was one. `closed` runs from the begin until the gate opened.
    /// Returns the phase's end only if the append waited for the gate: the time until a later
    /// append belongs to the application and not to the roll.
    fn add_first_commit(&mut self, gate: &GateStats, new: &str, closed: Range<u64>) -> Option<u64> {
        let commit_us = gate.first_commit_us?;
        let start = (closed.start + gate.first_append_us.unwrap_or(commit_us)).max(closed.end);
        let took_us = (closed.start + commit_us).saturating_sub(start);
        let end = self.add("first_commit", new, start, took_us);
        (gate.first_append_us? <= gate.gate_us && gate.gate_us <= commit_us).then_some(end)
    }

    fn add_first_delivery(&mut self, gate: &GateStats, new: &str, begun: u64) {
        if let Some(us) = gate.first_delivery_us {
            let from = gate.first_commit_us.map_or(us, |commit| commit.min(us));
            self.add("first_delivery", new, begun + from, us - from);
        }
    }
}

/// Returns the name of a segment's primary, unless retention or compaction has removed the segment.
pub fn primary(topic: &TopicInfo, SegmentId(id): SegmentId) -> Option<String> {
    let segment = topic.segments().find(|segment| segment.id == id)?;
    Some(NodeId(*segment.replicas.first()?).to_string())
}

/// Returns the index of the range that rolled, or `None` if `topic` does not have that range.
pub fn range_index(topic: &TopicInfo, roll: &RollRecord) -> Option<u32> {
    let range = topic.ranges.iter().find(|range| range.id == roll.range.0);
    range.map(|range| range.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds the timeline and checks that its critical path has no gap and adds up to the total.
    fn check(roll: RollRecord) -> Timeline {
        let line = Timeline::of(&roll, &TopicInfo::default());
        let mut at = 0;
        for phase in line.phases.iter().filter(|phase| phase.critical) {
            assert_eq!(phase.start_us, at, "a gap before {phase:?} in {line:#?}");
            assert_eq!(phase.end_us, phase.start_us + phase.took_us);
            at = phase.end_us;
        }
        assert_eq!(at, line.total_us, "{line:#?}");
        line
    }

    /// Returns when the phase `name` runs and whether it is critical.
    fn find(line: &Timeline, name: &str) -> (Range<u64>, bool) {
        let phase = line.phases.iter().find(|it| it.phase == name).expect(name);
        (phase.start_us..phase.end_us, phase.critical)
    }

    /// A roll whose successor is ready at 2,800 µs and that switches at 52,800 µs.
    fn planned() -> RollRecord {
        let mut roll = RollRecord::default();
        roll.stats.announce_to_ready_us = 2_800;
        roll.opening.placement_us = 10;
        roll.opening.commit_us = 1_000;
        roll.opening.open_us = 800;
        roll.ready_us = 900;
        roll.stats.ready_to_switch_us = 50_000;
        roll.stats.seal_us = 400;
        roll.stats.begin_us = 200;
        roll.gate.gate_us = 350;
        roll.gate.first_append_us = Some(20);
        roll.gate.first_commit_us = Some(360);
        roll.gate.first_delivery_us = Some(380);
        roll.stats.record_after_us = 20_000;
        roll.record_us = 1_000;
        roll
    }

    #[test]
    fn a_planned_roll_ends_with_the_first_commit() {
        let line = check(planned());
        assert_eq!(line.total_us, 52_800 + 100 + 360);
        assert_eq!(line.worked_us(), 2_800 + 100 + 360);
        assert_eq!(find(&line, "slack"), (2_800..52_800, true));
        assert_eq!(find(&line, "switch"), (52_800..52_800, true));
        assert_eq!(find(&line, "seal"), (52_800..53_200, false));
        assert_eq!(find(&line, "first_delivery").0.end, 52_800 + 100 + 380);
        assert_eq!(find(&line, "record").0.start, 53_200 + 20_000);
    }

    #[test]
    fn the_slower_of_seal_and_begin_is_critical() {
        let (mut slow_seal, mut slow_begin) = (planned(), planned());
        slow_seal.stats.seal_us = 9_000;
        slow_begin.stats.begin_us = 9_000;
        for (roll, critical, other) in [(slow_seal, "seal", "gate"), (slow_begin, "begun", "seal")]
        {
            let line = check(roll);
            assert!(find(&line, critical).1 && !find(&line, other).1);
            assert_eq!(line.total_us, 52_800 + 9_000);
        }
    }

    #[test]
    fn the_wait_for_a_late_successor_overlaps_its_preparation() {
        let mut roll = planned();
        roll.stats.ready_to_switch_us = 5;
        roll.stats.switch_wait_us = 2_000;
        let line = check(roll);
        assert_eq!(find(&line, "due"), (805..2_805, false));
        assert_eq!(find(&line, "switch"), (2_800..2_805, true));
        assert_eq!(line.standby_us(), 0);
    }

    #[test]
    fn only_the_phases_for_which_appends_wait_say_so() {
        let holding = |roll| {
            let phases = check(roll).phases.into_iter();
            Vec::from_iter(phases.filter(|it| it.holds_appends).map(|it| it.phase))
        };
        let hand_over = ["begin", "seal", "gate", "first_commit"];
        assert_eq!(holding(planned()), hand_over);
        let mut late = planned();
        late.stats.ready_to_switch_us = 0;
        late.stats.switch_wait_us = 900;
        assert_eq!(holding(late), hand_over, "the head has grown meanwhile");
        late.stats.appends_waited = 1;
        assert_eq!(holding(late)[..3], ["ready", "due", "deliver"]);
    }

    #[test]
    fn idle_time_before_the_first_append_does_not_count() {
        let mut roll = planned();
        roll.gate.first_append_us = Some(7_000_000);
        roll.gate.first_commit_us = Some(7_000_500);
        let line = check(roll);
        assert_eq!(line.total_us, 52_800 + 100 + 350);
        assert_eq!(find(&line, "first_commit"), (7_052_900..7_053_400, false));
    }

    #[test]
    fn missing_or_contradictory_measures_still_give_a_gapless_path() {
        let mut odd = RollRecord::default();
        odd.gate.first_commit_us = Some(1);
        odd.gate.first_delivery_us = Some(0);
        odd.opening.placement_us = 5;
        odd.stats.switch_wait_us = 1_000_000;
        let mut odd_recovery = RollRecovery::default();
        odd_recovery.stats.fence_us = 9;
        odd_recovery.stats.safe_us = 3;
        for roll in [RollRecord::default(), odd, planned()] {
            for recovery in [None, Some(RollRecovery::default()), Some(odd_recovery)] {
                check(RollRecord { recovery, ..roll });
            }
        }
    }

    #[test]
    fn a_recovery_starts_at_the_last_heartbeat() {
        let mut roll = planned();
        let recovery = roll.recovery.insert(RollRecovery::default());
        recovery.detect_us = 300_000;
        recovery.wait_us = 100;
        recovery.appoint_us = 1_000;
        recovery.work_us = 2_000;
        recovery.stats.fence_us = 700;
        recovery.stats.begin_us = Some(800);
        recovery.stats.safe_us = 1_500;
        roll.gate.gate_us = 2_000;
        roll.gate.first_commit_us = Some(2_400);
        let line = check(roll);
        assert_eq!(find(&line, "fence").0.start, 301_100 + 250);
        assert_eq!(find(&line, "gate").0.start, 301_100 + 250 + 800);
        assert_eq!(find(&line, "decide"), (303_100..304_100, true));
        assert_eq!(find(&line, "push"), (304_100..304_150, true));
        assert_eq!(line.total_us, 304_150 + 400);
    }
}
