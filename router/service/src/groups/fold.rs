//! Reads a group's log, and keeps the state that follows from it.

use super::failure::STEP_LIMIT;
use super::own_log::{LogItem, OwnLog};
use crate::cluster::offsets;
use crate::process::error::unavailable;
use crate::read::feeds::SMALL_BYTES;
use crate::session::handle::Session;
use seam_group::entry::{Action, GroupEntry};
use seam_group::log::recent_start;
use seam_group::replay::{LogRecord, Replay};
use seam_group::state::{FoldOutcome, Group};
use seam_wire::{Offset, RangeId, WireError};
use std::vec::IntoIter;
use tokio::time::timeout;

/// A group's log, and its state as far as the router has read. Drop it after an error.
pub struct FoldedLog {
    pub records: OwnLog,
    pub replay: Replay,
    /// What the router has read and not yet given to `replay`.
    unfolded: IntoIter<LogItem>,
    /// The bytes that [`Self::fold_until`] has read, and that no client has paid for yet.
    pub unpaid_bytes: usize,
    /// The bytes that [`Self::fold_next`] has read since its caller last reset this number.
    pub followed_bytes: usize,
}

impl FoldedLog {
    /// Folds the log in `range` at least up to its present committed end. Fails with
    /// `Overloaded` if `payer` has no room for the replay.
    pub async fn read(payer: &Session, range: RangeId) -> Result<Self, WireError> {
        let (ranges, feeds, share) = (&payer.ranges, &payer.reads.feeds, &payer.shares().feeds);
        let offsets = offsets::readable(&payer.cluster, range).await?;
        let starting_at = |start| FoldedLog {
            records: OwnLog::new(ranges.clone(), feeds.clone(), share.clone(), range, start),
            replay: Replay::new(),
            unfolded: IntoIter::default(),
            unpaid_bytes: 0,
            followed_bytes: 0,
        };
        if let Some(recent) = recent_start(&offsets) {
            let mut log = starting_at(recent);
            log.replay_until(offsets.end, payer).await?;
            if log.replay.group().is_some() {
                return Ok(log);
            }
        }
        let mut log = starting_at(offsets.start);
        log.replay_until(offsets.end, payer).await?;
        if log.replay.at_end().map_err(unavailable)?.next() != log.records.offset() {
            return Err(unavailable(
                "the group's log has lost all its snapshots; run `seam group delete --force`",
            ));
        }
        Ok(log)
    }

    async fn replay_until(&mut self, end: Offset, payer: &Session) -> Result<(), WireError> {
        let mut held = payer.keep_empty();
        while self.records.offset() < end {
            let next = self.records.offset().plus(1);
            self.fold_until(next, |_, _| ()).await?;
            payer
                .requests()
                .charge(std::mem::take(&mut self.unpaid_bytes));
            let bytes = self.replay.memory_bytes();
            if bytes > held.amount().max(SMALL_BYTES) {
                held = payer.keep_connection(bytes)?;
            }
        }
        Ok(())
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
        loop {
            fold_all(&mut self.replay, &mut self.unfolded, &mut each).await?;
            if self.records.offset() >= end {
                return Ok(());
            }
            let Ok(items) = timeout(STEP_LIMIT, self.records.read()).await else {
                return Err(unavailable("no node sends its records; see `seam status`"));
            };
            self.unfolded = items?.into_iter();
            self.unpaid_bytes += value_bytes(self.unfolded.as_slice());
        }
    }

    /// Waits for more records, and folds them. Cancel safe.
    pub async fn fold_next(&mut self) -> Result<(), WireError> {
        if self.unfolded.as_slice().is_empty() {
            self.unfolded = self.records.read().await?.into_iter();
            self.followed_bytes += value_bytes(self.unfolded.as_slice());
        }
        fold_all(&mut self.replay, &mut self.unfolded, |_, _| ()).await
    }
}

fn value_bytes(items: &[LogItem]) -> usize {
    let bytes = items.iter().map(|item| match item {
        LogItem::Record(record) => record.value.as_ref().map_or(0, |value| value.len()),
        LogItem::Gap(_) => 0,
    });
    bytes.sum()
}

/// Folds `items`, and lets other tasks run after each costly entry: a hostile member can put
/// thousands of rebalances into one batch. Cancel safe.
async fn fold_all(
    replay: &mut Replay,
    items: &mut IntoIter<LogItem>,
    mut each: impl FnMut(GroupEntry, FoldOutcome),
) -> Result<(), WireError> {
    let lost = || unavailable("an operator has accepted the loss of entries that were read");
    loop {
        while let Some((entry, outcome)) = replay.fold_one() {
            let is_cheap = matches!(
                entry,
                GroupEntry::Kafka { .. }
                    | GroupEntry::Member {
                        act: Action::Heartbeat | Action::Commit { .. },
                        ..
                    }
            );
            each(entry, outcome);
            if !is_cheap {
                tokio::task::yield_now().await;
            }
        }
        let Some(item) = items.next() else {
            *items = IntoIter::default();
            return Ok(());
        };
        let expected = replay.group().map(Group::next);
        match item {
            LogItem::Gap(gap) if replay.skip(gap.start, gap.end) => {}
            LogItem::Record(record) if expected.is_none_or(|next| next == record.offset) => {
                let record = LogRecord {
                    offset: record.offset,
                    timestamp_ms: record.timestamp_ms,
                    value: record.value.unwrap_or_default(),
                };
                replay.push(&record).map_err(unavailable)?;
            }
            LogItem::Gap(_) | LogItem::Record(_) => return Err(lost()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use seam_wire::batch::{BatchBuilder, records};

    #[tokio::test]
    async fn a_fold_pauses_after_each_costly_entry_and_a_cancelled_one_loses_none() {
        let (entry, mut batch) = (
            GroupEntry::Forget { topics: vec![] },
            BatchBuilder::default(),
        );
        for _ in 0..3 {
            batch
                .push(1, None, Some(entry.encode().as_slice()), &[])
                .expect("the entries are valid");
        }
        let all =
            records(&batch.build().expect("the entries are valid")).expect("the entries are valid");
        let mut items = Vec::from_iter(all.into_iter().map(LogItem::Record)).into_iter();
        let mut replay = Replay::new();
        for next in 1..=3 {
            assert!(
                fold_all(&mut replay, &mut items, |_, _| ())
                    .now_or_never()
                    .is_none()
            );
            assert_eq!(
                replay.group().expect("the entries are valid").next(),
                Offset(next)
            );
        }
    }
}
