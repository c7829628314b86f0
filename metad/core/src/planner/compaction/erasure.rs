//! Decides when a compaction erases the records that `DeleteRecords` has removed, in any topic.
//!
//! A trim frees only whole segments, and never the newest sealed one. So the records just below a
//! range's floor, the offset that `DeleteRecords` has set, would stay on the disks. Some
//! applications raise their floors twice a minute, so a range gets at most one such compaction and
//! two rolls within its topic's `max_compaction_lag_ms`.

use super::due::{Need, config};
use crate::planner::Context;
use seamlog_wire::RangeId;
use seamlog_wire::topic::MIN_ROLL_AGE_MS;

/// Returns what the range needs, if its segments have kept deleted records for long enough.
pub(super) fn due_erasure(cx: Context<'_>, range: RangeId) -> Option<Need> {
    let record = cx.meta.ranges.get(&range)?;
    let state = cx.meta.compaction.of(range);
    let (erased_below, erased_ms) = state.erased;
    let floor = record
        .floor
        .filter(|it| *it > record.start.max(erased_below))?;
    let lag_ms = Some(config(cx, range)?.max_compaction_lag_ms).filter(|it| *it > 0)?;
    let since = |uptime_ms| cx.uptime_ms().saturating_sub(uptime_ms);
    let head = record.head?;
    let mut inputs = Vec::new();
    for id in cx.meta.chain(range) {
        let segment = cx.meta.record(id);
        // A compaction takes all outputs of the one before, but none of a merge.
        if !segment.is_compacted() && segment.state.start() >= Some(floor) {
            break;
        }
        if id == head || Some(id) == record.last_filled {
            let rolled_ms = record
                .last_filled
                .map(|it| cx.meta.record(it).sealed_uptime_ms);
            let may_roll = since(rolled_ms.unwrap_or(0)) >= (lag_ms / 2).max(MIN_ROLL_AGE_MS);
            return may_roll.then_some(Need::Roll(head));
        }
        // A trim deletes such a segment without any reading.
        if segment.state.decision().is_some_and(|it| it.end <= floor) {
            return None;
        }
        inputs.push(id);
    }
    let compacts = false;
    (since(erased_ms) >= lag_ms).then_some(Need::Compaction { inputs, compacts })
}
