//! The part of the report that `loadgen roll --topics` adds, with its claims. Field names are JSON
//! keys. The placebo is the same load on topics that never roll.

use crate::measure::sample::{Block, Sample, Side};
use crate::measure::{latency::Summary, lateness::LATE_SHARE_MAX};
use crate::report::claim::{self, JudgedClaim};
use crate::report::{contract::RunReport, roll_cost::Usage, text::duration};
use serde::Serialize;

/// Rolls count as unnoticed if they raise a latency by at most this factor, or by [`SLACK_US`].
const RATIO_MAX: u64 = 2;
const SLACK_US: u64 = 1_000;
/// The 99th percentile may rise by this factor instead.
const P99_RATIO_MAX: u64 = 3;

#[derive(Clone, Debug, Default, Serialize)]
pub struct CrowdFigures {
    /// The number of topics that rolled. As many served as the placebo.
    pub topics: u64,
    pub rolls: u64,
    /// The segments that reached their hard cap before a successor was ready.
    pub rolls_not_ready: u64,
    /// The appends that a primary held back for a roll.
    pub appends_waited: u64,
    pub with_rolls: AckFigures,
    pub placebo: AckFigures,
    /// What one roll adds to the work of a local cluster. It is empty for other clusters.
    pub cost_per_roll: Usage,
}

/// The latency of the acks of one set of topics.
#[derive(Clone, Debug, Default, Serialize)]
pub struct AckFigures {
    pub all: Summary,
    /// The median of the records that were due in each second.
    pub p50_by_second_us: Vec<u64>,
}

impl AckFigures {
    pub fn of(blocks: &[Block]) -> Self {
        let latencies =
            |samples: &[&Sample]| Summary::exact(samples.iter().map(|it| it.latency_us()));
        let (mut all, mut p50_by_second_us) = (Vec::new(), Vec::new());
        for block in blocks {
            let samples = Vec::from_iter(block.measured(Side::Append));
            let second = |sample: &Sample| (sample.due_us - block.span.start_us) / 1_000_000;
            let seconds = samples.chunk_by(|a, b| second(a) == second(b));
            p50_by_second_us.extend(seconds.map(|samples| latencies(samples).p50_us));
            all.extend(samples);
        }
        AckFigures {
            all: latencies(&all),
            p50_by_second_us,
        }
    }

    fn worst_second_us(&self) -> u64 {
        self.p50_by_second_us.iter().copied().fold(0, u64::max)
    }
}

impl CrowdFigures {
    /// Claims that no append waited for a roll, and that the rolls show neither in the median of
    /// all acks, nor in that of the worst second, nor in the 99th percentile. `late_share` is the
    /// share of late records.
    pub fn claims(&self, late_share: f64) -> Vec<JudgedClaim> {
        let compare = |name, ratio: u64, us: fn(&AckFigures) -> u64| {
            let rolling = us(&self.with_rolls);
            let placebo = us(&self.placebo);
            let limit = (placebo * ratio).max(placebo + SLACK_US);
            let [found, usual, most] = [rolling, placebo, limit].map(duration);
            let evidence = format!("{found} with rolls, {usual} without (limit {most})");
            let too_few = self.rolls < 2 * self.topics;
            JudgedClaim::new(name, rolling <= limit, evidence)
                .excused_by((late_share > LATE_SHARE_MAX).then(|| "records were late".into()))
                .unless_blind(too_few.then(|| "the topics did not all roll twice".into()))
        };
        let waited = format!("{} appends waited for a roll", self.appends_waited);
        vec![
            JudgedClaim::new("no_append_waited", self.appends_waited == 0, waited),
            compare("rolls_spare_the_median", RATIO_MAX, |acks| acks.all.p50_us),
            compare(
                "rolls_spare_the_worst_second",
                RATIO_MAX,
                AckFigures::worst_second_us,
            ),
            compare("rolls_spare_the_p99", P99_RATIO_MAX, |acks| acks.all.p99_us),
        ]
    }
}

/// Formats the report for the terminal. Returns an empty text for any other report.
pub fn render(report: &RunReport) -> String {
    let Some(crowd) = &report.crowd else {
        return String::new();
    };
    let mut out = format!(
        "{} topics rolled {} times, {} times past the hard cap\n",
        crowd.topics, crowd.rolls, crowd.rolls_not_ready
    );
    for (name, acks) in [
        ("with rolls:", &crowd.with_rolls),
        ("placebo:", &crowd.placebo),
    ] {
        let [p50, p99, worst] =
            [acks.all.p50_us, acks.all.p99_us, acks.worst_second_us()].map(duration);
        out += &format!("  {name:12}acks p50 {p50}, p99 {p99}, p50 of the worst second {worst}\n");
    }
    for (name, amount) in &crowd.cost_per_roll {
        out += &format!("  each roll adds {amount:7.2} {name}\n");
    }
    out + &claim::render(&report.claims)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::window::Window;

    /// Returns ten seconds of acks that take 2 ms, but `fifth_us` in the fifth second.
    fn acks(fifth_us: u64) -> AckFigures {
        let sample = |offset: u64| Sample {
            due_us: offset * 100_000,
            done_us: offset * 100_000 + if offset / 10 == 4 { fifth_us } else { 2_000 },
            offset,
        };
        AckFigures::of(&[Block {
            span: Window::new(0, 10_000_000),
            appends: (0..100).map(sample).collect(),
            tails: Vec::new(),
        }])
    }

    #[test]
    fn one_slow_second_fails_and_a_run_without_rolls_proves_nothing() {
        for (fifth_us, rolls, status) in [
            (3_000, 20, "holds"),
            (490_000, 20, "FAILS"),
            (2_000, 0, "inconclusive"),
        ] {
            let figures = CrowdFigures {
                topics: 10,
                rolls,
                with_rolls: acks(fifth_us),
                placebo: acks(2_000),
                ..CrowdFigures::default()
            };
            assert_eq!(figures.claims(0.0)[2].status(), status);
            assert_eq!(figures.claims(0.0)[3].status(), status);
        }
    }
}
