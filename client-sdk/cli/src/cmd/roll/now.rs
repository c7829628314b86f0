//! `seam roll TOPIC`: asks for a roll and waits until metad has recorded it, so that `seam roll
//! explain` shows it at once.

use super::RollCommandArgs;
use super::timeline::{Timeline, range_index};
use crate::args::Global;
use crate::output::{Out, or_dash, spaced};
use crate::{session, units};
use anyhow::{Context, Result, bail};
use seamlog::{Admin, RollRecord};
use serde_json::json;
use std::time::{Duration, Instant};

/// How long to wait for the rolls, which normally take a few round trips to metad.
const TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How many recent rolls of each range to search. Under load, more rolls may follow at once.
const HISTORY_DEPTH: u32 = 16;

impl RollCommandArgs {
    /// Requests the rolls. With `--no-wait` it prints the segments asked to roll. Otherwise it
    /// waits up to `TIMEOUT`, prints the completed rolls, and fails if any is missing.
    pub(super) async fn roll_now(self, global: &Global, out: &mut Out) -> Result<()> {
        let topic = &self.topic.context("name a topic")?;
        let admin = session::admin(global).await?;
        let mut pending = admin.roll_topic(topic, self.range).await?;
        let mut json = json!({ "topic": topic, "rolling": pending });
        if self.no_wait {
            let text = format!("{topic}: asked to roll segment {}", spaced(pending));
            return out.json_or_line(&json, text);
        }
        if pending.is_empty() && !out.is_json() {
            return out.line(format!("{topic}: its head has just moved by itself"));
        }
        let rolls = await_rolls(&admin, topic, &pending).await?;
        let info = admin.describe_topic(topic).await?;
        let (mut rolled, mut lines) = (Vec::new(), Vec::new());
        for roll in &rolls {
            let (old, new, offset) = (roll.segment.0, roll.next.0, roll.end);
            let range = range_index(&info, roll);
            let took_us = Timeline::of(roll, &info).worked_us();
            rolled.push(json!({
                "range": range, "segment": old, "next": new, "offset": offset, "took_us": took_us,
            }));
            let (range, took) = (or_dash(range), units::span(Duration::from_micros(took_us)));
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
}

/// Waits until all `segments` have rolled or `TIMEOUT` has passed. Returns the recorded rolls.
async fn await_rolls(admin: &Admin, topic: &str, segments: &[u64]) -> Result<Vec<RollRecord>> {
    lab::activity::set(format!("waiting for {topic} to roll"));
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let mut rolls = admin.roll_history(topic, HISTORY_DEPTH).await?;
        rolls.retain(|roll| segments.contains(&roll.segment.0));
        if rolls.len() == segments.len() || Instant::now() >= deadline {
            return Ok(rolls);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
