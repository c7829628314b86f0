//! Waits for rolls, and explains them from the records that metad keeps.

pub mod timeline;
pub mod why;

use crate::{activity, error::Result};
use seamlog::unstable::{Operator, RollRecord};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// How often a wait asks metad why the roll does not come.
const ASK_INTERVAL: Duration = Duration::from_secs(1);
/// How many recent rolls of each range to search. Under load, more rolls may follow at once.
const HISTORY_DEPTH: u32 = 16;

/// Waits until all `segments` have rolled or `timeout` has passed. Returns the recorded rolls.
pub async fn wait(
    admin: &Operator,
    topic: &str,
    segments: &[u64],
    timeout: Duration,
) -> Result<Vec<RollRecord>> {
    activity::set(format!("waiting for {topic} to roll"));
    let deadline = Instant::now() + timeout;
    let mut next_ask = Instant::now() + ASK_INTERVAL;
    loop {
        let mut rolls = admin.roll_history(topic, HISTORY_DEPTH).await?;
        rolls.retain(|roll| segments.contains(&roll.segment.0));
        if rolls.len() == segments.len() || Instant::now() >= deadline {
            return Ok(rolls);
        }
        if Instant::now() >= next_ask {
            next_ask = Instant::now() + ASK_INTERVAL;
            let mut ranges = admin.describe_topic(topic).await?.ranges;
            ranges.retain(|range| range.segments.iter().any(|it| segments.contains(&it.id)));
            let why = ranges.into_iter().find_map(|it| it.stuck.or(it.unserved));
            let why = why.map_or(String::new(), |why| format!(": {why}"));
            activity::set(format!("waiting for {topic} to roll{why}"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
