//! Rebuilds one replica at a start, from its file and the journal. It serves only files that have
//! no footer yet.

use super::clean_stop::LastStop;
use super::contents::Contents;
use super::corrupt_end::CorruptEnd;
use super::file_reader::{FileReader, ReadError};
use super::file_writer::FileWrite;
use super::log::SegmentLog;
use crate::store::entry::Content;
use seamlog_journal::DiskFile;
use seamlog_wire::batch::BatchHeader;
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::msg::{Decision, ReplicaTail, SealEntry};
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::topic::AckMode;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Epoch, Offset, SegmentId};
use segd_core::node::RestoredReplica;
use segd_core::replica::RestoredState;
use segd_core::table::ProducerTable;
use std::io::{self, IoSlice};
use std::sync::Arc;

/// The size of one step when part of a file is rewritten.
const CHUNK_BYTES: usize = 1 << 20;

/// The reason that is logged for a file with a corruption marker.
pub const MARKED: &str = "an earlier process found the corruption";

/// What the file and the journal have yielded for one segment so far.
#[derive(Default)]
pub struct RecoveredSegment {
    /// From the header envelope; `None` if that is unreadable.
    spec: Option<SegmentSpec>,
    /// The segment's first offset; `None` if it was never begun.
    start: Option<Offset>,
    /// The producer table at `start`.
    start_table: TableSnapshot,
    /// The offset after the last recovered record. Without records it is `start`, or 0.
    end: Offset,
    /// The highest high watermark that is stored with a batch.
    committed: Offset,
    /// The producer table at `end`.
    table: ProducerTable,
    /// The end and successor that the primary chose, if its seal entry was found.
    seal: Option<SealEntry>,
    /// The highest epoch that the replica has promised to a recovery agent; 0 if none.
    promised: Epoch,
    /// The final end and successor, if the replica had stored them.
    decision: Option<Decision>,
    /// The replica has journaled that it is idle (ADR 90), and neither a start nor a batch since.
    is_idle: bool,

    /// The length of the file's prefix of valid envelopes.
    pub valid_bytes: u64,
    /// The batches in that prefix.
    contents: Contents,
    /// The byte position after the gapless prefix: from the file, continued by journal entries.
    gapless_end: u64,
    /// The byte position of the first envelope that both the file and the journal have.
    pub overlap_start: Option<u64>,
    /// The highest byte position that the file or a journal entry reaches.
    reserved_end: u64,
    /// The total size of the recovered batches.
    bytes: u64,
    /// The journal's envelopes that the file lacks.
    pub missing: Vec<FileWrite>,
    /// The file began as a repair's `ID.part`. The journal's entries are those of a replica that it
    /// replaced.
    pub was_repaired: bool,
    /// Why the file's valid prefix ends before the file does.
    pub error: Option<ReadError>,
    /// What the file has after its first corruption, and what the journal has.
    rest: CorruptEnd,
    /// The journal has a batch. It releases its oldest entries first, so it has all later ones too.
    has_journaled_batch: bool,
    /// An earlier process found corruption in the file.
    pub is_marked: bool,
}

impl RecoveredSegment {
    /// Reads the file up to its first invalid envelope, unreadable sector, gap in the offsets or
    /// footer, and keeps that reason in `error`. Fails if the file's length is unreadable, or for
    /// an error that is not corruption.
    pub fn read(segment: SegmentId, file: Arc<dyn DiskFile>) -> Result<Self, ReadError> {
        let reserved_end = file.bytes().map_err(ReadError::io(segment))?;
        let mut items = FileReader::new(segment, Arc::clone(&file), 0, reserved_end);
        let mut found = RecoveredSegment {
            reserved_end,

            ..RecoveredSegment::default()
        };
        found.error = loop {
            (found.valid_bytes, found.gapless_end) = (items.position, items.position);
            match items.next() {
                Ok(Some((position, Content::Footer(_)))) => {
                    found.was_repaired = position == 0;
                    break Some(ReadError::Mismatch(segment));
                }
                Ok(Some((_, Content::Batch { base, .. }))) if base != found.end => {
                    break Some(ReadError::Missing {
                        segment,
                        from: found.end,
                    });
                }
                Ok(Some((position, item))) => found.take(item, Some(position)),
                Ok(None) => break None,
                Err(error) if error.is_corruption() => {
                    found.rest.read(items);
                    break Some(error);
                }
                Err(error) => return Err(error),
            }
        };
        Ok(found)
    }

    /// Applies the segment's next envelope. `position` is `None` if only the journal has it.
    fn take(&mut self, item: Content, position: Option<u64>) {
        self.is_idle &= !matches!(item, Content::Start { .. } | Content::Batch { .. });
        match item {
            Content::Header(spec) => self.spec = Some(spec),
            Content::Start { start, table } => {
                self.table = ProducerTable::from_snapshot(&table);
                (self.start, self.end) = (Some(start), start);
                self.start_table = table;
            }
            Content::Batch {
                committed,
                next,
                batch,
                ..
            } => {
                self.committed = self.committed.max(committed);
                let header = BatchHeader::parse(&batch).expect("R2: decode parsed this header");
                self.table.apply(&header);
                self.end = next;
                self.bytes += batch.len() as u64;
                if let Some(position) = position {
                    self.contents.add(&batch, position);
                }
            }
            Content::Seal(seal) => self.seal = Some(seal),
            Content::Promise(Epoch::PRIMARY) => self.is_idle = true,
            Content::Promise(epoch) => self.promised = self.promised.max(epoch),
            Content::Decided(decision) => self.decision = Some(decision),
            Content::Reclaimed | Content::Footer(_) => {}
        }
    }

    /// Takes an envelope from the journal. Unless the file has it, adds it to `missing`, and also
    /// applies it if no gap precedes it.
    pub fn replay(&mut self, item: Content, write: FileWrite) {
        let position = write.position;
        let end = position + write.envelope.size() as u64;
        self.reserved_end = self.reserved_end.max(end);
        self.has_journaled_batch |= matches!(item, Content::Batch { .. });
        self.rest.note(&item, position..end);
        if position < self.gapless_end {
            self.overlap_start.get_or_insert(position);
            return;
        }
        if position == self.gapless_end {
            self.gapless_end = end;
            self.take(item, None);
        }
        self.missing.push(write);
    }

    /// Returns whether data that was durable is unreadable.
    fn is_corrupt(&self) -> bool {
        self.gapless_end < self.reserved_end || self.is_marked || self.spec.is_none()
    }

    /// Gives `log` the state of the file, and caches the batches that only the journal has. If
    /// durable data is unreadable, it flags and logs the corruption and caches nothing.
    pub fn restore_log(&mut self, log: &SegmentLog) {
        // What follows a decision and all its records is a torn footer, or matters as little.
        let is_complete =
            self.start.is_some() && self.decision.is_some_and(|it| it.end <= self.end);
        if is_complete
            && self
                .missing
                .last()
                .is_none_or(|write| write.position < self.gapless_end)
        {
            self.reserved_end = self.gapless_end;
        }
        let mut state = log.state.lock();
        state.topic = self.spec.as_ref().map(|spec| spec.topic);
        (state.file_bytes, state.reserved_end) = (self.valid_bytes, self.reserved_end);
        (state.range, state.start) = (self.spec.as_ref().map(|spec| spec.range), self.start);
        state.contents = std::mem::take(&mut self.contents);
        state.corrupt = self.is_corrupt();
        drop(state);
        match &self.error {
            _ if !self.is_corrupt() => {
                for write in &self.missing {
                    log.cache(std::slice::from_ref(&write.envelope), usize::MAX);
                }
            }
            Some(error) => log.folder.log_corruption(log.id, error),
            None if self.is_marked => log.folder.log_corruption(log.id, &MARKED),
            None => log
                .folder
                .log_corruption(log.id, &"it is missing or too short"),
        }
    }

    /// Rewrites the part of the file that the journal also has, and syncs the file. A failed sync
    /// before the restart may have left pages that look clean but are not on disk; another sync
    /// would skip them.
    pub fn rewrite_overlap(&self, file: &dyn DiskFile) -> io::Result<()> {
        let from = self.overlap_start.unwrap_or(self.valid_bytes);
        let mut chunk = vec![0; CHUNK_BYTES.min(self.valid_bytes.saturating_sub(from) as usize)];
        let mut position = from;
        while position < self.valid_bytes {
            let chunk = &mut chunk[..CHUNK_BYTES.min((self.valid_bytes - position) as usize)];
            file.read_exact_at(chunk, position)?;
            file.write_all_at(&mut [IoSlice::new(chunk)], position)?;
            position += chunk.len() as u64;
        }
        file.sync_data()
    }

    /// Returns where a corrupt replica ends, if that is certain. A marked file may have been cut
    /// short or have missed writes, so it needs a seal entry or the journal as proof.
    fn testimony(&self) -> Option<ReplicaTail> {
        if self.seal.is_some() {
            return Some(ReplicaTail {
                start: self.start,
                durable_end: self.end,
                seal: self.seal,
            });
        }
        let mut tail = self.rest.tail(self.start?, self.reserved_end)?;
        if traps::active(Trap::EndsAtCorruption) {
            tail.durable_end = self.end;
        }
        let is_last = !self.is_marked || self.has_journaled_batch || tail.seal.is_some();
        (is_last && tail.durable_end >= self.end).then_some(tail)
    }

    /// Returns the replica for the core, unless its header is lost. Its `tail_known` is false if it
    /// is corrupt, or if a crash may have lost records that it acknowledged before their sync.
    pub fn replica(self, segment: SegmentId, last_stop: &LastStop) -> Option<RestoredReplica> {
        let spec = self.spec.clone()?;
        // If acknowledgements did not wait for the sync, a crash may have lost acknowledged
        // records.
        let synced_first = spec.config.ack == AckMode::Durable;
        let has_ended = self.seal.is_some() || self.decision.is_some();
        // Corruption may hide records after the mark.
        let was_idle = self.is_idle && !self.is_corrupt();
        let stopped_well = synced_first || has_ended || was_idle || last_stop.knows_tail(segment);
        let tail_known = stopped_well && !self.is_corrupt();
        if !stopped_well {
            tracing::warn!(%segment, "a crash may have lost records; replica is out of service");
        }
        let testimony = self.testimony().filter(|_| stopped_well && !tail_known);
        // An agent reports its replica's size for retention, so the corrupt part has to count.
        let rest_bytes = testimony.map_or(0, |_| self.reserved_end - self.gapless_end);
        let state = RestoredState {
            start: self.start,
            durable_end: self.end,
            seal: self.seal,
            promised: self.promised,
            decision: self.decision,
            tail_known,
            testimony,
        };
        Some(RestoredReplica {
            spec,
            state,
            start_table: self.start_table,
            table: self.table,
            committed: self.committed,
            bytes: self.bytes + rest_bytes,
        })
    }
}
