//! The command line, and the arguments that several commands share. Each command's own arguments
//! are in its module. The doc comments of the arguments are the help texts.

use crate::clock::{RunClock, micros};
use crate::commands::{bench, demo, merge, reads, repair, replay, roll};
use crate::commands::{soak, tenants, verify, write};
use crate::drive::topic::OpenLoop;
use crate::{cluster::ProducerArgs, report::contract::RunConfig};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Parser};
use seamlog::unstable::{AckMode, Anticipation, Placement, TopicConfig};
use seamlog_wire::units::{parse_bytes, parse_duration};
use std::{path::PathBuf, time::Duration};

const AFTER_HELP: &str = "\
Start a local cluster with `seam dev up`. It writes ./.seam/client.toml, the default for --config.

The commands from `demo` on are experiments. They test Seamlog's own claims, most of them on a local
cluster. Times have units, such as 500ms, 30s or 10m.

A run deletes the topics that it created, unless --keep-topics is given.

Exit status: 0 if all claims hold, 1 if one fails, 2 if the run was not possible, and 3 if none
fails but the machine was too busy, or the run too short, to judge. `demo` then exits with 0.
";

/// Puts load on a Seamlog cluster, measures it, and checks every record.
#[derive(Parser)]
#[command(name = "loadgen", version, after_help = AFTER_HELP)]
pub enum Cli {
    /// Run a workload on any cluster, check every record, and show rate and latency over time.
    Bench(bench::BenchArgs),
    /// Join the reports of several machines that made one load.
    Merge(merge::MergeArgs),
    /// Render the HTML page of an earlier `bench`, `roll` or `demo` report.
    Page {
        /// A report that one of those commands wrote with --json.
        report: PathBuf,
        /// The file to write.
        #[arg(long, value_name = "FILE")]
        html: PathBuf,
    },
    /// Keep existing topics busy, and print each ack for another program to judge.
    Write(write::WriteArgs),
    /// Write a file to a topic, read it back, and compare it byte for byte.
    Replay(replay::ReplayArgs),
    /// Check that every acked record is kept, once and in order, optionally under faults.
    Verify(verify::VerifyArgs),
    /// Measure rolls for half a minute, send a file over many rolls, and give one verdict.
    Demo(demo::DemoArgs),
    /// Test whether clients notice a roll: compare no rolls, reactive rolls and anticipatory rolls.
    Roll(roll::RollArgs),
    /// Measure how long the repair of a lost disk takes, and how much writers notice it.
    Repair(repair::RepairArgs),
    /// Measure what many tails cost, how fast old records are read, and whether writers notice.
    Reads(reads::ReadsArgs),
    /// Measure what a noisy tenant, strangers and many ACLs cost a gentle writer.
    Tenants(tenants::TenantsArgs),
    /// Repeat `verify` for minutes or hours, with random faults.
    Soak(soak::SoakArgs),
}

/// How to reach the cluster, and what to do with the result.
#[derive(Args)]
pub struct ClusterArgs {
    /// The client configuration that says how to reach the cluster.
    #[arg(
        long,
        value_name = "FILE",
        env = "SEAM_CONFIG",
        default_value = "./.seam/client.toml"
    )]
    pub config: PathBuf,
    /// How long to wait for a router at the start [default: 4s].
    #[arg(long, value_name = "TIME", value_parser = seam_ops::reach::parse_wait)]
    pub wait: Option<Duration>,
    /// Also write the report to this file, as JSON with stable keys. `-` is the standard output.
    #[arg(long, value_name = "FILE", help_heading = "Report")]
    pub json: Option<PathBuf>,
    /// A directory on the segments' file system, in which to measure the cost of a sync [default:
    /// the local cluster's directory, else that of the client configuration; for `bench`, none].
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Run even if the data directory is in memory, where a sync costs nothing.
    #[arg(long)]
    pub allow_tmpfs: bool,
    /// Exit with 0 even if a claim does not hold.
    #[arg(long, help_heading = "Report")]
    pub no_fail: bool,
    /// Keep the topics that the run creates. The topic of a failed `verify` and the one named by
    /// `replay --topic` are always kept.
    #[arg(long)]
    pub keep_topics: bool,
    #[command(flatten)]
    pub producer: ProducerArgs,
}

/// The files that show a `bench` over time.
#[derive(Args)]
pub struct PictureArgs {
    /// Write a self-contained page with rate, latency and backlog over time to this file.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Write that page's picture to this file.
    #[arg(long, value_name = "FILE")]
    pub svg: Option<PathBuf>,
}

impl PictureArgs {
    /// Returns the chosen files, together with that of the report.
    pub fn and<'a>(&'a self, json: &'a Option<PathBuf>) -> impl Iterator<Item = &'a PathBuf> {
        [json, &self.html, &self.svg].into_iter().flatten()
    }
}

/// The settings of the topics that a run creates.
#[derive(Args)]
pub struct TopicArgs {
    /// Replicas of each segment.
    #[arg(long, default_value_t = TopicConfig::default().replicas)]
    replicas: u8,
    /// Replicas that must hold a record before it is acked.
    #[arg(long, default_value_t = TopicConfig::default().ack_quorum)]
    ack_quorum: u8,
    /// Whether those replicas must have synced the record (durable) or received it (replicated).
    #[arg(long, default_value_t)]
    ack: AckMode,
    /// How metad chooses the nodes of a new segment: balanced, round-robin or sticky.
    #[arg(long, default_value_t)]
    placement: Placement,
    /// When the next segment is prepared: at the soft mark, or as soon as a segment opens.
    #[arg(long, default_value_t, value_parser = anticipating_modes())]
    pub anticipation: Anticipation,
}

/// Accepts every mode but `off`, which `loadgen roll` reserves for its reactive topic.
fn anticipating_modes() -> impl TypedValueParser<Value = Anticipation> {
    PossibleValuesParser::new(["soft", "at-open"]).try_map(|mode| mode.parse::<Anticipation>())
}

impl TopicArgs {
    /// Returns the settings of a topic with one range.
    pub fn config(&self, segment_bytes: u64) -> TopicConfig {
        TopicConfig {
            ranges: 1,
            replicas: self.replicas,
            ack_quorum: self.ack_quorum,
            ack: self.ack,
            anticipation: self.anticipation,
            placement: self.placement,
            segment_bytes,
            ..TopicConfig::default()
        }
    }
}

/// How `repair` and `reads` alternate the things that they compare.
#[derive(Args)]
pub struct PairArgs {
    /// How many times each of the compared loads has its turn.
    #[arg(long, value_name = "N", default_value_t = 5)]
    pub pairs: u32,
    /// The measured length of each turn.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "10s")]
    duration: Duration,
    /// Records a second in each turn.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    pub rate: u64,
}

impl PairArgs {
    /// Returns the load of one turn, which is measured after `settle_us`.
    pub fn turn(&self, load: &LoadArgs, settle_us: u64) -> OpenLoop {
        OpenLoop {
            rate_per_s: self.rate,
            poisson_seed: load.poisson.then_some(load.seed),
            duration_us: settle_us + micros(self.duration).max(100_000),
            settle_us,
        }
    }
}

/// The shape of the load of the commands that measure.
#[derive(Args)]
pub struct LoadArgs {
    /// The size of a record's value; smaller sizes are raised to 32 bytes.
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes, default_value = "1024")]
    pub record_bytes: u64,
    /// Producers for each topic. They share the load.
    #[arg(long, default_value_t = 1)]
    pub producers: u32,
    /// Consumers for each topic. Each reads all records.
    #[arg(long, default_value_t = 1)]
    pub consumers: u32,
    /// Send records at random times instead of evenly spaced ones.
    #[arg(long)]
    pub poisson: bool,
    /// The seed of all random choices: arrivals, placebo windows and the bootstrap.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Judge the run even if the generator itself was late for more than 1 % of the records.
    #[arg(long)]
    pub allow_late: bool,
}

impl LoadArgs {
    /// Describes this load for the report of a run that ends now. Leaves the topic's fields empty.
    pub fn describe(&self, rate_per_s: u64, clock: RunClock) -> RunConfig {
        RunConfig {
            rate_per_s,
            record_bytes: self.record_bytes,
            producers: self.producers,
            consumers: self.consumers,
            duration_s: clock.now_us() as f64 / 1e6,
            arrivals: if self.poisson { "poisson" } else { "fixed" }.to_owned(),
            seed: self.seed,
            ..RunConfig::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    fn parse(line: &str) -> Result<Cli, String> {
        Cli::try_parse_from(line.split_whitespace()).map_err(|error| error.to_string())
    }

    #[test]
    fn the_command_line_is_consistent_and_its_examples_parse() {
        Cli::command().debug_assert();
        for command in Cli::command().get_subcommands() {
            let help = command.get_after_help().cloned().unwrap_or_default();
            for line in help
                .to_string()
                .lines()
                .filter(|line| line.starts_with("  loadgen "))
            {
                parse(line).expect(line);
            }
        }
    }

    #[test]
    fn topic_flags_become_a_valid_topic_and_errors_list_the_choices() {
        let Ok(Cli::Roll(args)) = parse("loadgen roll --anticipation at-open --placement sticky")
        else {
            panic!("the flags are valid")
        };
        let config = args.topic.config(460_800);
        assert_eq!(config.anticipation, Anticipation::AtOpen);
        assert_eq!(config.placement, Placement::Sticky);
        assert_eq!((config.segment_bytes, config.max_age_ms), (460_800, 0));
        assert!(config.validate().is_ok());
        assert!(parse("loadgen roll --anticipation off").is_err_and(|e| e.contains("at-open")));
    }
}
