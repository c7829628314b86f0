//! The simulator's events and their queue. Events run in order of time, then of scheduling.

use super::net::{PipeId, SentFrame};
use bytes::Bytes;
use metad_core::Answer;
use seam_wire::admin::AdminChange;
use seam_wire::msg::Peer;
use seam_wire::report::Report;
use seam_wire::{Incarnation, NodeId, SegmentId};
use segd_core::io::Input;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fmt;

/// A simulated process, with its index from 0. Traces print the index plus 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Proc {
    Metad(u8),
    Segd(u8),
    Router(u8),
    /// An application. The producers come first, then the consumers.
    Client(u8),
}

impl fmt::Debug for Proc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Proc::Metad(n) => write!(f, "metad-{}", n + 1),
            Proc::Segd(n) => write!(f, "segd-{}", n + 1),
            Proc::Router(n) => write!(f, "router-{}", n + 1),
            Proc::Client(n) => write!(f, "client-{}", n + 1),
        }
    }
}

/// A request to metad.
#[derive(Clone, Debug)]
pub enum Ask {
    Register {
        node: NodeId,
        incarnation: Incarnation,
    },
    /// A node's heartbeat. metad drops it if the `session` pipe has broken meanwhile.
    Heartbeat {
        session: PipeId,
        node: NodeId,
        incarnation: Incarnation,
        write_bytes_per_s: u64,
        open_segments: u32,
        disk_failed: bool,
    },
    Report {
        node: NodeId,
        incarnation: Incarnation,
        report: Report,
    },
    Admin(AdminChange),
}

/// Identifies a request to metad and the process that waits for its answer.
#[derive(Clone, Copy, Debug)]
pub struct Caller {
    pub who: Proc,
    pub life: u32,
    /// The request's id, unique in the run.
    pub call: u64,
}

/// An event addressed to one process.
#[derive(Clone, Debug)]
pub enum What {
    /// The process's timer fires.
    Wake,
    /// A message from another node. `link` is the link's epoch when the message was sent.
    Peer {
        from: NodeId,
        link: u32,
        segment: SegmentId,
        msg: Peer,
        payload: Bytes,
    },
    /// The link to this node is connected.
    PeerUp(NodeId),
    /// The mark of a new disk is durable. It holds the lowest segment id that the disk may open.
    Founded(SegmentId),
    /// A sync has made the journal's first `entries` entries durable.
    Synced { entries: usize },
    /// Journal writes that need no sync have completed.
    Received,
    /// A write or a sync has failed.
    JournalFailed,
    /// A disk read has completed. Holds the result for the node.
    ReadDone(Box<Input>),
    /// A frame reaches this end of its pipe.
    Frame(SentFrame),
    /// The pipe has broken, or could not be opened.
    Broken { pipe: PipeId },
    /// A request reaches a metad member.
    Ask(Caller, Box<Ask>),
    /// The answer to the request with this id, or `None` when the request times out.
    Answer(u64, Option<Answer>),
    /// A throttled tail may send its next chunk.
    TailStep { pipe: PipeId },
    /// The node's next heartbeat or registration attempt is due.
    Beat,
    /// The process opens its metadata watch.
    Watch,
    /// A producer sends its next batch, or a consumer opens its tail.
    Load,
}

/// An action of the simulator itself. `node` and `member` are indexes of segd and metad processes.
/// An action with a `life` is skipped if the process has restarted since.
#[derive(Clone, Debug)]
pub enum Act {
    /// Injects the fault at this index of the plan.
    Fault(usize),
    /// Applies the `Fault::At` at index `fault`, which `node` has triggered.
    Sprung { fault: usize, node: u8 },
    /// Starts a crashed process.
    Restart { who: Proc, life: u32 },
    /// Continues a paused process.
    Resume { who: Proc, life: u32 },
    /// Ends the network cut at this index of the plan's faults.
    Uncut(usize),
    /// The operator checks for stuck ranges.
    Operate,
    /// Sends on the frames that were stalled by a cut or by an earlier frame.
    Release,
    /// Breaks the connections between `a` and `b` if they are still cut off or one is paused.
    Idle { a: Proc, b: Proc },
    /// Node `from` tries to connect its link to node `to`.
    Connect { from: u8, to: u8 },
    /// Commits the leader's oldest proposal, if `term` is still current.
    Commit { term: u64 },
    /// A member applies metad's log up to a length of `index`.
    ApplyAt { member: u8, index: usize },
    /// Elects a leader, if `term` is current and has none.
    Elect { term: u64 },
    /// A deposed leader learns that it no longer leads.
    StepDown { member: u8, term: u64 },
    /// Asks metad to drain the node, or with `drain: false` to put it back into service.
    Drain { node: u8, drain: bool },
    /// Restarts a node whose journal has failed.
    Renew { node: u8, life: u32 },
    /// Crashes a node, which restarts `down_us` later.
    Stop { node: u8, down_us: u64 },
    /// The node's disk returns to its normal speed.
    SlowDiskEnds { node: u8 },
    /// metad's commits return to their normal speed.
    MetadNormal,
    /// The operator asks for a roll of every range.
    AskRoll,
    /// Ends all faults.
    Heal,
    /// Checks whether the cluster has settled, and starts the next stage of the run if so.
    Look,
}

#[derive(Clone, Debug)]
pub enum Event {
    /// An event for one incarnation of a process. It is dropped if that incarnation has ended.
    At { to: Proc, life: u32, what: What },
    /// An action of the simulator.
    Do(Act),
}

/// The pending events.
#[derive(Default)]
pub struct Heap {
    /// (time, scheduling order, index into `slots`) of each event.
    order: BinaryHeap<Reverse<(u64, u64, u32)>>,
    /// The events, kept outside the heap so that its entries stay small.
    slots: Vec<Option<Event>>,
    /// The indexes of the empty slots.
    free: Vec<u32>,
    /// The number of events ever scheduled.
    scheduled: u64,
}

impl Heap {
    /// Schedules `event` for the time `at`, in microseconds.
    pub fn push(&mut self, at: u64, event: Event) {
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            u32::try_from(self.slots.len() - 1).expect("far fewer events than 2^32 at once")
        });
        self.slots[slot as usize] = Some(event);
        self.order.push(Reverse((at, self.scheduled, slot)));
        self.scheduled += 1;
    }

    /// Removes the next event and returns it with its time.
    pub fn pop(&mut self) -> Option<(u64, Event)> {
        let Reverse((at, _, slot)) = self.order.pop()?;
        self.free.push(slot);
        let event = self.slots[slot as usize].take();
        Some((at, event.expect("a pending event has a slot")))
    }
}
