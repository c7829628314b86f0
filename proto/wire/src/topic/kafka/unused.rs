//! Lists the keys of Kafka that a topic stores although they have no effect, each with the reason.

use super::bucket::{MAY_DISABLE, NO_COPIES};
use super::value::ValueType::{self, Boolean, Int, List, Long, Text};
use crate::topic::TopicConfig;

pub const COMPRESSION: &str = "compression.type";

const KEEPS_CODEC: &str = "a batch keeps its producer's compression";
const SYNCS: &str = "the topic's ack mode decides when nodes sync";
const PACED: &str = "nodes pace their repairs themselves";
const BY_AGE: &str = "records leave the nodes by their age, or when a disk runs low";
const AT_SEAL: &str = "with a bucket, the nodes upload each segment once it is sealed";
const COMES_BACK: &str = "when the bucket goes off, its records come back to the nodes";
const ANY_TIME: &str = "routers accept any timestamp";
const BROKERS: &str = "it tunes only a Kafka broker";
const NO_SHARES: &str = "routers offer no share groups";
const OWN_LIMIT: &str = "routers have one limit for all topics";
const NO_LOSS: &str = "only an operator can accept a loss";

pub const UNUSED: &[(&str, ValueType, &str)] = &[
    ("compression.gzip.level", Int, KEEPS_CODEC),
    ("compression.lz4.level", Int, KEEPS_CODEC),
    (COMPRESSION, Text, KEEPS_CODEC),
    ("compression.zstd.level", Int, KEEPS_CODEC),
    ("errors.deadletterqueue.group.enable", Boolean, NO_SHARES),
    ("file.delete.delay.ms", Long, BROKERS),
    ("flush.messages", Long, SYNCS),
    ("flush.ms", Long, SYNCS),
    ("follower.replication.throttled.replicas", List, PACED),
    ("index.interval.bytes", Int, BROKERS),
    ("leader.replication.throttled.replicas", List, PACED),
    ("local.retention.bytes", Long, BY_AGE),
    ("max.decompressed.message.bytes", Int, OWN_LIMIT),
    ("message.downconversion.enable", Boolean, BROKERS),
    ("message.format.version", Text, BROKERS),
    ("message.timestamp.after.max.ms", Long, ANY_TIME),
    ("message.timestamp.before.max.ms", Long, ANY_TIME),
    ("message.timestamp.difference.max.ms", Long, ANY_TIME),
    ("preallocate", Boolean, BROKERS),
    ("remote.copy.lag.bytes", Long, AT_SEAL),
    ("remote.copy.lag.ms", Long, AT_SEAL),
    (NO_COPIES, Boolean, AT_SEAL),
    (MAY_DISABLE, Boolean, COMES_BACK),
    ("segment.index.bytes", Int, BROKERS),
    ("segment.jitter.ms", Long, BROKERS),
    ("unclean.leader.election.enable", Boolean, NO_LOSS),
];

/// The listed keys that limit a size, with the remedy and the values that set no limit.
const LIMITS: [(&str, &str, &[&str]); 2] = [
    (
        "local.retention.bytes",
        "set local.retention.ms",
        &["-1", "-2"],
    ),
    (
        "max.decompressed.message.bytes",
        "set limits.max_uncompressed_bytes of the routers",
        &["2147483639", "2147483647"],
    ),
];

/// Refuses a limit that `new` has and `old` lacks, because its client would rely on it.
pub fn refuse_limits(old: &TopicConfig, new: &TopicConfig) -> Result<(), String> {
    for (key, remedy, unlimited) in LIMITS {
        let limit = new.kafka.get(key).filter(|it| !unlimited.contains(it));
        if limit.is_some() && limit != old.kafka.get(key) {
            return Err(format!(
                "{key} would have no effect: leave it out, and {remedy}"
            ));
        }
    }
    Ok(())
}

/// Returns the type of `key` and why it has no effect, if it is listed.
pub fn find(key: &str) -> Option<(ValueType, &'static str)> {
    let row = UNUSED.iter().find(|row| row.0 == key)?;
    Some((row.1, row.2))
}

/// Refuses a key that is not listed, and a value that Kafka's tools could not parse.
pub fn check(key: &str, value: &str) -> Result<(), String> {
    const CODECS: [&str; 6] = ["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"];
    let (value_type, _) = find(key).ok_or("a topic has no such setting")?;
    value_type.check(value)?;
    match key {
        COMPRESSION if !CODECS.contains(&value) => Err(format!("give one of {CODECS:?}")),
        _ => Ok(()),
    }
}
