//! Chooses the settings of a group's log from what a member needs (ADR 71).

use crate::log::{as_safe_as, config_like, topic_of};
use seamlog_wire::admin::{AdminChange, GroupNeeds, LogModel, MAX_SESSION_MS};
use seamlog_wire::topic::{AlterTopic, TopicConfig};
use seamlog_wire::{ErrorCode, WireError};

const DAY_MS: u64 = 24 * 3_600_000;
/// metad deletes a log that a native (SDK) member created when nobody has written to it for this
/// long.
const NATIVE_EXPIRE_MS: u64 = 30 * DAY_MS;
/// The same time for a log that a Kafka client created.
pub const KAFKA_EXPIRE_MS: u64 = 7 * DAY_MS;

/// Returns the change that gives a log what a member `needs`, or `None` if it needs no change.
/// `config_of` returns the settings of the topic with a name, if it exists.
///
/// # Errors
/// `UnknownTopic` if the topic whose replication the log should copy does not exist, and
/// `InvalidArgument` if the session timeout is too long.
pub fn change_for(
    needs: &GroupNeeds,
    config_of: impl Fn(&str) -> Option<TopicConfig>,
) -> Result<Option<AdminChange>, WireError> {
    if needs.session_ms > MAX_SESSION_MS {
        let detail = "a member needs a session timeout of at most 10 min";
        return Err(WireError::refused(ErrorCode::InvalidArgument, detail));
    }
    let name = topic_of(&needs.group);
    let old = config_of(&name);
    let (model, default_expire_ms) = match &needs.model {
        LogModel::Topic(topic) => {
            let detail = "the topic that the group reads does not exist; create it first";
            let missing = || WireError::refused(ErrorCode::UnknownTopic, detail);
            (config_of(topic).ok_or_else(missing)?, NATIVE_EXPIRE_MS)
        }
        LogModel::Kafka { .. } if old.is_some() => return Ok(None),
        &LogModel::Kafka {
            replicas,
            ack_quorum,
        } => {
            let model = TopicConfig {
                replicas,
                ack_quorum,
                ..TopicConfig::default()
            };
            (model, KAFKA_EXPIRE_MS)
        }
    };
    let Some(old) = old else {
        let config = config_like(&model, needs.expire_ms.unwrap_or(default_expire_ms));
        return Ok(needs
            .may_create
            .then_some(AdminChange::create_topic(name, config)));
    };
    let is_too_short = (1..needs.session_ms).contains(&old.expire_ms);
    let patch = AlterTopic {
        expire_ms: needs.expire_ms.or(is_too_short.then_some(needs.session_ms)),
        ..as_safe_as(&model, &old)
    };
    Ok((patch.applied_to(&old) != old).then_some(AdminChange::AlterTopic { name, patch }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needs() -> GroupNeeds {
        GroupNeeds {
            group: "g".into(),
            model: LogModel::Topic("t".into()),
            may_create: true,
            expire_ms: None,
            session_ms: 10_000,
        }
    }

    fn topic(replicas: u8) -> TopicConfig {
        TopicConfig {
            replicas,
            ack_quorum: replicas / 2 + 1,
            retention_bytes: 1,
            retention_ms: 1,
            ..TopicConfig::default()
        }
    }

    /// Returns the log's new settings if the topic has three replicas, or `None` if they stay.
    fn after(needs: &GroupNeeds, log: Option<&TopicConfig>) -> Option<TopicConfig> {
        let config_of = |name: &str| {
            if name == "t" {
                Some(topic(3))
            } else {
                log.cloned()
            }
        };
        Some(match change_for(needs, config_of).unwrap()? {
            AdminChange::CreateTopic { config, .. } => config,
            AdminChange::AlterTopic { patch, .. } => patch.applied_to(log.unwrap()),
            other => panic!("{other:?}"),
        })
    }

    #[test]
    fn a_member_raises_the_copies_of_a_log_and_changes_no_retention() {
        let log = |replicas| config_like(&topic(replicas), DAY_MS);
        assert_eq!(after(&needs(), Some(&log(1))), Some(log(3)));
        assert_eq!(after(&needs(), Some(&log(5))), None);
        let new = after(&needs(), None).unwrap();
        assert_eq!((new.retention_bytes, new.retention_ms), (8 << 20, 0));
    }

    #[test]
    fn upkeep_brings_no_deleted_log_back() {
        assert_eq!(
            after(
                &GroupNeeds {
                    may_create: false,
                    ..needs()
                },
                None
            ),
            None
        );
    }

    #[test]
    fn a_long_session_sets_no_expiry() {
        let endless = GroupNeeds {
            session_ms: u64::MAX,
            ..needs()
        };
        assert!(change_for(&endless, |_| Some(topic(3))).is_err());
    }
}
