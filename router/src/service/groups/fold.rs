//! Reads a group's log, and keeps the state that follows from it.

use super::STEP_LIMIT;
use crate::own_log::{LogItem, OwnLog};
use crate::router::{Router, unavailable};
use crate::service::offsets;
use seam_group::entry::GroupEntry;
use seam_group::log::recent_start;
use seam_group::replay::{Folded, LogRecord, Replay};
use seam_group::state::{FoldOutcome, Group};
use seam_wire::{Offset, RangeId, WireError};
use std::sync::Arc;
use tokio::time::timeout;

/// A group's log, and its state as far as the router has read. Drop it after an error.
pub struct FoldedLog {
    pub records: OwnLog,
    pub replay: Replay,
}

impl FoldedLog {
    /// Folds the log in `range` at least up to its present committed end.
    pub async fn read(router: &Arc<Router>, range: RangeId) -> Result<Self, WireError> {
        let offsets = offsets::readable(router, range).await?;
        let starting_at = |start| FoldedLog {
            records: OwnLog::new(router.clone(), range, start),
            replay: Replay::new(),
        };
        if let Some(recent) = recent_start(&offsets) {
            let mut log = starting_at(recent);
            log.fold_until(offsets.end, |_, _| ()).await?;
            if log.replay.group().is_some() {
                return Ok(log);
            }
        }
        let mut log = starting_at(offsets.start);
        log.fold_until(offsets.end, |_, _| ()).await?;
        if log.replay.at_end().map_err(unavailable)?.next() != log.records.offset() {
            return Err(unavailable(
                "the group's log has lost all its snapshots; run `seam group delete --force`",
            ));
        }
        Ok(log)
    }

    pub fn state(&self) -> &Group {
        self.replay.group().expect("`read` has found the state")
    }

    /// Folds at least the records below `end`, and calls `each` with every entry.
    pub async fn fold_until(
        &mut self,
        end: Offset,
        mut each: impl FnMut(GroupEntry, FoldOutcome),
    ) -> Result<(), WireError> {
        while self.records.offset() < end {
            let Ok(folded) = timeout(STEP_LIMIT, self.fold_next()).await else {
                return Err(unavailable("no node sends its records; see `seam status`"));
            };
            for (entry, outcome) in folded? {
                each(entry, outcome);
            }
        }
        Ok(())
    }

    /// Waits for more records, and folds them. Cancel safe.
    pub async fn fold_next(&mut self) -> Result<Vec<Folded>, WireError> {
        let lost = || unavailable("an operator has accepted the loss of entries that were read");
        let mut folded = Vec::new();
        for item in self.records.read().await? {
            let expected = self.replay.group().map(Group::next);
            match item {
                LogItem::Gap(gap) if self.replay.skip(gap.start, gap.end) => {}
                LogItem::Record(record) if expected.is_none_or(|next| next == record.offset) => {
                    let record = LogRecord {
                        offset: record.offset,
                        timestamp_ms: record.timestamp_ms,
                        value: record.value.unwrap_or_default(),
                    };
                    folded.extend(self.replay.take(&record).map_err(unavailable)?);
                }
                LogItem::Gap(_) | LogItem::Record(_) => return Err(lost()),
            }
        }
        Ok(folded)
    }
}
