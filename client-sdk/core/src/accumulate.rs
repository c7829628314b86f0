//! Collects the records of one range into batches. [`crate::producer`] sends them.
//!
//! A batch closes when the next record does not fit, when it is taken out, or at a flush. All its
//! records share the first record's deadline, so it also closes before a record that comes much
//! later than the first.

use crate::Record;
use bytes::Bytes;
use seamlog_wire::Tick;
use seamlog_wire::batch::{BatchBuilder, BatchError, BatchLimits, Compression, MAX_RECORD_BYTES};
use std::collections::VecDeque;

/// A batch takes records for `deadline_us / SPREAD_DIVISOR`, or for the linger time if longer.
const SPREAD_DIVISOR: u64 = 16;
/// Upper bound on the bytes of a record's framing: lengths, deltas and attributes.
const RECORD_OVERHEAD: usize = 40;
/// Batches close at this size until a router has announced its limit, because a closed batch cannot
/// be split.
const INITIAL_BATCH_BYTES: usize = 128 << 10;
/// While this many batches are unanswered, the next one goes on gathering records. Most of the cost
/// of an append belongs to the batch, not to its bytes.
const EAGER_BATCHES: usize = 2;
/// The longest time that a batch gathers records for that reason. With a longer round trip, more
/// than `EAGER_BATCHES` batches are therefore in flight.
const GATHER_US: u64 = 5_000;
/// Under a quota, a batch closes at the quota's bytes per second divided by this. Other clients'
/// appends wait behind a whole batch, so many small ones disturb them less than a few large ones.
const QUOTA_DIVISOR: u64 = 100;
/// No quota closes a batch below this size.
const MIN_QUOTA_BATCH_BYTES: u64 = 16 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchSettings {
    /// How long a batch waits for more records after its first one. It then keeps accepting records
    /// until it is taken out.
    pub linger_us: u64,
    /// The time from accepting a record to its outcome, at most.
    pub deadline_us: u64,
    /// The size limit of a batch, both before and after compression.
    pub max_batch_bytes: usize,
    pub compression: Compression,
}

/// Returns an upper bound on the bytes that `record` takes in an uncompressed batch.
pub fn cost_of(record: &Record) -> usize {
    let header = |(name, content): &(String, Bytes)| name.len() + content.len() + 10;
    let body = record.key.iter().chain(&record.value).map(Bytes::len);
    body.chain(record.headers.iter().map(header)).sum::<usize>() + RECORD_OVERHEAD
}

/// A batch as the accumulator hands it out, ready to be encoded and sent.
#[derive(Debug)]
pub struct ClosedBatch<T> {
    /// The batch's number. Each accumulator counts from 0.
    pub order: u64,
    /// Holds the records.
    pub builder: BatchBuilder,
    /// The receiver of each record's outcome, in record order.
    pub waiters: Vec<T>,
    /// The sum of [`cost_of`] over the records, in bytes.
    pub cost: usize,
    /// The batch fails at this time unless it is acknowledged.
    pub deadline: Tick,
}

/// Where [`Accumulator::push`] put a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pushed {
    /// Into the batch that was already open.
    Joined,
    /// Into a new batch that lingers until `due`. `closed` is true if the push closed the previous
    /// batch, which is now ready to send.
    Opened { due: Tick, closed: bool },
}

/// The accepted and not yet sent records of one range. `T` receives a record's outcome.
#[derive(Debug)]
pub struct Accumulator<T> {
    settings: BatchSettings,
    /// The topic's limit for one record. A router refuses the whole batch of a larger one.
    pub max_record_bytes: usize,
    /// Whether a router has announced its batch size limit. Until then `INITIAL_BATCH_BYTES`
    /// applies.
    router_limit_known: bool,
    /// The size at which the client's quota closes a batch. A single record may exceed it.
    quota_batch_bytes: usize,
    /// The batches, oldest first. Only the last one can be open.
    batches: VecDeque<ClosedBatch<T>>,
    /// When the last batch got its first record. `None` if no batch is open.
    open_since: Option<Tick>,
    /// The number that the next new batch gets.
    next_order: u64,
}

impl<T> Accumulator<T> {
    pub fn new(settings: BatchSettings) -> Self {
        Accumulator {
            settings,
            max_record_bytes: MAX_RECORD_BYTES,
            router_limit_known: false,
            quota_batch_bytes: usize::MAX,
            batches: VecDeque::new(),
            open_since: None,
            next_order: 0,
        }
    }

    /// Adds a record; a missing timestamp becomes 0. Fails if the record alone exceeds a limit. It
    /// then drops `waiter` and still closes the open batch.
    pub fn push(&mut self, now: Tick, record: &Record, waiter: T) -> Result<Pushed, BatchError> {
        let settings = self.settings;
        let cost = cost_of(record);
        let key = record.key.as_deref();
        let value = record.value.as_deref();
        let time = record.timestamp_ms.unwrap_or_default();
        let spread_us = (settings.deadline_us / SPREAD_DIVISOR).max(settings.linger_us);
        if self.open_since.is_some_and(|at| now.since(at) <= spread_us)
            && self.has_room_for(cost)
            && let Some(open) = self.batches.back_mut()
            && open.builder.push(time, key, value, &record.headers).is_ok()
        {
            open.cost += cost;
            open.waiters.push(waiter);
            return Ok(Pushed::Joined);
        }
        let closed = self.open_since.take().is_some();
        let mut builder = BatchBuilder::new(settings.compression, None).limits(BatchLimits {
            max_batch_bytes: settings.max_batch_bytes,
            max_record_bytes: self.max_record_bytes,
            ..BatchLimits::default()
        });
        builder.push(time, key, value, &record.headers)?;
        self.batches.push_back(ClosedBatch {
            order: self.next_order,
            builder,
            waiters: vec![waiter],
            cost,
            deadline: now.after_us(settings.deadline_us),
        });
        self.next_order += 1;
        self.open_since = Some(now);
        let due = now.after_us(settings.linger_us);
        Ok(Pushed::Opened { due, closed })
    }

    /// Whether a batch is open and has room for a record of `cost` bytes. Ignores the batch's age.
    pub fn has_room_for(&self, cost: usize) -> bool {
        let max = self.settings.max_batch_bytes;
        let mut max = match self.settings.compression {
            Compression::None => max,
            // Incompressible data grows by a header for each block and by the LZ4 frame.
            Compression::Lz4 => max.saturating_sub(max / 1024 + 256),
        };
        max = max.min(self.quota_batch_bytes);
        if !self.router_limit_known {
            max = max.min(INITIAL_BATCH_BYTES);
        }
        let open = self.open_since.and(self.batches.back());
        open.is_some_and(|open| open.builder.approx_bytes() + cost <= max)
    }

    /// Removes the oldest batch if it is closed or its linger time has ended.
    pub fn take(&mut self, now: Tick) -> Option<ClosedBatch<T>> {
        let has_lingered = |since: Tick| since.after_us(self.settings.linger_us) <= now;
        self.pop_if(self.batches.len() > 1 || self.open_since.is_none_or(has_lingered))
    }

    /// Returns until when the oldest batch should stay to gather records, while `unanswered`
    /// batches are under way. `None` if it is closed, or if only its linger time holds it back.
    pub fn gathers_until(&self, now: Tick, unanswered: usize) -> Option<Tick> {
        let until = self.open_since?.after_us(GATHER_US);
        (self.batches.len() == 1 && unanswered >= EAGER_BATCHES && now < until).then_some(until)
    }

    /// Removes the oldest batch, even an open one, if its deadline has passed.
    pub fn take_expired(&mut self, now: Tick) -> Option<ClosedBatch<T>> {
        self.pop_if(self.next_deadline()? <= now)
    }

    fn pop_if(&mut self, ready: bool) -> Option<ClosedBatch<T>> {
        let batch = ready.then(|| self.batches.pop_front())?;
        self.open_since.take_if(|_| self.batches.is_empty());
        batch
    }

    /// Closes the open batch. All records pushed so far are in batches below the returned number.
    pub fn flush(&mut self) -> u64 {
        self.open_since = None;
        self.next_order
    }

    /// Returns when the oldest batch expires, or `None` without batches. Ignores the linger time.
    pub fn next_deadline(&self) -> Option<Tick> {
        self.batches.front().map(|batch| batch.deadline)
    }

    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// Returns the number of the oldest batch, or of the next new batch if there is none.
    pub fn first_order(&self) -> u64 {
        self.next_order - self.batches.len() as u64
    }

    /// Fits the size of further batches to the client's quota. `None` means that it has none.
    pub fn set_quota(&mut self, bytes_per_s: Option<u64>) {
        let bytes = (bytes_per_s.unwrap_or(u64::MAX) / QUOTA_DIVISOR).max(MIN_QUOTA_BATCH_BYTES);
        self.quota_batch_bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
    }

    /// Postpones the deadline of every batch by the time that the range has waited for its quota.
    pub fn postpone(&mut self, waited_us: u64) {
        for batch in &mut self.batches {
            batch.deadline = batch.deadline.after_us(waited_us);
        }
    }

    /// Applies the size limit that a router announced, and ends the cap of `INITIAL_BATCH_BYTES`.
    /// Never raises the configured limit, or one that was announced earlier.
    pub fn limit_batch_bytes(&mut self, max_batch_bytes: usize) {
        self.router_limit_known = true;
        self.settings.max_batch_bytes = self.settings.max_batch_bytes.min(max_batch_bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const MS: u64 = 1_000;

    fn settings(linger_ms: u64) -> BatchSettings {
        BatchSettings {
            linger_us: linger_ms * MS,
            deadline_us: 16_000 * MS,
            max_batch_bytes: 1_000,
            compression: Compression::None,
        }
    }

    fn value(bytes: &[u8]) -> Record {
        Record::new(bytes.to_vec())
    }

    fn opened(due: Tick, closed: bool) -> Pushed {
        Pushed::Opened { due, closed }
    }

    fn at(ms: u64) -> Tick {
        Tick(ms * MS)
    }

    #[test]
    fn a_quota_closes_batches_early_but_neither_refuses_nor_expires_a_record() {
        let mut acc = Accumulator::new(BatchSettings {
            max_batch_bytes: 1 << 20,
            ..settings(0)
        });
        acc.set_quota(Some(1 << 20));
        acc.push(at(0), &value(&[0; 20_000]), 'a').unwrap();
        assert!(!acc.has_room_for(1));
        acc.set_quota(None);
        assert!(acc.has_room_for(1));
        acc.postpone(500 * MS);
        assert_eq!(acc.next_deadline(), Some(at(16_500)));
    }

    #[test]
    fn a_batch_is_ready_when_its_linger_time_ends() {
        let mut acc = Accumulator::new(settings(5));
        let pushed = acc.push(at(1), &value(b"a"), 'a').unwrap();
        assert_eq!(pushed, opened(at(6), false));
        assert_eq!(acc.push(at(3), &value(b"b"), 'b').unwrap(), Pushed::Joined);
        assert!(acc.take(at(5)).is_none());
        let batch = acc.take(at(6)).unwrap();
        assert_eq!(
            (batch.order, batch.waiters, batch.deadline),
            (0, vec!['a', 'b'], at(16_001))
        );
        assert!(acc.is_empty());
    }

    #[test]
    fn behind_two_unanswered_batches_an_open_one_gathers_for_a_while() {
        let mut acc = Accumulator::new(settings(0));
        acc.push(at(1), &value(b"a"), 'a').unwrap();
        assert_eq!(acc.gathers_until(at(2), 1), None);
        assert_eq!(acc.gathers_until(at(2), 2), Some(at(6)));
        assert_eq!(acc.gathers_until(at(6), 2), None);
        acc.push(at(2), &value(&[0; 900]), 'b').unwrap();
        acc.push(at(2), &value(&[0; 900]), 'c').unwrap();
        assert_eq!(acc.gathers_until(at(2), 2), None, "a full batch waits");
    }

    #[test]
    fn without_linger_queued_records_still_share_a_batch() {
        let mut acc = Accumulator::new(settings(0));
        acc.push(at(1), &value(b"a"), 'a').unwrap();
        acc.push(at(1), &value(b"b"), 'b').unwrap();
        assert_eq!(acc.take(at(1)).unwrap().waiters, ['a', 'b']);
    }

    #[test]
    fn a_record_that_does_not_fit_closes_the_batch_before_it() {
        let mut acc = Accumulator::new(settings(5));
        acc.push(at(0), &value(&[0; 600]), 'a').unwrap();
        let pushed = acc.push(at(1), &value(&[0; 600]), 'b').unwrap();
        assert_eq!(pushed, opened(at(6), true));
        assert_eq!(acc.take(at(1)).unwrap().waiters, ['a']);
        assert!(acc.take(at(1)).is_none());
        // An oversized record is refused and does not affect the others.
        let error = acc.push(at(2), &value(&[0; 2_000]), 'c').unwrap_err();
        assert!(matches!(error, BatchError::TooLarge { .. }), "{error}");
        assert_eq!(acc.take(at(2)).unwrap().waiters, ['b']);
        assert!(acc.is_empty());
    }

    #[test]
    fn records_far_apart_do_not_share_a_deadline() {
        let mut acc = Accumulator::new(settings(0));
        acc.push(at(0), &value(b"a"), 'a').unwrap();
        let pushed = acc.push(at(1_001), &value(b"b"), 'b').unwrap();
        assert_eq!(pushed, opened(at(1_001), true));
        assert!(acc.take_expired(at(15_999)).is_none());
        assert_eq!(acc.take_expired(at(16_000)).unwrap().waiters, ['a']);
        assert_eq!(acc.next_deadline(), Some(at(17_001)));
        assert_eq!(acc.take_expired(at(17_001)).unwrap().waiters, ['b']);
    }

    #[test]
    fn flush_closes_the_open_batch() {
        let mut acc = Accumulator::new(settings(1_000));
        acc.push(at(0), &value(b"a"), 'a').unwrap();
        assert_eq!(acc.flush(), 1);
        assert_eq!(acc.first_order(), 0);
        assert_eq!(acc.take(at(0)).unwrap().order, 0);
        assert_eq!((acc.first_order(), acc.flush()), (1, 1));
    }

    /// Bytes that do not compress.
    fn noise(len: usize) -> Vec<u8> {
        let mut random = seamlog_wire::mix::SplitMix64(1);
        (0..len).map(|_| random.next_u64() as u8).collect()
    }

    /// Regression: LZ4 made a full batch slightly larger, and a router with the same limit refused
    /// it.
    #[test]
    fn incompressible_batches_stay_within_the_limit() {
        let max_batch_bytes = seamlog_wire::batch::MAX_BATCH_BYTES;
        let mut acc = Accumulator::new(BatchSettings {
            max_batch_bytes,
            compression: Compression::Lz4,
            ..settings(5)
        });
        acc.limit_batch_bytes(max_batch_bytes);
        let noise = noise(1_000_000);
        for _ in 0..8 {
            acc.push(at(0), &value(&noise), ()).unwrap();
        }
        // Fills the batch to the byte.
        let left = max_batch_bytes - acc.batches[0].builder.approx_bytes() - RECORD_OVERHEAD;
        acc.push(at(0), &value(&noise[..left]), ()).unwrap();
        acc.flush();
        let mut records = 0;
        while let Some(batch) = acc.take(at(0)) {
            records += batch.waiters.len();
            assert!(batch.builder.build().unwrap().len() <= max_batch_bytes);
        }
        assert_eq!(records, 9);
    }

    #[test]
    fn batches_are_small_until_a_router_announces_its_limit() {
        let mut acc = Accumulator::new(BatchSettings {
            max_batch_bytes: 1 << 20,
            ..settings(5)
        });
        let record = [0; 10_000];
        let mut batches = |limit: Option<usize>| {
            limit.into_iter().for_each(|max| acc.limit_batch_bytes(max));
            for _ in 0..60 {
                acc.push(at(0), &value(&record), ()).unwrap();
            }
            acc.flush();
            let sizes = std::iter::from_fn(|| acc.take(at(0)))
                .map(|batch| batch.builder.build().unwrap().len());
            sizes.collect::<Vec<_>>()
        };
        let sizes = batches(None);
        assert!(sizes.len() > 1 && sizes.iter().all(|bytes| *bytes <= INITIAL_BATCH_BYTES));
        assert_eq!(batches(Some(8 << 20)).len(), 1);
        let sizes = batches(Some(50_000));
        assert!(sizes.len() > 10 && sizes.iter().all(|bytes| *bytes <= 50_000));
    }

    proptest! {
        /// Also checks that no batch exceeds the size limit or waits longer than the linger time.
        #[test]
        fn every_record_is_in_one_batch_in_order(
            steps in prop::collection::vec((0usize..900, 0u64..4), 1..200),
            lz4: bool,
            linger_ms in 0u64..4,
        ) {
            let compression = if lz4 { Compression::Lz4 } else { Compression::None };
            let mut acc = Accumulator::new(BatchSettings { compression, ..settings(linger_ms) });
            let mut now = 0;
            let mut seen = Vec::new();
            let mut orders = Vec::new();
            let mut check = |batch: ClosedBatch<(usize, u64)>, now: u64| {
                let first = batch.waiters[0].1;
                prop_assert!(now - first <= linger_ms, "waited {} ms of {linger_ms}", now - first);
                orders.push(batch.order);
                seen.extend(batch.waiters.iter().map(|(index, _)| *index));
                let bytes = batch.builder.build().expect("within the limits");
                prop_assert!(bytes.len() <= 1_000, "{}", bytes.len());
                Ok(())
            };
            for (index, (size, pause)) in steps.iter().enumerate() {
                for _ in 0..*pause {
                    now += 1;
                    while let Some(batch) = acc.take(at(now)) {
                        check(batch, now)?;
                    }
                }
                acc.push(at(now), &value(&noise(*size)), (index, now)).unwrap();
                while let Some(batch) = acc.take(at(now)) {
                    check(batch, now)?;
                }
            }
            acc.flush();
            while let Some(batch) = acc.take(at(now)) {
                check(batch, now)?;
            }
            prop_assert_eq!(seen, (0..steps.len()).collect::<Vec<_>>());
            prop_assert!(orders.iter().copied().eq(0..orders.len() as u64));
        }
    }
}
