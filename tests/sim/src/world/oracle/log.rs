//! One range's log as the consumers received it: records, and the gaps of accepted losses.

use super::RecordId;
use seamlog_wire::Offset;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub struct SeenLog {
    /// The first record that any consumer received at each offset.
    records: BTreeMap<Offset, RecordId>,
    /// Maps the first offset of each gap to the offset after the gap.
    gaps: BTreeMap<Offset, Offset>,
}

/// A record or a gap that covers the offsets `base..next`.
pub struct Entry {
    pub base: Offset,
    pub next: Offset,
    /// The record, or `None` for a gap.
    pub value: Option<RecordId>,
}

impl SeenLog {
    /// Records a delivery, and returns the record that was first delivered at `offset`.
    pub fn show(&mut self, offset: Offset, value: RecordId) -> RecordId {
        *self.records.entry(offset).or_insert(value)
    }

    /// Records the gap `base..next`. A second loss may extend a gap; panics if a gap shrinks.
    pub fn add_gap(&mut self, base: Offset, next: Offset) {
        let known = self.gaps.entry(base).or_insert(next);
        assert!(
            *known <= next,
            "R7: the gap at {base} ended at {known}, and now at {next}"
        );
        *known = next;
    }

    /// Returns whether `offset` lies in a gap.
    pub fn is_in_gap(&self, offset: Offset) -> bool {
        self.gaps.range(..=offset).any(|(_, next)| offset < *next)
    }

    /// Returns the offset after the last record or gap, or 0 if the log is empty.
    pub fn end(&self) -> Offset {
        let after_records = self.records.keys().next_back().map(|last| last.plus(1));
        let after_gaps = self.gaps.values().next_back().copied();
        after_records.max(after_gaps).unwrap_or_default()
    }

    /// Returns the gaps and the records outside them, in offset order.
    pub fn entries(&self) -> Vec<Entry> {
        let records = self
            .records
            .iter()
            .filter(|(offset, _)| !self.is_in_gap(**offset));
        let records = records.map(|(base, value)| Entry {
            base: *base,
            next: base.plus(1),
            value: Some(*value),
        });
        // A hole in an output can contain an earlier gap.
        let is_outer = |base: &Offset| self.gaps.range(..*base).all(|(_, next)| next <= base);
        let gaps = self
            .gaps
            .iter()
            .filter(|(base, _)| is_outer(base))
            .map(|(base, next)| Entry {
                base: *base,
                next: *next,
                value: None,
            });
        let mut entries: Vec<Entry> = records.chain(gaps).collect();
        entries.sort_by_key(|entry| entry.base);
        entries
    }
}
