//! Reads one segment file in small steps, compares it with the digest that it should have, and
//! records any corruption. A file gets its footer once its segment is sealed. Of a file without
//! one, the check reads only the bytes that were there at its start. It also gives a time index to
//! a copy whose footer has none.

use super::contents::STEP_BYTES;
use super::file_reader::{FileReader, ReadError};
use super::folder::{evict_background, file_name};
use super::scan::Scan;
use super::{SegmentLog, footer};
use crate::process::background::{Background, sleep};
use seamlog_journal::DiskFile;
use seamlog_wire::copies::Digest;
use segd_core::pace::Lane;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The most entries of a time index that stays in memory. They take 4 KiB.
const KEPT_STRETCHES: usize = 256;

pub struct CopyCheck {
    log: Arc<SegmentLog>,
    /// The running scan, with its file's digest and generation, which rises when a repair replaces
    /// the file.
    scan: Option<(Scan, u32, Digest)>,
    /// The scan has reached the end, or there is nothing to read.
    finished: bool,
    drops_cache: bool,
    /// The file whose page cache the check has dropped, and does not fill again.
    uncached: Option<Arc<dyn DiskFile>>,
}

impl CopyCheck {
    pub fn new(log: Arc<SegmentLog>) -> CopyCheck {
        CopyCheck {
            log,
            scan: None,
            finished: false,
            drops_cache: false,
            uncached: None,
        }
    }

    /// Makes the check read a closed copy from the disk. The page cache could hide its corruption.
    pub fn without_cache(mut self) -> CopyCheck {
        self.drops_cache = true;
        self
    }

    /// Runs all steps as background work of the kind `lane`, at no more than `bytes_per_s`. For
    /// that rate each counts as at least `STEP_BYTES`, because small files cost seeks. Fails like
    /// [`Self::step`].
    pub async fn run(
        mut self,
        lane: Lane,
        bytes_per_s: u64,
        background: &Background,
    ) -> anyhow::Result<()> {
        while !self.is_finished() {
            background.wait_for_ceiling(lane).await;
            let began = Instant::now();
            let (bytes, rest) = seamlog_work::blocking(move || (self.step(), self)).await?;
            self = rest;
            let bytes = bytes?;
            background.wait(lane, bytes as usize).await;
            let cost_us = bytes.max(STEP_BYTES) * 1_000_000 / bytes_per_s.max(1);
            sleep(Duration::from_micros(cost_us).saturating_sub(began.elapsed())).await;
        }
        Ok(())
    }

    /// Returns whether the check has ended, or the copy is deleted or known to be corrupt.
    pub fn is_finished(&self) -> bool {
        self.finished || self.log.is_deleted() || self.log.copy().is_some_and(|copy| copy.corrupt)
    }

    /// Reads the next piece of the copy, and returns its size. Fails only for an error that is not
    /// corruption. Blocks.
    pub fn step(&mut self) -> Result<u64, ReadError> {
        if self.scan.is_none() {
            self.scan = self.begin()?;
        }
        let (log, Some((scan, generation, digest))) = (&self.log, &mut self.scan) else {
            self.finished = true;
            return Ok(0);
        };
        let before = scan.position;
        self.finished = log
            .unless_corrupt(*generation, scan.step())?
            .unwrap_or(true);
        if self.finished && scan.contents.digest != *digest {
            log.note_corruption(*generation, &ReadError::Mismatch(log.id));
        } else if self.finished && log.lacks_time_index() {
            scan.contents.times.shrink_to(KEPT_STRETCHES);
            log.state.lock().contents.times = scan.contents.times.clone();
        }
        if let Some(file) = &self.uncached {
            evict_background(&**file, before..scan.position);
        }
        Ok(scan.position - before)
    }

    /// Checks the footer, if there is one, and starts the scan. `None` if the file is lost or
    /// nothing was written to it.
    fn begin(&mut self) -> Result<Option<(Scan, u32, Digest)>, ReadError> {
        let log = &self.log;
        log.summary()?;
        let state = log.state.lock();
        let (generation, closed, data_end) = (state.generation, state.closed, state.file_bytes);
        let start = state.start.unwrap_or_default();
        let offsets = start..state.contents.end.unwrap_or(start);
        let digest = closed.map_or(state.contents.digest, |(copy, _)| copy.digest);
        drop(state);
        if data_end == 0 {
            return Ok(None);
        }
        // The writer's handle would hide that somebody has deleted the file.
        let file = log
            .folder
            .disk
            .open(&file_name(log.id))
            .map_err(ReadError::io(log.id));
        let Some(file) = log.unless_corrupt(generation, file)? else {
            return Ok(None);
        };
        if let Some((_, layout)) = closed {
            if self.drops_cache {
                file.drop_cache(0..file.bytes().unwrap_or(data_end));
                self.uncached = Some(Arc::clone(&file));
            }
            log.unless_corrupt(generation, footer::check_pieces(log.id, &file, layout))?;
        }
        let reader = FileReader::new(log.id, file, 0, data_end);
        Ok(Some((Scan::new(reader, offsets), generation, digest)))
    }
}
