//! The cluster's uptime: the milliseconds during which it has had a leader, by monotonic clocks.
//! Retention and other long waits count in it, so no wall clock can shorten them.
//!
//! A new leader continues from the committed value. What its predecessor had not committed is lost,
//! so the uptime never runs faster than real time: a wait may end late, never early (invariant
//! H14).

use super::{Context, Planner};
use crate::Command;
use seam_wire::Tick;

impl Planner {
    /// Returns the cluster's uptime at `now`. It has a meaning only while this member leads. It may
    /// be below a value that an earlier leader stored, so subtract with saturation.
    pub fn uptime_ms(&self, now: Tick) -> u64 {
        let (elected_at, uptime_ms) = self.uptime_at_election;
        uptime_ms + now.since(elected_at) / 1000
    }

    /// Proposes the uptime if the committed one is `uptime_commit_ms` behind. Every roll commits it
    /// too, so a busy cluster needs no extra command.
    pub(super) fn commit_uptime(&mut self, cx: Context<'_>) {
        let uptime_ms = self.uptime_ms(cx.now);
        if uptime_ms.saturating_sub(cx.meta.uptime_ms()) >= self.timing.uptime_commit_ms {
            self.propose(cx, Command::AdvanceUptime { uptime_ms });
        }
    }
}
