//! The planner's `retention` part deletes old segments and expired topics. It has no state and
//! reads no other part: its decisions follow from the replicated state and the time.

mod expiry;
mod trim;

use super::{Context, Outbox};
use seamlog_wire::RangeId;

/// Proposes the trim, the roll and the deletion that are due for `range`.
pub(super) fn tick(cx: Context<'_>, out: &mut Outbox, range: RangeId) {
    if let Some(trim) = trim::due_trim(cx, range) {
        out.propose(cx, trim);
    }
    if let Some(roll) = trim::due_retention_roll(cx, range) {
        out.propose(cx, roll);
    }
    if let Some(step) = expiry::due_expiry(cx, range) {
        out.propose(cx, step);
    }
}
