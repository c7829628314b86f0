//! Restores the replicas at a start: reads the segment files, then replays the journal over them.
//!
//! A file holds only entries that were durable in the journal, and the journal releases only
//! entries that the files have synced. Together they therefore hold every envelope. A gap between
//! them means that synced data is corrupt; such a replica tells a recovery its end only if
//! the corruption cannot hide it (`corrupt_end`).
//!
//! Of a closed copy (a sealed segment's finished file) the node reads only the footer's summary. It
//! ignores the journal's entries for it, even a tombstone, which may be that of an earlier copy. If
//! a crash brings a deleted copy back, metad has it deleted again.

use super::clean_stop::LastStop;
use super::file_reader::ReadError;
use super::file_writer::{FileTask, FileWrite, FileWriter};
use super::folder::{FileKind, Folder, file_name, segment_of};
use super::log::SegmentLog;
use super::parts::{PartUse, Parts};
use super::recovered::{MARKED, RecoveredSegment};
use super::{StoredReplicas, entry, footer};
use anyhow::Context;
use bytes::Bytes;
use entry::{Content, RawEnvelope};
use seamlog_journal::Lsn;
use seamlog_wire::SegmentId;
use seamlog_wire::envelope::ENVELOPE_HEADER_LEN;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

/// A restore in progress: [`read_files`], then `replay` for each journal entry, `check` and
/// `finish`.
pub struct Restore {
    folder: Arc<Folder>,
    /// The replicas to which the journal applies.
    segments: BTreeMap<SegmentId, RecoveredSegment>,
    /// The copies to which it does not: closed ones, repaired ones, and files that cannot be
    /// opened.
    logs: BTreeMap<SegmentId, Arc<SegmentLog>>,
    /// Those of `logs` that are not closed and have entries in the journal.
    skipped: BTreeSet<SegmentId>,
    /// The errors of the disk that kept files from being read.
    read_errors: BTreeMap<SegmentId, ReadError>,
    /// Segments with a tombstone in the journal. Their files are deleted.
    reclaimed: BTreeSet<SegmentId>,
    /// The first journal entry that could not be decoded, and why.
    unreadable: Option<(Lsn, String)>,
    /// The journal has written only to segments with lower ids.
    pub opened_below: SegmentId,
    /// The files `ID.part` that earlier repairs left.
    pub parts: Parts,
}

/// Starts a restore by reading the files in `folder`. Changes none of their bytes, but finishes the
/// renames of an interrupted installation. A corrupt file does not fail the call, but one of a
/// later release does.
pub fn read_files(folder: &Arc<Folder>) -> anyhow::Result<Restore> {
    let mut restored = Restore::new(folder);
    let names = folder
        .disk
        .list()
        .context("cannot list the segment files")?;
    for segment in names.iter().filter_map(|name| segment_of(name)) {
        match restored.read_file(segment) {
            Err(error) if error.is_corruption() => {
                restored.set_corrupt(segment, &error);
                if let ReadError::Io { .. } = error {
                    restored.read_errors.insert(segment, error);
                }
            }
            other => other.with_context(|| folder.path(FileKind::Log, segment))?,
        }
    }
    for segment in names.iter().filter_map(|name| FileKind::Kept.parse(name)) {
        let finished = restored.finish_install(segment);
        finished.with_context(|| folder.path(FileKind::Part, segment))?;
    }
    for segment in names
        .iter()
        .filter_map(|name| FileKind::Corrupt.parse(name))
    {
        if restored.logs.contains_key(&segment) {
            restored.set_corrupt(segment, &MARKED);
        } else {
            restored.segments.entry(segment).or_default().is_marked = true;
        }
    }
    let idle = PartUse {
        idle_since: Some(Instant::now()),
        deleted: false,
    };
    restored.parts.extend(
        names
            .iter()
            .filter_map(|name| Some((FileKind::Part.parse(name)?, idle))),
    );
    // The journal may release the entries in these files, so their names must be durable.
    folder.disk.sync_dir()?;
    Ok(restored)
}

impl Restore {
    fn new(folder: &Arc<Folder>) -> Restore {
        Restore {
            folder: Arc::clone(folder),
            segments: BTreeMap::new(),
            logs: BTreeMap::new(),
            skipped: BTreeSet::new(),
            read_errors: BTreeMap::new(),
            reclaimed: BTreeSet::new(),
            unreadable: None,
            opened_below: SegmentId(0),
            parts: Parts::new(),
        }
    }

    fn read_file(&mut self, segment: SegmentId) -> Result<(), ReadError> {
        let file = self
            .folder
            .disk
            .open(&file_name(segment))
            .map_err(ReadError::io(segment))?;
        match footer::read_summary(segment, &file) {
            Ok(Some(summary)) => self.log(segment).set_closed(&summary),
            Err(error) if !error.is_corruption() => return Err(error),
            Ok(None) | Err(_) => {
                let found = RecoveredSegment::read(segment, file)?;
                if found.was_repaired {
                    return Err(ReadError::Mismatch(segment));
                }
                self.segments.insert(segment, found);
            }
        }
        Ok(())
    }

    /// Installs a closed part if a crash came just after the old file was set aside. The two may
    /// have the only records that are left, and a repair reads neither.
    fn finish_install(&mut self, segment: SegmentId) -> anyhow::Result<()> {
        if self.logs.contains_key(&segment) || self.segments.contains_key(&segment) {
            return Ok(());
        }
        let disk = &self.folder.disk;
        let part = FileKind::Part.name(segment);
        let file = disk.open(&part).map_err(ReadError::io(segment));
        match file.and_then(|file| footer::read_summary(segment, &file)) {
            Ok(Some(summary)) => {
                disk.rename(&part, &file_name(segment))?;
                self.log(segment).set_closed(&summary);
            }
            Err(error) if !error.is_corruption() => return Err(error.into()),
            Ok(None) | Err(_) => {}
        }
        Ok(())
    }

    fn log(&mut self, segment: SegmentId) -> &Arc<SegmentLog> {
        let create = || Arc::new(SegmentLog::new(segment, &self.folder));
        self.logs.entry(segment).or_insert_with(create)
    }

    fn set_corrupt(&mut self, segment: SegmentId, why: &dyn std::fmt::Display) {
        if !std::mem::replace(&mut self.log(segment).state.lock().corrupt, true) {
            self.folder.log_corruption(segment, why);
        }
    }

    /// Applies the next journal entry. A tombstone discards all that was found of its segment. The
    /// first decoding error is kept for [`Self::check`].
    pub fn replay(&mut self, lsn: Lsn, bytes: Bytes) {
        if let Err(why) = self.try_replay(lsn, &bytes) {
            self.unreadable.get_or_insert((lsn, why));
        }
    }

    fn try_replay(&mut self, lsn: Lsn, bytes: &Bytes) -> Result<(), String> {
        let (segment, item, len) = entry::decode(bytes).map_err(|why| why.to_string())?;
        let is_tombstone = matches!(item, Content::Reclaimed);
        if !is_tombstone {
            self.opened_below = self
                .opened_below
                .max(SegmentId(segment.0.saturating_add(1)));
        }
        if let Some(log) = self.logs.get(&segment) {
            if !log.is_closed() {
                self.skipped.insert(segment);
            }
            return Ok(());
        }
        if is_tombstone {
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
    /// short an end to a recovery. Also fails if the replay has skipped the entries of a file that
    /// can be read by now, because the journal may have the only copy of their records.
    pub fn check(&self) -> anyhow::Result<()> {
        for (&segment, error) in &self.read_errors {
            let is_readable = || Restore::new(&self.folder).read_file(segment).is_ok();
            anyhow::ensure!(
                !(self.skipped.contains(&segment) && is_readable()),
                "the disk failed for a moment ({error}), so this node must start again"
            );
        }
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
        mut self,
        file_writer: &FileWriter,
        last_stop: &LastStop,
    ) -> anyhow::Result<(BTreeMap<SegmentId, Arc<SegmentLog>>, StoredReplicas)> {
        let folder = Arc::clone(&self.folder);
        let mut stored = StoredReplicas::default();
        let cannot_write = |kind, segment| format!("cannot write {}", folder.path(kind, segment));
        let mut missing = Vec::new();
        for &segment in &self.reclaimed {
            folder
                .remove_copy(segment)
                .with_context(|| cannot_write(FileKind::Log, segment))?;
        }
        if !self.reclaimed.is_empty() {
            folder.disk.sync_dir()?;
        }
        // If such a file becomes readable again, it must not pass for the whole replica.
        for &segment in &self.skipped {
            folder
                .write_marker(segment)
                .with_context(|| cannot_write(FileKind::Corrupt, segment))?;
        }
        for (segment, mut found) in std::mem::take(&mut self.segments) {
            let log = self.log(segment);
            found.restore_log(log);
            // After a crash, a replaced journal may not know of the file's unsynced writes.
            let may_be_unsynced = *last_stop == LastStop::Unclean && found.valid_bytes > 0;
            if found.overlap_start.is_some() || may_be_unsynced {
                let file = folder.disk.open(&file_name(segment));
                if let Err(error) = file.and_then(|file| found.rewrite_overlap(&*file)) {
                    file_writer.send(FileTask::GiveUp(Arc::clone(log), error));
                }
            }
            missing.extend(
                found
                    .missing
                    .drain(..)
                    .map(|write| (Arc::clone(log), write)),
            );
            stored.replicas.extend(found.replica(segment, last_stop));
        }
        stored.copies.extend(
            self.logs
                .values()
                .filter_map(|log| Some((log.id, log.copy()?))),
        );
        missing.sort_by_key(|(_, write)| write.lsn);
        for (log, write) in missing {
            file_writer.send(FileTask::Write(log, write));
        }
        Ok((self.logs, stored))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seamlog_journal::sim::{Fault, SimDisk};
    use seamlog_wire::Epoch;
    use segd_core::io::Write;

    const SEGMENT: SegmentId = SegmentId(3);
    const PROMISES: u64 = 60;

    /// Returns a disk (twice) with a segment file whose last sync failed, and the bytes written to
    /// it.
    fn after_a_failed_sync(seed: u64) -> (SimDisk, Arc<Folder>, Vec<u8>) {
        let disk = SimDisk::new(seed);
        let dir = Folder::simulated(&disk);
        let log = SegmentLog::new(SEGMENT, &dir);
        for epoch in 1..=PROMISES {
            let envelope = &entry::encode(SEGMENT, &Write::Promise(Epoch(epoch)))[0];
            log.write_behind(
                std::slice::from_ref(envelope),
                log.reserve(envelope.size()),
                0,
            )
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
    fn a_passing_read_error_fails_the_start_and_a_lasting_one_costs_the_copy() {
        let home = tempfile::tempdir().expect("a folder");
        let (segments, file) = (home.path().join("segments"), home.path().join("file"));
        let folder = Folder::open(segments.clone(), 0).expect("a folder");
        std::os::unix::fs::symlink(&file, segments.join("3.log")).expect("a link");
        let mut restored = read_files(&folder).expect("only a file is unreadable");
        let envelope = &entry::encode(SEGMENT, &Write::Promise(Epoch(1)))[0];
        let position = entry::encode_position(0);
        let entry = [&envelope.header[..], &envelope.body, &position].concat();
        restored.replay(Lsn(1), entry.into());
        restored.check().expect("the error lasts");

        std::fs::write(file, "").expect("a file");
        restored.check().expect_err("the error has passed");
    }

    #[test]
    fn data_that_a_failed_sync_left_in_the_cache_is_rewritten() {
        let mut missed = 0;
        for seed in 0..32 {
            let (disk, dir, written) = after_a_failed_sync(seed);
            let file = dir.disk.open("3.log").expect("a file");
            file.sync_data().expect("synced"); // This is not enough.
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
            let file = dir.disk.open("3.log").expect("a file");
            found.rewrite_overlap(&*file).expect("rewritten");
            disk.power_cut();
            assert_eq!(disk.contents("3.log"), Some(written), "seed {seed}");
        }
        assert!(missed > 0, "without the rewrite, some seed must lose data");
    }
}
