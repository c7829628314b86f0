//! What the segments of a node use together. The node updates the sums whenever it visits a
//! segment, so idle segments cost nothing.
//!
//! The segments share each kind of buffer by one rule: a segment may hold as much as is still free.
//! So a single segment gets half, and many stalled ones always leave some for the next (Choudhury
//! and Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998).

use super::context::Context;
use seamlog_wire::RangeId;

/// Up to this many filling segments or pending rolls need neither spreading nor slower retries.
const FEW: usize = 32;

/// The use of one segment, or the sum for a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    /// Replicas whose end is not decided.
    pub undecided: usize,
    /// Heads that this node writes, and that are a quarter full or will roll by age.
    pub filling: usize,
    /// Heads that have announced a roll, and candidates, that this node writes.
    pub rolling: usize,
    /// The size of the batches that primaries cache for their followers.
    pub recent_bytes: usize,
    /// The size of the batches that followers have not confirmed, once for each follower.
    pub sent_bytes: usize,
    /// The size of the appends that wait for their offsets.
    pub held_bytes: usize,
}

impl Usage {
    /// Replaces one segment's part of the sum.
    pub fn replace(&mut self, old: Usage, new: Usage) {
        self.undecided = self.undecided + new.undecided - old.undecided;
        self.filling = self.filling + new.filling - old.filling;
        self.rolling = self.rolling + new.rolling - old.rolling;
        self.recent_bytes = self.recent_bytes + new.recent_bytes - old.recent_bytes;
        self.sent_bytes = self.sent_bytes + new.sent_bytes - old.sent_bytes;
        self.held_bytes = self.held_bytes + new.held_bytes - old.held_bytes;
    }
}

/// Lengthens the interval of a repetition that `count` segments do, so that together they cost no
/// more than a few would.
pub(super) fn shared_interval_us(interval_us: u64, count: usize) -> u64 {
    interval_us * count.div_ceil(FEW).max(1) as u64
}

impl Context<'_> {
    /// Returns how many bytes this segment may cache for its followers.
    pub fn recent_limit(&self) -> usize {
        self.settings
            .recent_bytes
            .saturating_sub(self.queues.usage.recent_bytes)
    }

    /// Returns how many unconfirmed bytes stop the sending to one follower. At least 1.
    pub fn window_limit(&self) -> usize {
        let free = self
            .settings
            .sent_bytes
            .saturating_sub(self.queues.usage.sent_bytes);
        free.min(self.settings.follower_window_bytes).max(1)
    }

    /// Returns how many bytes of appends this segment may hold back.
    pub fn held_limit(&self) -> usize {
        self.settings
            .held_bytes
            .saturating_sub(self.queues.usage.held_bytes)
    }

    /// Returns the time over which the node's filling segments should spread their rolls.
    pub fn roll_spread_us(&self) -> u64 {
        let crowd = self.queues.usage.filling.saturating_sub(FEW);
        self.settings.roll_spacing_us.saturating_mul(crowd as u64)
    }

    /// Lengthens `delay_us` to end on a *beat*, a multiple of `period_us`, so that many rolls do
    /// their steps together. A node that does not spread its rolls returns `delay_us`.
    pub fn on_beat_us(&self, period_us: u64, delay_us: u64) -> u64 {
        if self.roll_spread_us() == 0 {
            return delay_us;
        }
        (self.now.0 + delay_us).next_multiple_of(period_us) - self.now.0
    }

    /// Returns [`shared_interval_us`] for a repetition in a roll that no append waits for.
    pub fn unhurried_us(&self, interval_us: u64) -> u64 {
        shared_interval_us(interval_us, self.queues.usage.rolling)
    }

    /// Adds a new batch of `range` to the node's write rate and load.
    pub fn count_written(&mut self, range: RangeId, bytes: u64) {
        self.queues.range_work.add(range, bytes);
        self.queues.written.add(self.now, bytes);
    }
}
