//! Turns a coordinator's answer into the answer to a ConsumerGroupHeartbeat.

use super::by_topic;
use super::heartbeat::Heartbeat;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ConsumerGroupHeartbeatResponse;
use kafka_protocol::messages::consumer_group_heartbeat_response::{Assignment, TopicPartitions};
use kafka_protocol::protocol::StrBytes;
use router_core::group::Action;
use seamlog_group::member::{MemberAnswer, OwnedRange, Refusal};
use seamlog_wire::{ErrorCode, TopicId, WireError};
use uuid::Uuid;

/// How soon a member that awaits ranges asks again.
const WAITING_INTERVAL_MS: u64 = 100;
/// Kafka's interval. An owner learns of a revocation only this often, so a long session timeout
/// must not stretch it.
const MAX_INTERVAL_MS: u64 = 5_000;
const MIN_HEARTBEATS_PER_SESSION: u64 = 9;

/// Why a heartbeat fails, with the text for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure(pub ResponseError, pub String);

impl From<ResponseError> for Failure {
    fn from(error: ResponseError) -> Self {
        Failure(error, String::new())
    }
}

impl From<WireError> for Failure {
    fn from(error: WireError) -> Self {
        use ResponseError as Kafka;
        let lasting = [
            (ErrorCode::InvalidArgument, Kafka::InvalidRegularExpression),
            // Java's client would replace the text of `UnsupportedVersion`, which names the remedy.
            (ErrorCode::Fenced, Kafka::InvalidRequest),
            (ErrorCode::NotAuthorized, Kafka::GroupAuthorizationFailed),
            (ErrorCode::Overloaded, Kafka::PolicyViolation),
        ];
        let found = lasting.into_iter().find(|(code, _)| *code == error.code);
        let code = found.map_or(Kafka::CoordinatorNotAvailable, |it| it.1);
        Failure(code, error.detail)
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        use ResponseError as Kafka;
        let (error, why) = match refusal {
            Refusal::UnknownMember => (Kafka::UnknownMemberId, "the group has no such member"),
            Refusal::FencedEpoch => (Kafka::FencedMemberEpoch, "the member never had this epoch"),
            Refusal::Replaced => (
                Kafka::FencedInstanceId,
                "another member has taken over this instance id",
            ),
            Refusal::InstanceInUse => (
                Kafka::UnreleasedInstanceId,
                "another member has this instance id; it must leave or time out first",
            ),
            Refusal::ClassicMembers => (
                Kafka::GroupIdNotFound,
                "the group has members with the classic protocol; stop them all, or set \
                 group.protocol=classic",
            ),
            Refusal::OldMembers => (
                Kafka::GroupIdNotFound,
                "the group has members with the SDK of release 0.3.0 or earlier; stop them all",
            ),
            Refusal::Full(what) => {
                let why = format!("the group has too many {what}; split it into several groups");
                return Failure(Kafka::GroupMaxSizeReached, why);
            }
            Refusal::AskAgain | Refusal::NotOwner | Refusal::ProducerFenced => (
                Kafka::CoordinatorLoadInProgress,
                "the group has just changed",
            ),
        };
        Failure(error, why.to_owned())
    }
}

pub fn failed_heartbeat(Failure(error, why): Failure) -> ConsumerGroupHeartbeatResponse {
    ConsumerGroupHeartbeatResponse::default()
        .with_error_code(error.code())
        .with_error_message((!why.is_empty()).then(|| StrBytes::from_string(why)))
}

/// Returns a function that answers `heartbeat` with what the coordinator says to it.
pub fn answer_heartbeat<U: Fn(TopicId) -> u128>(
    heartbeat: &Heartbeat,
    uuid_of: U,
) -> impl FnOnce(MemberAnswer) -> Result<ConsumerGroupHeartbeatResponse, Failure> + use<U> {
    let (id, known_epoch) = (heartbeat.from.id.clone(), heartbeat.from.epoch);
    let last_epoch = -1 - i32::from(heartbeat.action == Action::Leave { returns: true });
    let idle_ms = MAX_INTERVAL_MS.min(heartbeat.session_timeout_ms / MIN_HEARTBEATS_PER_SESSION);
    move |said| {
        let (epoch, is_waiting, assignment) = match said {
            MemberAnswer::Assigned(it) => {
                let assignment = assignment_of(&it.ranges, known_epoch, uuid_of);
                (it.epoch as i32, it.awaited > 0, Some(assignment))
            }
            MemberAnswer::Unchanged { is_waiting } => (known_epoch as i32, is_waiting, None),
            MemberAnswer::Done => (last_epoch, false, None),
            MemberAnswer::Refused(refusal) => return Err(refusal.into()),
        };
        let interval_ms = match is_waiting {
            true => WAITING_INTERVAL_MS.min(idle_ms),
            false => idle_ms,
        };
        Ok(ConsumerGroupHeartbeatResponse::default()
            .with_member_id(Some(StrBytes::from_string(id)))
            .with_member_epoch(epoch)
            .with_heartbeat_interval_ms(interval_ms as i32)
            .with_assignment(assignment))
    }
}

/// A client can release only a range that it has seen. So a revoked range stays in the assignment
/// until the client knows an epoch in which it had that range.
fn assignment_of(
    ranges: &[OwnedRange],
    known_epoch: u64,
    uuid_of: impl Fn(TopicId) -> u128,
) -> Assignment {
    let kept = ranges.iter();
    let kept = kept.filter(|it| !it.is_revoked || it.term > known_epoch);
    let topics = by_topic(kept.map(|it| it.key)).into_iter();
    let topics = topics.map(|(id, partitions)| {
        TopicPartitions::default()
            .with_topic_id(Uuid::from_u128(uuid_of(id)))
            .with_partitions(partitions)
    });
    Assignment::default().with_topic_partitions(topics.collect())
}
