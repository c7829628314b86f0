//! Creates the topics of a run, or takes existing ones if the user allows that.

use crate::cluster::{CALLS_MAX, ClusterTarget, failed};
use crate::commands::CommandError;
use crate::target::{Target, TargetError};
use futures::{StreamExt, TryStreamExt, stream};
use seamlog::unstable::{Cleanup, TopicConfig, TopicInfo};

/// A topic that a run loads.
pub struct Topic {
    pub info: TopicInfo,
    /// Whether the topic existed before the run.
    pub existed: bool,
    /// The end of each range before the run.
    pub starts: Vec<u64>,
}

/// Runs a few `calls` at a time, and returns their results in order, or the first error.
pub async fn in_parallel<T, E>(
    calls: impl IntoIterator<Item = impl Future<Output = Result<T, E>>>,
) -> Result<Vec<T>, E> {
    stream::iter(calls).buffered(CALLS_MAX).try_collect().await
}

/// Creates those of the topics `names` that are missing. If one exists, it fails before it has
/// created any, unless `may_exist`.
pub async fn prepare(
    target: &ClusterTarget,
    names: &[String],
    config: &TopicConfig,
    may_exist: bool,
) -> Result<Vec<Topic>, CommandError> {
    let existed = in_parallel(names.iter().map(|name| target.topic_exists(name))).await?;
    let topics = || names.iter().zip(existed.iter().copied());
    if let Some((name, _)) = topics().find(|(_, existed)| *existed && !may_exist) {
        return Err(CommandError::Arguments(format!(
            "topic {name} exists, and its readers would get loadgen's records; pass \
             --write-to-existing to allow that, or choose another name"
        )));
    }
    let topics = topics().map(|(name, existed)| open(target, name, config, existed));
    let topics = in_parallel(topics).await?;
    let is_compacted = |topic: &&Topic| topic.info.config.cleanup != Cleanup::Delete;
    if let Some(topic) = topics.iter().find(is_compacted) {
        return Err(CommandError::Arguments(format!(
            "topic {} is compacted, so loadgen could replace its values and cannot check its own; \
             choose another topic",
            topic.info.name
        )));
    }
    Ok(topics)
}

/// Fails if one of the `topics` refuses a value of this size.
pub fn require_room(topics: &[Topic], value_bytes: usize) -> Result<(), CommandError> {
    for Topic { info, .. } in topics {
        let limit = info.config.max_record_bytes;
        if value_bytes >= limit as usize {
            return Err(CommandError::Arguments(format!(
                "a value has {value_bytes} bytes, but topic {} takes {limit} for a whole record; \
                 send smaller ones, or use an existing topic with a higher --max-record-bytes",
                info.name
            )));
        }
    }
    Ok(())
}

async fn open(
    target: &ClusterTarget,
    name: &str,
    config: &TopicConfig,
    existed: bool,
) -> Result<Topic, TargetError> {
    if !existed {
        target.create_topic(name, config).await?;
    }
    let info = target.client.operator().describe_topic(name).await;
    let info = info.map_err(failed("describing", name))?;
    // A range answers only when it is open, so the load does not meet one that still opens.
    let ends = info.ranges.iter();
    let ends = in_parallel(ends.map(|range| target.client.offsets(name, range.index))).await;
    let ends = ends.map_err(failed("querying the offsets of", name))?;
    Ok(Topic {
        starts: ends.iter().map(|offsets| offsets.latest.0).collect(),
        info,
        existed,
    })
}
