//! The inputs and effects of a node. The shell, or the simulator, does the I/O and decides nothing.
//!
//! The shell carries out effects in order, and keeps journal writes in order across calls. It need
//! not delay replies: the node itself holds a reply back until the write it depends on completes.

pub use crate::node::room::DiskRoom;
use bytes::Bytes;
use seamlog_wire::batch::BatchHeader;
use seamlog_wire::copies::{CopyOrder, CopyState, Digest};
use seamlog_wire::error::WireError;
use seamlog_wire::identity::Verdict;
use seamlog_wire::meta::{MetaUpdate, SegmentSpec};
use seamlog_wire::msg::{Decision, FromSegd, Peer, SealEntry};
use seamlog_wire::report::Report;
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::topic::AckMode;
use seamlog_wire::{Epoch, NodeId, Offset, RangeId, SegmentId, Tick, TraceContext};

/// Identifies an append stream. The shell assigns it and never reuses it within a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u64);

/// Matches a journal write or a read with its completion. Later operations have higher tokens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// Matches a report with its answer. Repetitions of a report have the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReportId(pub u64);

/// What the footer of a closed copy (the complete, synced file of a sealed segment) says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClosedCopy {
    pub range: RangeId,
    pub start: Offset,
    pub decision: Decision,
    pub digest: Digest,
}

/// What the shell knows about a segment's file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredCopy {
    /// `None` if the file has no readable footer.
    pub closed: Option<ClosedCopy>,
    /// A part of the file, or all of it, is unreadable.
    pub corrupt: bool,
}

#[derive(Clone, Debug)]
pub enum Input {
    /// Changed views, or a full snapshot, from metad's watch.
    Meta(MetaUpdate),
    /// metad's leader has registered this process and decided which of its disk's replicas it may
    /// trust. Sent once.
    Admitted(Verdict),
    /// A connection to this peer was established. Messages sent to it earlier may be lost.
    PeerUp(NodeId),
    /// A message from another node about `segment`. `payload` holds its batches, if it has any.
    Peer {
        from: NodeId,
        segment: SegmentId,
        msg: Peer,
        payload: Bytes,
        trace: Option<TraceContext>,
    },
    /// A router opens an append stream to a segment.
    StreamOpen {
        stream: StreamId,
        segment: SegmentId,
    },
    /// One batch on an append stream, with its checksum verified. `seq` numbers the appends of the
    /// stream, and the answer repeats it. `trace` is set if the append is sampled.
    Append {
        stream: StreamId,
        seq: u64,
        header: BatchHeader,
        batch: Bytes,
        /// The batch came as `ToSegd::Resume`.
        resumes: bool,
        trace: Option<TraceContext>,
    },
    /// An append stream has ended. The appends that the node took from it are still written.
    StreamClosed { stream: StreamId },
    /// All journal writes up to and including `token` have reached the durability they asked for.
    Persisted { token: Token },
    /// This process has sent records of `segment` to a tail (a read stream) for the first time.
    Delivered { segment: SegmentId },
    /// The journal, or another write to the disk, has failed. The node closes its append streams
    /// and ignores all further inputs.
    JournalFailed,
    /// The disk of this or another node has become full, or has room again.
    DiskRoom(DiskRoom),
    /// The result of [`Effect::Read`]: the batches with the offsets `base..next`, back to back.
    /// `next == base` if the store could not read any.
    ReadDone {
        token: Token,
        base: Offset,
        next: Offset,
        payload: Bytes,
    },
    /// The shell has closed the copy, replaced it with a repaired one, or found corruption in it.
    CopyChanged {
        segment: SegmentId,
        copy: StoredCopy,
    },
    /// The result of [`Effect::ReadFooter`]: the producer table at the segment's end, if it is
    /// readable, and the total size of the batches.
    FooterRead {
        segment: SegmentId,
        table: Option<TableSnapshot>,
        bytes: u64,
    },
    /// metad's leader orders a deletion, in answer to a heartbeat that is `age_us` old.
    Delete { order: CopyOrder, age_us: u64 },
    /// metad has committed another digest than `found`, that of the node's closed copy.
    WrongDigest { segment: SegmentId, found: Digest },
    /// metad has answered a report. If `done` is false, the node repeats the report soon.
    ReportAnswered { id: ReportId, done: bool },
    /// Idle replicas may journal [`Write::IDLE_MARK`]. The shell sends this several times a second.
    CheckIdle,
    /// The time returned by `next_deadline` has come.
    Tick,
}

/// When a journal write counts as complete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Durability {
    /// After the journal has synced it to disk.
    Synced,
    /// When the journal has written it; the sync follows later. Used for `ack = replicated`.
    Received,
}

impl From<AckMode> for Durability {
    fn from(mode: AckMode) -> Self {
        match mode {
            AckMode::Durable => Durability::Synced,
            AckMode::Replicated => Durability::Received,
        }
    }
}

/// One journal entry of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Creates the replica. This is a segment's first entry.
    Header { spec: SegmentSpec },
    /// The segment's first offset, and the producer table at that offset.
    Start { start: Offset, table: TableSnapshot },
    /// The batches with the offsets `base..next`, back to back. The records below `committed` are
    /// known to be acknowledged.
    Records {
        committed: Offset,
        base: Offset,
        next: Offset,
        payload: Bytes,
    },
    /// The end and successor that the primary chose.
    Seal(SealEntry),
    /// The promise to refuse writers below this epoch.
    Promise(Epoch),
    /// The final end and successor.
    Decided(Decision),
}

impl Write {
    /// The promise to confirm the next start or records only after a sync. No agent has this epoch.
    pub const IDLE_MARK: Write = Write::Promise(Epoch::PRIMARY);
}

#[derive(Clone, Debug)]
pub enum Effect {
    /// Journal `writes` in order, then send [`Input::Persisted`] with this token or a later one.
    Persist {
        token: Token,
        segment: SegmentId,
        writes: Vec<Write>,
        durability: Durability,
    },
    /// Read persisted batches starting at `from`: at least one, and then up to `max_bytes`. Answer
    /// with [`Input::ReadDone`].
    Read {
        token: Token,
        segment: SegmentId,
        from: Offset,
        max_bytes: u32,
    },
    /// Send a message to another node. Messages with the same `to` and `segment` must stay in
    /// order. `payload` holds the message's batches, if it has any.
    Send {
        to: NodeId,
        segment: SegmentId,
        msg: Peer,
        payload: Bytes,
        trace: Option<TraceContext>,
    },
    /// Answer on an append stream. `trace` is set if the answer is a step of a traced roll.
    Reply {
        stream: StreamId,
        reply: FromSegd,
        trace: Option<TraceContext>,
    },
    /// Close the append stream in both directions, after sending the earlier replies.
    CloseStream { stream: StreamId },
    /// Let tails read the offsets `start..committed`. `start` is `None` until the segment begins,
    /// and `decision` until its end is final. If `serves` is false, this node's replica is
    /// incomplete and tails must go to another node.
    Publish {
        segment: SegmentId,
        start: Option<Offset>,
        committed: Offset,
        decision: Option<Decision>,
        /// The first offset of the oldest open transaction, if this node is the primary.
        open_from: Option<Offset>,
        serves: bool,
    },
    /// The primary switches or was fenced, so a successor may commit later records without this
    /// node's knowledge. Stop answering questions for the range's end until `Publish` brings the
    /// decision.
    Moving { segment: SegmentId },
    /// Retention has raised the range's log start. Tell the tails that read below `start`. This
    /// comes before the `Forget` of the trimmed segment.
    LogStart { range: RangeId, start: Offset },
    /// Delete the replica's files and end its tails. `log_start` is the range's new start if the
    /// segment's view says that retention trimmed it, and otherwise `None`.
    Forget {
        segment: SegmentId,
        log_start: Option<Offset>,
    },
    /// Close the replica's file at `decision.end`, then send [`Input::CopyChanged`]. `table` is the
    /// producer table there; `None` if the replica goes on beyond it or never began.
    Close {
        spec: Box<SegmentSpec>,
        start: Offset,
        decision: Decision,
        table: Option<TableSnapshot>,
    },
    /// Read the footer of a closed copy, and answer with [`Input::FooterRead`].
    ReadFooter { segment: SegmentId },
    /// List the copy in the next inventory.
    CopyState {
        segment: SegmentId,
        state: CopyState,
    },
    /// Send a report to metad's leader, and pass the answer back as [`Input::ReportAnswered`].
    /// A call that fails needs that input too.
    Report {
        id: ReportId,
        report: Report,
        trace: Option<TraceContext>,
    },
    /// The segment has just begun in a traced roll. Attach `trace` to the first records of its
    /// tails.
    Fresh {
        segment: SegmentId,
        trace: TraceContext,
    },
    /// Record a finished step of a traced roll or recovery as a span.
    Step(Step),
    /// Add one to a metric.
    Count(Counter),
    /// Log an error that concerns no single append stream.
    Note {
        segment: SegmentId,
        error: WireError,
    },
}

/// A finished step of a traced roll or recovery. It ran `from` one tick of this node `to` another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The context of the span's parent: the roll or recovery.
    pub trace: TraceContext,
    /// The span's name, such as `roll.switch`.
    pub name: &'static str,
    pub segment: SegmentId,
    pub from: Tick,
    pub to: Tick,
}

/// Events the shell counts as metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Counter {
    /// A primary switched to its successor.
    Switched,
    /// A segment reached its hard cap and could not switch yet. Counted once per segment.
    SwitchedNotReady,
    /// An append was held back because its segment was at the ceiling, the most that it may hold
    /// while no successor is ready.
    AppendsWaited,
    /// An append was recognized as a retry of a batch in the log.
    Duplicates,
    /// An append was refused because its producer sequence was not the expected one.
    OutOfSequence,
    /// An append was refused because its producer has a newer epoch.
    ProducerFenced,
    /// A fenced replica refused a write with an older epoch.
    WritesFenced,
    /// A new segment learnt that the old one is decided, and so became free to commit.
    GateOpened,
    /// A primary went back to an earlier offset to resend to a follower.
    Resends,
    /// An append was refused because too many bytes were held back or unacknowledged.
    Overloaded,
    /// An append was refused because too few replicas have room, or for a quota.
    DiskFull,
    /// This node started a recovery as its agent.
    RecoveryStarted,
    /// This node's recovery found a safe end and reported it.
    RecoveryDone,
}
