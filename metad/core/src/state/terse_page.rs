//! The stored form of a page of segments from format level 5 on (ADR 127).
//!
//! Merges leave most pages with one or two records, and compression cannot remove names that occur
//! only once. So a terse page stores an ordinary offloaded segment as a row without names. A record
//! keeps its names if a row would lose anything of it, such as a field of a later release.

use super::bucket::StoredObject;
use super::records::SegmentRecord;
use seamlog_wire::bucket::Object;
use seamlog_wire::codec::{self, CodecError};
use seamlog_wire::copies::Digest;
use seamlog_wire::meta::{BeginRight, RollReason, SegmentState};
use seamlog_wire::report::GateStats;
use seamlog_wire::roll::OpeningStats;
use seamlog_wire::{Incarnation, NodeId, Offset, RangeId, SegmentId, TopicId, TraceContext};
use serde::{Deserialize, Serialize};

/// Begins a terse page. An older page begins with its length, which is never 0.
const MARK: [u8; 4] = [0; 4];

type Entry = (SegmentId, SegmentRecord);

#[derive(Default, Serialize, Deserialize)]
struct TersePage {
    rows: Vec<Row>,
    named: Vec<Entry>,
}

#[derive(Clone)]
struct Row {
    id: SegmentId,
    topic: TopicId,
    range: RangeId,
    /// The start, the end and the successor.
    sealed: (Offset, Offset, SegmentId),
    merged_next: Option<SegmentId>,
    bytes: u64,
    /// The Unix time and the cluster's uptime.
    sealed_ms: (u64, u64),
    digest: Option<Digest>,
    holders_version: u32,
    config_index: u32,
    replicas: Vec<NodeId>,
    ack_quorum: u8,
    /// The fields of [`Object`] but `is_bad`, and then the version that first named it.
    object: (u32, u64, u64, u64, i64, u64),
    is_merged: bool,
    /// `None` for an output.
    head: Option<Head>,
}

seamlog_wire::stored_as_row!(
    Row: id, topic, range, sealed, merged_next, bytes, sealed_ms, digest, holders_version,
    config_index, replicas, ack_quorum, object, is_merged, head
);

/// What only a segment has that has been a head.
#[derive(Clone, Default)]
struct Head {
    prior: Option<SegmentId>,
    attempt: u32,
    attempts: u32,
    incarnation: Option<Incarnation>,
    roll_requested: u32,
    roll_reason: Option<RollReason>,
    trace: Option<TraceContext>,
    opening: OpeningStats,
    gate: GateStats,
}

seamlog_wire::stored_as_row!(
    Head: prior, attempt, attempts, incarnation, roll_requested, roll_reason, trace, opening, gate
);

impl Row {
    /// Returns the row that gives the same record back, if there is one.
    fn of((id, record): &Entry) -> Option<Row> {
        let decision = record.state.decision()?;
        let StoredObject {
            object,
            since_version,
        } = **record.object.as_ref()?;
        let row = Row {
            id: *id,
            topic: record.topic,
            range: record.range,
            sealed: (record.state.start()?, decision.end, decision.next),
            merged_next: record.merged_next,
            bytes: record.bytes,
            sealed_ms: (record.sealed_at_ms, record.sealed_uptime_ms),
            digest: record.digest,
            holders_version: record.holders_version,
            config_index: record.config_index,
            replicas: record.replicas.clone(),
            ack_quorum: record.ack_quorum,
            object: (
                object.version,
                object.tag,
                object.bytes,
                object.footer_at,
                object.largest_ms,
                since_version,
            ),
            is_merged: record.is_merged,
            head: (!record.is_output).then_some(Head {
                prior: record.prior,
                attempt: record.attempt,
                attempts: record.attempts,
                incarnation: record.primary_incarnation,
                roll_requested: record.roll_requested,
                roll_reason: record.roll_reason,
                trace: record.trace,
                opening: record.opening,
                gate: record.gate,
            }),
        };
        (row.clone().into_entry().1 == *record).then_some(row)
    }

    fn into_entry(self) -> Entry {
        let (start, end, next) = self.sealed;
        let (version, tag, bytes, footer_at, largest_ms, since_version) = self.object;
        let object = Object {
            version,
            tag,
            bytes,
            footer_at,
            largest_ms,
            is_bad: false,
        };
        let is_output = self.head.is_none();
        let head = self.head.unwrap_or(Head {
            attempt: 1,
            ..Head::default()
        });
        let record = SegmentRecord {
            topic: self.topic,
            range: self.range,
            prior: head.prior,
            attempt: head.attempt,
            replicas: self.replicas,
            moved_to: Some(Box::default()),
            holders_version: self.holders_version,
            digest: self.digest,
            holes: Vec::new(),
            object: Some(Box::new(StoredObject {
                object,
                since_version,
            })),
            ack_quorum: self.ack_quorum,
            begin_right: head.prior.map_or(BeginRight::Root, |_| BeginRight::Primary),
            config_index: self.config_index,
            state: SegmentState::Sealed { start, end, next },
            chosen: true,
            is_output,
            is_merged: self.is_merged,
            merged_next: self.merged_next,
            off_chain: false,
            bytes: self.bytes,
            sealed_at_ms: self.sealed_ms.0,
            sealed_uptime_ms: self.sealed_ms.1,
            primary_incarnation: head.incarnation,
            recovery: None,
            release_asked: false,
            roll_requested: head.roll_requested,
            roll_reason: head.roll_reason,
            trace: head.trace,
            attempts: head.attempts,
            candidates: Vec::new(),
            unconfirmed: Vec::new(),
            opening: head.opening,
            gate: head.gate,
        };
        (self.id, record)
    }
}

pub(super) fn store(entries: &[Entry]) -> Box<[u8]> {
    let mut page = TersePage::default();
    for entry in entries {
        match Row::of(entry) {
            Some(row) => page.rows.push(row),
            None => page.named.push(entry.clone()),
        }
    }
    [&MARK[..], &codec::store_compressed(&page)].concat().into()
}

/// Decodes a terse page, or one from before format level 5.
pub(super) fn load(stored: &[u8]) -> Result<Vec<Entry>, CodecError> {
    let mut entries: Vec<Entry> = match stored.strip_prefix(&MARK) {
        None => codec::load_compressed(stored)?,
        Some(terse) => {
            let TersePage { rows, named } = codec::load_compressed(terse)?;
            let mut entries = Vec::from_iter(rows.into_iter().map(Row::into_entry).chain(named));
            entries.sort_by_key(|(id, _)| *id);
            entries
        }
    };
    entries.shrink_to_fit();
    Ok(entries)
}

/// Returns a record that fits a row, with a value in each field of that row.
#[cfg(test)]
pub(super) fn sample_record() -> SegmentRecord {
    seamlog_golden::sample::<Row>().into_entry().1
}
