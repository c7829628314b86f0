//! The goals for background work beside writers, which `reads` and `repair` share (ADR 64).

use crate::report::ratio::Bound;
use std::time::Duration;

/// The pause after writers, in which the nodes lift their limit. It would lower the rate alone.
pub const RECOVERY: Duration = Duration::from_secs(4);

/// The work's rate beside writers, against its rate alone.
pub const FLOOR: Bound = Bound::AtLeast(0.5);
/// The writers' median beside the work, against theirs alone. The floor leaves no room for a low
/// bound, so this one lies just above what two cores measure.
pub const P50: Bound = Bound::AtMost(7.0);
/// Their p99 beside the work, against theirs alone.
pub const P99: Bound = Bound::AtMost(3.0);
/// What their p99 may reach on a machine that cannot keep both the floor and [`P99`].
pub const P99_AT_FLOOR: Bound = Bound::AtMost(10.0);
