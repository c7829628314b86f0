//! Chooses the sealed segments that retention deletes, oldest first. The newest sealed segment with
//! records stays for its producer table. When it is too old, a roll seals an empty segment, which
//! keeps that table in its place.
//!
//! The planner trims at each tick, with the topic's newest settings. It does not trim at a roll,
//! where another commit and the deletion of files would delay the new segment's first records.

use crate::Command;
use crate::planner::Context;
use crate::planner::rolls::roll_request;
use seamlog_wire::meta::RollReason;
use seamlog_wire::topic::MIN_ROLL_AGE_MS;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{RangeId, backoff};

/// Limits the work of one log entry. The next tick trims the rest.
const MAX_SEGMENTS_PER_TRIM: usize = 64;

/// A trim waits for a running compaction: for the first of these times, or a tenth of the retention
/// age if that is less. The wait doubles with each failed compaction, up to the second time.
const COMPACTION_PATIENCE_MS: (u64, u64) = (600_000, 24 * 3_600_000);

/// Returns the request to roll the head of `range`, if its primary goes by an outdated age
/// limit, or if records that are too old stay on the nodes only for their producer table.
pub(super) fn due_retention_roll(cx: Context<'_>, range: RangeId) -> Option<Command> {
    let config = cx.meta.live_config(range).ok()?;
    let range = &cx.meta.ranges[&range];
    let id = range.head?;
    let limit_ms = config.roll_age_ms();
    let head = cx.meta.record(id);
    if limit_ms == 0 || head.roll_requested > 0 {
        return None;
    }
    let is_outdated = !(1..=limit_ms).contains(&cx.meta.prepared_config(head).roll_age_ms());
    let is_overdue = range.last_filled.is_some_and(|id| {
        let kept = cx.meta.record(id);
        let age_ms = cx.uptime_ms().saturating_sub(kept.sealed_uptime_ms);
        let is_expired =
            config.cleanup.applies_retention() && (1..=age_ms).contains(&config.retention_ms);
        // A head with records would have rolled by now, so this makes no small segments.
        let is_cold = config.offloads()
            && kept.has_good_object()
            && age_ms >= config.local_age_ms.max(limit_ms).max(MIN_ROLL_AGE_MS);
        kept.has_sealed_records() && (is_expired || (is_cold && !kept.holders().is_empty()))
    });
    (is_outdated || is_overdue).then(|| roll_request(cx.meta, id, RollReason::Retention))
}

/// Returns the `Trim` command for the segments of `range` that exceed the retention limits or lie
/// below its floor (the offset up to which a client has deleted records). It covers at most
/// `MAX_SEGMENTS_PER_TRIM` segments. A retention limit of 0 means no limit.
pub(super) fn due_trim(cx: Context<'_>, range: RangeId) -> Option<Command> {
    let config = cx.meta.live_config(range).ok()?;
    let record = &cx.meta.ranges[&range];
    let first = record.first?;
    let last_filled = record.last_filled?;
    // A trim makes the running compaction fail, and frequent trims would let none finish. It rarely
    // reaches the inputs of a merge, which are then not worth one.
    let running = cx.meta.compaction.running.get(&range);
    if let Some(compaction) = running.filter(|it| !it.is_merge()) {
        let has_age = config.cleanup.applies_retention() && config.retention_ms > 0;
        let tenth_ms = has_age.then_some(config.retention_ms / 10);
        let first_ms = tenth_ms.unwrap_or(u64::MAX).min(COMPACTION_PATIENCE_MS.0);
        let failures = cx.meta.compaction.of(range).failures;
        let patience_ms = backoff(first_ms, COMPACTION_PATIENCE_MS.1, failures);
        if cx.uptime_ms().saturating_sub(compaction.began_ms) < patience_ms {
            return None;
        }
    }
    let mut newer_bytes = record.sealed_bytes;
    let mut keep = first;
    for _ in 0..MAX_SEGMENTS_PER_TRIM {
        let segment = cx.meta.record(keep);
        newer_bytes -= segment.bytes;
        let age_ms = if traps::active(Trap::AgeByWallClock) {
            cx.unix_ms().saturating_sub(segment.sealed_at_ms)
        } else {
            cx.uptime_ms().saturating_sub(segment.sealed_uptime_ms)
        };
        let too_old = config.retention_ms > 0 && age_ms >= config.retention_ms;
        let surplus = config.retention_bytes > 0 && newer_bytes >= config.retention_bytes;
        let is_expired = config.cleanup.applies_retention() && (too_old || surplus);
        let sealed = segment.state.decision()?;
        let is_deleted = record.floor >= Some(sealed.end);
        if keep == last_filled || !(is_expired || is_deleted) {
            break;
        }
        keep = segment.next_in_chain()?;
    }
    (keep != first).then_some(Command::Trim { range, first, keep })
}
