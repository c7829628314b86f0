//! One range in a group's state.

use crate::entry::MemberId;
use seamlog_wire::Offset;

/// The ownership and the committed offset of one range.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RangeOwnership {
    /// The member that reads the range. `None` while the topic has no subscriber.
    pub owner: Option<MemberId>,
    /// The member that gets the range when the owner releases it. `None` if no such hand-over is
    /// pending.
    pub next_owner: Option<MemberId>,
    /// The generation in which the owner got the range, or a reset or seek moved it. Commits and
    /// releases from older generations do not apply.
    pub term: u64,
    /// The generation in which the latest hand-over began or an operator reset the range, or 0.
    /// Older releases do not apply.
    pub handover_generation: u64,
    /// The offset at which a new owner starts: after the last processed record, or where a reset
    /// put it. `None` before the first commit or reset.
    pub committed: Option<Offset>,
}

seamlog_wire::stored_as_row!(
    RangeOwnership: owner, next_owner, term, handover_generation, committed
);

impl RangeOwnership {
    /// Returns the member that owns the range once any pending hand-over is complete.
    pub fn target(&self) -> Option<MemberId> {
        self.next_owner.or(self.owner)
    }

    /// Whether `member` owns the range, in a term that had begun by `generation`.
    pub(super) fn is_owned_by(&self, member: MemberId, generation: u64) -> bool {
        self.owner == Some(member) && generation >= self.term
    }

    /// The new term restarts the owner at `offset` and fences its commits in flight.
    pub(super) fn restart_at(&mut self, offset: Offset, generation: u64) {
        self.committed = Some(offset);
        self.term = generation;
        self.handover_generation = generation;
    }

    pub(super) fn pass_to(&mut self, member: MemberId, generation: u64) {
        self.owner = Some(member);
        self.next_owner = None;
        self.term = generation;
    }

    /// Gives an unowned range to `target` at once. Otherwise starts, redirects or cancels a
    /// hand-over.
    pub(super) fn set_target(&mut self, target: MemberId, generation: u64) {
        if self.owner.is_none() {
            self.pass_to(target, generation);
        } else if self.owner == Some(target) {
            self.next_owner = None;
        } else if self.next_owner.replace(target).is_none() {
            self.handover_generation = generation;
        }
    }
}
