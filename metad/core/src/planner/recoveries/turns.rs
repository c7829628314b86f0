//! Limits the number of concurrent recoveries, because after a power loss every range needs one.
//!
//! A *turn* is one of the slots for a running recovery. The log of a consumer group counts as idle
//! until a router reports a client that waits for it. Idle logs come last, and leave half of the
//! turns free (ADR 87).

use super::Recoveries;
use crate::Command;
use crate::planner::{Context, Outbox};
use seamlog_wire::topic::is_group_log;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{RangeId, SegmentId};

impl Recoveries {
    /// Counts the ranges whose recovery waits because too many others are running.
    pub fn paced(&self) -> usize {
        self.paced.len() + self.paced_idle.len()
    }

    /// Removes and returns a range whose recovery has waited, and may start now.
    pub fn next_paced(&mut self, cx: Context<'_>, out: &Outbox) -> Option<RangeId> {
        let is_idle = self.paced.is_empty();
        if self.paced() == 0 || !self.has_turn(cx, out, None, is_idle) {
            return None;
        }
        self.paced
            .pop_first()
            .or_else(|| self.paced_idle.pop_first())
    }

    /// Moves `ranges`, for which clients now wait, from the queue of idle logs to the main queue.
    pub fn on_awaited(&mut self, cx: Context<'_>, ranges: &[RangeId]) {
        for range in ranges {
            if self.paced_idle.remove(range) {
                self.paced.insert(*range);
                self.awaited
                    .extend(cx.meta.ranges.get(range).and_then(|it| it.head));
            }
        }
    }

    /// Returns whether the recovery of head `id` may start. Otherwise it queues the range.
    pub(super) fn take_turn(&mut self, cx: Context<'_>, out: &Outbox, id: SegmentId) -> bool {
        let range = cx.meta.record(id).range;
        let is_idle = is_group_log(cx.meta.topic_name_of(range))
            && !self.awaited.contains(&id)
            && !traps::active(Trap::IdleGroupsFirst);
        if self.has_turn(cx, out, Some(id), is_idle) {
            return true;
        }
        if is_idle {
            self.paced_idle.insert(range);
        } else {
            self.paced.insert(range);
        }
        false
    }

    /// Returns whether few enough recoveries are proposed or within their deadline. The recovery of
    /// segment `except` does not count.
    fn has_turn(
        &self,
        cx: Context<'_>,
        out: &Outbox,
        except: Option<SegmentId>,
        is_idle: bool,
    ) -> bool {
        let others = self.agents.iter().filter(|(id, _)| Some(**id) != except);
        let is_appointment = |command: &&Command| matches!(command, Command::Recover(_));
        let running = others.filter(|(_, times)| cx.now < times.deadline).count()
            + out.proposed_commands().filter(is_appointment).count();
        let most = cx.timing.recoveries as usize;
        if is_idle {
            return self.paced.is_empty() && running < most.div_ceil(2);
        }
        running < most
    }
}
