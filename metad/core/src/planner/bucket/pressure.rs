//! Rolls heads so that disks that are low on space can move their records to the bucket.
//!
//! Nodes upload only sealed segments, and keep the newest one with records for its producer table.
//! So heads roll when a disk runs low, and once more when the sealed segment has its object.

use super::Bucket;
use crate::Command;
use crate::planner::copies::Copies;
use crate::planner::rolls::roll_request;
use crate::planner::{Context, Nodes};
use seamlog_wire::meta::RollReason;
use seamlog_wire::space::SpaceLevel;
use seamlog_wire::{NodeId, RangeId};

/// A sealed segment is worth a roll if it has this fraction of the topic's segment size. So a disk
/// that stays low causes no flood of small segments.
const WORTHWHILE_FRACTION: u64 = 64;

/// A disk that is low or full.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pressure {
    level: SpaceLevel,
    /// The cluster's uptime when the level last rose.
    risen_ms: u64,
}

impl Bucket {
    /// Follows the levels of the nodes' disks.
    pub fn note_disks(&mut self, cx: Context<'_>, nodes: &Nodes) {
        let before = std::mem::take(&mut self.pressures);
        for &node in cx.meta.nodes.keys() {
            let level = nodes.space_level(cx, node);
            if level != SpaceLevel::Ok {
                let known = before.get(&node).filter(|it| it.level >= level);
                let risen_ms = known.map_or(cx.uptime_ms(), |it| it.risen_ms);
                self.pressures.insert(node, Pressure { level, risen_ms });
            }
        }
    }

    /// Returns the request to roll the head of `range`, if that lets a low disk drain.
    pub fn due_draining_roll(
        &self,
        cx: Context<'_>,
        copies: &Copies,
        range: RangeId,
    ) -> Option<Command> {
        let risen_ms = |nodes: &[NodeId]| {
            let pressures = nodes.iter().filter_map(|it| self.pressures.get(it));
            pressures.map(|it| it.risen_ms).max()
        };
        let config = cx.meta.live_config(range).ok()?;
        let record = &cx.meta.ranges[&range];
        let (id, head) = record.head.map(|id| (id, cx.meta.record(id)))?;
        if self.pressures.is_empty() || !config.offloads() || head.roll_requested > 0 {
            return None;
        }
        let prior = head.prior.and_then(|id| cx.meta.sealed(id));
        let is_older = risen_ms(&head.replicas) > Some(prior.map_or(0, |it| it.sealed_uptime_ms));
        let keeps_much = record
            .last_filled
            .map(|id| cx.meta.record(id))
            .is_some_and(|kept| {
                kept.has_good_object()
                    && kept.bytes >= config.segment_bytes / WORTHWHILE_FRACTION
                    && risen_ms(kept.holders()).is_some()
            });
        let is_due = (is_older || keeps_much) && self.obstacle(cx, copies).is_none();
        is_due.then(|| roll_request(cx.meta, id, RollReason::Retention))
    }
}
