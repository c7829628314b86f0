//! Keeps the segments that a compaction has replaced (the inputs of its swap) while a backup of
//! metad may name them, and bounds their size.
//!
//! A cluster that is bootstrapped again from a state before the swap needs them (invariant C3).
//! That state may be a node's backup, or an operator's snapshot of metad. The operator may take the
//! nodes' snapshots up to `repair.spare_ms` later.

use super::Compaction;
use crate::planner::{Context, Outbox};
use crate::state::compaction::Replaced;
use crate::{Command, CompactionStep};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{NodeId, RangeId};

/// How many swaps of a range may have undeleted inputs: always the first number, and up to the
/// second if the inputs are small enough.
const SWAPS: (usize, usize) = (3, 128);
/// Replaced outputs of earlier compactions count as small enough up to the first size. The second
/// size applies if an operator has requested the compaction, or the range has a backlog.
const OUTPUT_BYTES: (u64, u64) = (64 << 20, 4 << 30);

impl Compaction {
    /// Proposes to delete the inputs of each swap that is old enough and in most nodes' backups.
    pub(super) fn delete_inputs(&self, cx: Context<'_>, out: &mut Outbox) {
        if cx.meta.compaction.replaced.is_empty() {
            return;
        }
        let version_at = |id: &NodeId| {
            self.report(cx, *id)
                .map_or(0, |it| it.report.backup_version)
        };
        let mut versions = Vec::from_iter(cx.meta.nodes.keys().map(version_at));
        versions.sort_unstable_by(|a, b| b.cmp(a));
        let backup_version = versions.get(versions.len() / 2).copied().unwrap_or(0);
        let may_go = |swap: &&Replaced| {
            let is_old = cx.uptime_ms().saturating_sub(swap.uptime_ms) >= cx.timing.repair.spare_ms;
            (is_old && swap.version <= backup_version) || traps::active(Trap::DeleteBeforeBackup)
        };
        for (&range, swaps) in &cx.meta.compaction.replaced {
            if let Some(last) = swaps.iter().take_while(may_go).last() {
                let through_version = last.version;
                let step = CompactionStep::DeleteInputs { through_version };
                out.propose(cx, Command::Compact { range, step });
            }
        }
    }
}

/// Returns whether the range's replaced segments leave room for those of another compaction.
pub(super) fn has_room(cx: Context<'_>, range: RangeId, hurries: bool) -> bool {
    let state = &cx.meta.compaction;
    let mut old_bytes = 0;
    let mut new_bytes = 0;
    for segment in state.replaced_in(range).map(|id| cx.meta.record(id)) {
        if segment.is_compacted() {
            old_bytes += segment.bytes;
        } else {
            new_bytes += segment.bytes;
        }
    }
    let swaps = state.replaced.get(&range).map_or(0, Vec::len);
    allows(swaps, old_bytes, new_bytes, hurries)
}

/// Replaced segments that producers wrote (`new_bytes`) would use the disks without compaction too.
/// Only replaced outputs (`old_bytes`) are an extra cost, and may be as large as the former.
fn allows(swaps: usize, old_bytes: u64, new_bytes: u64, hurries: bool) -> bool {
    let free_bytes = if hurries {
        OUTPUT_BYTES.1
    } else {
        OUTPUT_BYTES.0
    };
    swaps < SWAPS.0 || (swaps < SWAPS.1 && old_bytes <= new_bytes.max(free_bytes))
}

#[test]
fn only_compactions_that_mostly_copy_large_outputs_wait_for_deletions() {
    const GIB: u64 = 1 << 30;
    assert!(allows(2, 100 * GIB, 0, false) && !allows(3, 100 * GIB, GIB, true));
    assert!(allows(20, 2 * GIB, 20 * GIB, false));
    assert!(allows(20, 2 * GIB, 0, true) && !allows(20, 2 * GIB, 0, false));
    assert!(allows(127, 1000, 0, false) && !allows(128, 0, GIB, true));
}
