//! Restores the replicas at a start: reads the segment files, then replays the journal over them.
//!
//! A file holds only entries that were durable in the journal, and the journal releases only
//! entries that the files have synced. Together they therefore hold every envelope. A gap between
//! them means that synced data is damaged; such a replica must not tell a recovery where its
//! segment ends.

use super::clean_stop::LastStop;
use super::file_reader::FileReader;
use super::file_writer::{FileTask, FileWrite, FileWriter};
use super::log::{ReadError, SegmentLog, file_name, segment_of};
use super::{StoredReplicas, entry};
use bytes::Bytes;
use entry::{Content, RawEnvelope};
use seam_journal::{Disk, DiskFile, Lsn, whole};
use seam_wire::batch::BatchHeader;
use seam_wire::envelope::ENVELOPE_HEADER_LEN;
use seam_wire::meta::SegmentSpec;
use seam_wire::msg::{Decision, SealEntry};
use seam_wire::table::TableSnapshot;
use seam_wire::topic::AckMode;
use seam_wire::{Epoch, Offset, SegmentId};
use segd_core::node::{RestoredReplica, claim};
use segd_core::replica::RestoredState;
use segd_core::table::ProducerTable;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IoSlice};
use std::sync::Arc;

/// The size of one step when part of a file is rewritten.
const CHUNK_BYTES: usize = 1 << 20;

/// What the file and the journal have yielded for one segment so far.
#[derive(Default)]
struct RecoveredSegment {
    /// From the header envelope; `None` if that is unreadable.
    spec: Option<SegmentSpec>,
    /// The segment's first offset; `None` if it was never begun.
    start: Option<Offset>,
    /// The producer table at `start`.
    start_table: TableSnapshot,
    /// The offset after the last recovered record. Without records it is `start`, or 0.
    end: Offset,
    /// The producer table at `end`.
    table: ProducerTable,
    /// The end and successor that the primary chose, if its seal entry was found.
    seal: Option<SealEntry>,
    /// The highest epoch that the replica has promised to a recovery agent; 0 if none.
    promised: Epoch,
    /// The final end and successor, if the replica had stored them.
    decision: Option<Decision>,
    /// `None` if only the journal has data of the segment.
    file: Option<Arc<dyn DiskFile>>,
    /// The length of the file's prefix of valid envelopes.
    valid_bytes: u64,
    /// The first offset, end and byte position of each batch in the file.
    batches: Vec<(Offset, Offset, u64)>,
    /// The byte position after the gapless prefix: from the file, continued by journal entries.
    gapless_end: u64,
    /// The byte position of the first envelope that both the file and the journal have.
    overlap_start: Option<u64>,
    /// The highest byte position that the file or a journal entry reaches.
    reserved_end: u64,
    /// The total size of the recovered batches.
    bytes: u64,
    /// The journal's envelopes that the file lacks.
    missing: Vec<FileWrite>,
}

/// A restore in progress: [`read_files`], then `replay` for each journal entry, `check` and
/// `finish`.
pub struct Restore {
    /// The directory of the segment files.
    dir: Arc<dyn Disk>,
    segments: BTreeMap<SegmentId, RecoveredSegment>,
    /// Segments with a tombstone in the journal. Their files are deleted.
    reclaimed: BTreeSet<SegmentId>,
    /// The first journal entry that could not be decoded, and why.
    unreadable: Option<(Lsn, String)>,
}

/// Starts a restore by reading and syncing every segment file in `dir`. Reads each file up to its
/// first invalid envelope; only a disk error fails the call.
pub fn read_files(dir: &Arc<dyn Disk>) -> anyhow::Result<Restore> {
    let mut restored = Restore {
        dir: Arc::clone(dir),
        segments: BTreeMap::new(),
        reclaimed: BTreeSet::new(),
        unreadable: None,
    };
    for name in dir.list()? {
        if let Some(segment) = segment_of(&name) {
            let found = read_file(segment, &**dir)?;
            restored.segments.insert(segment, found);
        }
    }
    // The journal may release the entries in these files, so their names must be durable.
    dir.sync_dir()?;
    Ok(restored)
}

fn read_file(segment: SegmentId, dir: &dyn Disk) -> anyhow::Result<RecoveredSegment> {
    let mut found = RecoveredSegment::default();
    let file = dir.open(&file_name(segment))?;
    found.reserved_end = file.bytes()?;
    let mut items = FileReader::new(segment, Arc::clone(&file), 0, found.reserved_end);
    loop {
        match items.next() {
            Ok(Some((position, item))) => found.take(item, Some(position)),
            Ok(None) => break,
            Err(ReadError::Corrupt { position, why, .. }) => {
                tracing::info!(%segment, position, %why, "torn segment file; trying the journal");
                break;
            }
            Err(error) => return Err(error.into()),
        }
    }
    (found.valid_bytes, found.gapless_end) = (items.position, items.position);
    // The data may be only in the page cache. Sync it before the journal releases it.
    file.sync_data()?;
    found.file = Some(file);
    Ok(found)
}

impl RecoveredSegment {
    /// Applies the segment's next envelope. `position` is `None` if only the journal has it.
    fn take(&mut self, item: Content, position: Option<u64>) {
        match item {
            Content::Header(spec) => self.spec = Some(spec),
            Content::Start { start, table } => {
                self.table = ProducerTable::from_snapshot(&table);
                (self.start, self.end) = (Some(start), start);
                self.start_table = table;
            }
            Content::Batch { base, next, batch } => {
                let header = BatchHeader::parse(&batch).expect("R2: decode parsed this header");
                if let Some(claim) = claim(&header) {
                    self.table.record(&claim, base);
                }
                self.end = next;
                self.bytes += batch.len() as u64;
                if let Some(position) = position {
                    self.batches.push((base, next, position));
                }
            }
            Content::Seal(seal) => self.seal = Some(seal),
            Content::Promise(epoch) => self.promised = self.promised.max(epoch),
            Content::Decided(decision) => self.decision = Some(decision),
            Content::Reclaimed => {}
        }
    }

    /// Applies an envelope from the journal, unless the file has it or a gap precedes it.
    fn replay(&mut self, item: Content, write: FileWrite) {
        let position = write.position;
        let end = position + write.envelope.size() as u64;
        self.reserved_end = self.reserved_end.max(end);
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
    fn is_damaged(&self) -> bool {
        self.gapless_end < self.reserved_end
    }

    /// Rewrites and syncs the part of the file that the journal also has. A failed sync before the
    /// restart may have left pages that look clean but are not on disk; another sync would skip
    /// them.
    fn rewrite_overlap(&self, file: &dyn DiskFile) -> io::Result<()> {
        let Some(from) = self.overlap_start else {
            return Ok(());
        };
        let mut chunk = vec![0; CHUNK_BYTES.min(self.valid_bytes as usize)];
        let mut position = from;
        while position < self.valid_bytes {
            let chunk = &mut chunk[..CHUNK_BYTES.min((self.valid_bytes - position) as usize)];
            file.read_exact_at(chunk, position)?;
            file.write_all_at(&mut [IoSlice::new(chunk)], position)?;
            position += chunk.len() as u64;
        }
        file.sync_data()
    }

    fn replica(self, segment: SegmentId, last_stop: &LastStop) -> Option<RestoredReplica> {
        let at = self.gapless_end;
        if self.is_damaged() {
            tracing::error!(%segment, at, "damaged segment file; this replica is out of service");
        }
        let spec = self.spec.clone()?;
        // If acknowledgements did not wait for the sync, a crash may have lost acknowledged
        // records.
        let synced_first = spec.config.ack == AckMode::Durable;
        let stopped_well = synced_first || self.decision.is_some() || last_stop.knows_tail(segment);
        let tail_known = stopped_well && !self.is_damaged();
        if !stopped_well {
            tracing::warn!(%segment, "a crash may have lost records; replica is out of service");
        }
        let state = RestoredState {
            start: self.start,
            durable_end: self.end,
            seal: self.seal,
            promised: self.promised,
            decision: self.decision,
            tail_known,
        };
        Some(RestoredReplica {
            spec,
            state,
            start_table: self.start_table,
            table: self.table,
            bytes: self.bytes,
        })
    }
}

impl Restore {
    /// Applies the next journal entry. A tombstone discards all that was found of its segment. The
    /// first decoding error is kept for [`Self::check`].
    pub fn replay(&mut self, lsn: Lsn, bytes: Bytes) {
        if let Err(why) = self.try_replay(lsn, &bytes) {
            self.unreadable.get_or_insert((lsn, why));
        }
    }

    fn try_replay(&mut self, lsn: Lsn, bytes: &Bytes) -> Result<(), String> {
        let (segment, item, len) = entry::decode(bytes).map_err(|why| why.to_string())?;
        if matches!(item, Content::Reclaimed) {
            self.segments.remove(&segment);
            self.reclaimed.insert(segment);
            return Ok(());
        }
        let position = entry::decode_position(&bytes[len..])
            .ok_or_else(|| format!("an envelope of {segment} lacks its file position"))?;
        let copy = |range| Bytes::copy_from_slice(&bytes[range]);
        let records = if let Content::Batch { base, next, .. } = item {
            Some((base, next))
        } else {
            None
        };
        let envelope = RawEnvelope {
            header: copy(0..ENVELOPE_HEADER_LEN),
            body: copy(ENVELOPE_HEADER_LEN..len),
            records,
        };
        let write = FileWrite {
            lsn,
            envelope,
            position,
        };
        let found = self.segments.entry(segment).or_default();
        found.replay(item, write);
        Ok(())
    }

    /// Fails if any journal entry could not be decoded. Skipping it could make a replica report too
    /// short an end to a recovery.
    pub fn check(&self) -> anyhow::Result<()> {
        let Some((lsn, why)) = &self.unreadable else {
            return Ok(());
        };
        anyhow::bail!(
            "entry {lsn} of the journal cannot be read: {why}. It may hold acknowledged records, \
             so this node must not start. If another version of segd wrote it, start that \
             version; otherwise replace data_dir with an empty directory"
        )
    }

    /// Deletes the files of deleted segments, rewrites possibly unsynced data, and queues the
    /// writes that the files lack. Returns each segment's log, and the replicas for the core.
    pub fn finish(
        self,
        file_writer: &FileWriter,
        last_stop: &LastStop,
    ) -> anyhow::Result<(BTreeMap<SegmentId, Arc<SegmentLog>>, StoredReplicas)> {
        let mut logs = BTreeMap::new();
        let (mut replicas, mut lost) = (Vec::new(), BTreeSet::new());
        let mut missing = Vec::new();
        for segment in self.reclaimed {
            whole::remove(&*self.dir, &file_name(segment))?;
        }
        for (segment, mut found) in self.segments {
            let log = Arc::new(SegmentLog::new(segment, &self.dir));
            if let Some(file) = found.file.take() {
                found.rewrite_overlap(&*file)?;
            }
            log.restored(found.valid_bytes, found.reserved_end, &found.batches);
            for write in std::mem::take(&mut found.missing) {
                if !found.is_damaged() {
                    log.cache(std::slice::from_ref(&write.envelope), usize::MAX);
                }
                missing.push((Arc::clone(&log), write));
            }
            match found.replica(segment, last_stop) {
                Some(replica) => replicas.push(replica),
                None => drop(lost.insert(segment)),
            }
            logs.insert(segment, log);
        }
        missing.sort_by_key(|(_, write)| write.lsn);
        for (log, write) in missing {
            file_writer.send(FileTask::Write(log, write));
        }
        Ok((logs, StoredReplicas { replicas, lost }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seam_journal::sim::{Fault, SimDisk};
    use segd_core::io::Write;

    const SEGMENT: SegmentId = SegmentId(3);
    const PROMISES: u64 = 60;

    /// Returns a disk (twice) with a segment file whose last sync failed, and the bytes written to
    /// it.
    fn after_a_failed_sync(seed: u64) -> (SimDisk, Arc<dyn Disk>, Vec<u8>) {
        let disk = SimDisk::new(seed);
        let dir: Arc<dyn Disk> = Arc::new(disk.clone());
        let log = SegmentLog::new(SEGMENT, &dir);
        for epoch in 1..=PROMISES {
            let envelope = &entry::encode(SEGMENT, &Write::Promise(Epoch(epoch)))[0];
            log.write_behind(envelope, log.reserve(envelope.size()), 0)
                .expect("written");
            if epoch == PROMISES / 2 {
                log.sync().expect("synced");
            }
        }
        disk.fault_after(0, Fault::Eio);
        log.sync().expect_err("the disk fails");
        disk.kill();
        let written = disk.contents("3.log").expect("a file");
        (disk, dir, written)
    }

    #[test]
    fn data_that_a_failed_sync_left_in_the_cache_is_rewritten() {
        let mut missed = 0;
        for seed in 0..32 {
            let (disk, dir, written) = after_a_failed_sync(seed);
            read_files(&dir).expect("readable"); // This syncs, which is not enough.
            disk.power_cut();
            missed += u32::from(disk.contents("3.log").as_deref() != Some(&written));

            let (disk, dir, written) = after_a_failed_sync(seed);
            let mut restored = read_files(&dir).expect("readable");
            for epoch in PROMISES / 2 + 1..=PROMISES {
                let envelope = &entry::encode(SEGMENT, &Write::Promise(Epoch(epoch)))[0];
                let position = entry::encode_position((epoch - 1) * envelope.size() as u64);
                let entry = [&envelope.header[..], &envelope.body, &position].concat();
                restored.replay(Lsn(epoch), entry.into());
            }
            let found = &restored.segments[&SEGMENT];
            assert_eq!(found.overlap_start, Some(written.len() as u64 / 2));
            assert!(found.missing.is_empty());
            let file = found.file.as_deref().expect("a file");
            found.rewrite_overlap(file).expect("rewritten");
            disk.power_cut();
            assert_eq!(disk.contents("3.log"), Some(written), "seed {seed}");
        }
        assert!(missed > 0, "without the rewrite, some seed must lose data");
    }
}
