//! Handles a head whose end no recovery can find, because fewer replicas than the recovery quorum
//! can answer. The range is stuck until a replica returns or an operator accepts the loss.

use super::admin::{invalid, unavailable};
use super::proposals::Waiter;
use super::{Answer, Context, Planner, ReplyId};
use crate::Meta;
use seam_wire::error::WireError;
use seam_wire::{NodeId, RangeId, SegmentId, Tick};

impl Planner {
    /// If the range is stuck, returns a message for operators that names the missing replicas and
    /// the remedy. A range is stuck if its head needs a recovery, and fewer replicas than the
    /// recovery quorum are up with an intact copy.
    pub fn stuck(&self, now: Tick, meta: &Meta, range: RangeId) -> Option<String> {
        let cx = Context { now, meta };
        let id = meta.ranges.get(&range)?.head?;
        let head = meta.record(id);
        let problem = |node: &NodeId| {
            let name = &meta.node(*node)?.name;
            if self.is_lost(cx, *node) {
                return Some(format!("{name} is down or its disk failed"));
            }
            let damaged = self.damaged_replicas.get(&id)?.contains(node);
            damaged.then(|| format!("{name} lost its copy or the end of it"))
        };
        let problems: Vec<String> = head.replicas.iter().filter_map(problem).collect();
        let (needed, all) = (head.quorum().recovery(), head.replicas.len());
        (self.needs_recovery(cx, id) && all - problems.len() < needed).then(|| {
            let range = &meta.ranges[&range];
            let topic = meta.topic(range.topic).map(|topic| topic.name);
            format!(
                "the end of {id} cannot be decided: {needed} of its {all} replicas must answer, \
                 and {}; bring them back, or give up the lost records with \
                 `seam range accept-loss {} --range {}`",
                problems.join(", "),
                topic.unwrap_or_default(),
                range.index
            )
        })
    }

    /// If every replica of the range's head has timed out, is dead or has a failed disk, returns a
    /// message for operators that names them. `None` for a range without a head.
    pub fn unserved(&self, now: Tick, meta: &Meta, range: RangeId) -> Option<String> {
        let cx = Context { now, meta };
        let replicas = &meta.record(meta.ranges.get(&range)?.head?).replicas;
        let is_absent = |id: &NodeId| self.is_silent(cx, *id) || self.is_lost(cx, *id);
        replicas.iter().all(is_absent).then(|| {
            let nodes = replicas.iter().filter_map(|id| meta.node(*id));
            let names = Vec::from_iter(nodes.map(|node| node.name.as_str())).join(", ");
            format!("no heartbeats from {names}: start them, or repair their network path to metad")
        })
    }

    /// Returns whether enough replicas are back to end a head from before the cluster was founded
    /// again: all of them, or a recovery quorum once this leader has waited `found_again_wait_ms`.
    pub(super) fn may_end_inherited(&self, cx: Context<'_>, id: SegmentId) -> bool {
        let head = cx.meta.record(id);
        let back = head
            .replicas
            .iter()
            .filter(|node| self.is_reachable(cx, **node))
            .count();
        let deadline = self
            .liveness
            .observing_since
            .after_ms(self.timing.found_again_wait_ms);
        back == head.replicas.len() || (back >= head.quorum().recovery() && cx.now >= deadline)
    }

    /// Proposes an agent that ends the stuck `head` without a recovery quorum, and answers `reply`
    /// when that is applied. A repeated request leaves a working agent in place and is answered
    /// immediately, because replacing it each time would let no agent finish.
    ///
    /// Fails if the range is not stuck and no loss was accepted before, or if no candidate can be
    /// placed. The caller must then answer `reply`.
    pub(super) fn accept_loss(
        &mut self,
        cx: Context<'_>,
        head: SegmentId,
        reply: ReplyId,
    ) -> Result<(), WireError> {
        let segment = cx.meta.record(head);
        match segment.recovery.as_deref().filter(|r| r.loss_accepted) {
            Some(recovery) if self.agent_is_working(cx, head, recovery) => {
                let (epoch, candidate) = (recovery.epoch, recovery.candidate);
                self.reply(reply, Answer::LossAccepted { epoch, candidate });
            }
            None if self.stuck(cx.now, cx.meta, segment.range).is_none() => {
                return Err(invalid(format!(
                    "nothing has to be given up: enough replicas of {head} may still report its \
                     end; nothing was changed"
                )));
            }
            _ => {
                let command = self.next_appointment(cx, head, true).map_err(unavailable)?;
                self.propose_for(cx, command, Waiter::Request(reply));
            }
        }
        Ok(())
    }
}
