//! Checks that each consumer receives consecutive offsets (invariant R6), and that all consumers
//! receive the same record at an offset (invariant R7). A consumer may skip only offsets whose
//! deletion, compaction or loss metad has committed. Ranges and consumers are named by their index.

use super::{RecordId, SeenLog};
use seamlog_wire::Offset;
use std::collections::BTreeSet;
use std::ops::Range;

pub struct Readers {
    /// For each range, everything that any consumer has received.
    shown: Vec<SeenLog>,
    /// For each consumer, the offset that it must receive next.
    next: Vec<Expected>,
    /// For each range, the log start that metad has committed.
    starts: Vec<Offset>,
    /// For each range, the first offset of each accepted loss.
    losses: Vec<BTreeSet<Offset>>,
    /// The records that compactions have removed, each with its range.
    removed: BTreeSet<(u32, Offset)>,
    /// The accepted holes in sealed segments, each with its range.
    holes: Vec<(u32, Range<Offset>)>,
}

/// The offset that a consumer must receive next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// The consumer has received nothing yet and may start anywhere.
    Any,
    /// The consumer must start at or before the committed log start.
    Earliest,
    /// Exactly this offset.
    At(Offset),
}

impl Readers {
    pub fn new(ranges: u32, consumers: u8) -> Self {
        Readers {
            shown: vec![SeenLog::default(); ranges as usize],
            next: vec![Expected::Any; usize::from(consumers)],
            starts: vec![Offset(0); ranges as usize],
            removed: BTreeSet::new(),
            holes: Vec::new(),
            losses: vec![BTreeSet::new(); ranges as usize],
        }
    }

    /// Records that the consumer starts again from the log start.
    pub fn restarts(&mut self, consumer: u8) {
        self.next[usize::from(consumer)] = Expected::Earliest;
    }

    /// Records a committed log start. Panics if it moves backwards.
    pub fn log_starts(&mut self, range: u32, start: Offset) {
        let known = &mut self.starts[range as usize];
        assert!(
            *known <= start,
            "R2: the log of range {range} starts at {known}, and now at {start}"
        );
        *known = start;
    }

    pub fn log_start(&self, range: u32) -> Offset {
        self.starts[range as usize]
    }

    /// Panics if a process acts on a log start above the committed one.
    pub fn check_log_start(&self, range: u32, start: Offset) {
        let committed = self.starts[range as usize];
        assert!(
            start <= committed,
            "range {range} is said to start at {start}, before that is committed ({committed})"
        );
    }

    /// Checks and records that the consumer skips offsets that retention has deleted.
    pub fn missed(&mut self, consumer: u8, range: u32, deleted: Range<Offset>) {
        let (from, start) = (deleted.start, deleted.end);
        self.check_log_start(range, start);
        let next = self.next[usize::from(consumer)];
        let due = match next {
            Expected::Any => true,
            Expected::Earliest => from == Offset(0) || self.is_removed(range, Offset(from.0 - 1)),
            Expected::At(due) => (due..=self.first_kept(range, due)).contains(&from),
        };
        assert!(
            due && from < start,
            "R6: consumer {consumer} was due {next:?} and misses {from} to {start}"
        );
        self.next[usize::from(consumer)] = Expected::At(start);
    }

    /// Records that metad has swapped in a compaction that removes the record at `offset`.
    pub fn removed(&mut self, range: u32, offset: Offset) {
        self.removed.insert((range, offset));
    }

    fn is_removed(&self, range: u32, offset: Offset) -> bool {
        self.removed.contains(&(range, offset))
    }

    /// Returns the first offset from `from` on that no compaction has removed.
    pub fn first_kept(&self, range: u32, mut from: Offset) -> Offset {
        while self.is_removed(range, from) {
            from = from.plus(1);
        }
        from
    }

    /// Records a gap entry in the input of a compaction.
    pub fn gap_shown(&mut self, range: u32, gap: Range<Offset>) {
        self.shown[range as usize].add_gap(gap.start, gap.end);
    }

    /// Records that metad has committed an accepted loss of the offsets from `end` on.
    pub fn loss_accepted(&mut self, range: u32, end: Offset) {
        self.losses[range as usize].insert(end);
    }

    /// Records that metad has committed a hole in a sealed segment.
    pub fn hole_accepted(&mut self, range: u32, hole: Range<Offset>) {
        self.holes.push((range, hole));
    }

    /// Checks and records that a consumer skips the offsets `lost` as part of an accepted loss.
    pub fn lost(&mut self, consumer: u8, range: u32, lost: Range<Offset>) {
        let base = lost.start;
        let accepted = self.losses[range as usize].contains(&base)
            || self.holes.contains(&(range, lost.clone()));
        assert!(
            accepted,
            "R6: consumer {consumer} skips {lost:?}, a loss that nobody accepted"
        );
        // The gap may include records that the consumer has already received.
        let from = match self.next[usize::from(consumer)] {
            Expected::At(next) if lost.contains(&next) => next,
            _ => base,
        };
        self.advance(consumer, range, from, lost.end);
        self.shown[range as usize].add_gap(base, lost.end);
    }

    /// Returns whether no deletion, compaction or accepted loss can have taken the record at
    /// `offset`.
    pub fn keeps(&self, range: u32, offset: Offset) -> bool {
        let is_in_hole = self
            .holes
            .iter()
            .any(|(of, hole)| *of == range && hole.contains(&offset));
        !is_in_hole
            && !self.is_removed(range, offset)
            && !self.has_loss(range)
            && self.log_start(range) <= offset
    }

    pub fn has_loss(&self, range: u32) -> bool {
        !self.losses[range as usize].is_empty()
    }

    /// Checks and records that a Kafka fetch skips offsets. It does not tell where their gap began.
    pub fn stepped_over(&mut self, range: u32, skipped: Range<Offset>) {
        let mut holes = self.holes.iter().filter(|it| it.0 == range).map(|it| &it.1);
        let hole = holes.find(|it| it.contains(&skipped.start) && it.end == skipped.end);
        let loss = self.losses[range as usize].range(..=skipped.start).last();
        let Some(&base) = hole.map(|it| &it.start).or(loss) else {
            panic!("fetch: a member skips {skipped:?}, a loss that nobody accepted");
        };
        self.shown[range as usize].add_gap(base, skipped.end);
    }

    fn advance(&mut self, consumer: u8, range: u32, from: Offset, to: Offset) {
        let next = self.next[usize::from(consumer)];
        let due = match next {
            Expected::Any => true,
            Expected::Earliest => from <= self.first_kept(range, self.log_start(range)),
            Expected::At(due) => (due..=self.first_kept(range, due)).contains(&from),
        };
        assert!(
            due,
            "R6: consumer {consumer} was due {next:?} and got {from}"
        );
        self.next[usize::from(consumer)] = Expected::At(to);
    }

    /// Checks and records the delivery of one record.
    pub fn delivered(&mut self, consumer: u8, range: u32, offset: Offset, value: RecordId) {
        self.advance(consumer, range, offset, offset.plus(1));
        self.shown(range, offset, value);
    }

    /// Checks and records that some reader has got `value` at `offset`.
    pub fn shown(&mut self, range: u32, offset: Offset, value: RecordId) {
        let before = self.shown[range as usize].show(offset, value);
        assert_eq!(
            before, value,
            "R7: {offset} of range {range} was shown as {before:?}, now as {value:?}"
        );
    }

    pub fn log(&self, range: u32) -> &SeenLog {
        &self.shown[range as usize]
    }

    /// Panics unless the consumer has read up to the highest offset that any consumer received.
    pub fn check_read_all(&self, consumer: u8, range: u32) {
        let next = match self.next[usize::from(consumer)] {
            Expected::At(next) => next,
            // Retention may have deleted all records.
            Expected::Any | Expected::Earliest => self.log_start(range),
        };
        let shown = self.shown[range as usize].end();
        assert!(
            next >= shown,
            "R7: a full read of range {range} ends at {next}, and others were shown {shown}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(record: u32) -> RecordId {
        RecordId {
            producer: 0,
            record,
        }
    }

    /// One range and two consumers. Consumer 0 has received record 0 at offset 0.
    fn readers() -> Readers {
        let mut readers = Readers::new(1, 2);
        readers.delivered(0, 0, Offset(0), value(0));
        readers
    }

    #[test]
    #[should_panic(expected = "R6")]
    fn a_skipped_offset_is_detected() {
        readers().delivered(0, 0, Offset(2), value(1));
    }

    #[test]
    #[should_panic(expected = "was due At(3) and got 5")]
    fn a_consumer_may_skip_only_the_records_that_a_pass_has_removed() {
        let mut readers = readers();
        readers.removed(0, Offset(1));
        readers.removed(0, Offset(3));
        readers.delivered(0, 0, Offset(2), value(2));
        readers.delivered(0, 0, Offset(5), value(5));
    }

    #[test]
    #[should_panic(expected = "R6")]
    fn a_repeated_offset_is_detected() {
        readers().delivered(0, 0, Offset(0), value(0));
    }

    #[test]
    #[should_panic(expected = "R7")]
    fn a_changed_record_is_detected() {
        readers().delivered(1, 0, Offset(0), value(1));
    }

    #[test]
    #[should_panic(expected = "R7")]
    fn a_record_missing_from_the_final_read_is_detected() {
        let mut readers = readers();
        readers.restarts(1);
        readers.check_read_all(1, 0);
    }

    #[test]
    fn a_consumer_may_skip_an_accepted_loss() {
        let mut readers = readers();
        readers.delivered(0, 0, Offset(1), value(1));
        readers.loss_accepted(0, Offset(1));
        readers.lost(0, 0, Offset(1)..Offset(9));
        readers.delivered(0, 0, Offset(9), value(2));
        readers.check_read_all(0, 0);
    }

    #[test]
    #[should_panic(expected = "nobody accepted")]
    fn a_loss_that_nobody_accepted_is_detected() {
        readers().lost(0, 0, Offset(1)..Offset(9));
    }

    #[test]
    fn a_consumer_may_skip_trimmed_offsets() {
        let mut readers = readers();
        readers.log_starts(0, Offset(5));
        readers.missed(0, 0, Offset(1)..Offset(5));
        readers.delivered(0, 0, Offset(5), value(5));
    }

    #[test]
    #[should_panic(expected = "committed")]
    fn an_uncommitted_trim_is_detected() {
        readers().missed(0, 0, Offset(1)..Offset(2));
    }

    #[test]
    #[should_panic(expected = "R6")]
    fn a_full_read_that_skips_retained_records_is_detected() {
        let mut readers = readers();
        readers.log_starts(0, Offset(5));
        readers.restarts(1);
        readers.delivered(1, 0, Offset(6), value(6));
    }
}
