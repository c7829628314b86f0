//! Keeps the latest acks of one range, because loadgen learns of a roll only after it has happened.

use std::collections::VecDeque;

/// Acks that arrive within this time share an entry.
const ENTRY_US: u64 = 1_000;

#[derive(Clone, Copy)]
struct Entry {
    lowest_offset: u64,
    highest_offset: u64,
    /// The earliest due time of the records.
    due_us: u64,
    /// The time of the first ack.
    done_us: u64,
    longest_us: u64,
}

/// What the load saw of a roll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Encounter {
    /// The time of the new segment's first ack.
    pub at_us: u64,
    /// The longest time from due to ack among the records that met the roll.
    pub longest_us: u64,
}

/// The acks in the order of their arrival.
#[derive(Default)]
pub struct RecentAcks {
    entries: VecDeque<Entry>,
    has_forgotten: bool,
}

impl RecentAcks {
    /// Adds an ack, and forgets the oldest beyond `capacity` entries.
    pub fn add(&mut self, offset: u64, due_us: u64, done_us: u64, capacity: usize) {
        let longest_us = done_us.saturating_sub(due_us);
        if let Some(last) = self.entries.back_mut()
            && done_us < last.done_us + ENTRY_US
        {
            last.lowest_offset = last.lowest_offset.min(offset);
            last.highest_offset = last.highest_offset.max(offset);
            last.due_us = last.due_us.min(due_us);
            last.longest_us = last.longest_us.max(longest_us);
            return;
        }
        if self.entries.len() >= capacity {
            self.entries.pop_front();
            self.has_forgotten = true;
        }
        self.entries.push_back(Entry {
            lowest_offset: offset,
            highest_offset: offset,
            due_us,
            done_us,
            longest_us,
        });
    }

    /// Looks up the roll whose new segment starts at the offset `boundary`. A record has *met* it
    /// if it waited together with the last record before the boundary, or with the first behind it.
    /// Returns `None` if the new segment has no ack yet, or the acks at the roll are forgotten.
    pub fn around(&self, boundary: u64) -> Option<Encounter> {
        let newest_first = || self.entries.iter().rev();
        let from_us = match newest_first().find(|it| it.lowest_offset < boundary) {
            Some(last_old) => last_old.due_us,
            None if self.has_forgotten => return None,
            None => 0,
        };
        let since = || newest_first().take_while(|it| it.done_us >= from_us);
        let first_new = since().filter(|it| it.highest_offset >= boundary).last()?;
        let at_us = first_new.done_us;
        let met = since().filter(|it| it.due_us <= at_us);
        let longest_us = met.map(|it| it.longest_us).max()?;
        Some(Encounter { at_us, longest_us })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A record is due every 10 ms, and takes 2 ms. Nothing is acked from 500 to 700 ms, and
    /// the record at offset 90 takes 9 ms.
    fn acks(capacity: usize) -> RecentAcks {
        let mut acks = RecentAcks::default();
        for offset in 0..100 {
            let due_ms = offset * 10;
            let done_ms = match offset {
                50..70 => 700 + (offset - 50) / 2,
                70 => 710,
                90 => due_ms + 9,
                _ => due_ms + 2,
            };
            acks.add(offset, due_ms * 1_000, done_ms * 1_000, capacity);
        }
        acks
    }

    #[test]
    fn a_roll_gets_the_longest_wait_of_the_records_that_met_it() {
        let found = |boundary| {
            let encounter = acks(100).around(boundary);
            encounter.map(|it| (it.at_us / 1_000, it.longest_us / 1_000))
        };
        assert_eq!(found(50), Some((700, 200)), "the new segment was late");
        assert_eq!(found(60), Some((705, 200)), "a recovery kept ten records");
        assert_eq!(found(30), Some((302, 2)), "the stall came later");
        assert_eq!(found(80), Some((802, 2)), "the stall was over");
        assert_eq!(found(100), None);
    }

    #[test]
    fn forgotten_acks_give_no_figure() {
        let acks = acks(20);
        assert_eq!(acks.entries.len(), 20);
        assert_eq!(acks.around(50), None);
        assert!(acks.around(90).is_some_and(|it| it.longest_us == 9_000));
    }
}
