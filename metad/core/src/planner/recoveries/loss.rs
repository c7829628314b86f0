//! Handles a head whose end no recovery can find, because fewer replicas than the recovery quorum
//! can answer. The range is stuck until a replica returns or an operator accepts the loss.

use super::Recoveries;
use crate::limits::RETURN_WAIT_MS;
use crate::planner::outbox::Waiter;
use crate::planner::requests::{invalid, unavailable};
use crate::planner::{Answer, Context, Nodes, Outbox, ReplyId};
use seamlog_wire::error::WireError;
use seamlog_wire::topic::AckMode;
use seamlog_wire::{NodeId, RangeId, SegmentId};

impl Recoveries {
    /// Answers [`crate::Planner::stuck`].
    pub fn stuck(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &Outbox,
        range: RangeId,
    ) -> Option<String> {
        let id = cx.meta.ranges.get(&range)?.head?;
        let head = cx.meta.record(id);
        let problem = |node: &NodeId| {
            let name = &cx.meta.node(*node)?.name;
            if nodes.is_lost(cx, *node) && !nodes.is_ahead(cx, *node) {
                return Some(format!("{name} is down or its disk failed"));
            }
            let corrupt = self.corrupt_replicas.get(&id)?.contains(node);
            corrupt.then(|| format!("{name} lost its copy or the end of it"))
        };
        let problems: Vec<String> = head.replicas.iter().filter_map(problem).collect();
        let needed = head.quorum().recovery();
        let all = head.replicas.len();
        let is_short = all - problems.len() < needed && !self.is_primarys_turn(cx, nodes, id);
        let is_given_up = cx.meta.bucket.is_restored && cx.meta.is_inherited(id);
        (self.needs_recovery(cx, nodes, out, id) && is_short && !is_given_up).then(|| {
            let range = &cx.meta.ranges[&range];
            let topic = cx.meta.topic(range.topic).map(|topic| topic.name);
            let config = cx.meta.config_of(head);
            let first = match nodes.place_successor(cx, out, head, &[]) {
                Ok(_) => String::new(),
                Err(_) => format!("add nodes until {} work and then ", config.quorum().open()),
            };
            let remedy = if head.replicas.iter().any(|node| nodes.is_lost(cx, *node)) {
                "bring them back"
            } else if config.ack == AckMode::Replicated {
                "if a disk was replaced, bring it back. With `--ack replicated`, a crash during \
                 writes also leaves a replica unsure of its end, and no wait mends that"
            } else {
                "if a disk was replaced or is not mounted, bring it back"
            };
            format!(
                "the end of {id} cannot be decided: {needed} of its {all} replicas must answer, \
                 and {}; {remedy}. Only if that data is gone for good, {first}run \
                 `seam range accept-loss {} --range {}`",
                problems.join(", "),
                topic.unwrap_or_default(),
                range.index
            )
        })
    }

    /// Returns whether head `id` dates from before the cluster was bootstrapped again, and its
    /// recovery waits for more replicas to register.
    pub fn awaits_replicas(&self, cx: Context<'_>, nodes: &Nodes, id: SegmentId) -> bool {
        cx.meta.is_inherited(id)
            && !cx.meta.bucket.is_restored
            && !cx.meta.record(id).last_records_given_up()
            && !self.may_end_inherited(cx, nodes, id)
    }

    /// Returns whether enough replicas are back to end a head from before the cluster was
    /// bootstrapped again: all of them, or a recovery quorum once this leader has waited
    /// `RETURN_WAIT_MS`.
    fn may_end_inherited(&self, cx: Context<'_>, nodes: &Nodes, id: SegmentId) -> bool {
        let head = cx.meta.record(id);
        let back = head
            .replicas
            .iter()
            .filter(|node| nodes.is_reachable(cx, **node))
            .count();
        let deadline = nodes.observing_since().after_ms(RETURN_WAIT_MS);
        back == head.replicas.len() || (back >= head.quorum().recovery() && cx.now >= deadline)
    }

    /// Proposes an agent that ends the stuck `head` without a recovery quorum, and answers `reply`
    /// when that is applied. A repeated request leaves a working agent in place and is answered
    /// immediately, because replacing it each time would let no agent finish.
    ///
    /// Fails if the range is not stuck and no loss was accepted before, or if no candidate can be
    /// placed. The caller must then answer `reply`.
    pub fn accept_loss(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        out: &mut Outbox,
        head: SegmentId,
        reply: ReplyId,
    ) -> Result<(), WireError> {
        let segment = cx.meta.record(head);
        match segment.recovery.as_deref().filter(|r| r.loss_accepted) {
            Some(recovery) if self.agent_is_working(cx, nodes, head, recovery) => {
                let (epoch, candidate) = (recovery.epoch, recovery.candidate);
                out.reply(reply, Answer::LossAccepted { epoch, candidate });
            }
            None if self.stuck(cx, nodes, out, segment.range).is_none() => {
                return Err(invalid(format!(
                    "nothing has to be given up: enough replicas of {head} may still report its \
                     end; nothing was changed"
                )));
            }
            _ => {
                let command = self
                    .next_appointment(cx, nodes, out, head, true)
                    .map_err(unavailable)?;
                out.propose_for(cx, command, Waiter::Request(reply));
            }
        }
        Ok(())
    }
}
