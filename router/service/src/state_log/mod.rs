//! A range whose entries a router applies to a state machine: a group's log, or one of
//! transactions.
//!
//! A change counts only once its router has read it back and the state machine has applied it. So a
//! router that is cut off confirms nothing, and several routers may write at once.

mod own_log;

pub use own_log::{append_once, batch_of};

use crate::cluster::offsets;
use crate::process::error::unavailable;
use crate::read::feeds::SMALL_BYTES;
use crate::session::handle::Session;
use own_log::{LogItem, OwnLog};
use seamlog_group::log::{SNAPSHOT_BYTES, recent_start};
use seamlog_group::replay::LogRecord;
use seamlog_wire::{Offset, RangeId, WireError};
use std::ops::Range;
use std::time::Duration;
use std::vec::IntoIter;
use tokio::time::timeout;

/// The time limit of each step: a call to metad, an append, or the wait for the next records.
pub const STEP_LIMIT: Duration = Duration::from_secs(5);
/// How often an entry crosses the network: it goes to three nodes, and the router reads it back.
pub const TRANSFERS: usize = 4;

/// Rebuilds a state from a log that retention may have trimmed.
pub trait StateMachine: Default + Send {
    /// What an entry has done to the state.
    type Outcome: Send;
    /// Tells an operator what to do about a log without a usable snapshot.
    const NO_SNAPSHOT: &str;

    /// Returns the offset of the next record to apply, or `None` before a snapshot is found.
    fn next(&self) -> Option<Offset>;
    /// Takes the next record. The caller then calls [`Self::apply_one`] until that returns `None`.
    fn push(&mut self, record: LogRecord) -> Result<(), WireError>;
    /// Applies the next entry. Also returns whether that may have taken long.
    fn apply_one(&mut self) -> Result<Option<(Self::Outcome, bool)>, WireError>;
    /// Takes a gap entry. Returns false if the state already includes some of the lost records.
    fn skip(&mut self, lost: Range<Offset>) -> bool;
    /// Declares that the whole log has been read. An empty log then has an empty state.
    fn at_end(&mut self);
    fn memory_bytes(&self) -> usize;
    /// Returns the encoded snapshot that must lead the next append, if one is due.
    fn due_snapshot(&self) -> Option<Vec<u8>>;
}

/// A log, and its state as far as the router has read. Drop it after an error.
pub struct StateLog<F> {
    pub machine: F,
    records: OwnLog,
    /// What the router has read and not yet given to `machine`.
    unapplied: IntoIter<LogItem>,
    /// The bytes that [`Self::apply_until`] has read, and that no client has paid for yet.
    unpaid_bytes: usize,
    /// The bytes that [`Self::apply_next`] has read since its caller last reset this number.
    pub followed_bytes: usize,
}

impl<F: StateMachine> StateLog<F> {
    /// Replays the log in `range` at least up to its current high watermark. Fails with
    /// `Overloaded` if `payer` has no free memory for the replay.
    pub async fn read(payer: &Session, range: RangeId) -> Result<Self, WireError> {
        let ranges = &payer.ranges;
        let feeds = &payer.reads.feeds;
        let share = &payer.shares().feeds;
        let offsets = offsets::readable(&payer.cluster, range).await?;
        let starting_at = |start| StateLog {
            machine: F::default(),
            records: OwnLog::new(ranges.clone(), feeds.clone(), share.clone(), range, start),
            unapplied: IntoIter::default(),
            unpaid_bytes: 0,
            followed_bytes: 0,
        };
        if let Some(recent) = recent_start(&offsets) {
            let mut log = starting_at(recent);
            log.replay_until(offsets.end, payer).await?;
            if log.machine.next().is_some() {
                return Ok(log);
            }
        }
        let mut log = starting_at(offsets.start);
        log.replay_until(offsets.end, payer).await?;
        log.machine.at_end();
        if log.machine.next() != Some(log.records.offset()) {
            return Err(unavailable(F::NO_SNAPSHOT));
        }
        Ok(log)
    }

    async fn replay_until(&mut self, end: Offset, payer: &Session) -> Result<(), WireError> {
        let mut held = payer.keep_empty();
        while self.records.offset() < end {
            self.apply_until(self.records.offset().plus(1)).await?;
            payer
                .requests()
                .charge(std::mem::take(&mut self.unpaid_bytes));
            let bytes = self.machine.memory_bytes();
            if bytes > held.amount().max(SMALL_BYTES) {
                held = payer.keep_connection(bytes)?;
            }
        }
        Ok(())
    }

    pub fn range(&self) -> RangeId {
        self.records.range()
    }

    /// Charges `payer` for the entries that were read back since the last call.
    pub fn charge(&mut self, payer: &Session) {
        let bytes = std::mem::take(&mut self.unpaid_bytes);
        payer.requests().charge(TRANSFERS * bytes);
    }

    /// Appends the encoded `entries` in order and reads them back. Returns the outcome of each.
    ///
    /// A due snapshot leads the batch, and a batch ends when the next one may be due. So the log
    /// always has a snapshot within its retention, at whatever moment the router dies.
    pub async fn append(&mut self, entries: Vec<Vec<u8>>) -> Result<Vec<F::Outcome>, WireError> {
        let count = entries.len();
        let mut outcomes = Vec::new();
        let mut entries = entries.into_iter().peekable();
        while entries.peek().is_some() {
            let mut values = Vec::from_iter(self.machine.due_snapshot());
            let (mut own, mut bytes) = (0, 0);
            while bytes < SNAPSHOT_BYTES
                && let Some(value) = entries.next()
            {
                (own, bytes) = (own + 1, bytes + value.len() as u64);
                values.push(value);
            }
            let end = self.records.append(&values, STEP_LIMIT).await?;
            let own = Offset(end.0 - own)..end;
            let note = |offset, outcome| outcomes.extend(own.contains(&offset).then_some(outcome));
            self.apply_and_note(end, note).await?;
        }
        (outcomes.len() == count)
            .then_some(outcomes)
            .ok_or_else(lost)
    }

    /// Applies at least the records below `end`.
    pub async fn apply_until(&mut self, end: Offset) -> Result<(), WireError> {
        self.apply_and_note(end, |_, _| ()).await
    }

    async fn apply_and_note(
        &mut self,
        end: Offset,
        mut each: impl FnMut(Offset, F::Outcome),
    ) -> Result<(), WireError> {
        loop {
            apply_all(&mut self.machine, &mut self.unapplied, &mut each).await?;
            if self.records.offset() >= end {
                return Ok(());
            }
            let Ok(items) = timeout(STEP_LIMIT, self.records.read()).await else {
                return Err(unavailable("no node sends its records; see `seam status`"));
            };
            self.unapplied = items?.into_iter();
            self.unpaid_bytes += value_bytes(self.unapplied.as_slice());
        }
    }

    /// Waits for more records, and applies them. Cancel safe.
    pub async fn apply_next(&mut self) -> Result<(), WireError> {
        if self.unapplied.as_slice().is_empty() {
            self.unapplied = self.records.read().await?.into_iter();
            self.followed_bytes += value_bytes(self.unapplied.as_slice());
        }
        apply_all(&mut self.machine, &mut self.unapplied, |_, _| ()).await
    }
}

fn lost() -> WireError {
    unavailable("an operator has accepted the loss of entries that were read")
}

fn value_bytes(items: &[LogItem]) -> usize {
    let bytes = items.iter().map(|item| match item {
        LogItem::Record(record) => record.value.as_ref().map_or(0, |value| value.len()),
        LogItem::Gap(_) => 0,
    });
    bytes.sum()
}

/// Applies `items`, and lets other tasks run after each costly entry: a hostile member can put
/// thousands of rebalances into one batch. Cancel safe.
async fn apply_all<F: StateMachine>(
    machine: &mut F,
    items: &mut IntoIter<LogItem>,
    mut each: impl FnMut(Offset, F::Outcome),
) -> Result<(), WireError> {
    loop {
        while let Some((outcome, is_costly)) = machine.apply_one()? {
            let next = machine.next().expect("it has applied an entry");
            each(Offset(next.0 - 1), outcome);
            if is_costly {
                tokio::task::yield_now().await;
            }
        }
        let Some(item) = items.next() else {
            *items = IntoIter::default();
            return Ok(());
        };
        match item {
            LogItem::Gap(gap) => machine.skip(gap).then_some(()).ok_or_else(lost)?,
            LogItem::Record(record) if machine.next().is_none_or(|next| next == record.offset) => {
                machine.push(LogRecord {
                    offset: record.offset,
                    timestamp_ms: record.timestamp_ms,
                    value: record.value.unwrap_or_default(),
                })?
            }
            LogItem::Record(_) => return Err(lost()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use seamlog_group::entry::GroupEntry;
    use seamlog_group::replay::Replay;

    #[tokio::test]
    async fn a_fold_pauses_after_each_costly_entry_and_a_cancelled_one_loses_none() {
        let entry = GroupEntry::Forget { topics: vec![] }.encode();
        let batch = batch_of(&[entry.clone(), entry.clone(), entry], None).expect("they fit");
        let all = seamlog_wire::batch::records(&batch).expect("the entries are valid");
        let mut items = Vec::from_iter(all.into_iter().map(LogItem::Record)).into_iter();
        let mut replay = Replay::new();
        for next in 1..=3 {
            let applying = apply_all(&mut replay, &mut items, |_, _| ());
            assert!(applying.now_or_never().is_none());
            assert_eq!(replay.next(), Some(Offset(next)));
        }
    }
}
