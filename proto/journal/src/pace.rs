//! Slows the writer down as the journal nears its size limit (ADR 29).
//!
//! The journal's owner frees space in large steps. A writer at full speed would hit the limit and
//! complete nothing until the next step. So it fills the remaining space (the room) ever more
//! slowly, with ever smaller writes (groups).

use std::time::Duration;

/// Near the limit, the writer goes at the rate at which the room that is left would last this long.
const STRETCH: Duration = Duration::from_secs(2);
/// The longest pause after one group, however large its only entry is.
const MAX_PAUSE: Duration = Duration::from_millis(200);
/// A group takes at most the room divided by this number. That keeps the pauses near 30 ms.
const GROUPS_IN_ROOM: u64 = 64;

/// Limits the writer's speed in a journal that is more than half full.
#[derive(Clone, Copy)]
pub(crate) struct JournalPace {
    /// Above 0, and below `half_bytes`.
    room_bytes: u64,
    half_bytes: u64,
}

impl JournalPace {
    /// Returns `None` while the writer may go at full speed.
    pub fn of(pinned_bytes: u64, limit_bytes: u64) -> Option<JournalPace> {
        let room_bytes = limit_bytes.saturating_sub(pinned_bytes).max(1);
        let half_bytes = limit_bytes / 2;
        (room_bytes < half_bytes).then_some(JournalPace {
            room_bytes,
            half_bytes,
        })
    }

    /// Returns the most bytes for the next group. A group uses a whole block anyway.
    pub fn group_bytes(self) -> usize {
        (self.room_bytes / GROUPS_IN_ROOM).max(crate::format::BLOCK_BYTES) as usize
    }

    /// Returns the time from a group of `bytes` to the next. It rises from 0 at half the limit.
    pub fn pause(self, bytes: usize) -> Duration {
        let share = |of: u64| bytes as f64 / of as f64;
        STRETCH
            .mul_f64(share(self.room_bytes) - share(self.half_bytes))
            .min(MAX_PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_half_lasts_ten_seconds_without_a_long_pause_however_fast_the_disk_is() {
        let limit = 1 << 30;
        let mut elapsed = Duration::ZERO;
        assert!(JournalPace::of(limit / 2, limit).is_none());
        let mut pinned = limit / 2 + 1;
        while elapsed.as_secs() < 10 {
            let pace = JournalPace::of(pinned, limit).expect("more than half is used");
            let pause = pace.pause(pace.group_bytes());
            assert!(
                pinned < limit && pause.as_millis() < 50,
                "{pinned}: {pause:?}"
            );
            pinned += pace.group_bytes() as u64;
            elapsed += pause;
        }
    }
}
