//! Collects the ranges in which the router has met an open transaction, for the search for hanging
//! transactions.

use parking_lot::Mutex;
use seamlog_wire::{Offset, RangeId};
use std::collections::BTreeMap;
use tokio::sync::Notify;

#[derive(Default)]
pub struct OpenRanges {
    /// The highest noted offset, by range.
    noted: Mutex<BTreeMap<RangeId, Offset>>,
    is_noted: Notify,
}

impl OpenRanges {
    /// Notes that a range has open transactions. The search checks those that began up to `offset`.
    pub fn note(&self, range: RangeId, offset: Offset) {
        let mut noted = self.noted.lock();
        let highest = noted.entry(range).or_default();
        *highest = offset.max(*highest);
        self.is_noted.notify_one();
    }

    /// Waits until a range is noted, and takes all noted ranges.
    pub async fn take(&self) -> BTreeMap<RangeId, Offset> {
        self.is_noted.notified().await;
        std::mem::take(&mut self.noted.lock())
    }
}
