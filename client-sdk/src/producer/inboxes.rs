//! The inboxes of a producer's ranges. The list can grow, and senders read it without a lock.

use super::inbox::RangeInbox;
use parking_lot::Mutex;
use std::ops::Index;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

pub(super) struct Inboxes {
    /// The first `count` slots are set, by range index.
    slots: Vec<OnceLock<Box<RangeInbox>>>,
    count: AtomicUsize,
    /// The lock keeps `grow` from adding an inbox that `close` misses.
    is_closed: Mutex<bool>,
}

impl Inboxes {
    /// Creates an empty list that can grow to `capacity` inboxes.
    pub fn new(capacity: u32) -> Self {
        Inboxes {
            slots: (0..capacity).map(|_| OnceLock::new()).collect(),
            count: AtomicUsize::new(0),
            is_closed: Mutex::new(false),
        }
    }

    pub fn count(&self) -> usize {
        self.count.load(Ordering::Acquire)
    }

    pub fn iter(&self) -> impl Iterator<Item = &RangeInbox> {
        (0..self.count()).map(move |range| &self[range])
    }

    /// Adds inboxes until there are `total`, within the capacity, and returns their indices.
    /// Senders see all of them at once, so a key moves only once. Adds none after `close`.
    pub fn grow(&self, total: u32, new: impl Fn() -> RangeInbox) -> std::ops::Range<usize> {
        let is_closed = self.is_closed.lock();
        let old = self.count();
        let capacity = if *is_closed { old } else { self.slots.len() };
        let total = (total as usize).clamp(old, capacity);
        for slot in &self.slots[old..total] {
            slot.get_or_init(|| Box::new(new()));
        }
        self.count.store(total, Ordering::Release);
        old..total
    }

    /// Closes every inbox.
    pub fn close(&self) {
        *self.is_closed.lock() = true;
        self.iter().for_each(RangeInbox::close);
    }
}

impl Index<usize> for Inboxes {
    type Output = RangeInbox;

    fn index(&self, range: usize) -> &RangeInbox {
        self.slots[range].get().expect("the index is below `count`")
    }
}
