//! Computes one mode's part of the `roll` report from its samples and rolls. The same data and seed
//! give the same report.
//!
//! A boundary window lies around a roll, and a placebo window is equally long without one. A
//! silence is a time without an ack (`append`) or without a delivery (`tail`).

use crate::errors::ErrorLog;
use crate::measure::integrity::Integrity;
use crate::measure::latency::{Latencies, Summary};
use crate::measure::sample::{Block, Sample, Side};
use crate::measure::stats::{self, Difference};
use crate::measure::window::{self, Boundary, Window, WindowShape};
use crate::measure::{placebo, series, silence};
use crate::report::roll::{
    ModeReport, PhaseSummaries, RollRow, Silence, SilenceBySide, Split, Stall,
};
use crate::rolls::Roll;
use rand::{SeedableRng, rngs::StdRng};

/// Placebo windows for each measured roll, as far as there is room.
const PLACEBOS_PER_ROLL: usize = 2;
/// Placebo windows of a mode without measured rolls, as far as there is room.
const PLACEBOS_WITHOUT_ROLLS: usize = 60;

/// Everything recorded for one mode at one metadata round trip.
#[derive(Debug, Default)]
pub struct ModeData {
    /// The blocks of load after the warm-up.
    pub blocks: Vec<Block>,
    /// The rolls after the warm-up, oldest first.
    pub rolls: Vec<Roll>,
    pub warm_up_rolls: Vec<Roll>,
    /// The errors that producers and consumers got, warm-up included.
    pub errors: ErrorLog,
    /// The comparison of acks with deliveries, warm-up included.
    pub integrity: Integrity,
}

/// A roll with its boundary windows in the acks and in the deliveries.
struct LocatedRoll {
    roll: Roll,
    append: Boundary,
    tail: Boundary,
    /// Whether both windows lie wholly within the measured span of their block.
    measured: bool,
}

impl ModeData {
    /// Counts the rolls whose boundary windows lie wholly within the measured span of a block.
    pub fn rolls_measured(&self, shape: WindowShape) -> u64 {
        self.locate(shape).iter().filter(|r| r.measured).count() as u64
    }

    /// Returns every roll that took place between two records of one block.
    fn locate(&self, shape: WindowShape) -> Vec<LocatedRoll> {
        let mut located = Vec::new();
        for block in &self.blocks {
            let offsets = block.appends.iter().map(|sample| sample.offset);
            let first_offset = offsets.min().unwrap_or(u64::MAX);
            for &roll in self.rolls.iter().filter(|r| r.boundary > first_offset) {
                let find = |side| window::boundary(block.samples(side), roll.boundary, shape);
                if let [Some(append), Some(tail)] = Side::BOTH.map(find) {
                    let measured = block.span.covers(&append.window.union(&tail.window));
                    located.push(LocatedRoll {
                        roll,
                        append,
                        tail,
                        measured,
                    });
                }
            }
        }
        located
    }
}

/// The figures of the acks or of the deliveries.
struct SideFigures {
    /// The latencies of the records due in boundary windows, and of all others.
    latency: Split,
    /// The percentile curve: (share of records that were slower, latency in us).
    curve: Vec<(f64, u64)>,
    /// The statistical comparison of `boundary_us` with `placebo_us`.
    silence: Silence,
    /// The longest silence at each measured roll.
    boundary_us: Vec<u64>,
    /// The longest silence in each placebo window.
    placebo_us: Vec<u64>,
}

/// Computes the report of one mode. `seed` places the placebo windows and drives the bootstrap.
pub fn analyse(data: &ModeData, shape: WindowShape, seed: u64) -> ModeReport {
    let located = data.locate(shape);
    let measured = || located.iter().filter(|r| r.measured);
    let spans: Vec<Window> = data.blocks.iter().map(|block| block.span).collect();
    let taken = Vec::from_iter(
        located
            .iter()
            .map(|r| r.append.window.union(&r.tail.window)),
    );
    let mut rng = StdRng::seed_from_u64(seed);
    let [append, tail] = Side::BOTH.map(|side| {
        let lengths = measured().map(|r| side.choose(r.append, r.tail).window.len_us());
        // Where room is short, every roll gets its first placebo before any roll gets a second.
        let mut lengths = Vec::from_iter(lengths).repeat(PLACEBOS_PER_ROLL);
        if lengths.is_empty() {
            lengths = vec![shape.len_us(); PLACEBOS_WITHOUT_ROLLS];
        }
        let placebos = placebo::place(&mut rng, &spans, &taken, &lengths);
        side_figures(&data.blocks, side, &located, &placebos, seed)
    });
    let first_latencies = || measured().map(|r| r.append.first_latency_us);
    let steady_us = append.latency.steady.p50_us;
    let roll_times_us = Vec::from_iter(located.iter().map(|r| r.append.first_due_us));
    let undrained = measured().filter(|r| r.append.undrained || r.tail.undrained);
    let not_ready = |rolls: &[Roll]| rolls.iter().filter(|r| r.not_ready).count() as u64;
    let per_roll = measured().enumerate().map(|(index, r)| RollRow {
        at_ms: series::measured_time_us(&data.blocks, r.append.first_due_us)
            .map_or(0.0, series::ms),
        window_ms: series::ms(r.append.window.len_us()),
        append_silence_us: append.boundary_us[index],
        tail_silence_us: tail.boundary_us[index],
        first_append_us: r.append.first_latency_us,
        roll: r.roll,
    });
    ModeReport {
        rolls: data.rolls.len() as u64,
        rolls_not_ready: not_ready(&data.rolls),
        appends_waited_for_roll: data.rolls.iter().map(|r| r.appends_waited).sum(),
        overrun_bytes: data.rolls.iter().map(|r| r.overrun_bytes).sum(),
        append: append.latency,
        tail: tail.latency,
        silence: SilenceBySide {
            append: append.silence,
            tail: tail.silence,
        },
        errors_seen_by_application: data.errors.count,
        integrity: data.integrity,
        roll_phases_us: phases(&data.rolls),
        rolls_measured: measured().count() as u64,
        rolls_undrained: undrained.count() as u64,
        rolls_in_warm_up: data.warm_up_rolls.len() as u64,
        rolls_not_ready_in_warm_up: not_ready(&data.warm_up_rolls),
        rolls_without_phases: data.rolls.iter().filter(|r| !r.is_complete()).count() as u64,
        stall: Stall {
            measured: Summary::exact(first_latencies().map(|us| us.saturating_sub(steady_us))),
            traced: Summary::exact(measured().map(|r| r.roll.switch_us + r.roll.gate_us)),
        },
        first_append: Summary::exact(first_latencies()),
        append_curve: append.curve,
        tail_curve: tail.curve,
        series: series::series(&data.blocks, &roll_times_us),
        per_roll: per_roll.collect(),
        placebo_append_us: append.placebo_us,
        placebo_tail_us: tail.placebo_us,
        errors: data.errors.messages.clone(),
    }
}

/// Compares the boundary windows of one side with its placebo windows.
fn side_figures(
    blocks: &[Block],
    side: Side,
    rolls: &[LocatedRoll],
    placebos: &[Window],
    seed: u64,
) -> SideFigures {
    let window = |roll: &LocatedRoll| side.choose(roll.append, roll.tail).window;
    let samples = blocks.iter().flat_map(|block| block.samples(side));
    let done_us = stats::sorted(samples.map(|sample| sample.done_us));
    let longest = |window| silence::longest(&done_us, window);
    let boundary_us = Vec::from_iter(rolls.iter().filter(|r| r.measured).map(window).map(longest));
    let placebo_us = Vec::from_iter(placebos.iter().copied().map(longest));

    let latencies = |is_due: &dyn Fn(u64) -> bool| {
        let samples = blocks.iter().flat_map(|block| block.measured(side));
        Latencies::from_iter(samples.filter(|s| is_due(s.due_us)).map(Sample::latency_us))
    };
    let at_roll = |due_us| rolls.iter().any(|roll| window(roll).contains(due_us));
    let boundary = latencies(&at_roll).summary();
    let steady = latencies(&|due_us| !at_roll(due_us)).summary();
    let placebo = latencies(&|due_us| placebos.iter().any(|w| w.contains(due_us))).summary();
    let comparable = boundary.count > 0 && placebo.count > 0;
    let minus = |a: u64, b: u64| if comparable { a as i64 - b as i64 } else { 0 };

    let median = Difference::new(&boundary_us, &placebo_us, stats::median, seed);
    let p99 = |sorted: &[u64]| stats::nearest_rank(sorted, 0.99) as f64;
    let p99 = Difference::new(&boundary_us, &placebo_us, p99, seed);
    SideFigures {
        latency: Split { steady, boundary },
        curve: latencies(&|_| true).curve(),
        silence: Silence {
            boundary: Summary::exact(boundary_us.clone()),
            placebo: Summary::exact(placebo_us.clone()),
            p_value: stats::mann_whitney(&boundary_us, &placebo_us),
            median_diff_us: median.value(),
            median_diff_ci95_us: median.interval(),
            p99_diff_us: p99.value(),
            p99_diff_ci95_us: p99.interval(),
            latency_median_diff_us: minus(boundary.p50_us, placebo.p50_us),
            latency_p99_diff_us: minus(boundary.p99_us, placebo.p99_us),
        },
        boundary_us,
        placebo_us,
    }
}

fn phases(rolls: &[Roll]) -> PhaseSummaries {
    let of = |phase: fn(&Roll) -> u64| Summary::exact(rolls.iter().map(phase));
    PhaseSummaries {
        announce: of(|r| r.announce_us),
        commit: of(|r| r.commit_us),
        open: of(|r| r.open_us),
        ready: of(|r| r.ready_us),
        slack: of(|r| r.slack_us),
        switch: of(|r| r.switch_us),
        seal: of(|r| r.seal_us),
        begin: of(|r| r.begin_us),
        gate: of(|r| r.gate_us),
        record: of(|r| r.record_us),
        announce_to_ready: of(|r| r.announce_to_ready_us),
    }
}
