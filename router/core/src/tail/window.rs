//! Sizes the flow-control *window* of a tail: how many bytes a node may send ahead of the relay,
//! the router's reader of that tail (ADR 96).
//!
//! The window follows the relay's speed. One fast reader thus fills a long link, while a thousand
//! slow ones hold little each.

use seamlog_wire::Tick;
use seamlog_wire::msg::MIN_TAIL_CREDIT_BYTES;

/// A stream gets new credit when half of the window is left, and a node needs that half to send.
const MIN_BYTES: u64 = 2 * MIN_TAIL_CREDIT_BYTES;
/// The window doubles if the relay takes all of it in less time. No round trip should be longer.
const FAST_US: u64 = 100_000;
/// The window halves if the relay needs longer than this for it.
const SLOW_US: u64 = 4 * FAST_US;

/// The window of one relay. All its streams use it, so a roll does not shrink it.
#[derive(Debug)]
pub struct TailWindow {
    bytes: u64,
    max_bytes: u64,
    /// What the relay has taken since the window's size was last reviewed, and when that was.
    taken_bytes: u64,
    judged_at: Tick,
}

impl TailWindow {
    /// Returns the smallest window. It may grow to `max_bytes`.
    pub fn new(now: Tick, max_bytes: u64) -> Self {
        TailWindow {
            bytes: MIN_BYTES,
            max_bytes: max_bytes.max(MIN_BYTES),
            taken_bytes: 0,
            judged_at: now,
        }
    }

    /// Returns the first credit of a new stream.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Takes a message of `bytes` from a stream that has `credit` left, and updates that. Returns
    /// the credit that the relay must now send on the stream, if any.
    pub fn take(&mut self, now: Tick, credit: &mut u64, bytes: u64) -> Option<u64> {
        self.taken_bytes += bytes;
        if self.taken_bytes >= self.bytes {
            self.bytes = match now.since(self.judged_at) {
                ..FAST_US => (2 * self.bytes).min(self.max_bytes),
                FAST_US..SLOW_US => self.bytes,
                SLOW_US.. => (self.bytes / 2).max(MIN_BYTES),
            };
            (self.taken_bytes, self.judged_at) = (0, now);
        }
        if *credit > bytes + self.bytes / 2 {
            *credit -= bytes;
            return None;
        }
        Some(self.bytes + bytes - std::mem::replace(credit, self.bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes 100 messages of `bytes`, one each `pause_us`. Checks that the node can always go on.
    fn read(window: &mut TailWindow, now: &mut Tick, bytes: u64, pause_us: u64) {
        let mut credit = window.bytes();
        let mut at_node = window.bytes() as i64;
        for _ in 0..100 {
            *now = now.after_us(pause_us);
            at_node += window.take(*now, &mut credit, bytes).unwrap_or(0) as i64 - bytes as i64;
            assert_eq!(at_node, credit as i64);
            assert!(credit >= MIN_TAIL_CREDIT_BYTES);
        }
    }

    #[test]
    fn the_window_follows_the_speed_of_its_reader() {
        for message_bytes in [30_000, 128 << 10, 8 << 20] {
            let mut window = TailWindow::new(Tick(0), 1 << 20);
            let mut now = Tick(0);
            read(&mut window, &mut now, message_bytes, 1_000);
            assert_eq!(window.bytes(), 1 << 20);
            read(&mut window, &mut now, message_bytes, SLOW_US);
            assert_eq!(window.bytes(), MIN_BYTES);
        }
    }

    #[test]
    fn small_messages_cause_few_credits() {
        let mut window = TailWindow::new(Tick(0), 1 << 20);
        let mut credit = MIN_BYTES;
        let credits = (1..=1000).filter_map(|s| window.take(Tick(s * SLOW_US), &mut credit, 1024));
        assert_eq!(credits.count(), 15);
    }
}
