//! Finds the offset at which a range reaches a given arrival time, by binary search (ADR 27). The
//! caller reads single batches, and each batch's header says by when it had arrived.
//!
//! The search skips offsets only up to a batch that arrived before the target, and all earlier ones
//! arrived before that. So a header that names too late a time can only make the result earlier.

use seamlog_wire::Offset;
use std::ops::Range;

/// The caller's next action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeekStep {
    /// Read the batch that holds this offset and call [`Seek::narrow`].
    Read(Offset),
    /// All records before this offset arrived before the target.
    Found(Offset),
}

/// The state of one search.
#[derive(Clone, Debug)]
pub struct Seek {
    /// The time to find, in milliseconds since the Unix epoch.
    pub target_ms: i64,
    /// The offsets that are still to be searched.
    pub offsets: Range<Offset>,
}

impl Seek {
    /// Returns `Read` of the middle offset, or `Found` of `offsets.start` once `offsets` is empty.
    pub fn step(&self) -> SeekStep {
        let Range { start, end } = self.offsets;
        if start >= end {
            return SeekStep::Found(start);
        }
        SeekStep::Read(Offset(start.0.midpoint(end.0)))
    }

    /// Narrows the search to the offsets before `batch` if its arrival reaches the
    /// target, and otherwise to those after it.
    pub fn narrow(&mut self, batch: Range<Offset>, arrived_by_ms: i64) {
        let Range { start, end } = self.offsets;
        if arrived_by_ms >= self.target_ms {
            self.offsets.end = batch.start.clamp(start, end);
        } else {
            self.offsets.start = batch.end.clamp(start, end);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn finds_the_batch_that_reaches_the_target(
            batches in prop::collection::vec(prop::collection::vec(0..50i64, 1..6), 0..40),
            late_batches in prop::collection::vec(0..40usize, 0..4),
            target_ms in 0..52i64,
            earliest in 0..8usize,
        ) {
            let mut times = batches.concat();
            times.sort_unstable();
            let mut bounds = vec![0];
            batches.iter().for_each(|batch| bounds.push(bounds[bounds.len() - 1] + batch.len()));
            let batch_of = |at: usize| bounds.partition_point(|bound| *bound <= at) - 1;
            let offsets = |of: Range<usize>| Offset(of.start as u64)..Offset(of.end as u64);
            let earliest = earliest.min(times.len());
            let end = times.len();
            let mut seek = Seek { target_ms, offsets: offsets(earliest..end) };
            let mut reads = 0;
            let found = loop {
                let index = match seek.step() {
                    SeekStep::Found(at) => break at.0 as usize,
                    SeekStep::Read(at) => batch_of(at.0 as usize),
                };
                reads += 1;
                let batch = bounds[index]..bounds[index + 1];
                let error_ms = if late_batches.contains(&index) { 1000 } else { 0 };
                seek.narrow(offsets(batch.clone()), times[batch.end - 1] + error_ms);
            };
            prop_assert!(reads <= 9, "{reads} reads for {end} records");
            let first = (earliest..end).find(|at| times[*at] >= target_ms).unwrap_or(end);
            prop_assert!((earliest..=first).contains(&found));
            if late_batches.is_empty() {
                prop_assert_eq!(found, bounds[batch_of(first)].max(earliest));
            }
        }
    }
}
