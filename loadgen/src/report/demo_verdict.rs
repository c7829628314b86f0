//! Judges the figures of `loadgen demo`, with pure functions. ADR 41 gives the reasons.
//!
//! The demo fails for a wrong record, a client error or a felt roll. A pause is the longest silence
//! of a window. A roll is felt if its median pause is significantly longer than the placebo's, and
//! twice as long. A busy machine can prevent a pass, but it excuses no failure.

use crate::measure::{integrity::Integrity, sample::Side};
use crate::report::roll::{Mode, Run, Silence};
use crate::report::text::{duration, p_value};
use crate::report::{claim::JudgedClaim, contract::ReplayFigures};
use seamlog_wire::units::bytes_rough;

/// Two samples differ significantly if their p-value is at most this.
const SIGNIFICANCE: f64 = 0.01;
/// The rank test needs this many windows of each kind.
const WINDOWS_MIN: u64 = 8;
/// The machine is busy if the placebo's pause reaches this: the time of ten records.
const BUSY_PAUSE_US: u64 = 20_000;

/// The result of the demo, with the evidence of the first claim that decided it.
#[derive(Debug, PartialEq, Eq)]
pub enum DemoVerdict<'a> {
    Passed,
    /// All records are right, but the machine was too busy to judge the pauses.
    TooBusy(&'a str),
    Failed(&'a str),
}

impl<'a> DemoVerdict<'a> {
    pub fn of(claims: &'a [JudgedClaim]) -> Self {
        let open = claims.iter().filter(|claim| !claim.holds);
        match open.min_by_key(|claim| claim.inconclusive) {
            None => DemoVerdict::Passed,
            Some(claim) if claim.inconclusive => DemoVerdict::TooBusy(&claim.evidence),
            Some(claim) => DemoVerdict::Failed(&claim.evidence),
        }
    }
}

/// Returns the claims that decide the demo, the gravest first.
pub fn claims(run: &Run, file: &ReplayFigures) -> Vec<JudgedClaim> {
    let (records, errors) = totals(run, file);
    vec![
        JudgedClaim::verified("verified", records, errors),
        file_identical(file),
        not_felt(run, Side::Append),
        not_felt(run, Side::Tail),
    ]
}

/// Returns the counts of all three topics' records, and the number of all clients' errors.
pub(super) fn totals(run: &Run, file: &ReplayFigures) -> (Integrity, u64) {
    let mut records = Integrity::default();
    let mut errors = file.errors_seen_by_application;
    for found in Mode::ALL.map(|mode| run.modes.get(mode)) {
        records = records.combine(found.integrity, u64::saturating_add);
        errors += found.errors_seen_by_application;
    }
    (records, errors)
}

pub(super) fn file_identical(file: &ReplayFigures) -> JudgedClaim {
    let (sent, received, rolls) = (file.input_bytes, file.output_bytes, file.rolls);
    let evidence = match file.first_difference {
        Some(at) => format!("the file came back with a difference at byte {at}"),
        None if !file.identical => format!("{received} of the file's {sent} bytes came back"),
        None if sent == 0 => "the file is empty, so the demo had nothing to compare".to_owned(),
        None => format!(
            "{} came back over {rolls} rolls, identical byte for byte",
            bytes_rough(sent)
        ),
    };
    JudgedClaim::new("file_identical", file.identical, evidence)
}

fn not_felt(run: &Run, side: Side) -> JudgedClaim {
    let name = format!("{}_roll_not_felt", side.name());
    let judged = &run.modes.anticipatory;
    let silence = judged.silence(side);
    let pauses = format!(
        "{} paused for {} at a roll and for {} without one ({})",
        side.choose("acks", "deliveries"),
        duration(silence.boundary.p50_us),
        duration(silence.placebo.p50_us),
        p_value(silence.p_value)
    );
    if is_felt(silence) {
        return JudgedClaim::new(&name, false, pauses);
    }
    let Some(noise) = noise(silence, run.modes.reactive.silence(side)) else {
        return JudgedClaim::new(&name, true, pauses);
    };
    // Noise can hide a stall from the clients' clock, but not from segd's count.
    let rolls = judged.per_roll.len();
    let stalled = judged
        .per_roll
        .iter()
        .filter(|row| row.roll.appends_waited > 0)
        .count();
    if 2 * stalled > rolls {
        let evidence = format!("appends waited for the next segment at {stalled} of {rolls} rolls");
        return JudgedClaim::new(&name, false, evidence);
    }
    JudgedClaim {
        inconclusive: true,
        ..JudgedClaim::new(&name, false, noise)
    }
}

fn is_felt(silence: &Silence) -> bool {
    silence.p_value.is_some_and(|p| p <= SIGNIFICANCE)
        && silence.boundary.p50_us >= 2 * silence.placebo.p50_us
}

/// Returns why the run may have missed a felt roll, if there is a reason.
fn noise(judged: &Silence, reactive: &Silence) -> Option<String> {
    let rolls = judged.boundary.count;
    let placebos = judged.placebo.count;
    let placebo_us = judged.placebo.p50_us;
    if rolls.min(placebos) < WINDOWS_MIN {
        Some(format!(
            "the run measured only {rolls} rolls and {placebos} placebo windows"
        ))
    } else if placebo_us >= BUSY_PAUSE_US {
        Some(format!(
            "clients paused for {} even without a roll",
            duration(placebo_us)
        ))
    } else if judged.median_diff_ci95_us.1 >= placebo_us as i64 {
        Some("the interval is too wide to rule out a pause that is twice as long".to_owned())
    } else if !is_felt(reactive) {
        Some("the run did not detect the reactive rolls either".to_owned())
    } else {
        None
    }
}
