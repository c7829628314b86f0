//! Lets the shares of a load begin together, without a coordinator and without comparing clocks.
//!
//! A share that is ready creates an empty topic, and begins when it has seen those of all shares.

use super::topics;
use crate::commands::CommandError;
use crate::{cluster::ClusterTarget, target::Target, workload::share::Share};
use seam_ops::activity;
use seamlog::unstable::TopicConfig;
use std::time::{Duration, Instant};

/// A pod may first have to pull its image, and then to create thousands of topics.
const TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Waits until all shares of the run with the name `run` are ready. Returns the name of this
/// share's empty topic, which the others may still have to see, and the
/// [id of this start](crate::report::bench::Bench::start_id).
pub async fn wait(
    target: &ClusterTarget,
    run: &str,
    own: Share,
    config: &TopicConfig,
) -> Result<(String, u64), CommandError> {
    let name = |index| format!("loadgen-{run}-share-{index}-of-{}", own.count);
    let config = TopicConfig {
        ranges: 1,
        ..config.clone()
    };
    let own_name = name(own.index);
    if target.topic_exists(&own_name).await? {
        return Err(CommandError::Arguments(format!(
            "share {own} of the run {run} has started before; pass another --run, or if that \
             process is dead, run `seam topic delete {own_name} --yes`"
        )));
    }
    target.create_topic(&own_name, &config).await?;
    let deadline = Instant::now() + TIMEOUT;
    let mut missing = Vec::from_iter(0..own.count);
    let mut announced = 0;
    let mut start_id = 0;
    loop {
        let names = Vec::from_iter(missing.iter().copied().map(name));
        let ids = topics::in_parallel(names.iter().map(|it| target.topic_id(it))).await?;
        start_id = ids.iter().flatten().copied().fold(start_id, u64::max);
        let mut ids = ids.into_iter();
        missing.retain(|_| ids.next().flatten().is_none());
        if missing.is_empty() {
            return Ok((own_name, start_id));
        }
        if Instant::now() > deadline {
            return Err(CommandError::Arguments(format!(
                "the shares {missing:?} did not start within {TIMEOUT:?}; start all {} with \
                 --run {run}",
                own.count
            )));
        }
        if std::mem::replace(&mut announced, missing.len()) != missing.len() {
            activity::set(format!("waiting for the shares {missing:?} of run {run}"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
