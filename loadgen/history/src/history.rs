//! The input of the checks: the appends, deliveries, offset queries and chains that clients saw.
//!
//! All times are microseconds on one clock. `invoke_us` is the start of a call and `return_us` the
//! arrival of its result.

use crate::violation::Source;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The producer number of a delivered record whose content is corrupt or not from this run.
pub const FOREIGN: u32 = u32::MAX;

/// Everything that clients saw of one range in one run. Nobody else may write to the range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// One entry for each producer.
    pub sessions: Vec<ProducerHistory>,
    pub tails: Vec<TailHistory>,
    /// A read of the whole range, made after all producers had finished.
    pub final_read: Reading,
    pub queries: Vec<OffsetQuery>,
    /// Oldest first.
    pub chains: Vec<ChainSnapshot>,
    pub faults: Vec<FaultPeriod>,
}

/// The appends of one producer, in the order in which it sent them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProducerHistory {
    /// The producer's number: unique in the run, and never [`FOREIGN`].
    pub client: u32,
    /// The time, counted from `invoke_us`, within which each append must return; `None` if there is
    /// no deadline.
    pub deadline_us: Option<u64>,
    /// Sorted by sequence, which is also the order of `invoke_us`.
    pub appends: Vec<Append>,
}

/// One record that was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    /// The record's number within its producer.
    pub sequence: u64,
    pub invoke_us: u64,
    /// Meaningless if the outcome is [`AppendOutcome::Open`].
    pub return_us: u64,
    /// The hash of the record's content.
    pub hash: u32,
    pub outcome: AppendOutcome,
}

/// The result of an append, as the producer saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AppendOutcome {
    Acked {
        offset: u64,
    },
    /// The record was definitely not written.
    Failed,
    /// The append failed, but the record may have been written, at most once.
    Indeterminate,
    /// The append never returned.
    Open,
}

/// Identifies a record by its producer's number and its sequence within that producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RecordId {
    pub client: u32,
    pub sequence: u64,
}

/// The deliveries to one reader that follows the range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TailHistory {
    /// The tail's number in the run.
    pub client: u32,
    /// One entry for each time the tail was opened.
    pub readings: Vec<Reading>,
}

/// The records that a reader got between opening and closing, in order of arrival.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reading {
    /// The first offset that the reader asked for.
    pub from: u64,
    /// The time just before the reader was opened.
    pub opened_us: u64,
    pub deliveries: Vec<Delivery>,
}

/// One record as it was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    pub offset: u64,
    pub at_us: u64,
    /// The record's number within its producer, taken from the content.
    pub sequence: u64,
    /// The producer's number, taken from the content, or [`FOREIGN`].
    pub client: u32,
    /// The hash of the record's content.
    pub hash: u32,
}

/// One query for the range's log start and high watermark, with its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetQuery {
    /// The number of the client that asked.
    pub client: u32,
    pub invoke_us: u64,
    pub return_us: u64,
    /// The log start.
    pub earliest: u64,
    /// The offset after the last committed record.
    pub latest: u64,
}

/// One answer of metad to a request for the chain: the segments in order, without candidates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChainSnapshot {
    pub invoke_us: u64,
    pub return_us: u64,
    pub segments: Vec<ChainSegment>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChainSegment {
    pub id: u64,
    /// The offset of the first record.
    pub start: u64,
    /// The offset after the last record; `None` until the segment is decided.
    pub end: Option<u64>,
    /// The successor's id; `None` until the segment is decided.
    pub next: Option<u64>,
    /// A merge has put the segment in the place of smaller ones.
    #[serde(default)]
    pub is_merged: bool,
}

/// A period in which part of the cluster was broken on purpose.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultPeriod {
    /// The fault's name, such as `kill-primary`.
    pub kind: String,
    pub from_us: u64,
    /// The time at which the cluster was healthy again; `u64::MAX` if it never was.
    pub until_us: u64,
}

// These two sizes determine the memory that a long run needs.
const _: () = assert!(size_of::<Append>() <= 48 && size_of::<Delivery>() <= 32);

impl History {
    /// Returns the appends of all producers, one producer after the other.
    pub fn appends(&self) -> impl Iterator<Item = (RecordId, &Append)> {
        self.sessions.iter().flat_map(ProducerHistory::records)
    }

    /// Returns the deliveries to every tail, and then those of the final read.
    pub(crate) fn deliveries(&self) -> impl Iterator<Item = (Source, &Delivery)> {
        let tails = self.tails.iter();
        let tails = tails.flat_map(|t| t.deliveries().map(|d| (Source::Tail(t.client), d)));
        let final_read = self.final_read.deliveries.iter();
        tails.chain(final_read.map(|d| (Source::FinalRead, d)))
    }
}

impl ProducerHistory {
    /// Returns the producer's appends, each with the id of its record.
    pub(crate) fn records(&self) -> impl Iterator<Item = (RecordId, &Append)> {
        let client = self.client;
        let id = move |sequence| RecordId { client, sequence };
        self.appends.iter().map(move |a| (id(a.sequence), a))
    }
}

impl Append {
    /// Returns the record's offset if it was acked.
    pub fn acked(&self) -> Option<u64> {
        match self.outcome {
            AppendOutcome::Acked { offset } => Some(offset),
            AppendOutcome::Failed | AppendOutcome::Indeterminate | AppendOutcome::Open => None,
        }
    }
}

impl Delivery {
    /// Returns the id of the delivered record.
    pub fn op(&self) -> RecordId {
        RecordId {
            client: self.client,
            sequence: self.sequence,
        }
    }
}

impl Reading {
    /// Creates a reading that has no deliveries yet.
    pub fn new(from: u64, opened_us: u64) -> Self {
        Reading {
            from,
            opened_us,
            deliveries: Vec::new(),
        }
    }

    /// Returns the offset after the highest one delivered, or `from` if nothing was delivered.
    pub fn end(&self) -> u64 {
        let highest = self.deliveries.iter().map(|d| d.offset).max();
        highest.map_or(self.from, |offset| offset + 1)
    }
}

impl TailHistory {
    pub fn deliveries(&self) -> impl Iterator<Item = &Delivery> {
        self.readings.iter().flat_map(|reading| &reading.deliveries)
    }
}

impl fmt::Display for RecordId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.client {
            FOREIGN => f.write_str("a foreign record"),
            client => write!(f, "record {} of producer {client}", self.sequence),
        }
    }
}
