//! Lets an idle replica of a topic with `ack = replicated` know its end after a crash (ADR 90).
//!
//! Such a replica journals an idle mark: the promise to confirm its next write only after a sync.
//! If a restart finds no records after the mark, the replica has confirmed none (invariant H5).

use crate::io::Durability;
use crate::traps::{self, Trap};

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct IdleMark {
    /// The number of idle checks since the last write.
    checks: u8,
    /// The replica may end with a mark on disk.
    owes_sync: bool,
}

impl IdleMark {
    /// A restarted replica syncs its next write, because its journal may hold an idle mark.
    pub const RESTORED: IdleMark = IdleMark {
        checks: 0,
        owes_sync: true,
    };

    /// Returns whether to journal a mark now: once, when a whole interval has had no write.
    pub fn check(&mut self) -> bool {
        self.checks = self.checks.saturating_add(1);
        self.owes_sync |= self.checks == 2;
        self.checks == 2
    }

    /// Notes a write of the start or of records, and returns its durability. Writes complete in
    /// order, so the later ones wait for the same sync.
    pub fn write(&mut self, usual: Durability) -> Durability {
        match std::mem::take(self).owes_sync && !traps::active(Trap::IdleMarkBroken) {
            true => Durability::Synced,
            false => usual,
        }
    }
}
