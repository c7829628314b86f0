//! Has the logs of all consumer groups use the bucket while any topic does, so that a restore
//! brings their commits back. The logs also keep their copies on nodes, so no group ever waits for
//! the bucket.

use crate::planner::{Context, Outbox};
use crate::{Command, Meta};
use seamlog_wire::RangeId;
use seamlog_wire::topic::{BUCKET_ROLL_AGE_MS, BucketMode, TopicConfig, is_group_log, is_internal};
use seamlog_wire::units::FOREVER_MS;

/// No log of a group rolls by age sooner than this, because a cluster may have thousands.
const MIN_ROLL_AGE_MS: u64 = 300_000;

/// Returns the age at which the groups' logs roll: about the lowest of any topic with a bucket.
/// `None` if no topic has a bucket.
pub fn group_roll_age_ms(meta: &Meta) -> Option<u64> {
    let topics = meta.live_topics().map(|(_, topic)| topic);
    let uploading = topics.filter(|it| it.config().uploads() && !is_internal(&it.name));
    let age_of = |config: &TopicConfig| match config.max_age_ms {
        0 => BUCKET_ROLL_AGE_MS,
        ms => ms.clamp(MIN_ROLL_AGE_MS, BUCKET_ROLL_AGE_MS),
    };
    uploading.map(|topic| age_of(topic.config())).min()
}

/// Returns the settings that a group's log needs in place of `config`.
pub fn settings_of_group(config: &TopicConfig, roll_age_ms: Option<u64>) -> TopicConfig {
    let default = TopicConfig::default();
    let (bucket, local_age_ms, max_age_ms) = match roll_age_ms {
        Some(age_ms) => (BucketMode::On, FOREVER_MS, age_ms),
        None if config.uploads() => (default.bucket, default.local_age_ms, default.max_age_ms),
        None => return config.clone(),
    };
    TopicConfig {
        bucket,
        local_age_ms,
        max_age_ms,
        ..config.clone()
    }
}

/// Proposes new settings if `range` is a group's log and needs them.
pub fn tick_group(cx: Context<'_>, out: &mut Outbox, range: RangeId, roll_age_ms: Option<u64>) {
    let topic = cx.meta.ranges[&range].topic;
    if is_group_log(cx.meta.topic_name(topic))
        && let Ok(expected) = cx.meta.live_config(range)
        && let config = settings_of_group(expected, roll_age_ms)
        && config != *expected
    {
        let expected = expected.clone();
        let command = Command::AlterTopic {
            topic,
            expected,
            config,
        };
        out.propose(cx, command);
    }
}
