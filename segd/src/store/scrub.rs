//! Looks for damage that no reader has met: it compares the folder with the copies that should be
//! there, and slowly reads all copies and replicas.
//!
//! A closed copy is the complete, synced file of a sealed segment, with a footer. A part is the
//! file `ID.part`, in which a repair (a fill) builds a copy.

use super::contents::STEP_BYTES;
use super::copy_check::CopyCheck;
use super::file_reader::ReadError;
use super::folder::{file_name, segment_of};
use super::{SegmentLog, Store};
use crate::config::SegdLimits;
use seam_journal::whole;
use seam_wire::{SegmentId, codec};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The file in the data directory with the id at which the scrub continues after a restart.
const POSITION: &str = "scrub-position";
/// The scrub stores its position at most this often.
const STORE_EVERY: Duration = Duration::from_secs(600);

/// Runs both checks for ever. Reads no copies if `scrub_period_ms` is 0.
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
    if limits.scrub_period_ms == 0 {
        return;
    }
    let home = store.home();
    let stored =
        seam_work::blocking(move || codec::load(&whole::read(&*home, POSITION).ok()??).ok());
    let mut first: SegmentId = stored.await.ok().flatten().unwrap_or_default();
    let (period, mut stored_at) = (
        Duration::from_millis(limits.scrub_period_ms),
        Instant::now(),
    );
    loop {
        sleep(Duration::from_millis(limits.scrub_pause_ms.max(10)).min(period / 10)).await;
        // New copies wait for the next pass, or a busy node would never end this one. So two
        // passes and their pauses must fit into the period.
        let (last, began) = (
            store.segments.read().keys().next_back().copied(),
            Instant::now(),
        );
        // A small file costs a whole step, or many idle ranges would keep the node busy.
        let cost = |log: Arc<SegmentLog>| log.state.lock().file_bytes + STEP_BYTES;
        let bytes: u64 = store.logs_from(SegmentId(0)).map(cost).sum();
        let rate = bytes.saturating_mul(2500).div_ceil(limits.scrub_period_ms);
        let logs = store.logs_from(std::mem::take(&mut first));
        for log in logs.take_while(move |log| Some(log.id) <= last) {
            if stored_at.elapsed() >= STORE_EVERY.min(period / 10) {
                stored_at = Instant::now();
                store_position(store, log.id).await;
            }
            if let Err(error) = CopyCheck::new(log)
                .run(rate.max(limits.scrub_bytes_per_s), STEP_BYTES)
                .await
            {
                tracing::warn!(%error, "cannot check a copy; the next pass tries again");
            }
        }
        if began.elapsed() > period {
            tracing::warn!(took = ?began.elapsed(), "the disk is too slow for scrub_period_ms");
        }
    }
}

async fn store_position(store: &Store, next: SegmentId) {
    let home = store.home();
    let write = move || whole::replace(&*home, POSITION, &[&codec::store(&next)]);
    if let Ok(Err(error)) = seam_work::blocking(write).await {
        tracing::warn!(%error, "cannot write `{POSITION}`; a restart repeats a part of the scrub");
    }
}

impl Store {
    /// Returns the logs from `first` on, in id order, without keeping the node loop out of the map.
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
