//! The flags of `seam consume`, and their help.

use crate::cmd::position::{POSITION_HELP, Position, parse_position};
use crate::units::parse_duration;
use clap::Args;

/// Print a topic's records, one per line.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  seam consume events --from earliest                all records
  seam consume events --from latest --follow         new records, as they arrive
  seam consume events --from 5000 --count 10 --json  with offsets, keys and headers
  seam consume events --from -10                     the last ten records of each range
  seam consume events --from 1h                      the records of the last hour
  seam consume events --from 2026-11-29T12:00:00Z    the records since that time
  seam consume events --range 0 | head               the first records of one range
  seam consume events --group billing --follow       as a member of a consumer group
  seam consume events --group billing --peek | head  the group's next records, without a commit

If retention deletes records before they are read, a warning goes to standard error. If no node
has the next record, the command fails; with --follow it warns and waits.")]
pub struct Consume {
    pub topic: String,
    /// Where to start reading.
    #[arg(long, value_name = "WHERE", value_parser = parse_position, allow_hyphen_values = true)]
    #[arg(default_value = "earliest", help = format!("Where to start: {POSITION_HELP}"))]
    pub from: Position,
    /// Stop after this number of records.
    #[arg(long, value_name = "N")]
    pub count: Option<u64>,
    /// Keep waiting for new records. By default the command stops at the topic's current end.
    #[arg(long, short)]
    pub follow: bool,
    /// Read only this range. By default all ranges are read, each in its own order.
    #[arg(long, value_name = "INDEX")]
    pub range: Option<u32>,
    /// Also print the records of aborted and open transactions. By default the command prints only
    /// committed ones, and its end is the first open transaction.
    #[arg(long)]
    pub uncommitted: bool,
    /// Read as a member of this consumer group, and commit the printed records. Each record goes to
    /// one member. --from applies only to ranges without a commit. Ctrl-C commits and exits.
    #[arg(long, short, value_name = "GROUP")]
    pub group: Option<String>,
    /// With --group: start at the group's commits, but do not join it and commit nothing.
    #[arg(long, requires = "group", conflicts_with_all = ["session_timeout", "instance"])]
    pub peek: bool,
    /// With --group: the other members take over if this one is silent this long [default: 10s].
    #[arg(long, value_name = "TIME", value_parser = parse_duration, requires = "group")]
    pub session_timeout: Option<std::time::Duration>,
    /// With --group: replace an earlier member of this name at once, such as one that was killed.
    #[arg(long, value_name = "NAME", requires = "group")]
    pub instance: Option<String>,
}
