//! Deletes a topic to which nobody has written for its `expire_ms`.
//!
//! metad learns of records only when their segment is sealed. It therefore rolls such a topic now
//! and then, and deletes it right after a roll if all segments of the whole period were empty. A
//! range that cannot roll never expires.

use crate::Command;
use crate::planner::Context;
use crate::planner::rolls::roll_request;
use seamlog_wire::RangeId;
use seamlog_wire::meta::RollReason;

/// With this many rolls in each period of `expire_ms`, a topic expires at most half a period late.
const ROLLS_PER_PERIOD: u64 = 4;

/// Returns the roll or the deletion that is due for `range`, if its topic can expire.
pub(super) fn due_expiry(cx: Context<'_>, range: RangeId) -> Option<Command> {
    let period_ms = cx.meta.live_config(range).ok()?.expire_ms;
    if period_ms == 0 {
        return None;
    }
    let range = &cx.meta.ranges[&range];
    let head = cx.meta.record(range.head?);
    let sealed_ms = |id| Some(cx.meta.try_record(id).ok()?.sealed_uptime_ms);
    let rolled_ms = head.prior.and_then(sealed_ms).unwrap_or(0);
    let written_ms = sealed_ms(range.last_filled.or(range.first)?)?;
    let open_ms = cx.uptime_ms().saturating_sub(rolled_ms);
    // An older roll says nothing about the head, and a new leader cannot tell a roll's age.
    let is_fresh = open_ms <= 2 * cx.timing.tick_ms && rolled_ms > cx.clock.uptime_at_election.1;
    let has_sealed = range.first != range.head;
    if has_sealed && is_fresh && rolled_ms.saturating_sub(written_ms) >= period_ms {
        return Some(Command::DeleteTopic { topic: range.topic });
    }
    let is_due = head.roll_requested == 0 && open_ms >= period_ms / ROLLS_PER_PERIOD;
    let head = range.head.filter(|_| is_due)?;
    Some(roll_request(cx.meta, head, RollReason::Expiry))
}
