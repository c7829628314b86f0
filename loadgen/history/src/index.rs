//! Lookup tables over a history, shared by all checks. "The log" is what the final read returned.

use crate::history::{Append, Delivery, FOREIGN, History, OffsetQuery, RecordId};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Stands in `Index::offsets` for a record that is not in the log.
const NOWHERE: u64 = u64::MAX;

/// An acked append. The derived order is by the time of the ack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acked {
    pub return_us: u64,
    pub offset: u64,
    pub op: RecordId,
}

pub struct Index<'a> {
    pub history: &'a History,
    /// The final read, sorted by offset. Of several records at one offset only the first is kept.
    pub log: Cow<'a, [Delivery]>,
    /// The offset at which the final read began: the log start.
    pub start: u64,
    /// The offset after the last record of the final read; `start` if it was empty.
    pub end: u64,
    /// The appends of each producer, by producer number.
    appends: BTreeMap<u32, &'a [Append]>,
    /// Parallel to `appends`: the lowest offset at which the log has each record, or [`NOWHERE`].
    offsets: BTreeMap<u32, Vec<u64>>,
    /// Sorted by `return_us`.
    pub acks: Vec<Acked>,
    /// Sorted by `invoke_us`.
    pub queries: Vec<&'a OffsetQuery>,
}

impl<'a> Index<'a> {
    pub fn new(history: &'a History) -> Self {
        let producers = || history.sessions.iter().map(|s| (s.client, &s.appends[..]));
        let acks = history.appends().filter_map(|(op, append)| {
            Some(Acked {
                return_us: append.return_us,
                offset: append.acked()?,
                op,
            })
        });
        let offsets = producers().map(|(client, appends)| (client, vec![NOWHERE; appends.len()]));
        let mut index = Index {
            history,
            log: by_offset(&history.final_read.deliveries),
            start: history.final_read.from,
            end: history.final_read.end(),
            appends: producers().collect(),
            offsets: offsets.collect(),
            acks: acks.collect(),
            queries: history.queries.iter().collect(),
        };
        index.acks.sort_unstable();
        index.queries.sort_by_key(|query| query.invoke_us);
        for delivery in index.log.iter() {
            if let Some(at) = index.position(delivery.op())
                && let Some(offsets) = index.offsets.get_mut(&delivery.client)
            {
                offsets[at] = offsets[at].min(delivery.offset);
            }
        }
        index
    }

    /// Returns the record that the log has at `offset`.
    pub fn record_at(&self, offset: u64) -> Option<&Delivery> {
        search(&self.log, offset, |delivery| delivery.offset).map(|at| &self.log[at])
    }

    /// Returns whether the log has the record `op` with the content `hash` at `offset`.
    pub fn contains(&self, offset: u64, op: RecordId, hash: u32) -> bool {
        self.record_at(offset).map(|d| (d.op(), d.hash)) == Some((op, hash))
    }

    /// Returns the record's index among the appends of its producer.
    fn position(&self, op: RecordId) -> Option<usize> {
        let appends = self.appends.get(&op.client)?;
        search(appends, op.sequence, |append| append.sequence).filter(|_| op.client != FOREIGN)
    }

    /// Returns the append that sent the record, or `None` if nobody sent it.
    pub fn sent(&self, op: RecordId) -> Option<&'a Append> {
        self.position(op).map(|at| &self.appends[&op.client][at])
    }

    /// Returns the record's lowest offset in the log; `None` if it is absent or was never sent.
    pub fn offset_of(&self, op: RecordId) -> Option<u64> {
        let offset = self.position(op).map(|at| self.offsets[&op.client][at]);
        offset.filter(|offset| *offset != NOWHERE)
    }
}

/// Returns a function that gives, for a time, the event with the highest `value` strictly before
/// that time: the first of equals, and `None` if there is none yet. `events` must be sorted by
/// `time_us`, and the times passed to the function must not decrease.
pub fn running_max<'a, E: 'a>(
    events: impl IntoIterator<Item = &'a E>,
    time_us: fn(&E) -> u64,
    value: fn(&E) -> u64,
) -> impl FnMut(u64) -> Option<&'a E> {
    let mut events = events.into_iter().peekable();
    let mut highest: Option<&E> = None;
    move |before_us| {
        while let Some(event) = events.next_if(|event| time_us(event) < before_us) {
            highest = highest.filter(|h| value(h) >= value(event)).or(Some(event));
        }
        highest
    }
}

/// A binary search that takes constant time if the keys have no holes, which is the usual case.
fn search<T>(sorted: &[T], wanted: u64, key: impl Fn(&T) -> u64) -> Option<usize> {
    let guess = wanted.checked_sub(key(sorted.first()?))? as usize;
    if sorted.get(guess).is_some_and(|item| key(item) == wanted) {
        return Some(guess);
    }
    sorted.binary_search_by_key(&wanted, key).ok()
}

/// Sorts the deliveries by offset and drops repeats. Copies them only if they are out of order.
fn by_offset(read: &[Delivery]) -> Cow<'_, [Delivery]> {
    if read.is_sorted_by(|a, b| a.offset < b.offset) {
        return Cow::Borrowed(read);
    }
    let mut log = read.to_vec();
    log.sort_by_key(|delivery| delivery.offset);
    log.dedup_by_key(|delivery| delivery.offset);
    Cow::Owned(log)
}
