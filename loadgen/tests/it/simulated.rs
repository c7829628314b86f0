//! Generates the data of a whole `roll` run from a seed, with no time passing. The imagined cluster
//! has log-normal latencies and occasional pauses.

use loadgen::measure::analyse::{ModeData, analyse};
use loadgen::measure::sample::{Block, Sample};
use loadgen::measure::window::{Window, WindowShape};
use loadgen::report::contract::RunReport;
use loadgen::report::roll::{Mode, Modes, Run};
use loadgen::{report::roll_claims::Judge, rolls::Roll};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The time between two records.
const SPACING_US: u64 = 2_000;
const SEGMENT_RECORDS: u64 = 430;
const BLOCKS: u64 = 4;
const BLOCK_RECORDS: u64 = 4_500;

/// How the simulated cluster behaves.
#[derive(Clone, Copy, Debug)]
pub struct Behaviour {
    pub seed: u64,
    /// How long an anticipatory roll stalls appends; 0 in a good cluster.
    pub anticipatory_stall_us: u64,
}

fn normal(rng: &mut StdRng) -> f64 {
    let (u, v): (f64, f64) = (rng.random_range(f64::MIN_POSITIVE..1.0), rng.random());
    (-2.0 * u.ln()).sqrt() * (std::f64::consts::TAU * v).cos()
}

pub fn mode_data(mode: Mode, rtt_ms: u64, behaviour: Behaviour) -> ModeData {
    let mut rng = StdRng::seed_from_u64(behaviour.seed ^ (rtt_ms << 8) ^ mode as u64);
    let mut data = ModeData::default();
    let (mut offset, mut at_us, mut busy_until_us) = (0u64, 1_000_000u64, 0u64);
    for _ in 0..BLOCKS {
        let mut block = Block::default();
        let start_us = at_us;
        for _ in 0..BLOCK_RECORDS {
            if mode != Mode::NoRolls && offset.is_multiple_of(SEGMENT_RECORDS) && offset > 0 {
                let roll = roll(&mut rng, mode, offset, rtt_ms, behaviour);
                busy_until_us = busy_until_us.max(at_us + roll.switch_us);
                data.rolls.push(roll);
            }
            // Now and then the machine itself pauses.
            if rng.random_bool(0.002) {
                busy_until_us = busy_until_us.max(at_us + rng.random_range(2_000..9_000));
            }
            let service_us = (1_050.0 * (0.22 * normal(&mut rng)).exp()) as u64;
            let done_us = at_us.max(busy_until_us) + service_us;
            let read_us = done_us + (180.0 * (0.3 * normal(&mut rng)).exp()) as u64;
            let sample = |done_us| Sample {
                due_us: at_us,
                done_us,
                offset,
            };
            block.appends.push(sample(done_us));
            block.tails.push(sample(read_us));
            offset += 1;
            at_us += SPACING_US;
        }
        block.span = Window::new(start_us + 500_000, at_us - SPACING_US);
        data.blocks.push(block);
        at_us += 30_000_000;
    }
    (data.integrity.records_acked, data.integrity.records_read) = (offset, offset);
    data
}

fn roll(rng: &mut StdRng, mode: Mode, boundary: u64, rtt_ms: u64, behaviour: Behaviour) -> Roll {
    let mut around = |us: u64| (us as f64 * (0.12 * normal(rng)).exp()) as u64;
    let (announce_us, commit_us) = (around(500 + rtt_ms * 1_000), around(2_600 + rtt_ms * 1_000));
    let (open_us, ready_us) = (
        around(3_100 + rtt_ms * 1_000),
        around(2_400 + rtt_ms * 1_000),
    );
    let announce_to_ready_us = announce_us + commit_us + open_us + ready_us;
    let reactive = mode == Mode::Reactive;
    Roll {
        segment: boundary / SEGMENT_RECORDS,
        next: boundary / SEGMENT_RECORDS + 1,
        boundary,
        not_ready: reactive,
        appends_waited: u64::from(reactive) * announce_to_ready_us / SPACING_US,
        announce_us,
        commit_us,
        open_us,
        ready_us,
        slack_us: if reactive { 0 } else { 130_000 },
        switch_us: if reactive {
            announce_to_ready_us
        } else {
            behaviour.anticipatory_stall_us
        },
        seal_us: around(620),
        begin_us: around(300),
        gate_us: around(540),
        record_us: around(2_500 + rtt_ms * 1_000),
        announce_to_ready_us,
        ..Roll::default()
    }
}

/// Returns a judge that requires `rolls` rolls of each rolling mode and a punctual generator.
pub fn judge(report: &RunReport, rolls: u64) -> Judge<'_> {
    Judge {
        report,
        anticipatory_rolls: rolls,
        reactive_rolls: rolls,
        allow_late: false,
    }
}

/// Returns a judged report with runs at 0, 20 and 60 ms.
pub fn report(behaviour: Behaviour) -> RunReport {
    let mut report = RunReport::default();
    report.config.rate_per_s = 1_000_000 / SPACING_US;
    report.environment.generator_late_share = 0.0012;
    report.environment.data_round_trip_us = 240;
    report.runs.extend([0, 20, 60].map(|rtt_ms| Run {
        metad_rtt_ms: rtt_ms,
        metadata_call_p50_us: 1_800 + rtt_ms * 1_000,
        modes: Modes::from_fn(|mode| {
            let data = mode_data(mode, rtt_ms, behaviour);
            analyse(&data, WindowShape::default(), behaviour.seed)
        }),
    }));
    report.claims = judge(&report, 30).claims();
    report
}
