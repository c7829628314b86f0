//! The planner's inputs, effects and answers.

use crate::{Command, HistoryMismatch, InventoryPage, Outcome, Registration};
use seamlog_wire::admin::AdminChange;
use seamlog_wire::copies::CopyOrder;
use seamlog_wire::error::WireError;
use seamlog_wire::health::NodeCheck;
use seamlog_wire::identity::Admission;
use seamlog_wire::report::Report;
use seamlog_wire::{Epoch, Incarnation, NodeId, RangeId, SegmentId, Tick, TopicId, TraceContext};

/// Identifies a caller that waits for an answer. The shell chooses it, unique among all waiting
/// callers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplyId(pub u64);

/// Identifies a proposal. The shell passes it back in `Applied` or `Lost`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProposalId(pub u64);

/// Identifies one heartbeat stream from a node to this leader. A newer session has a higher number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// A node's periodic message to the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Heartbeat {
    pub node: NodeId,
    pub incarnation: Incarnation,
    /// Free space on the node's disk.
    pub free_bytes: u64,
    pub space: seamlog_wire::space::SpaceReport,
    /// The node's recent write rate.
    pub write_bytes_per_s: u64,
    /// The node's disk is out of service. The leader recovers or moves the node's heads and gives
    /// it no new segments.
    pub disk_failed: bool,
    /// For how long the node's disk has had writes to do and finished none.
    pub disk_wait_ms: u64,
    /// The session on which the heartbeat arrived.
    pub session: SessionId,
    /// Round-trip time of the previous heartbeat, measured by the node. 0 if not known yet.
    pub round_trip_us: u64,
    /// The number of the last entry that the node's journal has synced.
    pub journal_end: u64,
    /// The process is about to stop. The leader treats the node as draining, and commits nothing
    /// about that.
    pub stopping: bool,
}

/// An event that the planner reacts to. Each input with a [`ReplyId`] gets exactly one
/// [`Effect::Reply`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// This member is now the leader, and has applied every command of earlier terms.
    BecameLeader,
    /// This member is no longer the leader. All waiting callers get an answer.
    LostLeadership,
    /// The planner's timer expired.
    Tick,
    /// A node asks to join the cluster, or to rejoin it.
    Register(Registration, ReplyId),
    /// The shell has refused a registration, because the node knows another cluster or history.
    Refused(Registration, HistoryMismatch),
    /// A node shows that it is alive. The planner answers immediately.
    Heartbeat(Heartbeat, ReplyId),
    /// A node lists copies, right after the heartbeat that carried the list. The planner answers
    /// immediately.
    Inventory(InventoryPage, ReplyId),
    /// This incarnation of a node (one run of its process) names its host, before the first
    /// heartbeat of a session. The name is empty if the node gives none.
    Host(NodeId, Incarnation, String),
    /// A node's heartbeat stream ended, and the leader did not close it.
    SessionBroken { session: SessionId },
    /// A router gets no answer from these nodes.
    Unreachable { nodes: Vec<NodeId> },
    /// Clients of a router wait for these ranges, which are the logs of consumer groups.
    Awaited { ranges: Vec<RangeId> },
    /// A router has measured the pauses of the rolls into these segments.
    Pauses(Vec<(SegmentId, seamlog_wire::roll::RollPause)>),
    /// This incarnation of `node` reports on one segment.
    Report {
        node: NodeId,
        incarnation: Incarnation,
        report: Report,
        reply: ReplyId,
    },
    /// A node asks whether it may give up its corrupt journal. The answer is `Checked`.
    GiveUpJournal(NodeId, ReplyId),
    /// An operator asks for a change.
    Admin {
        request: AdminChange,
        /// The principal whose quota a new topic counts against. `None` if access control is `off`.
        tenant: Option<String>,
        reply: ReplyId,
    },
    /// The shell applied the next command of the log to `Meta`. The leader's planner must get every
    /// command, in order. `token` is set if this process proposed the command.
    Applied {
        token: Option<ProposalId>,
        command: Command,
        outcome: Outcome,
        /// The segments whose views the command changed.
        segments: Vec<SegmentId>,
    },
    /// The log refused the proposal, or its outcome is unknown.
    Lost { token: ProposalId },
}

/// The planner's answer to a caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// This member is not the leader. The caller must ask another member. An admin's change has
    /// had no effect.
    NotLeader,
    /// If `known` is false, the node must register (again).
    Heartbeat { known: bool },
    /// The node is registered, or learns why its process must start again.
    Registration(Admission),
    /// If `done` is false, the node must repeat the report later. `why` explains a refusal or
    /// delay, and is empty on success.
    Report { done: bool, why: String },
    /// What the node should do with its copies. The shell must prove that this member still leads
    /// before it sends a `DeleteSpare`, and end the session if it cannot.
    Orders(Vec<CopyOrder>),
    /// Whether the node may be stopped or wiped.
    Checked(NodeCheck),
    /// The topic was created or altered.
    Topic(TopicId),
    /// The operator's change is recorded. The nodes may not have carried it out yet.
    Recorded,
    /// The head segments that were asked to roll. Heads that were sealed meanwhile are left out.
    Rolling(Vec<SegmentId>),
    /// The loss is accepted. The agent of `epoch` ends the head with the replicas that answer, and
    /// `candidate` follows it, starting with a gap entry.
    LossAccepted { epoch: Epoch, candidate: SegmentId },
    /// The request failed. The error says whether it may still have taken effect.
    Failed(WireError),
}

impl Answer {
    /// Returns an [`Answer::Report`].
    pub(super) fn report(done: bool, why: String) -> Answer {
        Answer::Report { done, why }
    }
}

/// An action that the shell must carry out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Append the command to the log, and report the result with `Applied` or `Lost`.
    Propose { token: ProposalId, command: Command },
    /// Send the answer to the waiting caller.
    Reply { id: ReplyId, answer: Answer },
    /// Record a tracing span.
    Step(Step),
}

/// A finished step of a traced roll or recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The parent of the step's span.
    pub trace: TraceContext,
    /// The span's name.
    pub name: &'static str,
    /// The old segment, which the roll or recovery ends.
    pub segment: SegmentId,
    /// The step's start and end on this leader's clock.
    pub time: std::ops::Range<Tick>,
}
