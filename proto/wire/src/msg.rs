//! Messages on QUIC streams. A frame (`crate::frame`) carries one of them, its segment, and an
//! opaque payload.
//!
//! | family | stream | direction |
//! | --- | --- | --- |
//! | `ToRouter` / `FromRouter` | bidirectional, opened by the client | client ⇄ router |
//! | `ToSegd` / `FromSegd` | bidirectional, opened by the router | router ⇄ segd |
//! | `Peer` | unidirectional, one per (peer, segment), opened by the sender | segd → segd |
//!
//! Payloads are one record batch (`Append`), or record batches back to back (`Records`,
//! `Replicate`, `RecoveryData`), or an admin message (`Admin`, `AdminAnswer`).

use crate::error::WireError;
use crate::gauges::{AckReport, HeadGauge, RangeSpan};
use crate::meta::BeginRight;
use crate::routers::RouterLoad;
use crate::table::TableSnapshot;
use crate::txn::{Isolation, ProducerState};
use crate::{Epoch, Offset, RangeId, SegmentId, TopicId};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// Where a tail starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum TailFrom {
    /// The log start.
    Earliest,
    /// The high watermark at the moment the tail opens.
    Latest,
    Offset(Offset),
}

/// Which time a search by time compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TimeKind {
    /// When a batch reached its primary. The result may be about a second early.
    Arrival,
    /// The timestamp of each record. The result is exact.
    Record,
}

/// What a time index says about some offsets of its segment. It may overstate their timestamps.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeHint {
    /// The first offsets that may have a timestamp at or above the target; `None` if none has.
    pub stretch: Option<Range<Offset>>,
    /// None of the offsets has a larger timestamp.
    pub largest_ms: i64,
}

/// A message from a client to a router. `range_index` counts a topic's ranges from 0.
///
/// With a `topic_id`, the router serves only the topic that has this id, and answers `TopicDeleted`
/// once it is gone. With `None` it serves whichever topic has the name now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToRouter {
    /// First frame of a produce stream.
    ProduceOpen {
        topic: String,
        topic_id: Option<TopicId>,
        range_index: u32,
        /// The transactional id of the stream's producer.
        #[serde(default)]
        transactional_id: Option<String>,
    },
    /// Payload: one record batch. `seq` counts the appends of this stream from 0.
    Append { seq: u64 },
    /// The only frame of a tail stream. With `follow` the stream waits for new records; without, it
    /// ends at the high watermark that the range had when the stream opened, or at the last stable
    /// offset.
    TailOpen {
        topic: String,
        topic_id: Option<TopicId>,
        range_index: u32,
        from: TailFrom,
        follow: bool,
        #[serde(default)]
        isolation: Isolation,
    },
    /// The only frame of a query stream. Asks for the range's log start and high watermark.
    Offsets {
        topic: String,
        topic_id: Option<TopicId>,
        range_index: u32,
    },
    /// The only frame of a query stream. Asks which topic has this name now.
    FindTopic { topic: String },
    /// The only frame of a query stream. Payload: an admin request, encoded as for metad. The
    /// router forwards it in the client's name, and tries for about `timeout_ms`.
    Admin { timeout_ms: u64 },
    /// Like `Admin`, without a payload. Asks for the status of one metad member.
    MetadStatus { timeout_ms: u64 },
    /// The only frame of a query stream. Payload: a `seamlog_group::admin::GroupRequest`.
    Group,
    /// The only frame of a query stream. Asks how full the heads of these ranges are.
    HeadGauges { span: RangeSpan },
    /// The only frame of a query stream. Asks how long this router's acks of these ranges took.
    AckLatency { span: RangeSpan },
    /// The only frame of a query stream. Asks for the first record whose time is at least
    /// `target_ms`.
    FindTime {
        topic: String,
        topic_id: Option<TopicId>,
        range_index: u32,
        by: TimeKind,
        target_ms: i64,
    },
    /// The only frame of a query stream. Asks for the zones and loads of the routers.
    Loads,
    /// The only frame of a query stream. Payload: a [`TxnRequest`](crate::txn::TxnRequest).
    Transaction,
    /// The only frame of a query stream. Payload: the password of `user`, or else a token. It must
    /// be the first frame of a connection that has asked for a login, and later renews that.
    Login { user: Option<String> },
    /// The only frame of a query stream. Asks for the client's principal. Routers answer it from
    /// release 0.4.0 on.
    WhoAmI,
}

/// A message from a router to a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FromRouter {
    /// Accepts `ProduceOpen`, and names the largest batch that the router takes.
    ProduceOpened {
        range: RangeId,
        max_batch_bytes: u32,
    },
    /// The append `seq` is committed. Its first record has `base_offset`.
    AppendAck { seq: u64, base_offset: Offset },
    /// The append `seq` failed. The stream stays open.
    AppendError { seq: u64, error: WireError },
    /// Accepts `TailOpen`. The tail delivers records from `start` on.
    TailOpened { range: RangeId, start: Offset },
    /// Payload: whole batches; `next` is the offset after the last record. A first batch may begin
    /// below the asked offset. Without a payload it says that the router still reads ahead.
    Records { next: Offset },
    /// A tail with `follow: false` reached its end.
    TailEnd { end: Offset },
    /// Answers `Offsets` with the log start (`earliest`) and the high watermark (`latest`).
    Offsets {
        range: RangeId,
        earliest: Offset,
        latest: Offset,
        /// The last stable offset, if it is lower. Only a request in the named form gets it.
        #[serde(default)]
        stable: Option<Offset>,
    },
    /// The stream failed. This is its last frame.
    Error { error: WireError },
    /// Answers `FindTopic` with the topic's id and its number of ranges.
    TopicFound { id: TopicId, ranges: u32 },
    /// Answers `Admin`, `MetadStatus`, `Group` and `Transaction`. Payload: the encoded answer.
    AdminAnswer,
    /// The client's quota has held this produce stream or tail back for another `waited_ms`, and
    /// allows `bytes_per_s` (`None`: any rate).
    Throttled {
        waited_ms: u32,
        bytes_per_s: Option<u64>,
    },
    /// Answers `HeadGauges`, in the order of the ranges. `None` if the primary has not told.
    HeadGauges { heads: Vec<Option<HeadGauge>> },
    /// Answers `AckLatency`.
    AckLatency { report: AckReport },
    /// Answers `FindTime` with the record's offset, or with the high watermark if there is none.
    TimeFound { offset: Offset },
    /// Answers `Loads`. The figures of the `others` are some seconds old. They come from metad's
    /// leader, so the list is empty without one.
    Loads {
        own: Box<RouterLoad>,
        others: Vec<RouterLoad>,
    },
    /// Answers `Login` and `WhoAmI`. The client must show a new token within `lifetime_ms`.
    LoggedIn {
        principal: String,
        lifetime_ms: Option<u64>,
    },
}

/// A node reads a file for a tail only while the tail has this much credit.
pub const MIN_TAIL_CREDIT_BYTES: u64 = 64 << 10;

/// A message from a router to a segd node, about the frame's segment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToSegd {
    /// The first frame of an append stream to the primary. If the segment is still a candidate, the
    /// primary queues the appends until the segment is begun.
    AppendOpen,
    /// Payload: one record batch. `seq` counts the appends of this stream from 0.
    Append { seq: u64 },
    /// The first frame of a read stream. `from: None` reads from the segment's start, which may not
    /// be known yet. The stream ends before the offset `until`, or with the segment if that is
    /// `None`.
    TailOpen {
        from: Option<Offset>,
        until: Option<Offset>,
        /// The first credit, as for `TailCredit`; `None` for no limit.
        #[serde(default)]
        credit_bytes: Option<u64>,
        /// Asks for `SuggestMode` when the other mode suits the tail. Release 0.3 ignores it.
        #[serde(default)]
        mode: Option<TailMode>,
    },
    /// The only frame of a query stream. Asks for the segment's high watermark.
    Committed,
    /// The only frame of a stream that checks the link to the node.
    Ping,
    /// The only frame of a query stream. Asks how full the segment is.
    Gauge,
    /// The only frame of a query stream. Looks `target_ms` up in the time index of these committed
    /// offsets.
    FindTime {
        offsets: Range<Offset>,
        target_ms: i64,
    },
    /// Like `Append`, and guarantees that no earlier batch of its producer is still to be written.
    /// The primary then takes it from a producer that it does not know.
    Resume { seq: u64 },
    /// A later frame of a read stream. Lets the node send `bytes` more of records. All records use
    /// up credit, but only uncached ones wait for it.
    TailCredit { bytes: u64 },
    /// The only frame of a query stream. Asks the primary for its producers.
    Producers,
}

/// A message from a segd node to a router.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FromSegd {
    /// Accepts `AppendOpen`.
    AppendOpened,
    /// The append `seq` is committed. Its first record has `base_offset`.
    AppendAck { seq: u64, base_offset: Offset },
    /// The append `seq` failed.
    AppendError { seq: u64, error: WireError },
    /// The head moved to the segment `next`, which starts at `start`. The old segment still answers
    /// this stream's appends up to and including the `seq` in `accepted_through` (`None`: it
    /// accepted none). The router resends all later ones to `next`, in order.
    Moved {
        next: SegmentId,
        start: Offset,
        accepted_through: Option<u64>,
        /// The primary of `next`, for a router that metad has not told yet. `None` unless the
        /// sender knows `next` as the successor of this stream's segment.
        primary: Option<crate::NodeId>,
    },
    /// Accepts `TailOpen`. `start` is the segment's first offset, or `None` if it is not begun.
    TailOpened { start: Option<Offset> },
    /// Payload: whole batches, all committed; `next` is the offset after the last record.
    Records { next: Offset },
    /// The segment is decided: it ends at `end`, and `next` follows. This is the last frame.
    End { end: Offset, next: SegmentId },
    /// Answers `Ping`. `keeps_up` is false while the node's disk or its link to metad fails or
    /// hangs. Readers are then better served by other nodes.
    Pong { keeps_up: bool },
    /// Answers `Committed` with the segment's first offset (`None`: not begun), its high watermark,
    /// and its final end (`None`: not decided).
    Committed {
        start: Option<Offset>,
        committed: Offset,
        end: Option<Offset>,
        /// The first offset of the range's oldest open transaction. Only the primary tells it.
        #[serde(default)]
        open_from: Option<Offset>,
    },
    /// The stream failed. This is its last frame.
    Error { error: WireError },
    /// Answers `Gauge`. `None` unless the node is the segment's primary.
    Gauge {
        gauge: Option<HeadGauge>,
        /// The size of the segment's batches. Only a request in the named form gets it.
        #[serde(default)]
        bytes: Option<u64>,
    },
    /// Answers `FindTime`. `None` while the node builds or fetches the index. The router then asks
    /// again.
    TimeFound { hint: Option<TimeHint> },
    /// Answers `Producers`. `None` unless the segment is open, and the node is its primary.
    Producers { all: Option<Vec<ProducerState>> },
    /// Says four times a second that the tail waits for the bucket.
    Waiting,
    /// Suggests that the router open the tail again in `mode`. The stream goes on meanwhile. Only a
    /// tail that has named its mode gets this.
    SuggestMode { mode: TailMode },
}

/// Whether a tail keeps up with the writers. That decides its connection and its threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TailMode {
    /// The tail uses QUIC and the threads of the appends, for a low latency.
    Live,
    /// The tail uses a bulk (TCP) connection and the background threads, for a low cost.
    CatchUp,
}

/// The write rate and roll latency that the old primary passes on, so that the new primary can
/// place its soft mark before it has measured anything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RollPace {
    pub rate_bytes_per_s: u64,
    pub rate_records_per_s: u64,
    /// A decaying maximum of the time from announcing a roll to a ready candidate; 0 if unknown.
    pub roll_latency_us: u64,
    /// The time between the range's rolls for which it is out of step with a crowd, so that the new
    /// segment need not roll early. 0 if it is not.
    #[serde(default)]
    pub spread_period_us: u64,
}

/// The last entry of a segment. It fixes the end and names the successor, and takes no offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SealEntry {
    /// The offset after the last record of the segment.
    pub end: Offset,
    pub next: SegmentId,
    /// Hash of the producer table at `end`. The new primary checks its copy against it.
    pub table_hash: u64,
}

impl SealEntry {
    /// Returns the decision that holds once an ack quorum has stored this entry.
    pub fn decision(&self) -> Decision {
        let SealEntry { end, next, .. } = *self;
        Decision { end, next }
    }
}

/// The final end (exclusive) and the successor of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Decision {
    pub end: Offset,
    pub next: SegmentId,
}

/// What one replica holds, as it tells a recovery agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReplicaTail {
    /// The segment's first offset, or `None` if nothing was ever written to this replica.
    pub start: Option<Offset>,
    /// The offset after the last durable record (the start, or 0, if there is none).
    pub durable_end: Offset,
    /// The primary's seal entry, if it is durable on this replica.
    pub seal: Option<SealEntry>,
}

/// A message between segd nodes, about the frame's segment. A field `epoch` is the epoch of the
/// writer that sends the message or that the message answers.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Peer {
    // Opening a candidate: between its primary and its followers.
    /// Asks whether the follower has created its replica. Repeated until `Opened` arrives.
    Open,
    /// The follower has durably created its replica.
    Opened,

    // Replication: between the writer (the primary or a recovery agent) and a replica.
    /// Carries the batches for the offsets `base..next` as its payload, which may be empty.
    Replicate {
        epoch: Epoch,
        /// The segment's first offset.
        start: Offset,
        base: Offset,
        next: Offset,
        /// The writer's high watermark.
        committed: Offset,
        /// The seal entry, if it follows these batches.
        seal: Option<SealEntry>,
        /// The producer table at `start`, for a replica that may not know the start yet.
        table: Option<TableSnapshot>,
    },
    /// The replica has stored all records below `durable_end`, and the seal entry if `sealed`. With
    /// `ack = replicated` the records need not be synced yet.
    Stored {
        epoch: Epoch,
        durable_end: Offset,
        sealed: bool,
    },
    /// `Replicate` did not continue the replica's log. The writer must resend from offset `from`.
    Resend { epoch: Epoch, from: Offset },
    /// The replica refuses the writer, because it has promised the higher epoch `promised`.
    Fenced { promised: Epoch },

    // Hand-over to the new primary. The frame names the new segment, and `prior` the old one.
    /// The old primary checks that the new primary is reachable.
    Ping { nonce: u64 },
    /// Answers `Ping` with the same `nonce`.
    Pong { nonce: u64 },
    /// The old segment's whole producer table as of offset `end`. The old primary sends it before
    /// the switch, and any old replica sends it in answer to `TableRequest`.
    Table {
        prior: SegmentId,
        end: Offset,
        snapshot: TableSnapshot,
    },
    /// The new primary asks an old replica for the final producer table. It does so when it learned
    /// its start from `SealHeld` or from metad and not from `Begin`.
    TableRequest { prior: SegmentId },
    /// Sets the new segment's start to `end`, the old segment's end. Repeated until `Begun`.
    Begin {
        prior: SegmentId,
        /// The sender's right to begin the segment. It must match the segment's spec.
        begin_right: BeginRight,
        end: Offset,
        /// The producer entries that changed since the last `Table`.
        delta: TableSnapshot,
        /// The producers that left the table since the last `Table`.
        removed: Vec<crate::ProducerId>,
        /// Hash of the whole producer table at `end`.
        table_hash: u64,
        pace: RollPace,
    },
    /// Confirms `Begin` with the new segment's first offset.
    Begun { start: Offset },

    // Deciding the old segment. The frame names the old segment.
    /// The primary of the candidate `watcher` asks a replica to send `SealHeld` once it holds the
    /// seal entry. The replica answers each repetition.
    SubscribeSeal { watcher: SegmentId },
    /// The replica stored the seal entry durably before any fence. An ack quorum of these messages
    /// opens the new segment's gate.
    SealHeld { seal: SealEntry },
    /// The old primary tells its followers that the segment is decided.
    Decided { decision: Decision },

    // Recovery: between the agent and the replicas of the segment under recovery.
    /// Asks the replica to promise durably that it refuses writers below `epoch`. Repeated until
    /// `Promised` or `Fenced` arrives. With `loss_accepted`, a replica that may have lost records
    /// answers with those that it has.
    Fence { epoch: Epoch, loss_accepted: bool },
    /// The promise is durable, and `tail` describes what the replica holds.
    Promised { epoch: Epoch, tail: ReplicaTail },
    /// The replica may have lost records, or its whole disk. The agent must not count it as empty.
    CannotAnswer { epoch: Epoch },
    /// The agent asks for the records from offset `from` on, which its own replica lacks.
    RecoveryFetch { epoch: Epoch, from: Offset },
    /// Answers `RecoveryFetch` with the batches for `base..next` as its payload. `start` is the
    /// segment's first offset, and `table`, if sent, is the producer table at `start`.
    RecoveryData {
        epoch: Epoch,
        base: Offset,
        next: Offset,
        table: Option<TableSnapshot>,
        start: Offset,
    },
    /// Like `Promised`, from a replica whose file is corrupt. It has acknowledged no batch that
    /// begins at or after `tail.durable_end`, and no other seal entry. It serves the batches that
    /// it can read, and stores no more.
    Testified { epoch: Epoch, tail: ReplicaTail },
}

impl Peer {
    /// Returns whether the message carries a producer table. Only those are sent with names.
    pub fn has_table(&self) -> bool {
        matches!(
            self,
            Self::Table { .. }
                | Self::Begin { .. }
                | Self::Replicate { table: Some(_), .. }
                | Self::RecoveryData { table: Some(_), .. }
        )
    }
}
