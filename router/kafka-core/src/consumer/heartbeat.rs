//! Checks a ConsumerGroupHeartbeat, and finds what it asks of the coordinator.

use super::answer::Failure;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ConsumerGroupHeartbeatRequest;
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use router_core::group::{Action, Released};
use seamlog_group::member::Caller;
use seamlog_group::membership::{Assignor, MemberKind, MemberSpec, RangeKey};
use seamlog_wire::TopicId;
use seamlog_wire::topic::MAX_NAME_LEN;
use std::collections::BTreeSet;

/// The longest member id or instance id. A group keeps this much of a client id.
const MAX_ID_BYTES: usize = 255;
/// The epochs with which a client joins, leaves, and leaves for a restart.
const JOIN: i32 = 0;
const LEAVE: i32 = -1;
const STATIC_LEAVE: i32 = -2;

/// A ConsumerGroupHeartbeat. A setting that is `None` stays as it is.
#[derive(Clone, Debug)]
pub struct Heartbeat {
    pub from: Caller,
    /// `Join`, `Heartbeat` or `Leave`.
    pub action: Action,
    pub client_id: String,
    pub client_host: String,
    pub session_timeout_ms: u64,
    pub rebalance_timeout_ms: Option<u64>,
    pub assignor: Option<Assignor>,
    pub names: Option<BTreeSet<String>>,
    /// An empty one removes the pattern.
    pub pattern: Option<String>,
}

/// What the router knows of a client, beside its request.
pub struct Sender<'a> {
    pub client_id: &'a str,
    /// The client's IP address.
    pub host: &'a str,
    pub session_timeout_ms: u64,
    /// In version 0 the router chooses the id of a new member. This random number is that id.
    pub nonce: Option<u128>,
}

impl Heartbeat {
    /// Copies what `request` asks for. Fails if no group would take it.
    pub fn new(request: &ConsumerGroupHeartbeatRequest, by: &Sender<'_>) -> Result<Self, Failure> {
        let action = action_of(request)?;
        let id = match by.nonce {
            Some(nonce) if action == Action::Join && request.member_id.is_empty() => {
                format!("{nonce:032x}")
            }
            Some(_) | None => checked_id("the member id", &request.member_id)?,
        };
        if request.group_id.trim().is_empty() {
            return Err(invalid("the group id is empty"));
        }
        if (request.rack_id.as_ref()).is_some_and(|it| it.trim().is_empty()) {
            return Err(invalid("the rack id is empty"));
        }
        let instance = request.instance_id.as_deref();
        let instance = instance.map(|it| checked_id("the instance id", it));
        let assignor = request.server_assignor.as_deref().map(assignor_named);
        // No topic can have a longer name.
        let names = request.subscribed_topic_names.as_ref().map(|all| {
            let possible = all.iter().filter(|it| it.len() <= MAX_NAME_LEN);
            possible.map(|it| it.to_string()).collect()
        });
        let client_id = &by.client_id[..by.client_id.floor_char_boundary(MAX_ID_BYTES)];
        Ok(Heartbeat {
            from: Caller {
                id,
                instance: instance.transpose()?,
                epoch: u64::try_from(request.member_epoch).unwrap_or(0),
            },
            action,
            client_id: client_id.to_owned(),
            client_host: by.host.to_owned(),
            session_timeout_ms: by.session_timeout_ms,
            rebalance_timeout_ms: u64::try_from(request.rebalance_timeout_ms).ok(),
            assignor: assignor.transpose()?,
            names,
            pattern: request.subscribed_topic_regex.as_deref().map(str::to_owned),
        })
    }

    /// Returns what the member wants to be, if it is `stored` so far. `None` if it wants to leave,
    /// or is no member.
    pub fn spec(&self, stored: Option<MemberSpec>) -> Option<MemberSpec> {
        let mut spec = match self.action {
            Action::Join => MemberSpec {
                id: self.from.id.clone(),
                instance: self.from.instance.clone(),
                kind: MemberKind::Kafka,
                client_id: self.client_id.clone(),
                client_host: self.client_host.clone(),
                session_timeout_ms: self.session_timeout_ms,
                rebalance_timeout_ms: None,
                assignor: None,
                names: BTreeSet::new(),
                pattern: None,
            },
            Action::Heartbeat(_) => stored?,
            Action::Leave { .. } | Action::Commit(_) | Action::Pending(_) | Action::Seek(_) => {
                return None;
            }
        };
        spec.rebalance_timeout_ms = self.rebalance_timeout_ms.or(spec.rebalance_timeout_ms);
        spec.assignor = self.assignor.or(spec.assignor);
        spec.names = self.names.clone().unwrap_or(spec.names);
        let pattern = self.pattern.clone().or(spec.pattern);
        spec.pattern = pattern.filter(|it| !it.is_empty());
        Some(spec)
    }
}

fn invalid(why: impl Into<String>) -> Failure {
    Failure(ResponseError::InvalidRequest, why.into())
}

fn checked_id(what: &str, id: &str) -> Result<String, Failure> {
    if id.trim().is_empty() || id.len() > MAX_ID_BYTES {
        return Err(invalid(format!(
            "{what} must have 1 to {MAX_ID_BYTES} bytes"
        )));
    }
    Ok(id.to_owned())
}

fn assignor_named(name: &str) -> Result<Assignor, Failure> {
    let found = Assignor::ALL.into_iter().find(|it| it.name() == name);
    found.ok_or_else(|| {
        let offered = Assignor::ALL.map(Assignor::name).join(" or ");
        let why = format!("the router has no such assignor; choose {offered}");
        Failure(ResponseError::UnsupportedAssignor, why)
    })
}

fn action_of(request: &ConsumerGroupHeartbeatRequest) -> Result<Action, Failure> {
    let owned = request.topic_partitions.as_deref();
    let subscribes =
        request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
    match request.member_epoch {
        // librdkafka sends a plain heartbeat in place of a join if it has left during a revocation.
        // It joins properly after this error, while Kafka's `InvalidRequest` stops it for good.
        JOIN if request.rebalance_timeout_ms < 0 => Err(Failure(
            ResponseError::UnknownMemberId,
            "the member has not joined; a join needs a rebalance timeout".to_owned(),
        )),
        JOIN if owned.is_none_or(|it| !it.is_empty()) => {
            Err(invalid("a join needs an empty list of partitions"))
        }
        JOIN if !subscribes => Err(invalid("a join needs a list of topics or a pattern")),
        JOIN => Ok(Action::Join),
        LEAVE => Ok(Action::Leave { returns: false }),
        STATIC_LEAVE if request.instance_id.is_some() => Ok(Action::Leave { returns: true }),
        STATIC_LEAVE => Err(invalid("only a static member can leave with the epoch -2")),
        ..STATIC_LEAVE => Err(invalid("no member has an epoch below -2")),
        1.. => Ok(Action::Heartbeat(match owned {
            Some(owned) => Released::AllBut(owned.iter().flat_map(ranges_in).collect()),
            None => Released::These(Vec::new()),
        })),
    }
}

/// The low half of a topic's UUID is its id.
fn ranges_in(owned: &TopicPartitions) -> impl Iterator<Item = RangeKey> {
    let topic = TopicId(owned.topic_id.as_u64_pair().1);
    let ranges = owned.partitions.iter().flat_map(|it| u32::try_from(*it));
    ranges.map(move |range| RangeKey { topic, range })
}
