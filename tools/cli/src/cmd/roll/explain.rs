//! `seam roll explain`: shows the phases of recent rolls and recoveries, from metad's history.

use super::waterfall;
use crate::cmd::range::find_range;
use crate::global::Global;
use crate::output::{Out, or_dash};
use crate::session;
use anyhow::{Result, ensure};
use clap::Args;
use seam_ops::roll::timeline::{Timeline, primary, range_index};
use seam_ops::roll::why;
use seamlog::unstable::{RollAnnouncement, RollRecovery, TopicInfo};
use seamlog_wire::admin::TracedRoll;
use seamlog_wire::roll::RollCause;
use serde_json::{Value, json};

/// Show what the last rolls cost clients, why they started, and their phases on a timeline.
///
/// Each duration is measured on one machine's clock, and the phases are chained by their messages.
/// A round trip is split evenly between its two directions. No trace collector is needed.
#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Examples:
  seam roll explain events
  seam roll explain events --range 0 --last 5
  seam roll explain events --segment 152      a roll that `seam roll worst` has named
  seam roll explain events --json | jq '.[].pause_us'")]
pub struct Explain {
    topic: String,
    /// Show only this range.
    #[arg(long, value_name = "INDEX")]
    range: Option<u32>,
    /// How many of the newest rolls of each range to show; 0 shows all that metad keeps.
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    last: u32,
    /// Show only the roll out of the segment with this id.
    #[arg(long, value_name = "ID", conflicts_with = "last")]
    segment: Option<u64>,
}

impl Explain {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::admin(global).await?;
        let topic = admin.describe_topic(&self.topic).await?;
        let last = self.segment.map_or(self.last, |_| 0);
        let mut rolls = admin.traced_rolls(&self.topic, last).await?;
        if let Some(id) = self.segment {
            rolls.retain(|(roll, _)| roll.segment.0 == id);
            let topic = &self.topic;
            let remedy = format!("`seam roll explain {topic} --last 0` shows all");
            ensure!(
                !rolls.is_empty(),
                "metad keeps no roll out of segment {id} of {topic}; {remedy}"
            );
        }
        if let Some(index) = self.range {
            let range = find_range(&topic, index)?;
            rolls.retain(|(roll, _)| roll.range.0 == range.id);
        }
        if out.is_json() {
            let rolls = rolls.iter().map(|roll| to_json(roll, &topic));
            return out.json(&Vec::from_iter(rolls));
        }
        if rolls.is_empty() {
            return out.line(format!("{}: no roll is recorded yet", self.topic));
        }
        for (index, roll) in rolls.iter().enumerate() {
            if index > 0 {
                out.line("")?;
            }
            show(roll, &topic, out)?;
        }
        waterfall::legend(
            rolls.iter().map(|(roll, _)| Timeline::of(roll, &topic)),
            out,
        )
    }
}

fn show((roll, trace): &TracedRoll, topic: &TopicInfo, out: &mut Out) -> Result<()> {
    let range = format!("{} range {}", topic.name, or_dash(range_index(topic, roll)));
    let [old, new] = [roll.segment, roll.next].map(|id| match primary(topic, id) {
        Some(node) => format!("{} ({node})", id.0),
        None => id.0.to_string(),
    });
    let end = roll.end;
    out.line(format!("{range}: segment {old} to {new} at offset {end}"))?;
    out.line(format!("  {}", why::pause(roll)))?;
    out.line(format!("  {}", why::started(roll)))?;
    if roll.recovery.is_none() {
        out.line(format!("  {}", why::switched(&roll.stats)))?;
    }
    if let Some(trace) = trace {
        out.line(format!("  trace {:032x}", trace.trace_id))?;
    }
    waterfall::draw(&Timeline::of(roll, topic), out)
}

fn to_json((roll, trace): &TracedRoll, topic: &TopicInfo) -> Value {
    let timeline = Timeline::of(roll, topic);
    json!({
        "topic": topic.name,
        "range": range_index(topic, roll),
        "segment": roll.segment,
        "next": roll.next,
        "start": roll.start,
        "end": roll.end,
        "by_recovery": roll.by_recovery,
        "pause_us": roll.pause.map(|it| it.took_us),
        "why": why::started(roll),
        "switched_by": roll.stats.switched_by.map_or("", RollCause::name),
        "not_ready": roll.stats.not_ready,
        "appends_waited": roll.stats.appends_waited,
        "overrun_bytes": roll.stats.overrun_bytes,
        "announced": roll.stats.announced.map(announcement_json),
        "recovery": roll.recovery.and_then(recovery_json),
        "trace_id": trace.map_or(String::new(), |trace| format!("{:032x}", trace.trace_id)),
        "critical_path_us": timeline.total_us,
        "slack_us": timeline.standby_us(),
        "phases": timeline.phases,
    })
}

fn announcement_json(announcement: RollAnnouncement) -> Value {
    let mut json = json!(announcement);
    json["cause"] = announcement.cause.name().into();
    json
}

/// Returns the leader's and the agent's measures as one flat object. An unknown cause is `""`.
fn recovery_json(recovery: RollRecovery) -> Option<Value> {
    let mut json = json!(recovery);
    json["cause"] = json["cause"].as_str().unwrap_or_default().into();
    let fields = json.as_object_mut()?;
    let mut agent = fields.remove("stats")?;
    fields.append(agent.as_object_mut()?);
    fields.remove("bytes");
    Some(json)
}

#[test]
fn a_recovery_keeps_its_json_keys() {
    let expected = json!({
        "epoch": 0, "agent": 0, "cause": "", "detect_us": 0, "wait_us": 0, "appoint_us": 0,
        "work_us": 0, "fence_us": 0, "begin_us": null, "safe_us": 0, "promised": 0,
        "copied_records": 0,
    });
    assert_eq!(recovery_json(RollRecovery::default()), Some(expected));
}
