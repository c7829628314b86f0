//! A node's disk, simulated as a list of journal entries with group commit.
//!
//! Writes complete in order. A crash keeps all synced entries and a prefix of the others. In some
//! seeds the entries also go through the real journal (`sectors`), which then decides what
//! survives.

use super::sectors::{Failed, Sectors, Stop, Unusable};
use bytes::{Bytes, BytesMut};
use seam_wire::batch::{self, BatchHeader};
use seam_wire::meta::SegmentSpec;
use seam_wire::msg::{Decision, SealEntry};
use seam_wire::table::TableSnapshot;
use seam_wire::topic::AckMode;
use seam_wire::{Epoch, Offset, SegmentId};
use segd_core::io::{Durability, Token, Write};
use segd_core::node::{RestoredReplica, claim};
use segd_core::replica::RestoredState;
use segd_core::table::ProducerTable;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The content of a journal entry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Piece {
    /// The replica was created.
    Header(Box<SegmentSpec>),
    /// The segment's first offset, and the producer table at that offset.
    Start {
        start: Offset,
        table: TableSnapshot,
    },
    /// One record batch with the offsets `base..next`.
    Batch {
        base: Offset,
        next: Offset,
        bytes: Bytes,
    },
    Seal(SealEntry),
    /// The replica refuses lower epochs from now on.
    Promise(Epoch),
    Decided(Decision),
    /// The replica was deleted. Earlier entries of the segment no longer count.
    Reclaimed,
}

/// One journal entry.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entry {
    segment: SegmentId,
    piece: Piece,
    /// The token of the `Persist` effect that this entry completes. Only its last entry has one.
    #[serde(skip)]
    token: Option<u64>,
    /// Whether the write completes only after a sync.
    #[serde(skip)]
    needs_sync: bool,
}

impl Entry {
    fn new(segment: SegmentId, piece: Piece, needs_sync: bool) -> Entry {
        Entry {
            segment,
            piece,
            token: None,
            needs_sync,
        }
    }

    /// Returns a small entry for tests.
    #[cfg(test)]
    pub fn promise(epoch: u64) -> Entry {
        Entry::new(SegmentId(1), Piece::Promise(Epoch(epoch)), true)
    }

    /// Compares the fields that are stored on disk.
    pub fn is_same(&self, other: &Entry) -> bool {
        self.segment == other.segment && self.piece == other.piece
    }
}

/// The records of one segment on this disk.
#[derive(Clone, Debug, Default)]
pub struct Held {
    /// (first offset, offset after the last record, bytes) of each batch, in order.
    batches: Vec<(Offset, Offset, Bytes)>,
    /// The offset after the last synced record.
    synced_end: Offset,
}

#[derive(Default)]
pub struct Disk {
    /// All entries written to this disk, oldest first.
    entries: Vec<Entry>,
    /// The number of entries that are synced.
    synced: usize,
    /// Whether a sync is in progress.
    syncing: bool,
    /// The number of entries whose completion has been reported to the node.
    told: usize,
    /// An index of the batches in `entries`.
    held: BTreeMap<SegmentId, Held>,
    /// The lowest segment id that an earlier disk of this node cannot have held. `None` until the
    /// node has marked the disk.
    pub founded: Option<SegmentId>,
    /// The real journal under the entries, in seeds that use it.
    pub sectors: Option<Box<Sectors>>,
}

impl Disk {
    pub fn new(sectors: Option<Box<Sectors>>) -> Self {
        Disk {
            sectors,
            ..Disk::default()
        }
    }

    /// Appends the writes of one `Persist` effect. Returns `true` if the caller must start a sync.
    pub fn write(
        &mut self,
        token: Token,
        segment: SegmentId,
        writes: Vec<Write>,
        durability: Durability,
    ) -> bool {
        let needs_sync = durability == Durability::Synced;
        for write in writes {
            let piece = match write {
                Write::Header { spec } => Piece::Header(Box::new(spec)),
                Write::Start { start, table } => Piece::Start { start, table },
                Write::Records { payload, .. } => {
                    for batch in batch::split(payload) {
                        let bytes = batch.expect("R2: the node checked these batches");
                        let header =
                            BatchHeader::parse(&bytes).expect("R2: split parsed this header");
                        let (base, next) = (header.base_offset, header.next_offset());
                        let held = self.held.entry(segment).or_default();
                        held.batches.push((base, next, bytes.clone()));
                        let piece = Piece::Batch { base, next, bytes };
                        self.entries.push(Entry::new(segment, piece, needs_sync));
                    }
                    continue;
                }
                Write::Seal(seal) => Piece::Seal(seal),
                Write::Promise(epoch) => Piece::Promise(epoch),
                Write::Decided(decision) => Piece::Decided(decision),
            };
            self.entries.push(Entry::new(segment, piece, needs_sync));
        }
        let last = self.entries.last_mut().expect("a persist writes something");
        last.token = Some(token.0);
        self.start_sync()
    }

    /// Deletes the replica of `segment`. Returns `true` if the caller must start a sync.
    pub fn forget(&mut self, segment: SegmentId) -> bool {
        self.held.remove(&segment);
        self.entries
            .push(Entry::new(segment, Piece::Reclaimed, false));
        self.start_sync()
    }

    fn start_sync(&mut self) -> bool {
        let starts = !self.syncing && self.synced < self.entries.len();
        self.syncing |= starts;
        starts
    }

    /// Writes out the pending entries. Returns the total number of entries that the sync will
    /// cover.
    pub fn begin_sync(&mut self) -> Result<usize, Failed> {
        if let Some(sectors) = &mut self.sectors {
            sectors.write(&self.entries)?;
        }
        Ok(self.entries.len())
    }

    /// Marks the first `entries` entries as synced. Returns `true` if the caller must start another
    /// sync.
    pub fn sync_done(&mut self, entries: usize) -> Result<bool, Failed> {
        if let Some(sectors) = &mut self.sectors {
            sectors.sync(entries)?;
        }
        for entry in &self.entries[self.synced..entries] {
            if let (Piece::Batch { next, .. }, Some(held)) =
                (&entry.piece, self.held.get_mut(&entry.segment))
            {
                held.synced_end = held.synced_end.max(*next);
            }
        }
        self.synced = entries;
        self.syncing = false;
        Ok(self.start_sync())
    }

    /// Returns the newest token up to which all writes are as durable as requested, or `None` if
    /// there is no new one since the last call.
    pub fn completed(&mut self) -> Option<Token> {
        let mut newest = None;
        while let Some(entry) = self.entries.get(self.told) {
            if self.told >= self.synced && entry.needs_sync {
                break;
            }
            newest = entry.token.map(Token).or(newest);
            self.told += 1;
        }
        newest
    }

    /// Reads whole batches, from the one that contains `from` up to `end` (exclusive). Only the
    /// first batch may exceed `max_bytes`. Returns (first offset, offset after the last record,
    /// bytes).
    pub fn read(
        &self,
        segment: SegmentId,
        from: Offset,
        end: Option<Offset>,
        max_bytes: usize,
    ) -> (Offset, Offset, Bytes) {
        let Some(held) = self.held.get(&segment) else {
            return (from, from, Bytes::new());
        };
        let first = held.batches.partition_point(|(_, next, _)| *next <= from);
        let mut payload = BytesMut::new();
        let mut bounds = None;
        for (base, next, bytes) in &held.batches[first..] {
            let fits = payload.is_empty() || payload.len() + bytes.len() <= max_bytes;
            if !fits || end.is_some_and(|end| *next > end) || (bounds.is_none() && *base > from) {
                break;
            }
            payload.extend_from_slice(bytes);
            bounds = Some((bounds.map_or(*base, |(first, _)| first), *next));
        }
        let (base, next) = bounds.unwrap_or((from, from));
        (base, next, payload.freeze())
    }

    /// Returns the offset after the segment's last synced record, or 0 if there is none.
    pub fn synced_end(&self, segment: SegmentId) -> Offset {
        self.held
            .get(&segment)
            .map_or(Offset(0), |held| held.synced_end)
    }

    /// Returns the offset after the segment's last record, synced or not, or 0 if there is none.
    pub fn written_end(&self, segment: SegmentId) -> Offset {
        let last = self.held.get(&segment).and_then(|held| held.batches.last());
        last.map_or(Offset(0), |(_, next, _)| *next)
    }

    /// Returns the highest epoch for which a promise is synced, or epoch 0 if there is none.
    pub fn promised(&self, segment: SegmentId) -> Epoch {
        let of_segment = self.entries[..self.synced]
            .iter()
            .filter(|entry| entry.segment == segment);
        of_segment.fold(Epoch::PRIMARY, |known, entry| match &entry.piece {
            Piece::Promise(epoch) => known.max(*epoch),
            Piece::Reclaimed => Epoch::PRIMARY,
            _ => known,
        })
    }

    /// Returns whether the record at `offset` was written here, synced or not.
    pub fn holds(&self, segment: SegmentId, offset: Offset) -> bool {
        let Some(held) = self.held.get(&segment) else {
            return false;
        };
        let first = held.batches.partition_point(|(_, next, _)| *next <= offset);
        held.batches
            .get(first)
            .is_some_and(|(base, _, _)| *base <= offset)
    }

    /// Returns each batch of `segment` with its first offset.
    pub fn batches(&self, segment: SegmentId) -> impl Iterator<Item = (Offset, &Bytes)> {
        let held = self.held.get(&segment).into_iter();
        held.flat_map(|held| held.batches.iter().map(|(base, _, bytes)| (*base, bytes)))
    }

    /// Returns the segments that have entries here and are not deleted.
    pub fn segments(&self) -> BTreeSet<SegmentId> {
        let mut found = BTreeSet::new();
        for entry in &self.entries {
            match &entry.piece {
                Piece::Reclaimed => found.remove(&entry.segment),
                _ => found.insert(entry.segment),
            };
        }
        found
    }

    /// Returns the number of entries that are not synced.
    pub fn unsynced(&self) -> usize {
        self.entries.len() - self.synced
    }

    /// Applies a crash. The first `kept` unsynced entries survive; with a real journal, `stop` and
    /// the journal's recovery decide instead.
    pub fn crash(&mut self, stop: Stop, kept: usize) -> Result<(), Unusable> {
        match &mut self.sectors {
            None => self.entries.truncate(self.synced + kept),
            Some(sectors) => sectors.reopen(stop, &mut self.entries, self.synced)?,
        }
        self.rebuild();
        Ok(())
    }

    fn rebuild(&mut self) {
        self.synced = self.entries.len();
        self.told = self.entries.len();
        self.syncing = false;
        self.held.clear();
        for entry in &self.entries {
            match &entry.piece {
                Piece::Reclaimed => {
                    self.held.remove(&entry.segment);
                }
                Piece::Batch { base, next, bytes } => {
                    let held = self.held.entry(entry.segment).or_default();
                    held.batches.push((*base, *next, bytes.clone()));
                    held.synced_end = *next;
                }
                _ => {}
            }
        }
    }

    /// Returns the replicas that a starting node recovers from this disk.
    pub fn restore(&self) -> Vec<RestoredReplica> {
        let mut found: BTreeMap<SegmentId, Found> = BTreeMap::new();
        for entry in &self.entries {
            match &entry.piece {
                Piece::Reclaimed => {
                    found.remove(&entry.segment);
                }
                piece => found.entry(entry.segment).or_default().take(piece),
            }
        }
        found.into_values().filter_map(Found::replica).collect()
    }
}

/// A replica being rebuilt from its journal entries.
#[derive(Default)]
struct Found {
    spec: Option<SegmentSpec>,
    /// The first offset, and the producer table at that offset.
    start: Option<(Offset, TableSnapshot)>,
    /// The offset after the last record so far.
    end: Offset,
    /// The producer table at `end`.
    table: ProducerTable,
    seal: Option<SealEntry>,
    promised: Epoch,
    decision: Option<Decision>,
    /// The total size of the batches.
    bytes: u64,
}

impl Found {
    fn take(&mut self, piece: &Piece) {
        match piece {
            Piece::Header(spec) => self.spec = Some((**spec).clone()),
            Piece::Start { start, table } => {
                self.table = ProducerTable::from_snapshot(table);
                self.end = *start;
                self.start = Some((*start, table.clone()));
            }
            Piece::Batch { base, next, bytes } => {
                assert_eq!(*base, self.end, "R2: a hole on disk");
                let header =
                    BatchHeader::parse(bytes).expect("R2: it was written from a parsed header");
                if let Some(claim) = claim(&header) {
                    self.table.record(&claim, *base);
                }
                self.end = *next;
                self.bytes += bytes.len() as u64;
            }
            Piece::Seal(seal) => self.seal = Some(*seal),
            Piece::Promise(epoch) => self.promised = self.promised.max(*epoch),
            Piece::Decided(decision) => self.decision = Some(*decision),
            Piece::Reclaimed => unreachable!("handled by the caller"),
        }
    }

    fn replica(self) -> Option<RestoredReplica> {
        let spec = self.spec?;
        // A replica that acks before it syncs may have lost acked records in the crash.
        let tail_known = spec.config.ack == AckMode::Durable || self.decision.is_some();
        let state = RestoredState {
            start: self.start.as_ref().map(|(start, _)| *start),
            durable_end: self.end,
            seal: self.seal,
            promised: self.promised,
            decision: self.decision,
            tail_known,
        };
        let start_table = self.start.map(|(_, table)| table).unwrap_or_default();
        Some(RestoredReplica {
            spec,
            state,
            start_table,
            table: self.table,
            bytes: self.bytes,
        })
    }
}
