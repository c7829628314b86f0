//! `seam roll TOPIC`: asks for a roll and waits until metad has recorded it, so that `seam roll
//! explain` shows it at once.

use crate::global::Global;
use crate::output::{Out, or_dash, spaced};
use crate::{session, units};
use anyhow::{Result, bail};
use seam_ops::roll::timeline::{Timeline, range_index};
use serde_json::json;
use std::time::Duration;

/// How long to wait for the rolls, which normally take a few round trips to metad.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Requests the rolls. With `--no-wait` it prints the segments asked to roll. Otherwise it
/// waits up to `TIMEOUT`, prints the completed rolls, and fails if any is missing.
pub async fn run(
    topic: &str,
    range: Option<u32>,
    no_wait: bool,
    global: &Global,
    out: &mut Out,
) -> Result<()> {
    let admin = session::admin(global).await?;
    let mut pending = admin.roll_topic(topic, range).await?;
    let mut json = json!({ "topic": topic, "rolling": pending });
    if no_wait {
        let text = format!("{topic}: asked to roll segment {}", spaced(pending));
        return out.json_or_line(&json, text);
    }
    if pending.is_empty() && !out.is_json() {
        return out.line(format!("{topic}: its head has just moved by itself"));
    }
    let rolls = seam_ops::roll::wait(&admin, topic, &pending, TIMEOUT).await?;
    let info = admin.describe_topic(topic).await?;
    let (mut rolled, mut lines) = (Vec::new(), Vec::new());
    for roll in &rolls {
        let old = roll.segment.0;
        let new = roll.next.0;
        let offset = roll.end;
        let range = range_index(&info, roll);
        let took_us = Timeline::of(roll, &info).worked_us();
        rolled.push(json!({
            "range": range, "segment": old, "next": new, "offset": offset, "took_us": took_us,
        }));
        let range = or_dash(range);
        let took = units::span(Duration::from_micros(took_us));
        lines.push(format!(
            "{topic} range {range}: {old} → {new} at offset {offset} after {took}"
        ));
        pending.retain(|segment| *segment != old);
    }
    json["rolled"] = rolled.into();
    out.json_or_line(&json, lines.join("\n"))?;
    if !pending.is_empty() {
        out.flush()?;
        let late = spaced(pending);
        bail!("segment {late} did not roll in {TIMEOUT:?}; see `seam topic describe {topic}`");
    }
    Ok(())
}
