//! The part of `seam range accept-loss` that concerns sealed segments.

use crate::output::Out;
use anyhow::Result;
use seamlog::unstable::{LossConsent, Operator, SealedLoss};
use std::time::{Duration, Instant};

/// How long the command waits for the nodes to search their disks, and how often it asks.
const SEARCH_WAIT: Duration = Duration::from_secs(10);
const SEARCH_POLL: Duration = Duration::from_millis(250);

/// Returns the unreadable records of a range. Asks again for up to `SEARCH_WAIT` while nodes are
/// still searching or an error is retryable. After that the list may be incomplete.
pub async fn list(admin: &Operator, topic: &str, range: u32) -> Result<SealedLoss> {
    let since = Instant::now();
    loop {
        let loss = admin.sealed_loss(topic, range).await;
        let is_early = loss
            .as_ref()
            .map_or_else(|error| error.is_retryable(), |loss| loss.searching > 0);
        if !is_early || since.elapsed() >= SEARCH_WAIT {
            return Ok(loss?);
        }
        seam_ops::activity::set("waiting for the nodes to search their disks");
        tokio::time::sleep(SEARCH_POLL).await;
    }
}

/// Gives up the records that the user has confirmed, for good, and prints them. Fails if their list
/// has changed, or has an absent node that `consent` does not name.
pub async fn accept(
    admin: &Operator,
    topic: &str,
    range: u32,
    consent: LossConsent,
    out: &mut Out,
) -> Result<()> {
    let loss = list(admin, topic, range).await?;
    admin.accept_sealed_loss(topic, range, consent).await?;
    let mut lines = vec![format!(
        "{topic}, range {range}: gave up {}",
        describe(&loss)
    )];
    lines.push("Readers go on as soon as the nodes have rebuilt these segments.".to_owned());
    lines.extend(remainder(&loss));
    let json = serde_json::json!({"topic": topic, "range": range, "segments": loss.segments});
    out.json_or_line(&json, lines.join("\n"))
}

/// Counts the lost offsets, and lists each run of them on a line.
pub fn describe(loss: &SealedLoss) -> String {
    let holes: Vec<_> = loss
        .segments
        .iter()
        .flat_map(|segment| &segment.holes)
        .collect();
    let offsets: u64 = holes.iter().map(|hole| hole.start.until(hole.end)).sum();
    let mut text = format!(
        "{offsets} offset(s) in {} sealed segment(s):",
        loss.segments.len()
    );
    for run in holes.chunk_by(|one, next| one.end == next.start) {
        let first = run[0].start;
        let end = run[run.len() - 1].end;
        text += &format!("\n  {first} through {}", end.0.saturating_sub(1));
    }
    text
}

/// Says how many segments without a good copy the list leaves out, if any.
pub fn remainder(loss: &SealedLoss) -> Option<String> {
    let SealedLoss {
        searching,
        unlisted,
        ..
    } = loss;
    (searching + unlisted > 0).then(|| {
        format!(
            "Not listed: {searching} segment(s) that the nodes are still searching or repairing, \
             and {unlisted} for which the list has no room. Run the command again later."
        )
    })
}
