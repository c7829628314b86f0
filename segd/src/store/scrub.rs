//! Looks for damage that no reader has met: it compares the folder with the copies that should be
//! there, and slowly reads all closed copies.
//!
//! A closed copy is the complete, synced file of a sealed segment, with a footer. A part is the
//! file `ID.part`, in which a repair (a fill) builds a copy.

use super::contents::STEP_BYTES;
use super::file_reader::{FileReader, ReadError};
use super::folder::{file_name, segment_of};
use super::scan::Scan;
use super::{SegmentLog, Store, footer};
use crate::config::SegdLimits;
use seam_wire::SegmentId;
use seam_wire::copies::Digest;
use seam_wire::mix::SplitMix64;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// A step counts as at least this much, because small files cost seeks.
const MIN_STEP_BYTES: u64 = STEP_BYTES / 16;

/// Runs both checks for ever. Reads no copies if `scrub_bytes_per_s` is 0.
pub async fn scrub(store: Arc<Store>, limits: SegdLimits) {
    tokio::join!(watch_folder(&store, &limits), read_copies(&store, &limits));
}

async fn watch_folder(store: &Arc<Store>, limits: &SegdLimits) {
    loop {
        sleep(Duration::from_millis(limits.folder_check_ms.max(10))).await;
        let (store, keep) = (
            Arc::clone(store),
            Duration::from_millis(limits.part_keep_ms),
        );
        if let Ok(Err(error)) = seam_work::blocking(move || store.check_folder(keep)).await {
            tracing::error!(%error, "cannot list the segment files");
        }
    }
}

async fn read_copies(store: &Arc<Store>, limits: &SegdLimits) {
    if limits.scrub_bytes_per_s == 0 {
        return;
    }
    // A node that restarts often would never reach its last copies from the first one.
    let first = {
        let logs = store.segments.read();
        let pick = SplitMix64(seam_transport::clock::unix_ms()).next_u64() as usize;
        logs.keys()
            .nth(pick % logs.len().max(1))
            .copied()
            .unwrap_or_default()
    };
    loop {
        sleep(Duration::from_millis(limits.scrub_pause_ms.max(10))).await;
        // New copies wait for the next pass, or a busy node would never end this one.
        let last = store.segments.read().keys().next_back().copied();
        let later = store
            .logs_from(first)
            .take_while(move |log| Some(log.id) <= last);
        let earlier = store
            .logs_from(SegmentId(0))
            .take_while(move |log| log.id < first);
        for log in later.chain(earlier) {
            read_copy(log, limits.scrub_bytes_per_s).await;
        }
    }
}

async fn read_copy(log: Arc<SegmentLog>, bytes_per_s: u64) {
    let mut check = CopyCheck::new(log);
    while !check.is_finished() {
        let Ok((bytes, rest)) = seam_work::blocking(move || (check.step(), check)).await else {
            return;
        };
        check = rest;
        sleep(Duration::from_micros(
            bytes.max(MIN_STEP_BYTES) * 1_000_000 / bytes_per_s,
        ))
        .await;
    }
}

/// Compares one closed copy with its footer, and records any damage.
pub struct CopyCheck {
    log: Arc<SegmentLog>,
    /// The running scan, with the generation and the digest of its file.
    scan: Option<(Scan, u32, Digest)>,
    /// The scan has reached the end, met damage, or failed.
    finished: bool,
}

impl CopyCheck {
    pub fn new(log: Arc<SegmentLog>) -> CopyCheck {
        CopyCheck {
            log,
            scan: None,
            finished: false,
        }
    }

    /// Returns whether the check has ended, or the copy is open, deleted or known to be damaged.
    pub fn is_finished(&self) -> bool {
        self.finished || self.log.is_deleted() || self.log.copy().is_none_or(|copy| copy.damaged)
    }

    /// Reads the next piece of the copy, and returns its size. An error that is not damage is
    /// logged and ends the check. Blocks.
    pub fn step(&mut self) -> u64 {
        self.try_step().unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot check a copy; the next pass tries again");
            self.finished = true;
            0
        })
    }

    fn try_step(&mut self) -> Result<u64, ReadError> {
        let log = &self.log;
        if self.scan.is_none()
            && log.summary()?.is_some()
            && let Some(open) = log.open()?
            && let Some((copy, layout)) = open.closed
        {
            log.unless_damaged(
                open.generation,
                footer::check_pieces(log.id, &open.file, layout),
            )?;
            let reader = FileReader::new(log.id, open.file, 0, open.data_end);
            let scan = Scan::new(reader, copy.start..copy.decision.end);
            self.scan = Some((scan, open.generation, copy.digest));
        }
        let Some((scan, generation, digest)) = &mut self.scan else {
            self.finished = true;
            return Ok(0);
        };
        let before = scan.position;
        self.finished = log
            .unless_damaged(*generation, scan.step())?
            .unwrap_or(true);
        if self.finished && scan.contents.digest != *digest {
            log.note_damage(*generation, &ReadError::Mismatch(log.id));
        }
        Ok(scan.position - before)
    }
}

impl Store {
    /// Returns the logs from `first` on, in id order, without keeping the node loop out of the map.
    fn logs_from(&self, first: SegmentId) -> impl Iterator<Item = Arc<SegmentLog>> + Send {
        let mut from = Some(first);
        std::iter::from_fn(move || {
            let log = Arc::clone(self.segments.read().range(from?..).next()?.1);
            from = log.id.0.checked_add(1).map(SegmentId);
            Some(log)
        })
    }

    /// Records each missing file as damage. Also frees the indexes that readers of closed copies
    /// have loaded, and removes the parts that no fill has used for `keep_parts`. Blocks.
    pub fn check_folder(&self, keep_parts: Duration) -> io::Result<()> {
        self.remove_unused_parts(keep_parts);
        let names = self.folder.disk.list()?;
        let present: BTreeSet<_> = names
            .into_iter()
            .filter_map(|name| segment_of(&name))
            .collect();
        for log in self.logs_from(SegmentId(0)) {
            let mut state = log.state.lock();
            if state.damaged || state.file_bytes == 0 {
                continue;
            }
            if state.closed.is_some() {
                state.contents.index = Vec::new();
            }
            let generation = state.generation;
            drop(state);
            if !present.contains(&log.id) {
                // The file may be newer than the list.
                let file = self
                    .folder
                    .disk
                    .open(&file_name(log.id))
                    .map_err(ReadError::io(log.id));
                log.unless_damaged(generation, file)
                    .map_err(io::Error::other)?;
            }
        }
        Ok(())
    }
}
