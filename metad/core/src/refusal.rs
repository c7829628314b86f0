//! The reasons for which the state refuses a command.

use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::identity::Lineage;
use seamlog_wire::msg::Decision;
use seamlog_wire::{Epoch, Incarnation, NodeId, Offset, RangeId, SegmentId, TopicId};
use thiserror::Error;

/// Why a command was refused. `current` is a value in the state, and `given` the value in the
/// command.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    #[error("this state never had a leader, so there is no cluster to bootstrap again")]
    NeverBootstrapped,
    #[error(
        "{given} must lie above {current}, and be at most {}",
        Lineage::MAX_NUMBER
    )]
    BadLineage { current: Lineage, given: Lineage },
    #[error("{0} is not a node of this cluster")]
    UnknownNode(NodeId),
    #[error("{0} does not exist")]
    UnknownTopic(TopicId),
    #[error("{0} does not exist")]
    UnknownRange(RangeId),
    #[error("{0} does not exist")]
    UnknownSegment(SegmentId),
    #[error("{0} is deleted")]
    TopicDeleted(TopicId),
    /// `given` is not the incarnation (run of the node's process) that is registered, or that
    /// opened the segment. It may be older or newer; only a newer one is retryable.
    #[error("{node} has incarnation {current}, not {given}: register with a higher incarnation")]
    StaleIncarnation {
        node: NodeId,
        current: Incarnation,
        given: Incarnation,
    },
    #[error("{0} is marked dead: register again")]
    NodeDead(NodeId),
    /// The id is registered with another name, or the name with another id. The fields describe the
    /// node that is registered already.
    #[error("node name {name:?} belongs to {holder}: give each node its own id and name")]
    NodeNameConflict { name: String, holder: NodeId },
    #[error(
        "{0} was removed from the cluster: stop it, admit it with `seam cluster scale`, or start \
         it with an empty data_dir"
    )]
    NodeRemoved(NodeId),
    #[error("{0} is not leaving, or still has segments")]
    NodeInUse(NodeId),
    #[error("the router cannot register: {0}")]
    BadRouter(&'static str),
    #[error("{0}")]
    BadPolicy(seamlog_wire::policy::InvalidPolicy),
    #[error("{0} was reserved meanwhile: ask again")]
    ReservedMeanwhile(NodeId),
    /// `left` counts the nodes that would be neither dead nor leaving.
    #[error(
        "topic {topic:?} would need {replicas} nodes for its copies, with only {left} that run and \
         stay: add a node first, or ask for fewer replicas; nothing was changed"
    )]
    TooFewNodes {
        topic: String,
        replicas: u8,
        left: usize,
    },
    #[error("topic {name:?} exists already")]
    TopicExists { name: String },
    /// The id is taken, or lies implausibly far above `next`.
    #[error("topic id {given} is not free, the next free one is {next}: try again")]
    StaleTopicId { given: TopicId, next: TopicId },
    /// The topic's name or settings are invalid, for this reason.
    #[error("{0}")]
    BadConfig(String),
    #[error("the settings of {0} changed meanwhile: read them and try again")]
    StaleConfig(TopicId),
    #[error(
        "the topic has {0} ranges, and that number can only rise, with `seam topic add-ranges`"
    )]
    RangesFixed(u32),
    /// The replica list has the wrong size or duplicates, or its primary or too many of its nodes
    /// are dead or have not opened the segment.
    #[error("bad replica set: {0}")]
    BadReplicas(String),
    #[error("the next attempt is {expected}, not {given}")]
    WrongAttempt { expected: u32, given: u32 },
    /// `limit` is the one that was reached: `candidates` or `unreclaimed` of the `MetaLimits`.
    #[error("{prior} has {limit} candidates that are not reclaimed; one must be released first")]
    TooManyCandidates { prior: SegmentId, limit: u32 },
    #[error("{range} needs no first segment: its head is {head}")]
    RangeOpen { range: RangeId, head: SegmentId },
    /// The command does not apply to a segment in the named state.
    #[error("{0} is {1}")]
    WrongState(SegmentId, &'static str),
    #[error("{0} is not in the chain yet: the roll into it is not recorded; try again")]
    NotInChain(SegmentId),
    #[error("{0} is sealed already: end {end}, successor {next}", end = .1.end, next = .1.next)]
    Decided(SegmentId, Decision),
    #[error("{first} is not the oldest segment of {range}")]
    WrongFirst { range: RangeId, first: SegmentId },
    #[error("the log cannot start at {keep}: {why}")]
    NotTrimmable { keep: SegmentId, why: &'static str },
    #[error("{next} was not prepared to follow {segment}")]
    NotACandidate { segment: SegmentId, next: SegmentId },
    #[error("{0} is not open on a quorum of its replicas yet; try again")]
    NotReady(SegmentId),
    #[error("the right to begin or release {0} belongs to another primary or agent")]
    NoBeginRight(SegmentId),
    #[error("the segment's end {end} lies below its start {start}")]
    EndBelowStart { start: Offset, end: Offset },
    #[error("the segment's epoch is {current}, not {given}")]
    WrongEpoch { current: Epoch, given: Epoch },
    /// A normal recovery was requested after one that accepted a loss.
    #[error("an operator accepted the loss of records of {0}, and that cannot be undone")]
    LossAccepted(SegmentId),
    #[error("{0} has just returned and may have the records: nothing was given up")]
    ReturnedMeanwhile(NodeId),
    #[error("{0} has changed meanwhile: nothing was given up; list the loss again")]
    StaleHoles(SegmentId),
    #[error("{agent} holds no replica of {segment}")]
    NotAReplica { segment: SegmentId, agent: NodeId },
    #[error("metad did not ask for the release of {0}")]
    ReleaseNotAsked(SegmentId),
    #[error("the segment has had {current} roll requests, not {given}")]
    StaleRollRequest { current: u32, given: u32 },
    #[error("this step of compaction does not apply: {0}")]
    StaleCompaction(&'static str),
}

impl Refusal {
    /// Returns whether the request behind the command may succeed when it is repeated later.
    pub fn is_retryable(&self) -> bool {
        use Refusal::*;
        match self {
            // The registration of a newer incarnation may be in flight.
            StaleIncarnation { current, given, .. } => given > current,
            // Nodes may register or return.
            UnknownNode(_) | NodeDead(_) | BadReplicas(_) => true,
            // An operator may admit the node again.
            NodeRemoved(_) => true,
            // Another command won the compare-and-set.
            StaleTopicId { .. }
            | StaleConfig(_)
            | ReservedMeanwhile(_)
            | StaleRollRequest { .. }
            | WrongAttempt { .. }
            | WrongFirst { .. } => true,
            // An earlier step is not finished.
            TooManyCandidates { .. } | NotInChain(_) | NotReady(_) => true,
            _ => false,
        }
    }
}

impl From<&Refusal> for WireError {
    fn from(why: &Refusal) -> WireError {
        if why.is_retryable() {
            return WireError::retry(ErrorCode::Unavailable, why.to_string());
        }
        let code = match why {
            Refusal::TopicExists { .. } => ErrorCode::AlreadyExists,
            Refusal::UnknownTopic(_) | Refusal::TopicDeleted(_) => ErrorCode::UnknownTopic,
            Refusal::UnknownRange(_) => ErrorCode::UnknownRange,
            Refusal::UnknownSegment(_) => ErrorCode::UnknownSegment,
            _ => ErrorCode::InvalidArgument,
        };
        WireError::refused(code, why.to_string())
    }
}
