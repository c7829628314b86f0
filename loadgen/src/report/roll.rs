//! The part of the JSON report that `loadgen roll` adds. Field names are JSON keys.
//!
//! A boundary window lies around a roll. A placebo window is equally long and contains no roll. A
//! silence is a time without an ack (`append`) or without a delivery (`tail`).

use crate::measure::{integrity::Integrity, latency::Summary, sample::Side};
use crate::rolls::Roll;
use serde::{Deserialize, Serialize};

/// The measurements at one metadata round trip.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Run {
    /// The round trip to metad that was set; with `--rtt as-is`, the measured call time.
    pub metad_rtt_ms: u64,
    /// The median time of a metadata call that commits a change.
    pub metadata_call_p50_us: u64,
    pub modes: Modes,
}

/// The report of each [`Mode`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Modes {
    pub anticipatory: ModeReport,
    pub reactive: ModeReport,
    pub no_rolls: ModeReport,
}

impl Modes {
    /// Builds the three reports by calling `report` for each mode.
    pub fn from_fn(mut report: impl FnMut(Mode) -> ModeReport) -> Self {
        Modes {
            anticipatory: report(Mode::Anticipatory),
            reactive: report(Mode::Reactive),
            no_rolls: report(Mode::NoRolls),
        }
    }

    pub fn get(&self, mode: Mode) -> &ModeReport {
        match mode {
            Mode::NoRolls => &self.no_rolls,
            Mode::Reactive => &self.reactive,
            Mode::Anticipatory => &self.anticipatory,
        }
    }
}

/// How one of the three compared topics rolls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The segments are too large to fill.
    NoRolls,
    /// The successor is prepared only when the segment is full, so appends stall.
    Reactive,
    /// The successor is prepared before the segment is full.
    Anticipatory,
}

impl Mode {
    pub const ALL: [Mode; 3] = [Mode::NoRolls, Mode::Reactive, Mode::Anticipatory];
    pub const ROLLING: [Mode; 2] = [Mode::Reactive, Mode::Anticipatory];

    /// Returns the mode's name in the JSON, in topic names and as a CSS class.
    pub fn key(self) -> &'static str {
        match self {
            Mode::NoRolls => "no_rolls",
            Mode::Reactive => "reactive",
            Mode::Anticipatory => "anticipatory",
        }
    }

    /// Returns the mode's name for people, such as `reactive rolls`.
    pub fn label(self) -> &'static str {
        match self {
            Mode::NoRolls => "no rolls",
            Mode::Reactive => "reactive rolls",
            Mode::Anticipatory => "anticipatory rolls",
        }
    }

    /// Returns `figure`, which is about rolls, or a dash if this mode has no rolls.
    pub fn if_rolling(self, figure: String) -> String {
        match self {
            Mode::NoRolls => "–".to_owned(),
            Mode::Reactive | Mode::Anticipatory => figure,
        }
    }
}

/// The figures of one mode at one metadata round trip.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ModeReport {
    /// All rolls after the warm-up, measured or not.
    pub rolls: u64,
    /// Rolls whose segment reached the hard cap before a successor was ready.
    pub rolls_not_ready: u64,
    /// Appends that a primary held back because no successor was ready, over all rolls.
    pub appends_waited_for_roll: u64,
    /// Bytes written past the hard cap, over all rolls.
    pub overrun_bytes: u64,
    /// Latency from due time to ack.
    pub append: Split,
    /// Latency from due time to delivery.
    pub tail: Split,
    pub silence: SilenceBySide,
    pub errors_seen_by_application: u64,
    #[serde(flatten)]
    pub integrity: Integrity,
    pub roll_phases_us: PhaseSummaries,
    /// Rolls whose boundary window lies wholly in the measured part of a block of load. Only these
    /// count in `silence`, `stall`, `first_append` and `per_roll`.
    pub rolls_measured: u64,
    /// Measured rolls whose backlog had not drained when their block ended.
    pub rolls_undrained: u64,
    /// Rolls of the warm-up, whose records count only for `integrity` and the errors. Only the
    /// anticipatory mode has a warm-up.
    pub rolls_in_warm_up: u64,
    pub rolls_not_ready_in_warm_up: u64,
    /// Rolls for which metad had not recorded all phases.
    pub rolls_without_phases: u64,
    pub stall: Stall,
    /// The append latency of each new segment's first record.
    pub first_append: Summary,
    /// The percentile curves: (share of records that were slower, latency in us).
    pub append_curve: Vec<(f64, u64)>,
    pub tail_curve: Vec<(f64, u64)>,
    pub series: Series,
    pub per_roll: Vec<RollRow>,
    /// The longest ack silence of each placebo window.
    pub placebo_append_us: Vec<u64>,
    /// The longest delivery silence of each placebo window.
    pub placebo_tail_us: Vec<u64>,
    /// The messages of the first few errors.
    pub errors: Vec<String>,
}

impl ModeReport {
    pub fn latency(&self, side: Side) -> &Split {
        side.choose(&self.append, &self.tail)
    }

    pub fn silence(&self, side: Side) -> &Silence {
        side.choose(&self.silence.append, &self.silence.tail)
    }

    /// Returns the median, over the measured rolls, of the longest silence between acks.
    pub fn ack_silence_us(&self) -> u64 {
        self.silence.append.boundary.p50_us
    }

    /// Returns the median, over the placebo windows, of the longest silence between acks.
    pub fn placebo_ack_silence_us(&self) -> u64 {
        self.silence.append.placebo.p50_us
    }

    /// Returns the longest silence at each measured roll.
    pub fn roll_silences_us(&self, side: Side) -> Vec<u64> {
        let silence = |row: &RollRow| side.choose(row.append_silence_us, row.tail_silence_us);
        self.per_roll.iter().map(silence).collect()
    }
}

/// Latencies, split into the records due in a boundary window and all others (`steady`).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Split {
    pub steady: Summary,
    pub boundary: Summary,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SilenceBySide {
    pub append: Silence,
    pub tail: Silence,
}

/// Compares the longest silences of the boundary windows with those of the placebo windows. Each
/// `diff` is boundary minus placebo, and each `ci95` is its 95 % bootstrap interval (low, high).
/// Both are 0 if one kind of window is missing.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Silence {
    pub boundary: Summary,
    pub placebo: Summary,
    /// From the two-sided Mann-Whitney test; `None` if either sample is empty.
    pub p_value: Option<f64>,
    pub median_diff_us: i64,
    pub median_diff_ci95_us: (i64, i64),
    pub p99_diff_us: i64,
    pub p99_diff_ci95_us: (i64, i64),
    /// This field and the next compare the latencies of the records due in those windows.
    pub latency_median_diff_us: i64,
    pub latency_p99_diff_us: i64,
}

/// The durations of the rolls' phases, as the cluster recorded them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PhaseSummaries {
    /// The primary's request for a successor travels to metad, and the answer travels back.
    pub announce: Summary,
    /// metad commits the planned successor.
    pub commit: Summary,
    /// The successor's replicas open.
    pub open: Summary,
    /// metad commits that the successor is ready.
    pub ready: Summary,
    /// The ready successor stands by until the switch.
    pub slack: Summary,
    /// The old primary wants to switch and waits for a ready successor.
    pub switch: Summary,
    /// The seal entry reaches the ack quorum.
    pub seal: Summary,
    /// The new primary gets its start offset and confirms it.
    pub begin: Summary,
    /// The new segment waits until the old segment is decided.
    pub gate: Summary,
    /// metad records the finished roll.
    pub record: Summary,
    /// The first four phases together.
    pub announce_to_ready: Summary,
}

/// How long appends stalled at a roll, found in two independent ways.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Stall {
    /// The latency of the new segment's first record, minus the median latency away from rolls.
    pub measured: Summary,
    /// The sum of the `switch` and `gate` phases that the cluster recorded.
    pub traced: Summary,
}

/// Append latency over time. On the time axis the mode's measured blocks lie end to end.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Series {
    pub bucket_ms: u64,
    /// The highest latency of the records due in each bucket; 0 for an empty bucket.
    pub append_max_us: Vec<u64>,
    pub append_p50_us: Vec<u64>,
    /// The due time of each new segment's first record.
    pub roll_at_ms: Vec<f64>,
    /// The end of each block.
    pub block_at_ms: Vec<f64>,
    pub close_up: CloseUp,
}

/// Append latency around a roll, with all rolls overlaid. The vectors have one value for each bin
/// of due times, and 0 for an empty bin.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CloseUp {
    /// The start of the first bin, relative to the due time of the new segment's first record.
    pub from_ms: i64,
    pub bin_ms: i64,
    pub p50_us: Vec<u64>,
    pub p90_us: Vec<u64>,
    pub max_us: Vec<u64>,
}

/// One measured roll, with the longest silences in its boundary windows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RollRow {
    /// The roll's position on the time axis of [`Series`].
    pub at_ms: f64,
    /// The length of the boundary window of the acks.
    pub window_ms: f64,
    pub append_silence_us: u64,
    /// The append latency of the new segment's first record, which waits longest.
    pub first_append_us: u64,
    pub tail_silence_us: u64,
    #[serde(flatten)]
    pub roll: Roll,
}
