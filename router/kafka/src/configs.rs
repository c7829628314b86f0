//! Translates between a topic's settings and Kafka's names and values for them (ADR 61).
//!
//! A key that only tunes a Kafka broker is accepted and dropped. A value that would change what
//! clients may write or read is refused, and so is an unknown key.

use seam_wire::topic::{AlterTopic, Cleanup, TopicConfig};

const CLEANUP: &str = "cleanup.policy";
const COMPRESSION: &str = "compression.type";
const MAX_MESSAGE: &str = "max.message.bytes";
const MIN_IN_SYNC: &str = "min.insync.replicas";
const RETENTION_BYTES: &str = "retention.bytes";
const RETENTION_MS: &str = "retention.ms";
const SEGMENT_BYTES: &str = "segment.bytes";
const SEGMENT_MS: &str = "segment.ms";
const TIMESTAMP_TYPE: &str = "message.timestamp.type";

/// The largest of Kafka's numbers. It stands for no limit where -1 does not.
const UNLIMITED: &str = "9223372036854775807";

/// The keys for which Seamlog has only one value, each with that value.
const FIXED: &[(&str, &str)] = &[
    (TIMESTAMP_TYPE, "CreateTime"),
    ("message.timestamp.after.max.ms", UNLIMITED),
    ("message.timestamp.before.max.ms", UNLIMITED),
    ("message.timestamp.difference.max.ms", UNLIMITED),
    ("remote.storage.enable", "false"),
];

const DROPPED: &[&str] = &[
    COMPRESSION,
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "delete.retention.ms",
    "file.delete.delay.ms",
    "flush.messages",
    "flush.ms",
    "follower.replication.throttled.replicas",
    "index.interval.bytes",
    "leader.replication.throttled.replicas",
    "local.retention.bytes",
    "local.retention.ms",
    "max.compaction.lag.ms",
    "message.downconversion.enable",
    "message.format.version",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "preallocate",
    "remote.log.copy.disable",
    "remote.log.delete.on.disable",
    "segment.index.bytes",
    "segment.jitter.ms",
    "unclean.leader.election.enable",
];

/// The type of a value, by Kafka's number for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    Boolean = 1,
    Text = 2,
    Int = 3,
    Long = 5,
    List = 7,
}

/// Where a value comes from, by Kafka's number for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// The topic's value differs from the default.
    Topic = 1,
    /// The router has the value from its start, and no client can change it.
    Broker = 4,
    Default = 5,
}

/// One setting as a Kafka client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub key: &'static str,
    pub value: String,
    pub value_type: ValueType,
    pub source: Source,
}

/// What a client does to one key. `Append` and `Subtract` take lists with commas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Edit<'a> {
    Set(&'a str),
    /// Restores the default.
    Reset,
    Append(&'a str),
    Subtract(&'a str),
}

/// Returns the default settings with this many replicas, and a majority as the ack quorum.
pub fn with_replicas(replicas: u8) -> TopicConfig {
    TopicConfig {
        replicas,
        ack_quorum: replicas / 2 + 1,
        ..TopicConfig::default()
    }
}

/// Returns each key of a topic with the broker's key for its default, its type and its value.
fn rows(config: &TopicConfig) -> [(&'static str, &'static str, ValueType, String); 9] {
    use ValueType::{Int, List, Long, Text};
    let limit = |value: u64, none: &str| match i64::try_from(value) {
        Ok(1..) => value.to_string(),
        Ok(_) | Err(_) => none.to_owned(),
    };
    let record = config.max_record_bytes.to_string();
    let (bytes, ms) = (
        limit(config.retention_bytes, "-1"),
        limit(config.retention_ms, "-1"),
    );
    let (size, age) = (
        config.segment_bytes.to_string(),
        limit(config.max_age_ms, UNLIMITED),
    );
    let (policy, quorum) = (policy(config.cleanup), config.ack_quorum);
    [
        (CLEANUP, "log.cleanup.policy", List, policy.to_owned()),
        (COMPRESSION, COMPRESSION, Text, "producer".to_owned()),
        (MAX_MESSAGE, "message.max.bytes", Int, record),
        (
            TIMESTAMP_TYPE,
            "log.message.timestamp.type",
            Text,
            "CreateTime".to_owned(),
        ),
        (MIN_IN_SYNC, MIN_IN_SYNC, Int, quorum.to_string()),
        (RETENTION_BYTES, "log.retention.bytes", Long, bytes),
        (RETENTION_MS, "log.retention.ms", Long, ms),
        (SEGMENT_BYTES, "log.segment.bytes", Long, size),
        (SEGMENT_MS, "log.roll.ms", Long, age),
    ]
}

/// Returns the settings of a topic, sorted by key.
pub fn of_topic(config: &TopicConfig) -> Vec<Entry> {
    let defaults = rows(&with_replicas(config.replicas));
    let pairs = rows(config).into_iter().zip(defaults);
    Vec::from_iter(
        pairs.map(|((key, _, value_type, value), (.., default))| Entry {
            key,
            source: if value == default {
                Source::Default
            } else {
                Source::Topic
            },
            value,
            value_type,
        }),
    )
}

/// Returns the settings of the broker `id`. `listener` has the form `PLAINTEXT://host:port`, and
/// `new_topic` is what a topic gets if its creator chooses nothing.
pub fn of_broker(
    id: u32,
    listener: String,
    auto_create: bool,
    new_topic: &TopicConfig,
) -> Vec<Entry> {
    use ValueType::{Boolean, Int, List};
    let (replicas, creates) = (new_topic.replicas, auto_create.to_string());
    let own = [
        ("advertised.listeners", List, listener),
        ("auto.create.topics.enable", Boolean, creates),
        ("broker.id", Int, id.to_string()),
        ("default.replication.factor", Int, replicas.to_string()),
        ("delete.topic.enable", Boolean, true.to_string()),
        ("node.id", Int, id.to_string()),
        ("num.partitions", Int, new_topic.ranges.to_string()),
    ];
    let defaults = rows(new_topic).map(|(_, key, value_type, value)| (key, value_type, value));
    let entry = |(key, value_type, value)| Entry {
        key,
        value,
        value_type,
        source: Source::Broker,
    };
    own.into_iter().chain(defaults).map(entry).collect()
}

/// Returns the change that the `edits` of Kafka's keys make to a topic with `config`.
///
/// # Errors
/// Says which key or value is wrong, or which bound the resulting settings break.
pub fn patch(config: &TopicConfig, edits: &[(&str, Edit<'_>)]) -> Result<AlterTopic, String> {
    let mut patch = AlterTopic::default();
    for &(key, edit) in edits {
        let edited = apply(&mut patch, config, key, edit);
        edited.map_err(|why| format!("cannot change {key:.100}: {why}"))?;
    }
    let checked = patch.applied_to(config).validate();
    checked.map(|()| patch).map_err(|why| why.to_string())
}

fn apply(
    patch: &mut AlterTopic,
    config: &TopicConfig,
    key: &str,
    edit: Edit<'_>,
) -> Result<(), String> {
    if DROPPED.contains(&key) {
        return Ok(());
    }
    if let Some((_, only)) = FIXED.iter().find(|(fixed, _)| *fixed == key) {
        if edit == Edit::Reset || edit == Edit::Set(only) {
            return Ok(());
        }
        return Err(format!("Seamlog supports only {only}"));
    }
    let defaults = rows(&with_replicas(config.replicas));
    let Some((.., default)) = defaults.into_iter().find(|row| row.0 == key) else {
        return Err("a topic has no such setting".to_owned());
    };
    let now = policy(config.cleanup);
    let value = match edit {
        Edit::Set(value) => value.trim().to_owned(),
        Edit::Reset => default,
        Edit::Append(more) if key == CLEANUP => format!("{now},{more}"),
        Edit::Subtract(less) if key == CLEANUP => {
            let kept = words(now).filter(|word| !words(less).any(|gone| gone == *word));
            Vec::from_iter(kept).join(",")
        }
        Edit::Append(_) | Edit::Subtract(_) => return Err("it is no list; set it".to_owned()),
    };
    match key {
        CLEANUP => patch.cleanup = Some(cleanup(&value)?),
        MAX_MESSAGE => patch.max_record_bytes = Some(positive(&value)?),
        // Kafka's value is a minimum, and Seamlog never relies on one of several replicas.
        MIN_IN_SYNC => patch.ack_quorum = Some(positive::<u8>(&value)?.max(config.replicas.min(2))),
        RETENTION_BYTES => patch.retention_bytes = Some(limit(&value)?),
        RETENTION_MS => patch.retention_ms = Some(limit(&value)?),
        SEGMENT_BYTES => patch.segment_bytes = Some(positive(&value)?),
        SEGMENT_MS => patch.max_age_ms = Some(positive::<u64>(&value).and(limit(&value))?),
        _ => return Err("it is read-only".to_owned()),
    }
    Ok(())
}

fn positive<T: TryFrom<u64>>(value: &str) -> Result<T, String> {
    let number = value.parse::<u64>().ok().filter(|number| *number > 0);
    let number = number.ok_or_else(|| format!("give a number above 0, not {value:.30}"))?;
    T::try_from(number).map_err(|_| format!("{number} is too large"))
}

/// Parses a limit. Kafka's 0 keeps nothing and Seamlog's 0 keeps everything, so 0 becomes 1.
fn limit(value: &str) -> Result<u64, String> {
    match value.parse::<i64>() {
        Ok(-1 | i64::MAX) => Ok(0),
        Ok(number) if number >= 0 => Ok(number.max(1).unsigned_abs()),
        Ok(_) | Err(_) => Err(format!(
            "give a number, or -1 for no limit, not {value:.30}"
        )),
    }
}

fn words(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim)
}

fn policy(cleanup: Cleanup) -> &'static str {
    match cleanup {
        Cleanup::Delete => "delete",
        Cleanup::Compact => "compact",
        Cleanup::CompactDelete => "compact,delete",
    }
}

fn cleanup(policy: &str) -> Result<Cleanup, String> {
    let mut words = Vec::from_iter(words(policy));
    words.sort_unstable();
    words.dedup();
    match words[..] {
        ["delete"] => Ok(Cleanup::Delete),
        ["compact"] => Ok(Cleanup::Compact),
        ["compact", "delete"] => Ok(Cleanup::CompactDelete),
        _ => Err("give delete, compact or both".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::Edit::{Append, Reset, Set, Subtract};
    use super::*;

    fn edited(config: &TopicConfig, key: &str, edit: Edit<'_>) -> TopicConfig {
        patch(config, &[(key, edit)]).expect(key).applied_to(config)
    }

    #[test]
    fn a_value_comes_back_as_it_was_set_until_it_is_reset() {
        let default = TopicConfig::default();
        for (key, value) in [
            (CLEANUP, "compact,delete"),
            (MAX_MESSAGE, "10485760"),
            (MIN_IN_SYNC, "3"),
            (RETENTION_BYTES, "5"),
            (RETENTION_MS, "6"),
            (SEGMENT_BYTES, "52428800"),
            (SEGMENT_MS, "7"),
        ] {
            let config = edited(&default, key, Set(value));
            let mut changed = of_topic(&config);
            changed.retain(|entry| entry.source == Source::Topic);
            let changed = Vec::from_iter(changed.iter().map(|it| (it.key, it.value.as_str())));
            assert_eq!(changed, [(key, value)]);
            assert_eq!(edited(&config, key, Reset), default);
        }
        for entry in of_topic(&default) {
            assert_eq!(edited(&default, entry.key, Set(&entry.value)), default);
        }
    }

    #[test]
    fn values_keep_their_meaning_in_kafka() {
        let default = TopicConfig::default();
        assert_eq!(edited(&default, RETENTION_MS, Set("0")).retention_ms, 1);
        assert_eq!(edited(&default, MIN_IN_SYNC, Set("1")).ack_quorum, 2);
        assert_eq!(edited(&default, "flush.ms", Set("1")), default);
        let both = edited(&default, CLEANUP, Append("compact"));
        assert_eq!(both.cleanup, Cleanup::CompactDelete);
        assert_eq!(edited(&both, CLEANUP, Subtract("compact")), default);
    }

    #[test]
    fn a_refusal_gives_its_reason() {
        for (key, edit, reason) in [
            (TIMESTAMP_TYPE, Set("LogAppendTime"), "only CreateTime"),
            ("retention", Set("1"), "no such setting"),
            (RETENTION_MS, Set("-2"), "-1 for no limit"),
            (RETENTION_MS, Append("1"), "no list"),
            (CLEANUP, Subtract("delete"), "or both"),
            (MIN_IN_SYNC, Set("4"), "number of replicas"),
        ] {
            let why = patch(&TopicConfig::default(), &[(key, edit)]).expect_err(key);
            assert!(why.contains(reason), "{why}");
        }
    }
}
