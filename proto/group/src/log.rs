//! The topic that holds a group's log: its name, its settings, and how often it gets a snapshot.

use seamlog_wire::Offset;
use seamlog_wire::topic::{AlterTopic, HASHED_PREFIX, TopicConfig, validate_name};
use std::ops::Range;

/// The log of a group with a [plain name](is_plain_name) has this prefix before that name.
pub const TOPIC_PREFIX: &str = seamlog_wire::topic::GROUP_PREFIX;
/// The longest plain name. Changing it would change the names of existing groups' logs.
const MAX_PLAIN_NAME_BYTES: usize = 117;

/// A snapshot of the group's state is due once the log has grown by this many records.
pub const SNAPSHOT_RECORDS: u64 = 1_000;
/// A snapshot is also due once the log has grown by this many bytes of record values.
pub const SNAPSHOT_BYTES: u64 = 256 << 10;
/// The segment size of a group's log. Small segments let retention trim it early.
const SEGMENT_BYTES: u64 = 1 << 20;
/// The retention of a group's log. It holds the largest snapshot, and the entries until the next.
const RETENTION_BYTES: u64 = 8 << 20;

/// Whether `group` is 1 to 117 of the characters `a-z A-Z 0-9 . _ -`. Only Kafka clients can join a
/// group with another name.
pub fn is_plain_name(group: &str) -> bool {
    (1..=MAX_PLAIN_NAME_BYTES).contains(&group.len())
        && validate_name(&format!("{TOPIC_PREFIX}{group}")).is_ok()
}

/// Returns the name of the topic that holds the group's log.
pub fn topic_of(group: &str) -> String {
    if is_plain_name(group) {
        return format!("{TOPIC_PREFIX}{group}");
    }
    // With a weaker hash, a tenant could find a name that has the log of another tenant's group.
    let digest = hmac_sha256::Hash::hash(group.as_bytes());
    let hash = u128::from_be_bytes(std::array::from_fn(|at| digest[at]));
    format!("{HASHED_PREFIX}{hash:032x}")
}

/// Returns the plain name of the group whose log is `topic`, or `None` for any other topic.
pub fn group_of(topic: &str) -> Option<&str> {
    topic.strip_prefix(TOPIC_PREFIX)
}

/// Whether `topic` is the log of a group whose name only [its state](crate::state::Group::name)
/// tells.
pub fn is_hashed(topic: &str) -> bool {
    topic.starts_with(HASHED_PREFIX)
}

/// Returns the settings of a new log that is as safe as a topic with the settings `model`.
pub fn config_like(model: &TopicConfig, expire_ms: u64) -> TopicConfig {
    TopicConfig {
        replicas: model.replicas,
        ack_quorum: model.ack_quorum,
        placement: model.placement,
        segment_bytes: SEGMENT_BYTES,
        retention_bytes: RETENTION_BYTES,
        expire_ms,
        ..TopicConfig::default()
    }
}

/// Returns the change that gives a log at least the replicas and the ack quorum of a topic.
pub fn as_safe_as(topic: &TopicConfig, log: &TopicConfig) -> AlterTopic {
    AlterTopic {
        replicas: Some(log.replicas.max(topic.replicas)),
        ack_quorum: Some(log.ack_quorum.max(topic.ack_quorum)),
        ..AlterTopic::default()
    }
}

/// Returns an offset near the end of a log with these `offsets`, after which a reader nearly always
/// finds a snapshot. `None` if the log is so short that the reader should take all of it.
pub fn recent_start(offsets: &Range<Offset>) -> Option<Offset> {
    let recent = Offset(offsets.end.0.saturating_sub(2 * SNAPSHOT_RECORDS));
    (recent > offsets.start).then_some(recent)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_has_a_valid_topic_that_never_changes() {
        let (longest, too_long) = ("g".repeat(117), "g".repeat(118));
        assert_eq!(group_of(&topic_of(&longest)), Some(longest.as_str()));
        for name in ["", "a b", "a/b", too_long.as_str()] {
            let topic = topic_of(name);
            assert!(is_hashed(&topic) && validate_name(&topic).is_ok());
            assert_eq!(group_of(&topic), None);
        }
        assert_eq!(topic_of(""), "seam.kgroup.e3b0c44298fc1c149afbf4c8996fb924");
    }
}
