//! The ten checks, and the violations that they report with their evidence.

use crate::history::RecordId;
use serde::Serialize;
use std::fmt;
use thiserror::Error;

/// The ten checks, in their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// Acks, tails and the final read agree on the record at each offset.
    Content,
    /// A record that was acked before another was sent has the lower offset.
    RealTime,
    /// The records of one producer are in the order in which it sent them.
    Session,
    /// The final read has every acked record from the log start on, unchanged and at its offset.
    Present,
    /// Every record in the log was sent, did not definitely fail, and is there once.
    Known,
    /// A reader gets every offset once and in order, also when it resumes.
    Contiguous,
    /// No record is read before it is sent, and no record that was read disappears.
    Committed,
    /// The queried start and end never decrease, and the end covers all earlier acks.
    Monotone,
    /// Segments follow each other without a gap, keep their ends, and cover all acked records.
    Chain,
    /// Gaps in time: appends return in time, silences are bounded, and tails reach the end.
    Gaps,
}

impl Check {
    pub const ALL: [Check; 10] = [
        Check::Content,
        Check::RealTime,
        Check::Session,
        Check::Present,
        Check::Known,
        Check::Contiguous,
        Check::Committed,
        Check::Monotone,
        Check::Chain,
        Check::Gaps,
    ];

    /// Returns the check's number, 1 to 10.
    pub fn number(self) -> u8 {
        self as u8 + 1
    }

    /// Returns the check's name in the JSON report.
    pub fn key(self) -> &'static str {
        match self {
            Check::Content => "content",
            Check::RealTime => "real_time",
            Check::Session => "session",
            Check::Present => "present",
            Check::Known => "known",
            Check::Contiguous => "contiguous",
            Check::Committed => "committed",
            Check::Monotone => "monotone",
            Check::Chain => "chain",
            Check::Gaps => "gaps",
        }
    }

    /// Returns the rule in a few words, for the printed report.
    pub fn rule(self) -> &'static str {
        match self {
            Check::Content => "an offset has one content",
            Check::RealTime => "offsets follow real-time order",
            Check::Session => "a producer's order is kept",
            Check::Present => "every acked record is in the log",
            Check::Known => "no unknown or duplicated record",
            Check::Contiguous => "readers get every offset once, in order",
            Check::Committed => "readers see only committed records",
            Check::Monotone => "the high watermark never decreases",
            Check::Chain => "segments follow without a gap",
            Check::Gaps => "appends return and tails keep up",
        }
    }
}

/// The place where a client observed a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    Ack,
    /// The tail with this number.
    Tail(u32),
    FinalRead,
}

/// The record, with its content hash, that one source saw at an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Witness {
    pub source: Source,
    pub op: RecordId,
    pub hash: u32,
}

/// Something that a correct log never does. The message of each variant explains its fields. "The
/// log" is the final read, and an end is the offset after the last record.
///
/// Variant and field names are part of the JSON report. `r#source` keeps `thiserror` from taking
/// that field for the cause of an error.
#[derive(Clone, Debug, Error, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Violation {
    #[error("offset {offset} holds {first}, but {second}")]
    TwoContents {
        offset: u64,
        first: Witness,
        second: Witness,
    },
    #[error(
        "{later}, sent at {invoke_us} us, has offset {later_offset}, but {acked} was already \
         acked with offset {acked_offset} at {return_us} us"
    )]
    Overtaken {
        acked: RecordId,
        acked_offset: u64,
        return_us: u64,
        later: RecordId,
        later_offset: u64,
        invoke_us: u64,
    },
    /// One producer sent `earlier` before `later`.
    #[error("in {source}, {earlier} is at {earlier_offset}, after {later} at {later_offset}")]
    OutOfOrder {
        r#source: Source,
        earlier: RecordId,
        earlier_offset: u64,
        later: RecordId,
        later_offset: u64,
    },
    /// `instead` is `None` if the offset is empty, and equals `op` if only the content differs.
    #[error("{op} was acked at offset {offset}, where the log has {}", or_none(.instead))]
    Lost {
        op: RecordId,
        offset: u64,
        instead: Option<RecordId>,
    },
    #[error("{source} got {op} (hash {hash:08x}) at offset {offset}, but nobody sent it")]
    Phantom {
        r#source: Source,
        offset: u64,
        op: RecordId,
        hash: u32,
    },
    #[error("{source} got {op} at offset {offset} with hash {read_hash:08x}, not {sent_hash:08x}")]
    Altered {
        r#source: Source,
        offset: u64,
        op: RecordId,
        sent_hash: u32,
        read_hash: u32,
    },
    /// `offset` is the acked copy if there is one, and otherwise the first.
    #[error("{op} is in the log twice, at offsets {offset} and {again}")]
    Twice {
        op: RecordId,
        offset: u64,
        again: u64,
    },
    #[error("{op} definitely failed, but is at offset {offset}")]
    FailedButThere { op: RecordId, offset: u64 },
    #[error("{source} skipped from offset {expected} to {found}")]
    Missing {
        r#source: Source,
        expected: u64,
        found: u64,
    },
    #[error("{source} went back from offset {expected} to {found}")]
    Repeated {
        r#source: Source,
        expected: u64,
        found: u64,
    },
    #[error("{source} was reopened at offset {from} instead of {expected}")]
    ResumedElsewhere {
        r#source: Source,
        expected: u64,
        from: u64,
    },
    #[error("{source} got {op} (offset {offset}) at {read_us} us, sent only at {invoke_us} us")]
    ReadBeforeSent {
        r#source: Source,
        op: RecordId,
        offset: u64,
        read_us: u64,
        invoke_us: u64,
    },
    #[error("{source} got {op} at offset {offset}, but the log ends at {end}")]
    TakenBack {
        r#source: Source,
        op: RecordId,
        offset: u64,
        end: u64,
    },
    #[error(
        "{source} got offset {offset} at {read_us} us, but a query sent at {asked_us} us \
         returned the end {latest}"
    )]
    EndBelowRead {
        latest: u64,
        asked_us: u64,
        r#source: Source,
        offset: u64,
        read_us: u64,
    },
    /// One query returned at `told_us`. A second, sent at `asked_us`, got a lower high watermark.
    #[error("the end fell from {latest} at {told_us} us to {later_latest} at {asked_us} us")]
    EndFell {
        latest: u64,
        told_us: u64,
        later_latest: u64,
        asked_us: u64,
    },
    /// One query returned at `told_us`. A second, sent at `asked_us`, got a lower log start.
    #[error("the start fell from {earliest} at {told_us} us to {later_earliest} at {asked_us} us")]
    StartFell {
        earliest: u64,
        told_us: u64,
        later_earliest: u64,
        asked_us: u64,
    },
    #[error(
        "{op} was acked with offset {offset} at {return_us} us, but a query sent at {asked_us} us \
         returned the end {latest}"
    )]
    EndBelowAck {
        latest: u64,
        asked_us: u64,
        op: RecordId,
        offset: u64,
        return_us: u64,
    },
    #[error("a query returned the end {latest} at {told_us} us, but the log ends at {end}")]
    EndAboveLog { latest: u64, told_us: u64, end: u64 },
    #[error("the end {latest}, returned at {told_us} us, covers {op}, sent only at {invoke_us} us")]
    EndAheadOfSend {
        latest: u64,
        told_us: u64,
        op: RecordId,
        invoke_us: u64,
    },
    #[error(
        "segment {segment} has end {} and successor {}, but segment {following} follows at \
         offset {start}", or_none(.end), or_none(.next)
    )]
    ChainBroken {
        segment: u64,
        end: Option<u64>,
        next: Option<u64>,
        following: u64,
        start: u64,
    },
    #[error("segment {segment} ends at {end}, before its start at {start}")]
    SegmentInverted { segment: u64, start: u64, end: u64 },
    /// `what` names the field that differs between two snapshots: `start`, `end` or `next`.
    #[error("the {what} of segment {segment} changed from {before} to {}", or_none(.after))]
    SegmentChanged {
        segment: u64,
        what: String,
        before: u64,
        after: Option<u64>,
    },
    /// A segment left the chain, and not by retention from the front. The first snapshot arrived at
    /// `told_us`, and the second was requested at `asked_us`.
    #[error("segment {segment} was in the chain at {told_us} us, but not at {asked_us} us")]
    SegmentVanished {
        segment: u64,
        told_us: u64,
        asked_us: u64,
    },
    /// `end` is `u64::MAX` if the last segment is undecided.
    #[error("{op}, acked at offset {offset}, is outside the chain from {start} to {end}")]
    OutsideChain {
        op: RecordId,
        offset: u64,
        start: u64,
        end: u64,
    },
    #[error("segment {segment} ends at {decided_end}, but the log ends at {end}")]
    ChainBeyondLog {
        segment: u64,
        decided_end: u64,
        end: u64,
    },
    #[error("the append of {op}, sent at {invoke_us} us, never returned")]
    Unanswered { op: RecordId, invoke_us: u64 },
    #[error("the append of {op} took {took_us} us; deadline plus allowance is {bound_us} us")]
    Late {
        op: RecordId,
        took_us: u64,
        bound_us: u64,
    },
    #[error("{source} stalled from {from_us} us to {until_us} us; the bound is {bound_us} us")]
    Silence {
        r#source: Source,
        from_us: u64,
        until_us: u64,
        bound_us: u64,
    },
    #[error("{source} stopped before offset {reached}, but the log ends at {end}")]
    Behind {
        r#source: Source,
        reached: u64,
        end: u64,
    },
}

impl Violation {
    /// Returns the check that reports this violation.
    pub fn check(&self) -> Check {
        match self {
            Violation::TwoContents { .. } => Check::Content,
            Violation::Overtaken { .. } => Check::RealTime,
            Violation::OutOfOrder { .. } => Check::Session,
            Violation::Lost { .. } => Check::Present,
            Violation::Phantom { .. }
            | Violation::Altered { .. }
            | Violation::Twice { .. }
            | Violation::FailedButThere { .. } => Check::Known,
            Violation::Missing { .. }
            | Violation::Repeated { .. }
            | Violation::ResumedElsewhere { .. } => Check::Contiguous,
            Violation::ReadBeforeSent { .. }
            | Violation::TakenBack { .. }
            | Violation::EndBelowRead { .. } => Check::Committed,
            Violation::EndFell { .. }
            | Violation::StartFell { .. }
            | Violation::EndBelowAck { .. }
            | Violation::EndAboveLog { .. }
            | Violation::EndAheadOfSend { .. } => Check::Monotone,
            Violation::ChainBroken { .. }
            | Violation::SegmentInverted { .. }
            | Violation::SegmentChanged { .. }
            | Violation::SegmentVanished { .. }
            | Violation::OutsideChain { .. }
            | Violation::ChainBeyondLog { .. } => Check::Chain,
            Violation::Unanswered { .. }
            | Violation::Late { .. }
            | Violation::Silence { .. }
            | Violation::Behind { .. } => Check::Gaps,
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Source::Ack => f.write_str("the acks"),
            Source::Tail(client) => write!(f, "tail {client}"),
            Source::FinalRead => f.write_str("the final read"),
        }
    }
}

impl fmt::Display for Witness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} (hash {:08x}) in {}", self.op, self.hash, self.source)
    }
}

fn or_none(value: &Option<impl ToString>) -> String {
    value.as_ref().map_or("none".into(), ToString::to_string)
}
