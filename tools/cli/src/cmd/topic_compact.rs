//! `seam topic compact`: asks for compaction up to the topic's present end, and waits for it.

use crate::interrupt::Signals;
use crate::output::Out;
use crate::units::{bytes_rough, count};
use anyhow::{Context, Result, bail};
use seam_ops::Progress;
use seamlog::unstable::{CompactionInfo, Operator, TopicInfo};
use serde_json::json;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The command gives up when this many more compactions of one range have failed.
const MAX_FAILURES: u32 = 3;

/// Records the request. Unless `no_wait` is set, shows the progress until each range is done. A
/// signal or repeated failures end the command, but the request stays.
pub async fn run(admin: &Operator, topic: &str, no_wait: bool, out: &mut Out) -> Result<()> {
    admin.compact_topic(topic).await?;
    if no_wait {
        let text = format!("{topic} is being compacted: see `seam topic describe {topic}`");
        return out.json_or_line(&json!({ "topic": topic }), text);
    }
    let mut signals = Signals::watch()?;
    let progress = Progress::on_stderr();
    let info = tokio::select! {
        info = wait(admin, topic, &progress) => info?,
        signal = signals.next() => {
            return Err(signal).context(format!("the compaction of {topic} goes on"));
        }
    };
    progress.clear();
    let (mut ranges, mut lines) = (Vec::new(), Vec::new());
    for (range, state) in info.ranges.iter().zip(states(&info)?) {
        let index = range.index;
        let clean = state.clean;
        let bytes = range.sealed_bytes;
        ranges.push(json!({ "range": index, "clean": clean, "sealed_bytes": bytes }));
        let size = bytes_rough(bytes);
        lines.push(format!(
            "{topic} range {index} is compacted below offset {clean}: {size} in sealed segments"
        ));
        if state.awaits_marker {
            lines.push("  a transaction is open there; repeat the command after it".to_owned());
        }
    }
    if info.config.min_compaction_lag_ms > 0 {
        lines.push("the topic's min-compaction-lag protects its newest segments".to_owned());
    }
    out.json_or_line(
        &json!({ "topic": topic, "ranges": ranges }),
        lines.join("\n"),
    )
}

async fn wait(admin: &Operator, topic: &str, progress: &Progress) -> Result<TopicInfo> {
    let mut failures_before = Vec::new();
    loop {
        let info = admin.describe_topic(topic).await?;
        let states = states(&info)?;
        failures_before.resize(states.len(), u32::MAX);
        let mut pending = Vec::new();
        for (index, (state, before)) in states.iter().zip(&mut failures_before).enumerate() {
            *before = state.failures.min(*before);
            if let Some(why) = state
                .failure
                .as_ref()
                .filter(|_| state.failures - *before >= MAX_FAILURES)
            {
                bail!(
                    "the compactions of range {index} keep failing, and metad keeps trying: {why}"
                );
            }
            pending.extend(state.is_requested.then_some((index, *state)));
        }
        let shown = pending.iter().min_by_key(|(_, it)| it.running.is_none());
        let Some((index, state)) = shown else {
            return Ok(info);
        };
        let left = count(pending.len() as u64, "range");
        let clean = state.clean;
        // A log file gets a line for each change, so the percentage goes in tens.
        let percent = state.running.unwrap_or(0) / 10 * 10;
        let waits = state.waits.as_ref();
        let doing = waits.map(|why| format!("the next compaction waits, as {why}"));
        let doing =
            doing.unwrap_or_else(|| format!("a compaction from offset {clean} is at {percent} %"));
        progress.show(&format!("{left} left; range {index}: {doing}"));
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn states(info: &TopicInfo) -> Result<Vec<&CompactionInfo>> {
    let states = info.ranges.iter().map(|range| range.compaction.as_ref());
    let states = states
        .collect::<Option<_>>()
        .filter(|_| info.config.is_compacted());
    states.with_context(|| format!("somebody has switched compaction off for {}", info.name))
}
