//! What operators do with the cluster's bucket: look at it, verify it, adopt it after a restore,
//! and flush the newest records into it.

pub mod view;
mod watch;

use crate::Progress;
use crate::error::{OpsError, Result};
use futures::{StreamExt, stream};
use seamlog::ErrorCode;
use seamlog::unstable::{BucketHealth, HealthState, Operator};
use seamlog_wire::topic::is_group_log;
use seamlog_wire::units::{bytes_rough, count};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use watch::{POLL_INTERVAL, Watch};

/// A flush asks this many topics at once to roll.
const ROLLS_AT_ONCE: usize = 16;
/// How long [`status`] waits until the leader can tell whether the nodes have a bucket.
const STATUS_PATIENCE: Duration = Duration::from_secs(5);

/// Returns the state of the bucket. Fails if the cluster has none. Waits briefly for a leader that
/// has not heard from the nodes yet.
pub async fn status(admin: &Operator) -> Result<BucketHealth> {
    let began = Instant::now();
    loop {
        let health = admin.health().await?;
        match (health.bucket, health.copies.state) {
            (Some(bucket), _) => return Ok(bucket),
            (None, HealthState::Unknown) if began.elapsed() < STATUS_PATIENCE => {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            (None, HealthState::Unknown) => return Err(OpsError::BucketUnknown),
            (None, _) => return Err(OpsError::NoBucket),
        }
    }
}

/// Lets the cluster write to the bucket, and waits until the bucket has a backup of the cluster's
/// own lineage. See [`Operator::adopt_bucket`] for `force`. Fails with the cause after `timeout`.
pub async fn adopt(
    admin: &Operator,
    force: bool,
    timeout: Duration,
    progress: &Progress,
) -> Result<BucketHealth> {
    let mut watch = Watch::new(admin, timeout, progress);
    watch.retry(|| admin.adopt_bucket(force)).await?;
    loop {
        let bucket = watch.look().await?;
        let newest = bucket.backups.last();
        if newest.is_some_and(|it| it.name.lineage == bucket.lineage) {
            return Ok(bucket);
        }
        let doing = "the bucket is adopted; waiting for this cluster's first backup";
        watch.wait(doing).await?;
    }
}

/// Compares the bucket with the metadata, and has the nodes `read` every byte if asked to. Returns
/// the bucket's state with the finished verification. Fails with the cause after `timeout`.
pub async fn verify(
    admin: &Operator,
    read: bool,
    timeout: Duration,
    progress: &Progress,
) -> Result<BucketHealth> {
    let mut watch = Watch::new(admin, timeout, progress);
    // A new leader knows nothing of the verification, which then starts again.
    loop {
        watch.retry(|| admin.verify_bucket(read)).await?;
        while let bucket = watch.look_at_any().await?
            && let Some(state) = &bucket.verification
        {
            let doing = match state.reads {
                _ if state.is_finished => return Ok(bucket),
                _ if !state.is_listed => "listing the bucket".to_owned(),
                false => "looking for the objects that the listing lacks".to_owned(),
                true => format!(
                    "reading {} of {}",
                    view::amount(state.read),
                    view::amount(bucket.total.uploaded)
                ),
            };
            watch.wait(&doing).await?;
        }
    }
}

/// Rolls the heads of all topics with a bucket and of the groups' logs. Then waits until a restore
/// would have all that they acknowledged before this call. Fails with the cause after `timeout`,
/// and at once if the cluster only reads the bucket.
pub async fn flush(
    admin: &Operator,
    timeout: Duration,
    progress: &Progress,
) -> Result<BucketHealth> {
    let mut watch = Watch::new(admin, timeout, progress);
    let start_ms = watch.look().await?.now_ms;
    let mut rolled = BTreeSet::new();
    let mut has_rolled_all = false;
    loop {
        let bucket = watch.look().await?;
        if has_rolled_all && bucket.complete_until_ms >= Some(start_ms) {
            return Ok(bucket);
        }
        // A topic that was created meanwhile counts as behind until it has rolled too.
        let slowest = bucket.slowest_topic.as_ref();
        if !has_rolled_all || slowest.is_some_and(|name| !rolled.contains(name)) {
            progress.show("rolling the heads");
            has_rolled_all = roll_others(admin, &mut rolled).await?;
        }
        let pending = bucket.total.pending;
        let bad = bucket.total.bad.segments;
        let doing = match pending.segments {
            _ if !has_rolled_all => "rolling the heads".to_owned(),
            0 if bad > 0 => format!("waiting for the repair of {}", count(bad, "bad object")),
            0 => "waiting for the last rolls and the next backup of metad".to_owned(),
            segments => format!(
                "{} with {} to upload",
                count(segments, "segment"),
                bytes_rough(pending.bytes)
            ),
        };
        watch.wait(&doing).await?;
    }
}

/// Asks the uploading topics that are not in `rolled` to roll, and adds them. Returns false if the
/// caller must try again for some.
async fn roll_others(admin: &Operator, rolled: &mut BTreeSet<String>) -> Result<bool> {
    let topics = match admin.list_topics().await {
        Err(error) if error.is_retryable() => return Ok(false),
        listed => listed?,
    };
    let (on, off): (Vec<_>, Vec<_>) = topics.into_iter().partition(|it| it.config.uploads());
    // metad soon turns uploads on for a new group's log. Until then `complete_until_ms` ignores
    // that log.
    if !on.is_empty() && off.iter().any(|topic| is_group_log(&topic.name)) {
        return Ok(false);
    }
    let mut names = Vec::from_iter(on.into_iter().map(|topic| topic.name));
    names.retain(|name| !rolled.contains(name));
    let roll = |name: String| async move { (admin.roll_topic(&name, None).await, name) };
    let mut answers = stream::iter(names)
        .map(roll)
        .buffer_unordered(ROLLS_AT_ONCE);
    let mut is_complete = true;
    while let Some((answer, name)) = answers.next().await {
        match answer {
            Ok(_) => drop(rolled.insert(name)),
            Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => {}
            Err(error) if error.is_retryable() => is_complete = false,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(is_complete)
}
