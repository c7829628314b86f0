//! Chooses the neighbours that one merge takes (ADR 128).
//!
//! Retention deletes a segment when its newest record is due. So the records of a merged segment
//! span at most a tenth of that record's age (invariant C4). Whatever retention an operator sets,
//! now or later, it then deletes the segment at once, or no record is over a tenth late.

use crate::planner::{Bucket, Context};
use crate::state::records::SegmentRecord;
use seamlog_wire::SegmentId;
use seamlog_wire::traps::{self, Trap};

/// One merge takes at most this many segments.
pub const MAX_MERGE_INPUTS: u64 = 256;
/// Inputs that leave no room for their neighbour need only grow by this factor.
const LAST_GROWTH: u64 = 3;
/// A smaller segment than this share of `segment_bytes` counts as that large. It costs next to
/// nothing to copy, and so need not wait for neighbours of its own size.
const SMALLEST_SHARE: u64 = 1024;

/// Returns the most segments after `before` that are worth a merge, if any are.
///
/// They are if the output is `bucket.merge_factor` times as large as the largest of them. That
/// bounds how often a byte is copied. The inputs end before an object that the store refuses,
/// because that object would fail each attempt and block the range's later merges.
pub(super) fn inputs_after(
    cx: Context<'_>,
    bucket: &Bucket,
    before: &SegmentRecord,
) -> Option<Vec<SegmentId>> {
    let max_bytes = cx.meta.config_of(before).segment_bytes;
    let factor = cx.timing.bucket.merge_factor;
    // A trim or an erasure is about to remove records there.
    if before.state.decision()?.end < cx.meta.ranges[&before.range].log_start() {
        return None;
    }
    let mut inputs = Vec::new();
    let (mut bytes, mut weight, mut heaviest) = (0, 0, 0);
    let mut has_records = false;
    let mut worthwhile = 0;
    let later = cx.meta.mergeable_after(before);
    let later = later.take_while(|(id, _)| !bucket.is_refused(*id));
    for (id, segment) in later.take(MAX_MERGE_INPUTS as usize) {
        bytes += segment.bytes;
        if bytes > max_bytes {
            if has_records && weight >= heaviest * factor.min(LAST_GROWTH) {
                worthwhile = inputs.len();
            }
            break;
        }
        if segment.has_sealed_records() && !is_old_enough(cx, before, segment) {
            break;
        }
        has_records |= segment.has_sealed_records();
        let own = segment.bytes.max(max_bytes / SMALLEST_SHARE);
        (weight, heaviest) = (weight + own, heaviest.max(own));
        inputs.push(id);
        if has_records && weight >= heaviest * factor {
            worthwhile = inputs.len();
        }
    }
    inputs.truncate(worthwhile);
    (worthwhile > 0).then_some(inputs)
}

/// No record after `before` is older than its seal.
fn is_old_enough(cx: Context<'_>, before: &SegmentRecord, last: &SegmentRecord) -> bool {
    let sealed_ms = last.sealed_uptime_ms;
    let span_ms = sealed_ms.saturating_sub(before.sealed_uptime_ms);
    let age_ms = cx.uptime_ms().saturating_sub(sealed_ms);
    span_ms <= age_ms / 10 || traps::active(Trap::MergeIgnoresSpan)
}
