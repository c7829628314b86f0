//! Follows the heads from node to node. It counts the moves for load, and triggers the faults that
//! wait for one.

use super::World;
use super::coverage::Situation;
use super::fault::Moment;
use super::process::Proc;
use metad_core::{Command, Meta, RollBy};
use seamlog_wire::meta::RollReason;
use seamlog_wire::roll::RollCause;
use seamlog_wire::{NodeId, RangeId};
use serde::{Deserialize, Serialize};

/// A segment that has become the head of its range.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct NewHead {
    /// When metad committed that.
    pub at_us: u64,
    pub range: RangeId,
    /// The primary comes first.
    pub replicas: Vec<NodeId>,
    /// Whether the old head switched because metad moved it for load.
    pub for_load: bool,
}

impl World {
    /// Observes a command that metad has just applied to the state `before`.
    pub(super) fn see_heads(&mut self, before: &Meta, command: &Command) {
        let id = match command {
            Command::MarkReady { segment, .. } => *segment,
            Command::CommitRoll(decision) => decision.segment,
            Command::Prepare { prior, .. } => *prior,
            _ => return,
        };
        let Some(old) = before.segment(id) else {
            return;
        };
        let range = old.spec.range;
        let is_moving = old.roll_reason == Some(RollReason::Load);
        if let Command::Prepare { replicas, .. } = command
            && is_moving
        {
            self.reach_moment(old.spec.primary(), Moment::MoveFrom);
            self.reach_moment(replicas[0], Moment::MoveTo);
        }
        let head_in = |meta: &Meta| meta.range(range)?.head;
        let new = head_in(&self.meta).filter(|id| Some(*id) != head_in(before));
        let Some(new) = new.and_then(|id| self.meta.segment(id)) else {
            return;
        };
        let mut for_load = false;
        if let Command::CommitRoll(decision) = command {
            for_load = decision.stats.switched_by == Some(RollCause::Asked(RollReason::Load));
            self.stats.moves_for_load += u64::from(for_load);
            self.reached(Situation::MovedForLoad, for_load);
            let by_recovery = decision.by != RollBy::Planned;
            self.reached(Situation::MoveRecovered, is_moving && by_recovery);
        }
        self.heads.push(NewHead {
            at_us: crate::host::now_us(),
            range,
            replicas: new.spec.replicas,
            for_load,
        });
    }

    /// Observes a server just before its first start.
    pub(super) fn see_join(&mut self, who: Proc) {
        let is_late = self.stats.acks > 0;
        self.reached(
            Situation::NodeJoins,
            is_late && matches!(who, Proc::Segd(_)),
        );
        self.reached(
            Situation::RouterJoins,
            is_late && matches!(who, Proc::Router(_)),
        );
    }
}
