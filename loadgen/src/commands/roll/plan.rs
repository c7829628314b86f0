//! The arguments of `loadgen roll`, and the plan that follows from them: how long to load each
//! mode.
//!
//! At each metadata round trip there is a warm-up and then several rounds. In a round each mode
//! gets one block of load, which is just long enough for its share of the rolls still missing.

use crate::cli::{ClusterArgs, LoadArgs, TopicArgs};
use crate::clock::micros;
use crate::commands::CommandError;
use crate::{measure::window::WindowShape, report::roll::Mode};
use seamlog::unstable::{Anticipation, TopicConfig};
use seamlog_wire::units::{parse_bytes, parse_duration, parse_millis};
use std::{path::PathBuf, str::FromStr, time::Duration};

/// The segment size of the mode without rolls.
const HUGE_SEGMENT_BYTES: u64 = 1 << 30;
/// A batch of one record is about this much larger than the record's value.
const RECORD_OVERHEAD_BYTES: u64 = 70;

const AFTER_HELP: &str = "\
Three topics take turns under the same open-loop load: one never rolls, one has reactive rolls, and
one has anticipatory rolls. The longest silence between acks, and between deliveries, around each
roll is compared with that in placebo windows: equally long periods without a roll. A roll is not
felt if the two cannot be told apart.

Examples:
  loadgen roll --json roll.json --html roll.html
  loadgen roll --rtt 0,60ms --rolls 30 --reactive-rolls 15 --no-rolls-time 2s --block 14s
  loadgen roll --topics 1000 --rate 1000
  loadgen roll --rtt as-is --anticipation at-open --placement sticky";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct RollArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// Write a self-contained page with pictures to this file.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// The round trips to metad to measure at. Setting them needs a cluster from `seam dev up`;
    /// `as-is` measures any cluster as it is.
    #[arg(long, value_name = "TIME,TIME,…", default_value = "0,20ms,60ms")]
    pub rtt: RoundTrips,
    /// Instead, load this many topics whose segments all fill at the same moment, and compare their
    /// acks with those of as many topics that never roll. They share --rate.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100_000))]
    #[arg(conflicts_with_all = ["html", "rtt", "segment_bytes", "rolls", "reactive_rolls"])]
    #[arg(conflicts_with_all = ["no_rolls_time", "block", "warm_up", "producers", "consumers"])]
    pub topics: Option<u64>,
    /// With --topics: the time in which a segment fills. The load lasts five times as long.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "20s")]
    #[arg(requires = "topics")]
    pub segment_time: Duration,
    /// Records a second, over all producers.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..))]
    pub rate: u64,
    /// The segment size of the rolling modes [default: 0.9 s of record values].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    segment_bytes: Option<u64>,
    /// Rolls to measure for each rolling mode at each round trip.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..))]
    rolls: u64,
    /// A different number of rolls for the reactive mode. Showing a stall takes fewer rolls than
    /// ruling one out.
    #[arg(long, value_name = "ROLLS", value_parser = clap::value_parser!(u64).range(1..))]
    reactive_rolls: Option<u64>,
    /// How long to measure the mode without rolls at each round trip. No claim about rolls uses its
    /// figures [default: as long as the anticipatory mode].
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    no_rolls_time: Option<Duration>,
    /// The maximum length of a block of load, after which the next mode takes its turn. It must
    /// hold --settle and two rolls.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "7500ms")]
    block: Duration,
    /// The length of each block's first part, which is not measured.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "500ms")]
    pub settle: Duration,
    /// Unmeasured load on the anticipatory topic at each round trip, in which the soft mark adapts.
    /// It should cover at least three rolls [default: three and a half].
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    warm_up: Option<Duration>,
    #[command(flatten)]
    pub load: LoadArgs,
    #[command(flatten)]
    pub topic: TopicArgs,
    /// The extent of the window around a roll. It has no flag; the demo and tests shorten it.
    #[arg(skip)]
    pub shape: WindowShape,
}

/// The metadata round trips to measure at, in milliseconds. `None` leaves the cluster as it is.
#[derive(Clone)]
pub struct RoundTrips(pub Vec<Option<u64>>);

impl FromStr for RoundTrips {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = |part: &str| match parse_millis(part.trim()) {
            Ok(ms @ 0..=2_000) => Ok(Some(ms)),
            _ if text == "as-is" => Ok(None),
            _ => Err("write as-is, or times up to 2s such as 0,20ms,60ms"),
        };
        Result::from_iter(text.split(',').map(parse)).map(RoundTrips)
    }
}

impl RollArgs {
    fn segment_bytes(&self) -> u64 {
        let whole_kib = self.rate * self.load.record_bytes * 9 / 10 / 1024 * 1024;
        let default = whole_kib.clamp(16 << 10, 1 << 30);
        self.segment_bytes.unwrap_or(default)
    }

    /// Returns the topic flags as settings, but with segments of 1 GiB for the mode without rolls
    /// and with anticipation off for the reactive mode.
    pub(super) fn topic_config(&self, mode: Mode) -> TopicConfig {
        let mut config = self.topic.config(self.segment_bytes());
        match mode {
            Mode::NoRolls => config.segment_bytes = HUGE_SEGMENT_BYTES,
            Mode::Reactive => config.anticipation = Anticipation::Off,
            Mode::Anticipatory => {}
        }
        config
    }

    /// Returns what the topic of `mode` does, for progress lines.
    pub fn label(&self, mode: Mode) -> &'static str {
        if mode == Mode::Anticipatory && self.topic.anticipation == Anticipation::Off {
            "anticipation switched off"
        } else {
            mode.label()
        }
    }

    /// Returns the number of measured rolls that `mode` needs at each round trip; 0 for `NoRolls`.
    pub(super) fn required_rolls(&self, mode: Mode) -> u64 {
        match mode {
            Mode::NoRolls => 0,
            Mode::Reactive => self.reactive_rolls.unwrap_or(self.rolls),
            Mode::Anticipatory => self.rolls,
        }
    }

    /// Estimates the time between two rolls.
    fn period_us(&self) -> u64 {
        let bytes_per_s = self.rate * (self.load.record_bytes + RECORD_OVERHEAD_BYTES);
        self.segment_bytes().saturating_mul(1_000_000) / bytes_per_s
    }

    /// Returns `--warm-up`, or else the estimated time of three and a half rolls.
    pub(super) fn warm_up_us(&self) -> u64 {
        self.warm_up.map_or(self.period_us() * 7 / 2, micros)
    }

    /// Returns the part of a block that yields no measured rolls: the settling time, and the edges
    /// at which a roll's window does not fit. A reactive stall can lengthen that window.
    fn block_overhead_us(&self) -> u64 {
        micros(self.settle) + self.shape.len_us() * 3 / 2
    }

    /// Returns the number of rounds, at least 1, in which both rolling modes should get their
    /// rolls.
    pub(super) fn planned_rounds(&self) -> u64 {
        let useful_us = micros(self.block).saturating_sub(self.block_overhead_us());
        let rolls = self.rolls.max(self.required_rolls(Mode::Reactive));
        (rolls * self.period_us()).div_ceil(useful_us.max(1)).max(1)
    }

    /// Returns the length, at most `--block`, of the block of `mode` in `round` (from 0), when
    /// the mode already has `measured` rolls. Returns `None` if the mode has all its rolls, or for
    /// `NoRolls` after the planned rounds.
    pub(super) fn block_us(&self, mode: Mode, round: u64, measured: u64) -> Option<u64> {
        let planned = self.planned_rounds();
        let missing = self.required_rolls(mode).saturating_sub(measured);
        let length_us = if mode == Mode::NoRolls && round < planned {
            let total_us = self
                .no_rolls_time
                .map_or(self.rolls * self.period_us(), micros);
            micros(self.settle) + total_us / planned
        } else if missing == 0 {
            return None;
        } else if round < planned {
            self.block_overhead_us() + missing.div_ceil(planned - round) * self.period_us()
        } else {
            // Rolls come more slowly than estimated, so each extra round allows them more time.
            self.block_overhead_us() + missing * self.period_us() * (round - planned + 1)
        };
        Some(length_us.min(micros(self.block)))
    }

    /// Estimates the length of all load at one round trip, including the warm-up.
    pub(super) fn planned_us(&self) -> u64 {
        let rounds = self.planned_rounds();
        let block_us = |mode, round| {
            self.block_us(
                mode,
                round,
                (self.required_rolls(mode) * round).div_ceil(rounds),
            )
        };
        let blocks = (0..rounds).flat_map(|round| Mode::ALL.map(|mode| block_us(mode, round)));
        self.warm_up_us() + blocks.flatten().sum::<u64>()
    }

    /// Fails if rolls come too quickly to leave room for placebo windows, or too slowly for a
    /// block.
    pub(super) fn validate(&self) -> Result<(), CommandError> {
        let period_ms = self.period_us() / 1_000;
        let window_ms = self.shape.len_us() / 1_000;
        let block_ms = micros(self.block) / 1_000;
        let problem = if period_ms < 2 * window_ms {
            format!(
                "a segment fills in {period_ms} ms, which leaves no room for placebo windows \
                 beside the {window_ms} ms of a roll; raise --segment-bytes or lower --rate"
            )
        } else if block_ms < micros(self.settle) / 1_000 + 2 * period_ms {
            format!(
                "a block of {block_ms} ms holds fewer than two rolls, which come every \
                 {period_ms} ms; raise --block or lower --segment-bytes"
            )
        } else {
            return Ok(());
        };
        Err(CommandError::Arguments(problem))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::Cli;
    use clap::Parser;
    use std::assert_matches;

    #[test]
    fn round_trips_are_a_list_of_times_or_as_is() {
        let parse = |text| RoundTrips::from_str(text).map(|all| all.0);
        assert_eq!(parse("0,20ms,60ms"), Ok(vec![Some(0), Some(20), Some(60)]));
        assert_eq!(parse("as-is"), Ok(vec![None]));
        for bad in ["", "20", "0,,20ms", "-1", "3s", "0,as-is"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_short_run_keeps_its_anticipatory_rolls_and_extends_only_a_mode_that_lacks_some() {
        let line = "loadgen roll --reactive-rolls 15 --no-rolls-time 2s --block 14s";
        let Cli::Roll(args) = Cli::parse_from(line.split(' ')) else {
            unreachable!()
        };
        assert_eq!(Mode::ALL.map(|mode| args.required_rolls(mode)), [0, 15, 30]);
        assert_eq!(args.planned_us() / 1_000_000, 47);
        let extra = Mode::ALL.map(|mode| args.block_us(mode, args.planned_rounds(), 29));
        assert_matches!(extra, [None, None, Some(..2_000_000)]);
    }
}
