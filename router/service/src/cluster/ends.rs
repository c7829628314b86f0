//! Keeps the highest high watermark that the router has seen of each range in use (ADR 85).
//!
//! Each ack, each answer of a head and each record of a cursor raises it, before a client hears of
//! them. All cursors (the reads of Kafka clients) of a range share their queries to the head, and
//! an idle range causes no query.
//!
//! The last stable offset is the high watermark, until the router has seen a transaction in the
//! range. From then on it is what the head has last told, and may lag.

use parking_lot::Mutex;
use seamlog_wire::{Offset, RangeId};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

type ByRange = Mutex<BTreeMap<RangeId, Weak<KnownEnd>>>;

/// The ends of all ranges that have a cursor or a producer.
#[derive(Default)]
pub struct KnownEnds(Arc<ByRange>);

impl KnownEnds {
    /// Returns the end of `range`. The router forgets it when its last user drops it.
    pub fn of(&self, range: RangeId) -> Arc<KnownEnd> {
        let mut all = self.0.lock();
        if let Some(end) = all.get(&range).and_then(Weak::upgrade) {
            return end;
        }
        let end = Arc::new(KnownEnd {
            offset: AtomicU64::new(0),
            stable: AtomicU64::new(0),
            has_transactions: AtomicBool::new(false),
            turn: Arc::new(Semaphore::new(1)),
            range,
            all: self.0.clone(),
        });
        all.insert(range, Arc::downgrade(&end));
        end
    }

    /// Notes what the head of `range` has told, if anybody holds its end.
    pub fn raise(&self, range: RangeId, end: Offset, stable: Option<Offset>) {
        // The last holder takes the lock when it drops the end.
        let known = self.0.lock().get(&range).and_then(Weak::upgrade);
        if let Some(known) = known {
            if let Some(stable) = stable {
                known.stable.fetch_max(stable.0, SeqCst);
                known.note_transactions(stable < end);
            }
            known.raise(end);
        }
    }
}

/// An offset below which all records of a range are committed. It only rises.
pub struct KnownEnd {
    offset: AtomicU64,
    stable: AtomicU64,
    has_transactions: AtomicBool,
    turn: Arc<Semaphore>,
    range: RangeId,
    all: Arc<ByRange>,
}

impl KnownEnd {
    pub fn get(&self) -> Offset {
        Offset(self.offset.load(SeqCst))
    }

    pub fn raise(&self, end: Offset) {
        self.offset.fetch_max(end.0, SeqCst);
    }

    /// Returns the high watermark and the last stable offset.
    pub fn both(&self) -> (Offset, Offset) {
        let end = self.get();
        if self.has_transactions.load(SeqCst) {
            return (end, end.min(Offset(self.stable.load(SeqCst))));
        }
        (end, end)
    }

    /// Notes whether the caller has seen a transaction. It must do so before it raises the end.
    pub fn note_transactions(&self, has_seen: bool) {
        if has_seen {
            self.has_transactions.store(true, SeqCst);
        }
    }

    /// Returns the right to ask the head, or `None` while another task has it.
    pub fn turn_to_ask(&self) -> Option<OwnedSemaphorePermit> {
        self.turn.clone().try_acquire_owned().ok()
    }
}

impl Drop for KnownEnd {
    fn drop(&mut self) {
        let mut all = self.all.lock();
        // A new holder may have replaced the entry already.
        if all.get(&self.range).map(Weak::strong_count) == Some(0) {
            all.remove(&self.range);
        }
    }
}
