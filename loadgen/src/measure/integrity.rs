//! Compares the acked records with the delivered ones, for `loadgen roll` and other experiments. A
//! run that lost, duplicated or reordered a record fails, whatever its latencies are.

use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};

/// A record as acked, or as delivered. `hash` covers the whole payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeenRecord {
    pub offset: u64,
    /// The producer's number, and the record's sequence within that producer.
    pub id: (u32, u64),
    pub hash: u32,
}

/// Counts from comparing acks with deliveries. In a correct run all but the first two are 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Integrity {
    pub records_acked: u64,
    /// All deliveries, repeated and corrupt ones included.
    pub records_read: u64,
    /// Acked, but not delivered at the acked offset with the acked content.
    pub lost: u64,
    /// Delivered more than once: an offset again, or the same record at another offset.
    pub duplicated: u64,
    /// Delivered after a higher offset, or placed in the log after a later record of its producer.
    pub out_of_order: u64,
    /// Offsets between the first and the last delivered that never came.
    pub gaps: u64,
    /// Delivered, but with a wrong checksum or not in loadgen's format.
    pub corrupt: u64,
}

impl Integrity {
    /// Returns whether no record was lost, duplicated, reordered, skipped or corrupt.
    pub fn is_clean(&self) -> bool {
        self.lost + self.duplicated + self.out_of_order + self.gaps + self.corrupt == 0
    }

    /// Combines each count with the same count of `other`, for example to add or subtract them.
    #[must_use]
    pub fn combine(self, other: Integrity, op: fn(u64, u64) -> u64) -> Integrity {
        Integrity {
            records_acked: op(self.records_acked, other.records_acked),
            records_read: op(self.records_read, other.records_read),
            lost: op(self.lost, other.lost),
            duplicated: op(self.duplicated, other.duplicated),
            out_of_order: op(self.out_of_order, other.out_of_order),
            gaps: op(self.gaps, other.gaps),
            corrupt: op(self.corrupt, other.corrupt),
        }
    }
}

/// Compares the records that one consumer got, in order of delivery, with the acked records.
/// Deliveries that did not decode are not in `delivered`; their offsets are in `corrupt_offsets`.
pub fn compare(
    acked: &[SeenRecord],
    delivered: &[SeenRecord],
    corrupt_offsets: &[u64],
) -> Integrity {
    let mut found = Integrity {
        records_acked: acked.len() as u64,
        records_read: (delivered.len() + corrupt_offsets.len()) as u64,
        corrupt: corrupt_offsets.len() as u64,
        ..Integrity::default()
    };
    let mut by_offset: HashMap<u64, SeenRecord> = HashMap::with_capacity(delivered.len());
    let mut ids = HashSet::with_capacity(delivered.len());
    let mut highest: Option<u64> = None;
    for record in delivered {
        let again = by_offset.insert(record.offset, *record).is_some();
        // A repeated record counts once, whether it came at the same offset or at another.
        if !ids.insert(record.id) || again {
            found.duplicated += 1;
        } else if highest.is_some_and(|h| record.offset < h) {
            found.out_of_order += 1;
        }
        highest = highest.max(Some(record.offset));
    }
    found.out_of_order += misplaced(&by_offset);
    found.gaps = missing(&by_offset, corrupt_offsets);
    let lost = acked.iter().filter(|a| by_offset.get(&a.offset) != Some(a));
    found.lost = lost.count() as u64;
    found
}

/// Counts the records whose offset is above that of a later record of the same producer.
fn misplaced(by_offset: &HashMap<u64, SeenRecord>) -> u64 {
    let mut log: Vec<&SeenRecord> = by_offset.values().collect();
    log.sort_unstable_by_key(|r| r.offset);
    let mut last: HashMap<u32, u64> = HashMap::new();
    let mut misplaced = 0;
    for record in log {
        let (producer, seq) = record.id;
        let latest = last.entry(producer).or_insert(seq);
        misplaced += u64::from(seq < *latest);
        *latest = seq.max(*latest);
    }
    misplaced
}

/// Counts the undelivered offsets between the lowest and the highest delivered offset.
fn missing(by_offset: &HashMap<u64, SeenRecord>, corrupt_offsets: &[u64]) -> u64 {
    let offsets: HashSet<u64> = by_offset.keys().chain(corrupt_offsets).copied().collect();
    let (Some(first), Some(last)) = (offsets.iter().min(), offsets.iter().max()) else {
        return 0;
    };
    last - first + 1 - offsets.len() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn log(n: u64) -> Vec<SeenRecord> {
        (0..n)
            .map(|i| SeenRecord {
                offset: i,
                id: ((i % 2) as u32, i / 2),
                hash: i as u32 * 7,
            })
            .collect()
    }

    #[test]
    fn a_correct_run_is_clean() {
        let found = compare(&log(100), &log(100), &[]);
        assert!(found.is_clean(), "{found:?}");
        assert_eq!((found.records_acked, found.records_read), (100, 100));
    }

    #[test]
    fn unacked_records_may_be_there() {
        // The append at offset 40 failed indeterminately: it was written, but never acked.
        let acked: Vec<SeenRecord> = log(100).into_iter().filter(|r| r.offset != 40).collect();
        assert!(compare(&acked, &log(100), &[]).is_clean());
    }

    #[test]
    fn a_record_that_never_came_is_lost_and_leaves_a_gap() {
        let mut delivered = log(100);
        delivered.remove(40);
        let found = compare(&log(100), &delivered, &[]);
        assert_eq!(
            found,
            Integrity {
                records_acked: 100,
                records_read: 99,
                lost: 1,
                gaps: 1,
                ..Integrity::default()
            }
        );
    }

    #[test]
    fn a_cut_tail_is_lost_without_a_gap() {
        let found = compare(&log(100), &log(90), &[]);
        assert_eq!((found.lost, found.gaps), (10, 0));
    }

    #[test]
    fn another_content_at_the_acked_offset_is_lost() {
        let mut delivered = log(100);
        delivered[40].hash += 1;
        assert_eq!(compare(&log(100), &delivered, &[]).lost, 1);
    }

    #[test]
    fn an_offset_delivered_twice() {
        let mut delivered = log(100);
        delivered.insert(41, delivered[40]);
        let found = compare(&log(100), &delivered, &[]);
        assert_eq!(
            (found.duplicated, found.out_of_order, found.lost),
            (1, 0, 0)
        );
    }

    #[test]
    fn a_record_written_twice() {
        let mut delivered = log(100);
        delivered.push(SeenRecord {
            offset: 100,
            ..delivered[99]
        });
        assert_eq!(compare(&log(100), &delivered, &[]).duplicated, 1);
    }

    #[test]
    fn swapped_in_delivery() {
        let mut delivered = log(100);
        delivered.swap(40, 41);
        let found = compare(&log(100), &delivered, &[]);
        assert_eq!((found.out_of_order, found.gaps, found.lost), (1, 0, 0));
    }

    #[test]
    fn swapped_in_the_log() {
        let mut written = log(100);
        let (a, b) = (written[40].id, written[42].id);
        (written[40].id, written[42].id) = (b, a);
        let found = compare(&written, &written, &[]);
        assert_eq!(
            (found.out_of_order, found.lost),
            (1, 0),
            "acked and delivered agree, the order is wrong"
        );
    }

    #[test]
    fn corrupt_content_is_neither_a_gap_nor_delivered() {
        let mut delivered = log(100);
        delivered.remove(40);
        let found = compare(&log(100), &delivered, &[40]);
        assert_eq!((found.corrupt, found.lost, found.gaps), (1, 1, 0));
        assert!(!found.is_clean());
    }
}
