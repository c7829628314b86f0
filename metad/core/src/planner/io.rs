//! What goes into the planner and what comes out. The shell carries these; it decides nothing.

use crate::command::{Command, Outcome};
pub use seam_wire::admin::AdminChange as Admin;
use seam_wire::error::WireError;
use seam_wire::report::Report;
pub use seam_wire::topic::AlterTopic as TopicPatch;
use seam_wire::{Epoch, Incarnation, NodeId, SegmentId, Tick, TopicId, TraceContext};

/// A caller who waits for an answer; the shell draws it, unique among those unanswered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplyId(pub u64);

/// A proposal of this planner; comes back with `Applied`, or with `Lost`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// One stream of heartbeats from a node to this leader, numbered by the shell and never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SessionId(pub u64);

/// Something happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// This member leads, and its state holds every command committed before its term.
    BecameLeader,
    /// It does not lead any more. Every caller is told so.
    LostLeadership,
    /// Time passed; call at `next_deadline` at the latest.
    Tick,
    Register {
        id: NodeId,
        name: String,
        addr: String,
        domain: String,
        incarnation: Incarnation,
        reply: ReplyId,
    },
    Heartbeat {
        node: NodeId,
        incarnation: Incarnation,
        free_bytes: u64,
        write_bytes_per_s: u64,
        open_segments: u32,
        disk_failed: bool,
        /// The stream it came on.
        session: SessionId,
        /// Of the heartbeat before, as the node measured it; 0: not known yet.
        round_trip_us: u64,
        reply: ReplyId,
    },
    /// The stream of heartbeats broke or ended, and not by our own doing.
    SessionBroken {
        session: SessionId,
    },
    Report {
        node: NodeId,
        incarnation: Incarnation,
        report: Report,
        reply: ReplyId,
    },
    Admin {
        request: Admin,
        reply: ReplyId,
    },
    /// The next command of the log was applied to the `Meta` that comes with this call; `token` if
    /// this planner proposed it in this term. On the leader every applied command comes in, in
    /// order.
    Applied {
        token: Option<Token>,
        command: Command,
        outcome: Outcome,
    },
    /// The log refused the proposal, or nobody knows what became of it.
    Lost {
        token: Token,
    },
}

/// An answer to a caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// Ask another member: this one does not lead.
    NotLeader,
    /// `known: false`: register (again).
    Heartbeat {
        known: bool,
    },
    Registered {
        version: u64,
        heartbeat_ms: u32,
        /// Every segment planned before this registration has a lower id.
        next_segment: SegmentId,
    },
    /// `done: false`: try again later. `why` is for people; empty when all is well.
    Report {
        done: bool,
        why: String,
    },
    /// The topic was created or altered.
    Topic(TopicId),
    Deleted,
    Drained,
    /// The head segments that were asked to roll.
    Rolling(Vec<SegmentId>),
    /// The loss is accepted: this agent fixes the end by those that answer, and this candidate
    /// follows behind a gap entry.
    LossAccepted {
        epoch: Epoch,
        candidate: SegmentId,
    },
    /// It did not happen, or may have, as the error says.
    Failed(WireError),
}

/// What the shell is to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Append to the log; report back with `Applied` or `Lost`.
    Propose {
        token: Token,
        command: Command,
    },
    Reply {
        id: ReplyId,
        answer: Answer,
    },
    /// A step of a traced roll or recovery is over.
    Step(Step),
}

/// A step of a traced roll or recovery, on this leader's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    pub trace: TraceContext,
    pub name: &'static str,
    pub segment: SegmentId,
    pub from: Tick,
    pub to: Tick,
}
