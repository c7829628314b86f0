//! Decides when a node suggests that a tail change between live and catch-up mode (ADR 109).
//!
//! The two conditions lie far apart, so a reader at the edge of the cache does not flap: it leaves
//! live mode only outside the cache, and returns only at the end of the log.

use seamlog_wire::msg::TailMode;

/// A live tail counts as lagging once it has taken this many full messages from the disk or the
/// bucket. A shorter read is not worth a new stream.
const LAG_MESSAGES: u64 = 2;

/// Follows one tail at a node.
#[derive(Debug)]
pub struct ModeAdvisor {
    /// `None` if the router wants no suggestions.
    mode: Option<TailMode>,
    /// The uncached bytes since the last suggestion, or since the tail was at the end of the log.
    uncached_bytes: u64,
    lag_bytes: u64,
}

impl ModeAdvisor {
    /// `message_bytes` is the size of a full message.
    pub fn new(mode: Option<TailMode>, message_bytes: u32) -> Self {
        ModeAdvisor {
            mode,
            uncached_bytes: 0,
            lag_bytes: LAG_MESSAGES * u64::from(message_bytes),
        }
    }

    /// Notes a message with `bytes` of records that were not in the cache.
    pub fn on_uncached(&mut self, bytes: usize) {
        self.uncached_bytes += bytes as u64;
    }

    /// Returns the mode to suggest now, if any. `is_at_end` says that the tail has all committed
    /// records of a segment that is still open. The router may ignore a suggestion, so it repeats.
    pub fn suggest(&mut self, is_at_end: bool) -> Option<TailMode> {
        if !is_at_end && self.uncached_bytes < self.lag_bytes {
            return None;
        }
        self.uncached_bytes = 0;
        let right = if is_at_end {
            TailMode::Live
        } else {
            TailMode::CatchUp
        };
        (self.mode? != right).then_some(right)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use TailMode::{CatchUp, Live};

    /// Sends messages with these uncached bytes. Only those marked `true` reach the end of the log.
    fn suggestions(mode: Option<TailMode>, messages: &[(usize, bool)]) -> Vec<Option<TailMode>> {
        let mut advisor = ModeAdvisor::new(mode, 100);
        let send = |&(bytes, is_at_end)| {
            advisor.on_uncached(bytes);
            advisor.suggest(is_at_end)
        };
        messages.iter().map(send).collect()
    }

    #[test]
    fn a_long_read_of_the_disk_is_a_catch_up() {
        let old = [(100, false); 4];
        assert_eq!(
            suggestions(Some(Live), &old),
            [None, Some(CatchUp), None, Some(CatchUp)]
        );
        assert_eq!(suggestions(Some(CatchUp), &old), [None; 4]);
        assert_eq!(suggestions(None, &old), [None; 4]);
    }

    #[test]
    fn a_reader_that_keeps_up_stays_live_on_a_node_without_a_cache() {
        let bursts = [(100, false), (100, true), (100, false), (900, true)];
        assert_eq!(suggestions(Some(Live), &bursts), [None; 4]);
    }

    #[test]
    fn a_catch_up_ends_at_the_end_of_the_log_and_not_in_the_cache() {
        let cached = [(0, false), (0, false), (0, true)];
        assert_eq!(
            suggestions(Some(CatchUp), &cached),
            [None, None, Some(Live)]
        );
    }
}
