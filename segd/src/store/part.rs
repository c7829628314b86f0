//! The file `ID.part`, in which a repair builds a closed copy. Its bytes bypass the journal.
//!
//! A part starts with a `Footer` envelope that names the segment's range and offsets, where a
//! replica has its header. The batches and the footer follow. Nothing reads a part before it is
//! renamed to `ID.log`.
//!
//! A copy is closed once it is complete, synced and has a footer.

use super::contents::{Contents, write_envelopes};
use super::file_reader::FileReader;
use super::file_writer::FileTask;
use super::folder::{FileKind, evict_background};
use super::footer::{self, SealedSegment, Summary};
use super::parts::PartClaim;
use super::scan::Scan;
use super::{Store, TableAt};
use crate::store::entry;
use bytes::Bytes;
use seamlog_journal::DiskFile;
use seamlog_wire::batch::{self, BatchHeader};
use seamlog_wire::copies::Digest;
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::msg::Decision;
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::{Offset, SegmentId, codec};
use segd_core::io::Write;
use segd_core::table::ProducerTable;
use std::io;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Why a part cannot be written, closed or installed.
#[derive(Debug, thiserror::Error)]
pub enum PartError {
    #[error("another repair of this segment is still running")]
    Busy,
    #[error("the segment was deleted during the repair")]
    Deleted,
    #[error("a batch is unusable: {0}")]
    BadBatch(String),
    #[error("the copy ends at {end}, but the segment at {expected}")]
    Incomplete { end: Offset, expected: Offset },
    #[error("the copy has {found:x?}, but metad has {expected:x?}")]
    WrongDigest { found: Digest, expected: Digest },
    #[error("cannot write {file}: {cause}")]
    Io { file: String, cause: io::Error },
}

/// A copy that is being repaired. Dropping it keeps the file for `part_keep_ms`, so that a later
/// repair can resume.
pub struct Part {
    /// Keeps other repairs away from the file.
    claim: PartClaim,
    sealed: SealedSegment,
    file: Arc<dyn DiskFile>,
    /// The index, size and digest of the batches so far.
    contents: Contents,
    /// The byte position for the next batch.
    position: u64,
}

/// A synced part with its footer.
pub struct ClosedPart {
    claim: PartClaim,
    summary: Summary,
}

impl Store {
    /// Creates the part of a sealed segment, or resumes it after its last intact batch. Starts
    /// afresh if the old part has a footer, a gap entry or other bounds. Fails with `Busy` while
    /// another repair has it. Blocks.
    pub fn open_part(
        self: &Arc<Self>,
        spec: SegmentSpec,
        start: Offset,
        decision: Decision,
    ) -> Result<Part, PartError> {
        let segment = spec.id;
        let claim = PartClaim::new(self, spec.id)?;
        let head = (spec.range, start, decision.end);
        let name = FileKind::Part.name(segment);
        let resume = || {
            let file = self.folder.disk.open(&name).ok()?;
            // After a power cut, a closed part may be a second name of the installed file.
            let is_open = footer::read_summary(segment, &file).ok()?.is_none();
            if !is_open || footer::read_piece(segment, &file, 0).ok() != Some(head) {
                return None;
            }
            let reader = FileReader::new(segment, Arc::clone(&file), 0, file.bytes().ok()?);
            let mut scan = Scan::new(reader, start..decision.end);
            let _ends_early = scan.finish();
            // A gap entry may stand for records that this repair can get.
            (scan.position > 0 && !scan.has_gap).then_some((file, scan.contents, scan.position))
        };
        let create = || {
            self.folder.remove(FileKind::Part, segment)?;
            let file = self.folder.disk.create(&name)?;
            let head = entry::with_tag(entry::footer(segment, codec::store(&head)));
            write_envelopes(&*file, std::slice::from_ref(&head), 0)?;
            Ok((file, Contents::default(), head.size() as u64))
        };
        let (file, contents, position) = resume()
            .map_or_else(create, Ok)
            .map_err(|error| claim.fail(error))?;
        let sealed = SealedSegment {
            spec,
            start,
            decision,
        };
        Ok(Part {
            claim,
            sealed,
            file,
            contents,
            position,
        })
    }
}

impl Part {
    fn segment(&self) -> SegmentId {
        self.sealed.spec.id
    }

    /// Returns the first offset that the part lacks.
    pub fn end(&self) -> Offset {
        self.contents.end.unwrap_or(self.sealed.start)
    }

    /// Returns the digest of the batches so far.
    pub fn digest(&self) -> Digest {
        self.contents.digest
    }

    /// Returns the total size of the batches so far.
    pub fn bytes(&self) -> u64 {
        self.contents.bytes
    }

    /// Appends batches that start at [`Self::end`], without a sync. Writes none of them if one is
    /// too large or has a wrong checksum or offset, or if the segment was deleted. A disk error
    /// discards the part. Blocks.
    pub fn append(&mut self, batches: Bytes) -> Result<(), PartError> {
        self.claim.check()?;
        let (base, mut next) = (self.end(), self.end());
        for batch in batch::split(batches.clone()) {
            let header =
                batch.and_then(|batch| batch::verify_crc(&batch).and(BatchHeader::parse(&batch)));
            let header = header.map_err(|why| PartError::BadBatch(format!("at {next}: {why}")))?;
            let first = header.base_offset;
            let end = header.next_offset();
            if first != next || end > self.sealed.decision.end {
                return Err(PartError::BadBatch(format!(
                    "{first}..{end} does not fit at {next}"
                )));
            }
            if header.length as usize > seamlog_wire::envelope::MAX_ENVELOPE_BODY_BYTES {
                return Err(PartError::BadBatch(format!("that at {next} is too large")));
            }
            next = end;
        }
        let write = Write::Records {
            committed: Offset(0),
            base,
            next,
            payload: batches,
        };
        let envelopes = entry::encode(self.segment(), &write);
        write_envelopes(&*self.file, &envelopes, self.position)
            .map_err(|error| self.claim.fail(error))?;
        let written = self.position..self.contents.add_all(&envelopes, self.position);
        self.position = written.end;
        evict_background(&*self.file, written);
        Ok(())
    }

    /// Deletes the file. Blocks.
    pub fn discard(self) {
        self.claim.discard();
    }

    /// Syncs the part and gives it its footer. Refuses an incomplete part, and keeps its file.
    /// Discards it after a disk error, or if `digest` is given and differs. `table` is a source's
    /// producer table at the segment's end or start. Blocks.
    pub fn close(
        self,
        digest: Option<Digest>,
        table: Option<TableAt>,
    ) -> Result<ClosedPart, PartError> {
        self.claim.check()?;
        let end = self.end();
        let expected = self.sealed.decision.end;
        let found = self.digest();
        if end != expected {
            return Err(PartError::Incomplete { end, expected });
        }
        if let Some(expected) = digest.filter(|expected| *expected != found) {
            self.discard();
            return Err(PartError::WrongDigest { found, expected });
        }
        let closed = self.final_table(table).and_then(|table| {
            let tag = footer::read_tag(&*self.file)?;
            let data = (&self.contents, self.position);
            footer::write(&*self.file, tag, self.sealed.clone(), data, table)
        });
        let claim = self.claim;
        let summary = closed.map_err(|error| claim.fail(error))?;
        self.file.drop_cache(0..self.position);
        Ok(ClosedPart { claim, summary })
    }

    /// Returns the producer table at the end, from `offered` or from the node's own data. Reads the
    /// part again if only the table at the start is known. If none is, the table has only the
    /// producers of this segment. An empty segment then gets none, so that a successor takes the
    /// table of an earlier segment.
    fn final_table(&self, offered: Option<TableAt>) -> io::Result<Option<TableSnapshot>> {
        let segment = self.segment();
        let start = self.sealed.start;
        let end = self.sealed.decision.end;
        let known = self.claim.store.table(segment).into_iter().chain(offered);
        match known
            .filter(|(at, _)| [start, end].contains(at))
            .max_by_key(|(at, _)| *at)
            .or_else(|| (start < end).then(|| (start, TableSnapshot::default())))
        {
            Some((at, table)) if at < end => {
                let reader = FileReader::new(segment, Arc::clone(&self.file), 0, self.position);
                let mut scan = Scan::new(reader, start..end);
                scan.table = Some(ProducerTable::from_snapshot(&table));
                scan.finish().map_err(io::Error::other)?;
                Ok(scan.table.map(|table| table.snapshot()))
            }
            other => Ok(other.map(|(_, table)| table)),
        }
    }
}

impl ClosedPart {
    /// Atomically and durably makes the part the node's copy, and tells the core. The file that it
    /// replaces becomes `ID.kept` if it is closed with another digest, or open and `keep_old`.
    /// Fails if the segment was deleted. Once begun, it goes on even if the caller stops waiting.
    pub async fn install(self, keep_old: bool) -> Result<(), PartError> {
        let ClosedPart { claim, summary } = self;
        let (done, outcome) = oneshot::channel();
        // The file writer carries out installations and deletions in the order of their tasks.
        claim.unless_deleted(|store| {
            let log = store.log_or_new(summary.spec.id);
            let summary = Box::new(summary);
            store.file_writer.send(FileTask::Install {
                log,
                summary,
                keep_old,
                done,
            });
        })?;
        // The claim must last until the rename, even if the caller stops waiting. Otherwise the
        // rename could take the unfinished part of the next repair.
        let installed = tokio::spawn(async move {
            let outcome = outcome
                .await
                .unwrap_or_else(|_| Err(io::Error::other("the disk has failed")));
            outcome.map_err(|error| claim.error(error))?;
            claim.check()
        });
        installed.await.unwrap_or(Err(PartError::Deleted))
    }
}
