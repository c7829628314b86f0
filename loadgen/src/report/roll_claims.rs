//! Judges whether a roll is felt, from the figures of a `roll` report. The claims are:
//!
//! 1. Every acked record was delivered once and in order, and the application saw no error.
//! 2. Every anticipatory roll found its successor ready, and no append waited for one.
//! 3. The silence at anticipatory rolls cannot be told from placebo (p > 0.05), or its median is
//!    less than one router-segd round trip higher. This holds for acks and for deliveries.
//! 4. The excess of that silence over placebo does not grow with the metadata round trip.
//! 5. The reactive stall equals its traced phases within 10 % or the time between two records, and
//!    grows by at least three metadata round trips.
//! 6. The generator submitted at most 1 % of the records more than 1 ms late.
//!
//! Claims 3 and 4 are inconclusive if the run could not have detected a stall: it measured too few
//! rolls, or even its reactive rolls look like placebo. On a busy machine a failure of claim 5 is
//! inconclusive, and so is a failure of claim 3 or 4 by no more than the placebo silence.
//!
//! A silence is a time without an ack or a delivery. Placebo is the silence away from rolls.

use crate::measure::stats::{self, Difference};
use crate::measure::{lateness::LATE_SHARE_MAX, sample::Side};
use crate::report::roll::{Mode, Run};
use crate::report::text::{difference, duration, p_value};
use crate::report::{claim::JudgedClaim, contract::RunReport};

/// The significance level: two samples differ if their p-value is at most this.
pub const SIGNIFICANCE: f64 = 0.05;
/// The share by which the reactive stall may differ from its traced phases.
const STALL_TOLERANCE: f64 = 0.10;
/// The reactive stall must grow by at least this many metadata round trips.
const STALL_ROUND_TRIPS: i64 = 3;
/// The machine counts as busy if the placebo silence is this many times that of the quietest run.
const BUSY_PLACEBO_FACTOR: u64 = 2;
const BOOTSTRAP_SEED: u64 = 1;

/// A report, and the demands of the command line that it is judged against.
pub struct Judge<'a> {
    pub report: &'a RunReport,
    /// The measured anticipatory rolls required at each round trip.
    pub anticipatory_rolls: u64,
    /// The measured reactive rolls required at each round trip.
    pub reactive_rolls: u64,
    /// Whether the run may pass although the generator was late.
    pub allow_late: bool,
}

impl Judge<'_> {
    /// Judges every claim at every round trip, and the generator's lateness once. The claims about
    /// growth compare each longer round trip with the shortest, so a single run has none.
    pub fn claims(&self) -> Vec<JudgedClaim> {
        let (runs, environment) = (&self.report.runs, &self.report.environment);
        let mut claims = vec![JudgedClaim::generator_on_time(environment, self.allow_late)];
        let mut add = |run: &Run, mut claim: JudgedClaim| {
            claim.metad_rtt_ms = Some(run.metad_rtt_ms);
            claims.push(claim);
        };
        for run in runs {
            for mode in Mode::ALL {
                let name = format!("verified_{}", mode.key());
                let found = run.modes.get(mode);
                let errors = found.errors_seen_by_application;
                add(run, JudgedClaim::verified(&name, found.integrity, errors));
            }
            self.enough_rolls(run).for_each(|claim| add(run, claim));
            add(run, always_ready(run));
            add(run, self.not_felt(run, Side::Append));
            add(run, self.not_felt(run, Side::Tail));
            add(run, self.stall_explained(run).excused_by(self.busy(run)));
        }
        if let Some(base) = runs.iter().min_by_key(|run| run.metad_rtt_ms) {
            for run in runs.iter().filter(|r| r.metad_rtt_ms > base.metad_rtt_ms) {
                let busy = self.busy(run).or_else(|| self.busy(base));
                add(run, stall_grows(base, run).excused_by(busy.clone()));
                add(run, self.boundary_does_not_grow(base, run, busy));
            }
        }
        claims
    }

    /// Returns the sign that the machine was busy with other work during `run`, if there is one.
    fn busy(&self, run: &Run) -> Option<String> {
        let share = self.report.environment.generator_late_share;
        if share > LATE_SHARE_MAX {
            return Some(format!("{:.1} % of the records were late", share * 100.0));
        }
        let quietest_us = self.report.runs.iter().map(placebo_us).min()?;
        let [here, quietest] = [placebo_us(run), quietest_us].map(duration);
        (quietest_us > 0 && placebo_us(run) >= BUSY_PLACEBO_FACTOR * quietest_us)
            .then(|| format!("placebo silence is {here}, but {quietest} in the quietest run"))
    }

    /// Returns the reason why `run` could not have detected a stall, if there is one.
    fn blindness(&self, run: &Run, side: Side) -> Option<String> {
        if let Some(too_few) = self.enough_rolls(run).find(|claim| !claim.holds) {
            return Some(format!("only {}", too_few.evidence));
        }
        let reactive = run.modes.reactive.silence(side);
        let differs = reactive.p_value.is_some_and(|p| p <= SIGNIFICANCE);
        let p = p_value(reactive.p_value);
        (!differs || reactive.median_diff_us <= 0)
            .then(|| format!("this run does not detect the reactive rolls either ({p})"))
    }

    fn enough_rolls(&self, run: &Run) -> impl Iterator<Item = JudgedClaim> {
        let required = [self.reactive_rolls, self.anticipatory_rolls];
        std::iter::zip(Mode::ROLLING, required).map(|(mode, required)| {
            let name = format!("enough_rolls_{}", mode.key());
            let measured = run.modes.get(mode).rolls_measured;
            let evidence = format!("{measured} {} measured, {required} required", mode.label());
            JudgedClaim::new(&name, measured >= required, evidence)
        })
    }

    fn not_felt(&self, run: &Run, side: Side) -> JudgedClaim {
        let silence = run.modes.anticipatory.silence(side);
        let (boundary, placebo) = (silence.boundary, silence.placebo);
        let floor_us = self.report.environment.data_round_trip_us;
        let excess_us = silence.median_diff_us;
        let like_placebo = silence.p_value.is_some_and(|p| p > SIGNIFICANCE);
        let small = boundary.count > 0 && placebo.count > 0 && excess_us < floor_us as i64;
        let evidence = format!(
            "longest silence {} at {} rolls, {} in {} placebo windows, {}, medians differ by {} \
             (one round trip: {})",
            duration(boundary.p50_us),
            boundary.count,
            duration(placebo.p50_us),
            placebo.count,
            p_value(silence.p_value),
            difference(excess_us),
            duration(floor_us)
        );
        let name = format!("{}_roll_not_felt", side.name());
        JudgedClaim::new(&name, like_placebo || small, evidence)
            .excused_by(self.busy(run).filter(|_| within_noise(run, excess_us)))
            .unless_blind(self.blindness(run, side))
    }

    fn stall_explained(&self, run: &Run) -> JudgedClaim {
        let stall = &run.modes.reactive.stall;
        let measured = stall.measured.p50_us;
        let traced = stall.traced.p50_us;
        // The first record is due up to one spacing after the stall begins, which limits precision.
        let spacing_us = 1_000_000 / self.report.config.rate_per_s.max(1);
        let allowed = ((traced as f64 * STALL_TOLERANCE) as u64).max(spacing_us);
        let holds = stall.measured.count > 0 && traced > 0 && measured.abs_diff(traced) <= allowed;
        let [measured, traced, allowed] = [measured, traced, allowed].map(duration);
        let evidence = format!(
            "stall {measured} as measured, {traced} as traced ({allowed} difference allowed)"
        );
        JudgedClaim::new("reactive_stall_explained", holds, evidence)
    }

    /// Compares the excess over placebo and not the silence itself, because a machine that became
    /// busier between the two runs lengthens the placebo silences too.
    fn boundary_does_not_grow(&self, base: &Run, run: &Run, busy: Option<String>) -> JudgedClaim {
        let excess = |run: &Run, seed| {
            let mode = &run.modes.anticipatory;
            let at_rolls = mode.roll_silences_us(Side::Append);
            Difference::new(&at_rolls, &mode.placebo_append_us, stats::median, seed)
        };
        let growth = excess(run, BOOTSTRAP_SEED).minus(&excess(base, !BOOTSTRAP_SEED));
        let measured = growth.is_some();
        let growth = growth.unwrap_or_default();
        let (grown_us, (low_us, high_us)) = (growth.value(), growth.interval());
        let [before, after] = [base, run].map(|run| {
            let boundary = duration(run.modes.anticipatory.ack_silence_us());
            let placebo = duration(placebo_us(run));
            format!("{boundary} at {} ms (placebo {placebo})", run.metad_rtt_ms)
        });
        let [grown, low, high] = [grown_us, low_us, high_us].map(difference);
        let evidence = format!(
            "{before}, {after}: {grown} further from placebo, 95 % interval {low} to {high}"
        );
        let floor_us = self.report.environment.data_round_trip_us as i64;
        let holds = measured && (low_us <= 0 || grown_us < floor_us);
        JudgedClaim::new("anticipatory_boundary_does_not_grow", holds, evidence)
            .excused_by(busy.filter(|_| measured && within_noise(run, grown_us)))
            .unless_blind(self.blindness(run, Side::Append))
            .unless_blind(self.blindness(base, Side::Append))
            .unless_blind(too_noisy(base, run, high_us).map(str::to_owned))
    }
}

fn always_ready(run: &Run) -> JudgedClaim {
    let mode = &run.modes.anticipatory;
    let (not_ready, waited) = (mode.rolls_not_ready, mode.appends_waited_for_roll);
    let evidence = format!(
        "{not_ready} of {} anticipatory rolls found no successor ready, {waited} appends waited",
        mode.rolls
    );
    JudgedClaim::new("successor_always_ready", not_ready + waited == 0, evidence)
}

fn stall_grows(base: &Run, run: &Run) -> JudgedClaim {
    let stall_us = |run: &Run| run.modes.reactive.stall.measured.p50_us;
    let grown_us = stall_us(run) as i64 - stall_us(base) as i64;
    let [before, after] =
        [base, run].map(|run| format!("{} at {} ms", duration(stall_us(run)), run.metad_rtt_ms));
    let round_trips = grown_us as f64 / added_rtt_us(base, run) as f64;
    let evidence = format!("reactive stall {before}, {after}: {round_trips:.1} round trips more");
    let holds = grown_us >= STALL_ROUND_TRIPS * added_rtt_us(base, run);
    JudgedClaim::new("reactive_stall_grows", holds, evidence)
}

/// Returns the reason why growth by one metadata round trip could have gone unnoticed, if any.
/// `high_us` is the upper bound of the growth's confidence interval.
fn too_noisy(base: &Run, run: &Run, high_us: i64) -> Option<&'static str> {
    if placebo_us(run) as i64 - placebo_us(base) as i64 >= added_rtt_us(base, run) {
        return Some("placebo silence grew by a round trip too: check whether all appends wait");
    }
    (high_us >= added_rtt_us(base, run)).then_some("too noisy to rule out one more round trip")
}

fn added_rtt_us(base: &Run, run: &Run) -> i64 {
    (run.metad_rtt_ms - base.metad_rtt_ms) as i64 * 1_000
}

/// Returns whether a difference is small enough that a busy machine may have caused it.
fn within_noise(run: &Run, difference_us: i64) -> bool {
    difference_us <= placebo_us(run) as i64
}

fn placebo_us(run: &Run) -> u64 {
    run.modes.anticipatory.placebo_ack_silence_us()
}
