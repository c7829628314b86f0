//! Lets a [`StateLog`](crate::state_log::StateLog) replay a group's log.

use crate::process::error::unavailable;
use crate::state_log::StateMachine;
use seamlog_group::entry::{Action, GroupEntry};
use seamlog_group::log::{SNAPSHOT_BYTES, SNAPSHOT_RECORDS};
use seamlog_group::membership::Change;
use seamlog_group::replay::{LogRecord, Replay};
use seamlog_group::state::{ApplyOutcome, Group};
use seamlog_wire::{Offset, WireError};
use std::ops::Range;

impl StateMachine for Replay {
    type Outcome = ApplyOutcome;
    const NO_SNAPSHOT: &str =
        "the group's log has lost all its snapshots; run `seam group delete --force`";

    fn next(&self) -> Option<Offset> {
        self.group().map(Group::next)
    }

    fn push(&mut self, record: LogRecord) -> Result<(), WireError> {
        Replay::push(self, &record).map_err(unavailable)
    }

    fn apply_one(&mut self) -> Result<Option<(ApplyOutcome, bool)>, WireError> {
        Ok(Replay::apply_one(self).map(|(entry, outcome)| {
            let is_cheap = matches!(
                entry,
                GroupEntry::Kafka { .. }
                    | GroupEntry::Marker(_)
                    | GroupEntry::Membership(
                        Change::Alive(_) | Change::Commit { .. } | Change::Pending { .. }
                    )
                    | GroupEntry::Member {
                        act: Action::Heartbeat | Action::Commit { .. },
                        ..
                    }
            );
            (outcome, !is_cheap)
        }))
    }

    fn skip(&mut self, lost: Range<Offset>) -> bool {
        Replay::skip(self, lost.start, lost.end)
    }

    fn at_end(&mut self) {
        // The caller finds no state after a failure.
        let _ = Replay::at_end(self);
    }

    fn memory_bytes(&self) -> usize {
        Replay::memory_bytes(self)
    }

    fn due_snapshot(&self) -> Option<Vec<u8>> {
        let group = self.group()?;
        let (records, bytes) = group.since_snapshot();
        (records >= SNAPSHOT_RECORDS || bytes >= SNAPSHOT_BYTES).then(|| {
            let at = group.next();
            let group = group.clone();
            GroupEntry::Snapshot { at, group }.encode()
        })
    }
}
