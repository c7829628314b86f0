//! Decides when a pass erases the records that `DeleteRecords` has removed, in any topic.
//!
//! A trim frees only whole segments, and never the newest sealed one. So the records just below a
//! floor would stay on the disks. A range gets at most one such pass within its topic's maximal
//! lag, because some applications raise their floors twice a minute.

use super::due::{Need, config};
use crate::planner::Context;
use seam_wire::RangeId;

/// Returns what the range needs, if its segments have kept deleted records for long enough.
pub(super) fn due_erasure(cx: Context<'_>, range: RangeId) -> Option<Need> {
    let (record, state) = (cx.meta.ranges.get(&range)?, cx.meta.compaction.of(range));
    let (erased_below, erased_ms) = state.erased;
    let floor = record
        .floor
        .filter(|it| *it > record.start.max(erased_below))?;
    let lag_ms = config(cx, range)?.max_compaction_lag_ms;
    if !(1..=cx.uptime_ms().saturating_sub(erased_ms)).contains(&lag_ms) {
        return None;
    }
    let (head, mut inputs) = (record.head?, Vec::new());
    for id in cx.meta.chain(range) {
        let segment = cx.meta.record(id);
        // A pass takes all outputs of the one before.
        if !segment.is_output && segment.state.start() >= Some(floor) {
            break;
        }
        if id == head || Some(id) == record.last_filled {
            return Some(Need::Roll(head));
        }
        // A trim deletes such a segment without any reading.
        if segment.state.decision().is_some_and(|it| it.end <= floor) {
            return None;
        }
        inputs.push(id);
    }
    let compacts = false;
    Some(Need::Pass { inputs, compacts })
}
