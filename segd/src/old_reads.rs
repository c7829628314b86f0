//! Slows readers of old records down while the node takes appends (ADR 38). Such a reader would
//! otherwise take all the processor and disk time that it can get.

use seam_journal::JournalStats;
use seam_transport::stream::FrameWriter;
use std::time::Duration;
use tokio::time::Instant;

/// By default, readers get this many bytes a second for each of the node's cores.
const BYTES_PER_S_PER_CORE: u64 = 4 << 20;
/// Each appended byte lets readers have this many more, so that they gain on the writers.
const READ_PER_APPENDED: f64 = 2.0;
/// With fewer appends a second, readers go at full speed. A reader's own commits stay below this.
const BUSY_APPENDS_PER_S: f64 = 100.0;
/// The limit outlasts the appends by this long. Writers that wait for a stalled disk send few.
const STAYS_BUSY: Duration = Duration::from_secs(1);
/// The node counts appends for at least this long before it sets the readers' rate again.
const WINDOW: Duration = Duration::from_millis(100);
/// How far readers may run ahead of their rate. Timers fire up to two milliseconds late.
const SLACK: Duration = Duration::from_millis(4);

/// The rate that all readers of uncached records on a node share.
pub struct OldReadPace {
    base_bytes_per_s: f64,
    /// The rate that readers share until `busy_until`.
    bytes_per_s: f64,
    busy_until: Instant,
    /// When the node last counted appends, and how many appends and bytes its journal had taken.
    window: (Instant, u64, u64),
    /// The time at which all reads so far would end if they ran at that rate.
    covered_at: Instant,
}

impl OldReadPace {
    /// Takes the setting `old_read_bytes_per_s`, in which 0 stands for the default.
    pub fn new(bytes_per_s: u64, now: Instant) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let bytes_per_s = match bytes_per_s {
            0 => BYTES_PER_S_PER_CORE * cores as u64,
            set => set,
        };
        OldReadPace {
            base_bytes_per_s: bytes_per_s as f64,
            bytes_per_s: bytes_per_s as f64,
            busy_until: now,
            window: (now, 0, 0),
            covered_at: now,
        }
    }

    /// Counts `bytes` of old records, and returns how long they must wait. The totals in `journal`
    /// must not fall from call to call.
    pub fn pause_for(&mut self, now: Instant, bytes: usize, journal: &JournalStats) -> Duration {
        let (since, appends, written) = self.window;
        if now - since >= WINDOW {
            let per_s = |count: u64| count as f64 / (now - since).as_secs_f64();
            if per_s(journal.appends - appends) >= BUSY_APPENDS_PER_S {
                let extra = READ_PER_APPENDED * per_s(journal.bytes - written);
                self.bytes_per_s = self.base_bytes_per_s + extra;
                self.busy_until = now + STAYS_BUSY;
            }
            self.window = (now, journal.appends, journal.bytes);
        }
        if now >= self.busy_until {
            return Duration::ZERO;
        }
        let cost = Duration::from_secs_f64(bytes as f64 / self.bytes_per_s);
        self.covered_at =
            (self.covered_at.max(now) + cost).min(now + SLACK + FrameWriter::MAX_PAUSE);
        self.covered_at.saturating_duration_since(now + SLACK)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHUNK_BYTES: usize = 256 << 10;

    fn journal(appends: u64, bytes_each: u64) -> JournalStats {
        JournalStats {
            appends,
            bytes: appends * bytes_each,
            ..JournalStats::default()
        }
    }

    /// Returns the MiB/s of a reader that could read 1,000, beside appends of this rate and size.
    fn read_rate(appends_per_s: f64, bytes_each: u64) -> f64 {
        let (began, mut elapsed, mut chunks) = (Instant::now(), Duration::ZERO, 0.0);
        let mut pace = OldReadPace::new(8 << 20, began);
        while elapsed.as_secs() < 600 {
            let journal = journal((elapsed.as_secs_f64() * appends_per_s) as u64, bytes_each);
            elapsed += pace.pause_for(began + elapsed, CHUNK_BYTES, &journal);
            elapsed += Duration::from_micros(250);
            chunks += 1.0;
        }
        chunks / 4.0 / elapsed.as_secs_f64()
    }

    #[test]
    fn a_reader_yields_only_to_many_appends_and_still_gains_on_them() {
        for (appends_per_s, bytes_each, expected) in [
            (20.0, 1 << 10, 1000.0),
            (1024.0, 1 << 10, 8.0 + 2.0),
            (200.0, 1 << 20, 8.0 + 400.0),
        ] {
            let share = read_rate(appends_per_s, bytes_each) / expected;
            assert!((0.95..1.05).contains(&share), "{appends_per_s}: {share}");
        }
    }

    /// Regression: the reader went at full speed just when the writers were stalled.
    #[test]
    fn a_stall_of_the_writers_does_not_lift_the_limit() {
        let (began, stalled) = (Instant::now(), journal(1000, 1));
        let mut pace = OldReadPace::new(8 << 20, began);
        let pauses = [100, 400, 900, 2000]
            .map(|ms| pace.pause_for(began + Duration::from_millis(ms), CHUNK_BYTES, &stalled));
        assert_eq!(pauses.map(|it| it.is_zero()), [false, false, false, true]);
    }

    #[test]
    fn no_reader_of_a_crowd_pauses_until_its_router_leaves() {
        let (began, busy) = (Instant::now(), journal(1000, 1));
        let mut pace = OldReadPace::new(1 << 20, began);
        let pauses = (0..10_000).map(|_| pace.pause_for(began + WINDOW, CHUNK_BYTES, &busy));
        assert_eq!(pauses.max(), Some(FrameWriter::MAX_PAUSE));
    }
}
