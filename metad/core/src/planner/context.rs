//! What every part of the planner may read. A part acts through the [outbox](super::outbox).

use super::Clock;
use crate::{Meta, PlannerTiming};
use seamlog_wire::Tick;

/// The time, the settings and the replicated state, for the duration of one call of the planner.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub now: Tick,
    /// The replicated state, as far as this member has applied the log.
    pub meta: &'a Meta,
    pub timing: &'a PlannerTiming,
    pub clock: &'a Clock,
}
