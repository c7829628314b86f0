//! The layouts of the messages in frames.

use super::{Layout, enums, structs};
use crate::backup::BackupMessage;
use crate::error::{Certainty, ErrorCode, WireError};
use crate::fetch::{Fetch, Fetched, Wanted};
use crate::gauges::{AckReport, AckSecond, GaugeUnit, HeadGauge, RangeSpan};
use crate::identity::{ClusterId, Hello};
use crate::ids::{Epoch, NodeId, Offset, ProducerId, RangeId, SegmentId, TopicId};
use crate::meta::BeginRight;
use crate::msg::{
    Decision, FromRouter, FromSegd, Peer, ReplicaTail, RollPace, SealEntry, TailFrom, ToRouter,
    ToSegd,
};
use crate::routers::RouterHeartbeat;
use crate::table::{ProducerEntry, RememberedBatch, TableSnapshot};

type Offsets = std::ops::Range<Offset>;

structs! {
    Offsets { start, end }
    TopicId { 0 }
    RangeId { 0 }
    SegmentId { 0 }
    NodeId { 0 }
    Epoch { 0 }
    Offset { 0 }
    ProducerId { 0 }
    RollPace { rate_bytes_per_s, rate_records_per_s, roll_latency_us; spread_period_us }
    SealEntry { end, next, table_hash }
    Decision { end, next }
    ReplicaTail { start, durable_end, seal }
    TableSnapshot { entries }
    ProducerEntry { id, epoch, batches; txn, checksums_since_abort }
    RememberedBatch { base_sequence, last_sequence, base_offset }
    WireError { code, certainty, retryable, detail }
    RangeSpan { topic, first, count }
    HeadGauge { segment, unit, used, soft_mark, hard_cap }
    AckReport { unix_ms, seconds }
    AckSecond { unix_s, acks, slowest_us, total_us }
    Fetch { start, wanted }
    ClusterId { 0 }
}

enums! {
    ToRouter {
        0 ProduceOpen { topic, topic_id, range_index; transactional_id },
        1 Append { seq },
        2 TailOpen { topic, topic_id, range_index, from, follow; isolation },
        3 Offsets { topic, topic_id, range_index },
        4 FindTopic { topic },
        5 Admin { timeout_ms },
        6 MetadStatus { timeout_ms },
        7 HeadGauges { span },
        8 AckLatency { span },
    }
    FromRouter {
        0 ProduceOpened { range, max_batch_bytes },
        1 AppendAck { seq, base_offset },
        2 AppendError { seq, error },
        3 TailOpened { range, start },
        4 Records { next },
        5 TailEnd { end },
        6 Offsets { range, earliest, latest; stable },
        7 Error { error },
        8 TopicFound { id, ranges },
        9 AdminAnswer,
        10 Throttled { waited_ms, bytes_per_s },
        11 HeadGauges { heads },
        12 AckLatency { report },
    }
    ToSegd {
        0 AppendOpen,
        1 Append { seq },
        2 TailOpen { from, until; credit_bytes, mode },
        3 Committed,
        4 Ping,
        5 Gauge,
    }
    FromSegd {
        0 AppendOpened,
        1 AppendAck { seq, base_offset },
        2 AppendError { seq, error },
        3 Moved { next, start, accepted_through, primary },
        4 TailOpened { start },
        5 Records { next },
        6 End { end, next },
        7 Pong { keeps_up },
        8 Committed { start, committed, end; open_from },
        9 Error { error },
        10 Gauge { gauge; bytes },
    }
    Peer {
        0 Open,
        1 Opened,
        2 Replicate { epoch, start, base, next, committed, seal, table },
        3 Stored { epoch, durable_end, sealed },
        4 Resend { epoch, from },
        5 Fenced { promised },
        6 Ping { nonce },
        7 Pong { nonce },
        8 Table { prior, end, snapshot },
        9 TableRequest { prior },
        10 Begin { prior, begin_right, end, delta, removed, table_hash, pace },
        11 Begun { start },
        12 SubscribeSeal { watcher },
        13 SealHeld { seal },
        14 Decided { decision },
        15 Fence { epoch, loss_accepted },
        16 Promised { epoch, tail },
        17 CannotAnswer { epoch },
        18 RecoveryFetch { epoch, from },
        19 RecoveryData { epoch, base, next, table, start },
        20 Testified { epoch, tail },
    }
    BeginRight { 0 Root, 1 Primary, 2 Recovery(it), 3 Loss(it) }
    TailFrom { 0 Earliest, 1 Latest, 2 Offset(it) }
    ErrorCode {
        0 UnknownTopic, 1 UnknownRange, 2 TopicDeleted, 3 UnknownSegment, 4 NotPrimary,
        5 OffsetOutOfRange, 6 Trimmed { start }, 7 BadFrame, 8 BadBatch, 9 BatchTooLarge,
        10 ProducerFenced, 11 OutOfSequence, 12 TooManyProducers, 13 Overloaded, 14 Fenced,
        15 Unavailable, 16 DeadlineExceeded, 17 NotAuthorized, 18 InvalidArgument, 19 AlreadyExists,
        20 Internal, 21 DiskFull, 22 NoCopy { from, end }
    }
    Certainty { 0 Definite, 1 Indeterminate }
    GaugeUnit { 0 Bytes, 1 Records, 2 Millis }
    Wanted {
        0 Batches { offsets, max_bytes },
        1 Table,
    }
    Fetched { 0 Batches, 1 Table(it), 2 Error(it) }
    BackupMessage {
        0 Ask { newer_than },
        1 Answer { seen, has_leader },
        2 Part,
    }
    Hello { 0 Cluster(it) }
    RouterHeartbeat {
        0 Serving { name; version, contacts, zone },
    }
}
