//! Checks that replicas keep their promises. A fence must be durable before it is confirmed, must
//! survive restarts, and must stop acks to lower epochs (invariant R8). Acked records must appear
//! in later answers to a recovery (invariant R1). `n` is a node's index.

use seamlog_wire::{Epoch, Offset, SegmentId};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Promises {
    /// The highest epoch that each (node, segment) has confirmed to a recovery agent.
    confirmed: BTreeMap<(u8, SegmentId), Epoch>,
    /// The highest end offset that each (node, segment) has acknowledged as stored.
    stored: BTreeMap<(u8, SegmentId), Offset>,
}

impl Promises {
    /// Checks and records that node `n` confirms a fence at `epoch` and reports records up to
    /// `end`. `durable` is the highest promise that is synced on its disk.
    pub fn promised(
        &mut self,
        n: u8,
        segment: SegmentId,
        (epoch, end): (Epoch, Offset),
        durable: Epoch,
    ) {
        assert!(
            durable >= epoch,
            "promise: segd-{} confirms {epoch:?} of {segment}; its disk says {durable:?}",
            n + 1
        );
        let stored = self.acked(n, segment);
        assert!(
            end >= stored,
            "R1: segd-{} said it stored {segment} below {stored}, now it ends at {end}",
            n + 1
        );
        let confirmed = self.confirmed.entry((n, segment)).or_default();
        *confirmed = (*confirmed).max(epoch);
    }

    /// Checks that a restarted replica, now at `epoch`, has not forgotten a promise.
    pub fn restored(&self, n: u8, segment: SegmentId, epoch: Epoch) {
        let confirmed = self.confirmed_epoch(n, segment);
        assert!(
            epoch >= confirmed,
            "promise: segd-{} promised {confirmed:?} of {segment}, and restarted at {epoch:?}",
            n + 1
        );
    }

    /// Checks and records that node `n` acks the records below `end` to the writer of `epoch`.
    pub fn stored(&mut self, n: u8, segment: SegmentId, epoch: Epoch, end: Offset) {
        let confirmed = self.confirmed_epoch(n, segment);
        assert!(
            epoch >= confirmed,
            "R8: segd-{} promised {confirmed:?} of {segment}, and acks to {epoch:?}",
            n + 1
        );
        self.counted(n, segment, end);
    }

    /// Records that node `n` has acknowledged the records below `end`, as a follower or as the
    /// primary.
    pub fn counted(&mut self, n: u8, segment: SegmentId, end: Offset) {
        let stored = self.stored.entry((n, segment)).or_default();
        *stored = (*stored).max(end);
    }

    /// Returns the offset below which node `n` has acknowledged the records of `segment`; 0 if
    /// none.
    pub fn acked(&self, n: u8, segment: SegmentId) -> Offset {
        self.stored.get(&(n, segment)).copied().unwrap_or_default()
    }

    fn confirmed_epoch(&self, n: u8, segment: SegmentId) -> Epoch {
        self.confirmed
            .get(&(n, segment))
            .copied()
            .unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn promised() -> Promises {
        let mut promises = Promises::default();
        promises.stored(0, SegmentId(1), Epoch(0), Offset(5));
        promises.promised(0, SegmentId(1), (Epoch(2), Offset(5)), Epoch(2));
        promises
    }

    #[test]
    fn kept_promises_pass() {
        promised().restored(0, SegmentId(1), Epoch(2));
        promised().stored(0, SegmentId(1), Epoch(2), Offset(6));
        promised().stored(0, SegmentId(2), Epoch(0), Offset(1));
        promised().stored(1, SegmentId(1), Epoch(0), Offset(1));
    }

    #[test]
    #[should_panic(expected = "promise")]
    fn a_promise_that_is_not_durable_is_detected() {
        promised().promised(0, SegmentId(1), (Epoch(3), Offset(5)), Epoch(2));
    }

    #[test]
    #[should_panic(expected = "promise")]
    fn a_forgotten_promise_is_detected() {
        promised().restored(0, SegmentId(1), Epoch(0));
    }

    #[test]
    #[should_panic(expected = "R8")]
    fn an_ack_below_a_promise_is_detected() {
        promised().stored(0, SegmentId(1), Epoch(1), Offset(5));
    }

    #[test]
    #[should_panic(expected = "R1")]
    fn a_replica_that_lost_what_it_said_it_stored_is_detected() {
        promised().promised(0, SegmentId(1), (Epoch(3), Offset(4)), Epoch(3));
    }
}
