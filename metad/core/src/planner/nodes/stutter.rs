//! Remembers a node's late heartbeats and slow writes. A node stutters if it or its disk stalls
//! again and again, each time too briefly to become suspect for that stall alone.

/// The score counts in hundredths of a heartbeat interval.
const INTERVAL: u64 = 100;
/// A longer gap between two heartbeats is a stall.
const STALL: u64 = INTERVAL * 7 / 4;
/// One stall adds no more than this, however long it is.
const STALL_MAX: u64 = 4 * INTERVAL;
/// A node with a higher score stutters.
const LIMIT: u64 = 20 * INTERVAL;

/// Rises by the length of each stall, and falls by a quarter of the time without one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct StutterScore(u64);

impl StutterScore {
    /// Scores `gap_us`, the time between two heartbeats minus the round trip. It should be
    /// `interval_ms`. `disk_stalls` says that the later heartbeat found the disk in a stall.
    pub fn note_gap(&mut self, gap_us: u64, interval_ms: u64, disk_stalls: bool) {
        let gap = gap_us / 1000 * INTERVAL / interval_ms.max(1);
        self.0 = if gap > STALL || disk_stalls {
            // No heartbeat shows the beginning of a disk's stall, so the rest counts for more.
            let stall = if disk_stalls { gap + gap / 2 } else { gap };
            (self.0 + stall.min(STALL_MAX)).min(LIMIT + STALL_MAX)
        } else {
            self.0.saturating_sub(gap / 4)
        };
    }

    pub fn stutters(self) -> bool {
        self.0 > LIMIT
    }

    /// Returns whether the node is so far below the limit that it does not share another's stalls.
    pub fn is_steady(self) -> bool {
        self.0 <= LIMIT / 4
    }
}
