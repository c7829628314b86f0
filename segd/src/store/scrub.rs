//! Looks for corruption that no reader has met: it compares the folder with the copies that should
//! be there, and slowly reads all copies and replicas.
//!
//! A closed copy is the complete, synced file of a sealed segment, with a footer. A part is the
//! file `ID.part`, in which a repair builds a copy.

use super::contents::STEP_BYTES;
use super::copy_check::CopyCheck;
use super::file_reader::ReadError;
use super::file_writer::FileTask;
use super::folder::file_name;
use super::{SegmentLog, Store, footer};
use crate::process::background::Background;
use crate::process::config::SegdLimits;
use seamlog_journal::whole;
use seamlog_wire::envelope::ENVELOPE_HEADER_LEN;
use seamlog_wire::{SegmentId, codec};
use segd_core::pace::Lane;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The file in the data directory with the id at which the scrub continues after a restart.
const POSITION: &str = "scrub-position";
/// The scrub stores its position at most this often.
const STORE_EVERY: Duration = Duration::from_secs(600);
/// The scrub reads a file at least this fast, and then waits. An open file keeps its disk space
/// after retention has deleted it.
const MIN_FILE_BYTES_PER_S: u64 = 2 << 20;

/// Checks the folder and reads the copies, for ever. Reads no copies if `scrub_period_ms` is 0.
pub async fn scrub(store: Arc<Store>, limits: SegdLimits, background: Background) {
    tokio::join!(
        watch_folder(&store, &limits),
        read_copies(&store, &limits, &background)
    );
}

async fn watch_folder(store: &Arc<Store>, limits: &SegdLimits) {
    loop {
        sleep(Duration::from_millis(limits.folder_check_ms.max(10))).await;
        let store = Arc::clone(store);
        let keep = Duration::from_millis(limits.part_keep_ms);
        if let Ok(Err(error)) = seamlog_work::blocking(move || store.check_folder(keep)).await {
            tracing::error!(%error, "cannot check the segment files");
        }
    }
}

async fn read_copies(store: &Arc<Store>, limits: &SegdLimits, background: &Background) {
    if limits.scrub_period_ms == 0 {
        return;
    }
    let home = store.home();
    let stored =
        seamlog_work::blocking(move || codec::load(&whole::read(&*home, POSITION).ok()??).ok());
    let mut first: SegmentId = stored.await.ok().flatten().unwrap_or_default();
    let period = Duration::from_millis(limits.scrub_period_ms);
    let mut stored_at = Instant::now();
    loop {
        sleep(Duration::from_millis(limits.scrub_pause_ms.max(10)).min(period / 10)).await;
        // New copies wait for the next pass, or a busy node would never end this one. So two
        // passes and their pauses must fit into the period.
        let planned = store.logs_from(SegmentId(0));
        let planned = Vec::from_iter(planned.map(|log| (log.id, cost(&log))));
        let last = planned.last().map(|(id, _)| *id);
        let began = Instant::now();
        let bytes: u64 = planned.iter().map(|(_, cost)| cost).sum();
        let rate = bytes.saturating_mul(2500).div_ceil(limits.scrub_period_ms);
        let rate = rate.max(limits.scrub_bytes_per_s).max(1);
        let mut due = Duration::ZERO;
        let first = std::mem::take(&mut first);
        for (id, planned_cost) in planned {
            let Some(log) = store.log(id).filter(|_| id >= first) else {
                continue;
            };
            let next = SegmentId(if Some(id) == last { 0 } else { id.0 + 1 });
            let part = Duration::from_millis(planned_cost * 1000 / rate);
            due += part;
            let left = due.saturating_sub(began.elapsed());
            let rate = file_rate(cost(&log), part, left);
            let check = CopyCheck::new(log).run(Lane::Scans, rate, background);
            if let Err(error) = check.await {
                tracing::warn!(%error, "cannot check a copy; the next pass tries again");
            }
            let wait = due.saturating_sub(began.elapsed());
            if stored_at.elapsed() + wait >= STORE_EVERY.min(period / 10) {
                stored_at = Instant::now();
                store_position(store, next).await;
            }
            if !wait.is_zero() {
                sleep(wait).await;
            }
        }
        if began.elapsed() > period / 2 {
            tracing::warn!(took = ?began.elapsed(), "the disk is too slow for scrub_period_ms");
        }
    }
}

/// Returns a file's size plus one step. Without that, many idle ranges would keep the node busy.
fn cost(log: &SegmentLog) -> u64 {
    log.state.lock().file_bytes + STEP_BYTES
}

/// Returns the rate that reads `bytes` in the time that is `left` of `part`, the file's time slot
/// in the pass. The file may have grown since the pass began. A late pass catches up at twice the
/// rate.
fn file_rate(bytes: u64, part: Duration, left: Duration) -> u64 {
    let time_ms = left.max(part / 2).as_millis().max(1) as u64;
    MIN_FILE_BYTES_PER_S.max(bytes * 1000 / time_ms)
}

async fn store_position(store: &Store, next: SegmentId) {
    let home = store.home();
    let write = move || whole::replace(&*home, POSITION, &[&codec::store(&next)]);
    if let Ok(Err(error)) = seamlog_work::blocking(write).await {
        tracing::warn!(%error, "cannot write `{POSITION}`; a restart repeats a part of the scrub");
    }
}

impl Store {
    /// Returns the logs from `first` on, in id order. It locks the map for one log at a time, so
    /// that the node loop does not wait.
    pub(super) fn logs_from(
        &self,
        first: SegmentId,
    ) -> impl Iterator<Item = Arc<SegmentLog>> + Send {
        let mut from = Some(first);
        std::iter::from_fn(move || {
            let log = Arc::clone(self.segments.read().range(from?..).next()?.1);
            from = log.id.0.checked_add(1).map(SegmentId);
            Some(log)
        })
    }

    /// Looks for files that another program has deleted or changed: checks the journal, records
    /// such segment files as corruption, and has a changed `segments/checkpoint` written again.
    /// Also frees the indexes that readers of closed copies have loaded, and removes the parts that
    /// no repair has used for `keep_parts`. Blocks.
    ///
    /// Fails, after it has checked the others, if it cannot open or read a file that exists. That
    /// does not count as corruption, because a transient fault would then cost all copies at once.
    pub fn check_folder(&self, keep_parts: Duration) -> io::Result<()> {
        self.journal.check_files();
        if !self.folder.disk.is_in_place()? || !self.home.is_in_place()? {
            let why = "data_dir or its folder `segments` was deleted, moved or replaced";
            self.journal.fail(why.to_owned());
            return Ok(());
        }
        self.remove_unused_parts(keep_parts);
        let mut outcome = Ok(());
        for log in self.logs_from(SegmentId(0)) {
            let mut state = log.state.lock();
            if state.corrupt || state.file_bytes == 0 {
                continue;
            }
            if state.closed.is_some() {
                state.contents.index = Vec::new();
            }
            let generation = state.generation;
            drop(state);
            match log.check_file() {
                Ok(()) => {}
                Err(error) if shows_change(&error) => log.note_corruption(generation, &error),
                Err(error) => outcome = Err(io::Error::other(error)),
            }
        }
        self.file_writer.send(FileTask::RestoreCheckpoint);
        outcome
    }
}

/// Returns whether `error` proves that the file is gone, too short, or has wrong bytes.
fn shows_change(error: &ReadError) -> bool {
    use io::ErrorKind::{InvalidData, NotFound, UnexpectedEof};
    if let ReadError::Io { source, .. } = error {
        return matches!(source.kind(), NotFound | UnexpectedEof | InvalidData);
    }
    error.is_corruption()
}

impl SegmentLog {
    /// Fails if the file was deleted, cut, zeroed or replaced. Reads its ends, and only if it has
    /// changed since the last call.
    fn check_file(&self) -> Result<(), ReadError> {
        let state = self.state.lock();
        let (written, closed) = (state.file_bytes, state.closed);
        let held = state.file.clone();
        let checked = state.checked_stamp;
        drop(state);
        let failed = ReadError::io(self.id);
        let file = self.folder.disk.open(&file_name(self.id));
        let file = file.map_err(&failed)?;
        let stamp = file.stamp().map_err(&failed)?;
        if checked == Some(stamp) {
            return Ok(());
        }
        let is_sound = if let Some((copy, _)) = closed {
            footer::read_summary(self.id, &file)?.is_some_and(|found| found.digest == copy.digest)
        } else {
            // A write to an emptied file restores its length, and leaves zeroes at its start.
            let mut start = [0; ENVELOPE_HEADER_LEN];
            file.read_exact_at(&mut start, 0).map_err(&failed)?;
            let held = held.map_or(Ok(stamp), |held| held.stamp());
            held.map_err(&failed)?.id == stamp.id
                && stamp.bytes >= written
                && start != [0; ENVELOPE_HEADER_LEN]
        };
        if !is_sound {
            return Err(failed(io::Error::new(
                io::ErrorKind::InvalidData,
                "the file was cut, overwritten or replaced",
            )));
        }
        self.state.lock().checked_stamp = Some(stamp);
        Ok(())
    }
}

#[test]
fn a_file_that_has_grown_keeps_its_part_and_a_late_pass_catches_up() {
    let part = Duration::from_secs(64);
    assert_eq!(file_rate(STEP_BYTES, part, part), MIN_FILE_BYTES_PER_S);
    assert_eq!(file_rate(1 << 30, part, part), 16 << 20);
    assert_eq!(file_rate(1 << 30, part, Duration::ZERO), 32 << 20);
}
