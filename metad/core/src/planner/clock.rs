//! The times that the planner derives from ticks: the wall clock, its own pauses, and the uptime.
//!
//! The cluster's uptime is the milliseconds during which it has had a leader, by monotonic clocks.
//! Retention and other long waits count in it, so no wall clock can shorten them.
//!
//! A new leader continues from the committed value. What its predecessor had not committed is lost,
//! so the uptime never runs faster than real time: a wait may end late, never early (invariant
//! H14).

use super::Context;
use seamlog_wire::Tick;

/// The clock values from which the planner computes the other times.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clock {
    /// When the latest input arrived. A long gap after it means that this process was paused.
    pub last_input_at: Tick,
    /// The latest reading of the wall clock: when it was read, and the Unix time in milliseconds.
    /// Both are 0 until the first reading.
    pub wall_clock: (Tick, u64),
    /// When this member became the leader, and the committed uptime in milliseconds at that time.
    pub uptime_at_election: (Tick, u64),
}

impl Clock {
    /// Returns the cluster's uptime at `now`; see [`crate::Planner::uptime_ms`].
    pub fn uptime_ms(&self, now: Tick) -> u64 {
        let (elected_at, uptime_ms) = self.uptime_at_election;
        uptime_ms + now.since(elected_at) / 1000
    }
}

impl Context<'_> {
    /// Returns the cluster's uptime now.
    pub fn uptime_ms(self) -> u64 {
        self.clock.uptime_ms(self.now)
    }

    /// Returns the Unix time in milliseconds, from the latest reading of the wall clock. Before the
    /// first one, tick 0 counts as time 0.
    pub fn unix_ms(self) -> u64 {
        let (at, unix_ms) = self.clock.wall_clock;
        unix_ms.saturating_add(self.now.since(at) / 1000)
    }

    /// Returns whether so much time has passed since the last input that this process must have
    /// been paused.
    pub fn was_paused(self) -> bool {
        self.now.since(self.clock.last_input_at) > self.timing.pause_us()
    }
}
