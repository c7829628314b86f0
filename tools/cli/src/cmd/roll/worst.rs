//! `seam roll worst`: lists the recent rolls and recoveries that clients have felt most.

use crate::global::Global;
use crate::output::{Out, or_dash};
use crate::{session, units};
use anyhow::Result;
use clap::Args;
use seam_ops::roll::why::as_millis;
use seamlog::unstable::RangeRoll;
use seamlog_transport::clock::unix_ms;
use serde_json::{Value, json};
use std::time::Duration;

/// List the recent rolls and recoveries with the longest pauses, of all topics.
///
/// A roll's pause is the longest time that a router took to answer an append that met the roll. A
/// roll that nobody feels has the pause of an ordinary ack. metad keeps only the last rolls of each
/// range, so the list may lack older ones of a range that rolls often.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  seam roll worst
  seam roll worst --since 15m --count 50
  seam roll worst --json | jq -r '.[0].trace_id'")]
pub struct Worst {
    /// How far to look back.
    #[arg(long, value_name = "TIME", default_value = "1d", value_parser = units::parse_duration)]
    since: Duration,
    /// How many rolls to list.
    #[arg(long, default_value_t = 10)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=i64::from(RangeRoll::MAX_LISTED)))]
    count: u32,
}

impl Worst {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::admin(global).await?;
        let rolls = admin.worst_rolls(self.since, self.count).await?;
        if out.is_json() {
            return out.json(&Vec::from_iter(rolls.iter().map(to_json)));
        }
        let Some(RangeRoll { topic, roll, .. }) = rolls.first() else {
            let since = units::span(self.since);
            return out.line(format!("no append has met a roll in the last {since}"));
        };
        let headings = [
            "PAUSE", "TOPIC", "RANGE", "SEGMENT", "REASON", "AGO", "TRACE",
        ];
        out.table(&headings, rolls.iter().map(row))?;
        let command = format!("seam roll explain {topic} --segment {}", roll.segment.0);
        out.line(format!(
            "\n`{command}` shows where the time of the first went"
        ))
    }
}

fn row(found: &RangeRoll) -> [String; 7] {
    let pause = found.roll.pause.unwrap_or_default();
    let ago = Duration::from_secs(unix_ms().saturating_sub(pause.ended_unix_ms) / 1000);
    [
        as_millis(pause.took_us),
        found.topic.clone(),
        found.range.to_string(),
        found.roll.segment.0.to_string(),
        found.roll.reason().to_owned(),
        units::span(ago),
        or_dash(trace_id(found)),
    ]
}

fn to_json(found: &RangeRoll) -> Value {
    let pause = found.roll.pause.unwrap_or_default();
    json!({
        "pause_us": pause.took_us,
        "topic": found.topic,
        "range": found.range,
        "segment": found.roll.segment,
        "next": found.roll.next,
        "reason": found.roll.reason(),
        "unix_ms": pause.ended_unix_ms,
        "trace_id": trace_id(found).unwrap_or_default(),
    })
}

fn trace_id(found: &RangeRoll) -> Option<String> {
    found.trace.map(|it| format!("{:032x}", it.trace_id))
}
