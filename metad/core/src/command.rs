//! The commands of the replicated log, and their outcomes.
//!
//! Every command is a compare-and-set: it names the attempt, epoch, incarnation (run of a node's
//! process) or counter that it expects. Repeating a command gives the same outcome and changes
//! nothing. The leader's choices, such as placement, are part of the command, so that all members
//! apply the same ones.
//!
//! Every list of replicas starts with the primary. The candidates that may succeed one old segment
//! are its attempts, which count from 1.

use crate::{CopyChange, Departure, Meta, OpeningStats, RecoveryStats, Refusal};
use seamlog_wire::identity::DiskClaim;
use seamlog_wire::meta::{NodeState, RollReason};
use seamlog_wire::msg::Decision;
use seamlog_wire::report::{GateStats, RollStats};
use seamlog_wire::routers::RouterRegistration;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{Epoch, Incarnation, NodeId, Offset, RangeId, SegmentId, TopicId, TraceContext};
use serde::{Deserialize, Serialize};

/// Who decided the end of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RollBy {
    /// The segment's primary, whose seal entry is durable on an ack quorum.
    Planned,
    /// The agent of this recovery epoch.
    Recovery(Epoch),
}

/// What a node says about itself when it joins the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Registration {
    pub id: NodeId,
    /// The name in the node's certificate. A name and an id belong together forever.
    pub name: String,
    /// The `host:port` at which routers and other nodes reach the node.
    pub addr: String,
    /// The node's failure domain, such as its rack.
    pub zone: String,
    /// The number of this run of the node's process. Each start raises it.
    pub incarnation: Incarnation,
    /// The earlier incarnations and the journal end on the node's disk, by which metad recognizes
    /// it.
    pub disk: DiskClaim,
}

/// The appointment of a recovery agent.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Appointment {
    /// The head to recover.
    pub segment: SegmentId,
    /// The node that runs the recovery. It must hold a replica of `segment`, unless
    /// `loss_accepted`.
    pub agent: NodeId,
    /// The appointment ends when this incarnation of the agent ends.
    pub agent_incarnation: Incarnation,
    /// The segment's current epoch. The agent gets the next one.
    pub expected_epoch: Epoch,
    /// The replicas of the new candidate that is created for the agent.
    pub replicas: Vec<NodeId>,
    /// The recovery's trace. It replaces the trace of an unfinished roll.
    pub trace: Option<TraceContext>,
    /// An operator has given up the records that no reachable replica holds. The agent then needs
    /// no recovery quorum and no replica of its own. Once set, it must be set in all later
    /// appointments for the segment.
    pub loss_accepted: bool,
}

/// A segment's decided end and successor, with the measurements of the roll.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RollDecision {
    /// The old segment.
    pub segment: SegmentId,
    /// The offset after the old segment's last record.
    pub end: Offset,
    /// The new segment.
    pub next: SegmentId,
    pub by: RollBy,
    /// The old primary's measurements. They are empty after a recovery.
    pub stats: Box<RollStats>,
    /// How long the log took to commit the new segment's `MarkReady`. 0 if unknown.
    pub ready_us: u64,
    /// The measurements of the recovery. `None` for a planned roll.
    pub recovery: Option<Box<RecoveryStats>>,
    /// Total size of the old segment's batches.
    pub bytes: u64,
    /// Unix time on the proposing leader. Only operators read it.
    pub sealed_at_ms: u64,
    /// The cluster's uptime at the proposal: the total time for which metad has had a leader.
    /// Retention by age counts from here.
    pub sealed_uptime_ms: u64,
}

impl RollDecision {
    /// Creates a decision whose size, time and measurements are all zero.
    pub fn new(segment: SegmentId, end: Offset, next: SegmentId, by: RollBy) -> Self {
        RollDecision {
            segment,
            end,
            next,
            by,
            stats: Box::default(),
            ready_us: 0,
            recovery: None,
            bytes: 0,
            sealed_at_ms: 0,
            sealed_uptime_ms: 0,
        }
    }

    /// Returns only the end and the successor.
    pub(crate) fn decision(&self) -> Decision {
        let RollDecision { end, next, .. } = *self;
        Decision { end, next }
    }
}

/// One entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Command {
    /// Marks the start of a leader's term with a random number.
    BeginTerm { tag: u64 },
    /// Records the last journal entry that each of these incarnations has synced.
    RecordJournals {
        ends: Vec<(NodeId, Incarnation, u64)>,
    },
    /// Records that `node` keeps a discarded segment, which it knows as a part of a chain. The
    /// segment becomes an orphan, which nodes must keep. Refused for a segment that is in use.
    KeepOrphan { segment: SegmentId, node: NodeId },
    /// Records that `node` knows of acknowledged records up to `committed`, beyond the end of a
    /// sealed segment.
    RecordShortened {
        segment: SegmentId,
        node: NodeId,
        committed: Offset,
    },
    /// Records that an operator has seen the orphans and the shortened segments.
    AcknowledgeLosses,
    /// Adds a node, or brings it back after a restart or after it was marked dead. Refused for an
    /// outdated incarnation.
    RegisterNode(Registration),
    /// Adds a router under the next broker id, or updates the addresses of a known name.
    RegisterRouter(RouterRegistration),
    /// Forgets a router, if it is registered.
    RemoveRouter { name: String },
    /// `Dead` marks this incarnation as dead, until the node registers again. `Draining` and `Live`
    /// set and clear an operator's drain order, which survives restarts. They never revive a dead
    /// node. Refused unless `incarnation` is the registered one.
    SetNodeState {
        id: NodeId,
        incarnation: Incarnation,
        state: NodeState,
    },
    /// Creates a topic under an unused `id`. `placements` holds the replicas of each range's first
    /// segment.
    CreateTopic {
        id: TopicId,
        name: String,
        config: TopicConfig,
        placements: Vec<Vec<NodeId>>,
        /// The principal whose quota the topic counts against.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        owner: Option<String>,
    },
    /// Replaces the settings `expected` with `config`. Retention and the number of copies change
    /// immediately; all else applies to segments prepared later. The number of ranges cannot
    /// change.
    AlterTopic {
        topic: TopicId,
        expected: TopicConfig,
        config: TopicConfig,
    },
    /// Adds a range for each of the `placements` to a topic that has `expected` ranges.
    AddRanges {
        topic: TopicId,
        expected: u32,
        placements: Vec<Vec<NodeId>>,
    },
    /// Deletes the records of each range below the given offset, which becomes the range's floor.
    /// Skips a range whose log start is that high already. Nobody can read below a floor.
    #[serde(rename = "RaiseStarts")]
    DeleteRecords(Vec<(RangeId, Offset)>),
    /// Reclaims every segment of the topic and frees its name.
    DeleteTopic { topic: TopicId },
    /// Creates another candidate for a range's first segment, because no earlier one became ready.
    /// At the candidate limit, reclaims the oldest.
    PrepareRoot {
        range: RangeId,
        attempt: u32,
        replicas: Vec<NodeId>,
    },
    /// Creates a candidate that the primary of `prior` may switch to. `prior` must be the head or a
    /// ready candidate. `trace` is used only if the roll has no trace yet.
    Prepare {
        prior: SegmentId,
        attempt: u32,
        replicas: Vec<NodeId>,
        trace: Option<TraceContext>,
    },
    /// Records that this `incarnation` of the candidate's primary has opened it on the replicas
    /// `open_on`. A range's first segment becomes the head immediately. A later `MarkReady` can add
    /// replicas; only the first stores the `opening` times.
    MarkReady {
        segment: SegmentId,
        open_on: Vec<NodeId>,
        incarnation: Incarnation,
        opening: OpeningStats,
    },
    /// Asks the old primary to promise that it will not switch to this candidate.
    AskRelease { segment: SegmentId },
    /// Reclaims a candidate after the old primary, `node`, has promised not to switch to it.
    Released {
        segment: SegmentId,
        node: NodeId,
        incarnation: Incarnation,
    },
    /// Appoints a recovery agent in a new epoch and creates a candidate for it. Reclaims the
    /// previous agent's candidate.
    Recover(Appointment),
    /// Seals the head, makes its ready successor the new head, and reclaims the other candidates.
    /// The first decision for a segment is final.
    CommitRoll(RollDecision),
    /// Trims the segments from `first`, the range's oldest, up to but excluding the sealed segment
    /// `keep`. Refused unless the newest sealed segment with records stays.
    Trim {
        range: RangeId,
        first: SegmentId,
        keep: SegmentId,
    },
    /// Raises the cluster's uptime to this value, unless it is higher already.
    AdvanceUptime { uptime_ms: u64 },
    /// Raises the cluster's format level, unless it is that high already. Every release must be
    /// able to read this command, so that it can tell when it is too old. At level 4, the topics
    /// that ask for compaction get an endless minimal lag.
    RaiseLevel(crate::FormatLevel),
    /// Changes the digests and holders of sealed segments. Skips each change whose conditions no
    /// longer hold.
    ChangeCopies(Vec<CopyChange>),
    /// Gives up unreadable records of sealed segments. Refused if a node has returned or one of the
    /// segments has changed since the leader listed them.
    AcceptHoles(crate::AcceptedHoles),
    /// Records that a node is absent, reserved for a stop or a wipe, being removed, or gone.
    Depart { node: NodeId, departure: Departure },
    /// Records that `node` has deleted its replica of a reclaimed or trimmed segment.
    ConfirmReclaimed { segment: SegmentId, node: NodeId },
    /// Asks the head's primary to roll, by raising the segment's count of roll requests from
    /// `expected` by one.
    RequestRoll {
        segment: SegmentId,
        expected: u32,
        reason: RollReason,
        trace: Option<TraceContext>,
    },
    /// Stores the measurements of `segment`'s primary: how long its commits waited for the old
    /// segment's end to be decided. Only logs from format level 2 have this and the next command.
    GateOpened { segment: SegmentId, gate: GateStats },
    /// Stores how long the log took to commit the roll into `segment`.
    RollRecorded { segment: SegmentId, record_us: u64 },
    /// Works like many `GateOpened` and `RollRecorded` commands, but skips unknown segments.
    RecordTimings {
        gates: Vec<(SegmentId, GateStats)>,
        commits_us: Vec<(SegmentId, u64)>,
        /// Each roll keeps its longest pause. Empty below format level 5.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pauses: Vec<(SegmentId, seamlog_wire::roll::RollPause)>,
    },
    /// Makes all of these changes, or none if they exceed a limit.
    ChangePolicy(Vec<seamlog_wire::policy::PolicyChange>),
    /// Takes one step of a compaction.
    Compact {
        range: RangeId,
        step: crate::CompactionStep,
    },
    /// Asks for the compaction of each range through this segment.
    RequestCompaction(Vec<(RangeId, SegmentId)>),
    /// Records a backup in the bucket, or changes the cluster's use of it.
    Bucket(crate::BucketStep),
    /// Changes the defaults for new topics. It needs format level 5.
    AlterTopicDefaults(seamlog_wire::topic::AlterDefaults),
}

impl Command {
    /// Returns the one range that the command affects. `None` for commands about nodes and topics,
    /// and for unknown segments.
    pub(crate) fn range(&self, meta: &Meta) -> Option<RangeId> {
        use Command::*;
        match self {
            BeginTerm { .. }
            | RecordJournals { .. }
            | KeepOrphan { .. }
            | RecordShortened { .. }
            | AcknowledgeLosses => None,
            RegisterRouter(_) | RemoveRouter { .. } | ChangePolicy(_) => None,
            RegisterNode(_) | SetNodeState { .. } | AlterTopicDefaults(_) => None,
            CreateTopic { .. } | AlterTopic { .. } | DeleteTopic { .. } => None,
            AddRanges { .. } | DeleteRecords(_) | RequestCompaction(_) => None,
            ChangeCopies(_) | AcceptHoles(_) | Depart { .. } | Bucket(_) => None,
            PrepareRoot { range, .. } | Trim { range, .. } | Compact { range, .. } => Some(*range),
            AdvanceUptime { .. } | RaiseLevel(_) | RecordTimings { .. } => None,
            Prepare { prior: segment, .. }
            | MarkReady { segment, .. }
            | AskRelease { segment }
            | Released { segment, .. }
            | Recover(Appointment { segment, .. })
            | CommitRoll(RollDecision { segment, .. })
            | ConfirmReclaimed { segment, .. }
            | RequestRoll { segment, .. }
            | GateOpened { segment, .. }
            | RollRecorded { segment, .. } => Some(meta.segments.get(segment)?.range),
        }
    }

    /// Returns the replicas of each segment that the command creates.
    pub(crate) fn placements(&self) -> &[Vec<NodeId>] {
        match self {
            Command::CreateTopic { placements, .. } | Command::AddRanges { placements, .. } => {
                placements
            }
            Command::PrepareRoot { replicas, .. }
            | Command::Prepare { replicas, .. }
            | Command::Recover(Appointment { replicas, .. }) => std::slice::from_ref(replicas),
            _ => &[],
        }
    }
}

/// The result of a command. An immediately repeated command gives the same result again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The command succeeded and has nothing to return.
    Done,
    /// `CreateTopic` succeeded.
    Created { topic: TopicId },
    /// `Prepare` or `PrepareRoot` created this candidate.
    Prepared { segment: SegmentId },
    /// `Recover` gave the agent this epoch and candidate.
    Appointed { epoch: Epoch, candidate: SegmentId },
    /// The command changed nothing.
    Refused { why: Refusal },
}

impl Outcome {
    /// Returns the reason if the command was refused.
    pub fn refusal(&self) -> Option<&Refusal> {
        match self {
            Outcome::Refused { why } => Some(why),
            _ => None,
        }
    }
}
