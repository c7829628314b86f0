//! A replica's fence: the one epoch that may write to it. A fenced replica acknowledges nothing to
//! its old primary (invariant R8).
//!
//! Raising the fence refuses lower epochs at once, but the recovery agent is answered only when the
//! promise is durable. Writes that were already in the journal finish and count in that answer.
//! Their sender gets no acknowledgement.

use crate::traps::{self, Trap};
use seamlog_wire::Epoch;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Fence {
    /// The highest epoch whose promise is durable. [`Epoch::PRIMARY`] before the first promise.
    promised: Epoch,
    /// The highest epoch that was requested, durable or not. Never below `promised`.
    raised: Epoch,
}

/// What the caller must do about a recovery agent's request to raise the fence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Raise {
    /// The epoch is new: persist the promise, then answer.
    Persist,
    /// The promise is durable already: answer now.
    Answer,
    /// The promise is being persisted, and will be answered then: do nothing.
    Wait,
    /// The fence is already at the given higher epoch: refuse.
    Refused(Epoch),
}

impl Fence {
    /// Creates the fence from the promise that was read from disk.
    pub fn restored(promised: Epoch) -> Self {
        Fence {
            promised,
            raised: promised,
        }
    }

    /// Raises the fence to `epoch` in memory, unless it is that high already.
    pub fn raise(&mut self, epoch: Epoch) -> Raise {
        if epoch < self.raised {
            return Raise::Refused(self.raised);
        }
        if epoch > self.raised {
            self.raised = epoch;
            return Raise::Persist;
        }
        if self.promised == epoch {
            Raise::Answer
        } else {
            Raise::Wait
        }
    }

    /// Notes that the promise for `epoch` is durable. Never lowers the promise. Panics if the fence
    /// was not raised to `epoch` before.
    pub fn persisted(&mut self, epoch: Epoch) {
        self.promised = self.promised.max(epoch);
        assert!(
            self.promised <= self.raised,
            "R8: a promise above the fence: {self:?}"
        );
    }

    /// Returns true if a writer with `epoch` may write, which means that the fence is exactly
    /// there.
    pub fn admits(&self, epoch: Epoch) -> bool {
        epoch == self.raised || (traps::active(Trap::UnfencedRead) && epoch > self.raised)
    }

    /// Returns true if a finished write from `epoch` may be acknowledged, because the fence is
    /// still exactly there.
    pub fn admits_completion(&self, epoch: Epoch) -> bool {
        traps::active(Trap::FenceNotRechecked)
            || traps::active(Trap::AckAfterFence)
            || self.admits(epoch)
    }

    pub fn raised(&self) -> Epoch {
        self.raised
    }

    pub fn promised(&self) -> Epoch {
        self.promised
    }

    /// Returns true if no recovery has ever raised this fence.
    pub fn was_never_raised(&self) -> bool {
        self.raised == Epoch::PRIMARY
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_the_primary_before_the_promise_is_durable() {
        let mut fence = Fence::default();
        assert!(fence.admits(Epoch(0)));
        assert_eq!(fence.raise(Epoch(3)), Raise::Persist);
        assert!(!fence.admits(Epoch(0)) && !fence.admits_completion(Epoch(0)));
        assert_eq!(fence.raise(Epoch(3)), Raise::Wait);
        fence.persisted(Epoch(3));
        assert_eq!(fence.raise(Epoch(3)), Raise::Answer);
        assert_eq!(fence.raise(Epoch(2)), Raise::Refused(Epoch(3)));
        assert_eq!(fence.raise(Epoch(4)), Raise::Persist);
        assert!(!fence.admits(Epoch(3)), "the older agent is refused");
    }
}
