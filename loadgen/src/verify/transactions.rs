//! Adds transactions to a run of `verify`, and judges their history.

use super::VerifySettings;
use crate::cluster::ClusterTarget;
use crate::commands::CommandError;
use crate::report::claim::JudgedClaim;
use crate::report::contract::RunReport;
use crate::target::{Target, TargetError};
use loadgen_history::transactions::{Fate, TransactionHistory};
use loadgen_transactions::{RANGES, TransactionLoad, WRITERS};
use seamlog_wire::topic::{Cleanup, GROUP_PREFIX};
use seamlog_wire::txn::LOG_TOPIC;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A low share makes passes frequent, so that faults meet them.
const DIRTY_PERCENT: u8 = 10;
/// Heads roll at half of this age, so a run that fills no segment has passes too.
const MAX_LAG_MS: u64 = 10_000;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the topic of the transactions that run beside the load on `topic`.
pub fn topic_beside(topic: &str) -> String {
    format!("{topic}-txn")
}

/// Returns whether `name` is an internal log that the transactions on `topic` write to.
pub fn is_log_of(topic: &str, name: &str) -> bool {
    let group = name.strip_prefix(GROUP_PREFIX);
    name == LOG_TOPIC || group.is_some_and(|group| group.starts_with(topic))
}

/// Runs transactions on a second topic for as long as `run`, and adds their claim to its report.
/// If `compacts`, compaction rewrites that topic meanwhile.
pub async fn beside(
    target: &ClusterTarget,
    settings: &VerifySettings,
    compacts: bool,
    run: impl Future<Output = Result<RunReport, CommandError>>,
) -> Result<RunReport, CommandError> {
    let load = TransactionLoad {
        client: target.next_client().clone(),
        topic: topic_beside(&settings.topic),
        seed: settings.seed,
        pause: Duration::from_millis(20),
        patience: settings.patience,
    };
    let mut config = seamlog::unstable::TopicConfig {
        ranges: RANGES,
        segment_bytes: 64 << 10,
        ..settings.topic_config.clone()
    };
    if compacts {
        (config.cleanup, config.min_dirty_percent) = (Cleanup::Compact, DIRTY_PERCENT);
        config.max_compaction_lag_ms = MAX_LAG_MS;
    }
    target.create_topic(&load.topic, &config).await?;
    let failed = |error| TargetError(format!("transactions: {error:#}"));
    let history = parking_lot::Mutex::default();
    let mut report = load.beside(&history, run).await.map_err(failed)??;
    report.claims.push(claim(&history.lock()));
    if compacts {
        // A range rests after a compaction that a fault has ended.
        let give_up = Instant::now() + settings.patience;
        let mut claim = compaction_claim(target, &load.topic).await?;
        while !claim.holds && Instant::now() < give_up {
            sleep(POLL_INTERVAL).await;
            claim = compaction_claim(target, &load.topic).await?;
        }
        report.claims.push(claim);
    }
    Ok(report)
}

/// Claims that compactions have rewritten each range of `topic`.
async fn compaction_claim(target: &ClusterTarget, topic: &str) -> Result<JudgedClaim, TargetError> {
    let described = target.client.operator().describe_topic(topic).await;
    let described = described.map_err(|error| TargetError(error.to_string()))?;
    let ranges = described.ranges.iter();
    let clean = Vec::from_iter(ranges.map(|it| it.compaction.as_ref().map_or(0, |it| it.clean.0)));
    let evidence = format!("the ranges are compacted up to the offsets {clean:?}");
    let holds = !clean.contains(&0);
    Ok(JudgedClaim::new("compaction_ran", holds, evidence))
}

/// Judges the history. The claim also fails if too few transactions committed or none aborted,
/// because such a run proves nothing.
fn claim(history: &TransactionHistory) -> JudgedClaim {
    let [committed, aborted, unknown] =
        [Fate::Committed, Fate::Aborted, Fate::Unknown].map(|fate| history.count(fate));
    let breaches = history.check();
    let mut evidence = format!(
        "{} violations in {committed} committed, {aborted} aborted and {unknown} unanswered",
        breaches.len()
    );
    evidence.extend(breaches.iter().take(5).map(|it| format!("; {it:?}")));
    let holds = breaches.is_empty() && committed > WRITERS as usize && aborted > 0;
    JudgedClaim::new("transactions_are_atomic", holds, evidence)
}
