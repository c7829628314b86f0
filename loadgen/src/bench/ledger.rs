//! Checks every record of one topic, in memory that does not grow with the records.
//!
//! For each range, the acks and each reader's deliveries get a count and a checksum over offsets
//! and contents. They must be equal at the end. A delivery must also follow its predecessor, in the
//! range and among the records of its producer.

use crate::measure::integrity::Integrity;
use crate::record::{RecordError, RecordHeader};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// A reader remembers this many skipped offsets, to tell a late delivery from a repeated one.
const SKIPPED_MAX: usize = 64;

/// One record as a reader got it.
#[derive(Clone, Copy)]
pub struct Delivery {
    pub range: u32,
    pub offset: u64,
    /// The fencing token under which a group's member holds the range. Other readers have `None`.
    pub term: Option<u64>,
    pub record: Result<RecordHeader, RecordError>,
}

/// A set of records. The order of its additions does not matter.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Tally {
    count: u64,
    checksum: u64,
}

impl Tally {
    fn add(&mut self, offset: u64, hash: u32) {
        // The mixing keeps two records that trade offsets from cancelling out in the sum.
        let mix = |bits: u64| (bits ^ (bits >> 29)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        self.count += 1;
        let term = mix(mix(mix(offset) ^ u64::from(hash)));
        self.checksum = self.checksum.wrapping_add(term);
    }
}

/// What one consumer or group has read of one range.
#[derive(Clone, Default)]
struct Cursor {
    /// The offset after the highest one delivered.
    next: u64,
    /// The term of the latest delivery, and the offset after the highest one in that term.
    term: (Option<u64>, u64),
    skipped: BTreeSet<u64>,
    read: Tally,
    /// The highest sequence of each producer.
    sequences: BTreeMap<u32, u64>,
    /// The records that lie behind the same or a later record of their producer.
    misplaced: u64,
}

#[derive(Clone)]
struct RangeLedger {
    acked: Tally,
    /// The offset after the highest one acked.
    end: u64,
    cursors: Vec<Cursor>,
}

/// The acks and deliveries of one topic.
pub struct Ledger {
    ranges: Vec<RangeLedger>,
    readers: usize,
    /// The numbers of this run's producers.
    producers: Range<u32>,
    /// Whether others may write to the topic. Their records and transaction markers are no faults.
    is_shared: bool,
    found: Integrity,
    /// The records that a group got again after a range had moved, as its contract allows.
    pub redelivered: u64,
}

impl Ledger {
    pub fn new(readers: usize, producers: Range<u32>, is_shared: bool) -> Self {
        Ledger {
            ranges: Vec::new(),
            readers,
            producers,
            is_shared,
            found: Integrity::default(),
            redelivered: 0,
        }
    }

    /// Makes room for the range `index`. An existing topic may gain ranges during the run.
    fn reach(&mut self, index: u32) -> usize {
        while self.ranges.len() <= index as usize {
            self.ranges.push(RangeLedger {
                acked: Tally::default(),
                end: 0,
                cursors: vec![Cursor::default(); self.readers],
            });
        }
        index as usize
    }

    pub fn on_ack(&mut self, range: u32, offset: u64, hash: u32) {
        let index = self.reach(range);
        let range = &mut self.ranges[index];
        range.acked.add(offset, hash);
        range.end = range.end.max(offset + 1);
        self.found.records_acked += 1;
    }

    /// Returns the record if it belongs to this run, and `reader` has not had its offset before.
    pub fn on_delivery(
        &mut self,
        reader: usize,
        delivery: Delivery,
    ) -> Result<Option<RecordHeader>, RecordError> {
        let Delivery { offset, term, .. } = delivery;
        let index = self.reach(delivery.range);
        let cursor = &mut self.ranges[index].cursors[reader];
        let is_new_in_term = term != cursor.term.0 || offset >= cursor.term.1;
        if is_new_in_term {
            cursor.term = (term, offset + 1);
        }
        let is_late = offset < cursor.next;
        if !is_late {
            if !self.is_shared {
                self.found.gaps += offset - cursor.next;
                let room = SKIPPED_MAX - cursor.skipped.len();
                cursor.skipped.extend((cursor.next..offset).take(room));
            }
            cursor.next = offset + 1;
        } else if cursor.skipped.remove(&offset) {
            self.found.gaps -= 1;
            self.found.out_of_order += 1;
        } else if is_new_in_term {
            self.redelivered += 1;
            return Ok(None);
        } else {
            self.found.records_read += 1;
            self.found.duplicated += 1;
            return Ok(None);
        }

        let is_ours = |record: &RecordHeader| self.producers.contains(&record.producer);
        let ours = |record| Some(record).filter(is_ours).ok_or(RecordError::Foreign);
        let record = match delivery.record.and_then(ours) {
            Err(RecordError::Foreign) if self.is_shared => return Ok(None),
            record => record,
        };
        self.found.records_read += 1;
        let record = record.inspect_err(|_| self.found.corrupt += 1)?;
        cursor.read.add(offset, record.hash);
        let highest = cursor.sequences.get(&record.producer);
        if highest.is_none_or(|highest| record.seq > *highest) {
            cursor.sequences.insert(record.producer, record.seq);
        } else if !is_late {
            cursor.misplaced += 1;
        }
        Ok(Some(record))
    }

    fn cursors(&self) -> impl Iterator<Item = (&RangeLedger, &Cursor)> {
        let ranges = self.ranges.iter();
        ranges.flat_map(|range| range.cursors.iter().map(move |cursor| (range, cursor)))
    }

    /// Returns how many offsets the readers must still pass to have every acked record.
    pub fn unread_offsets(&self) -> u64 {
        let behind =
            |(range, cursor): (&RangeLedger, &Cursor)| range.end.saturating_sub(cursor.next);
        self.cursors().map(behind).sum()
    }

    /// Judges the topic after the readers have finished. Each count but `records_acked` is a sum
    /// over the readers. `lost` is a lower bound: a checksum does not tell how many records differ,
    /// and a failed append that is in the log can stand in for a lost one.
    pub fn integrity(&self) -> Integrity {
        let mut found = self.found;
        for (range, cursor) in self.cursors() {
            let surplus = cursor.read.count.saturating_sub(range.acked.count);
            let doubled = surplus.min(cursor.misplaced);
            found.duplicated += doubled;
            found.out_of_order += cursor.misplaced - doubled;
            if surplus == 0 && cursor.read != range.acked {
                found.lost += (range.acked.count - cursor.read.count).max(1);
            }
        }
        found
    }
}
