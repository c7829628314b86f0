//! Ends that no answer can decide: too many replicas are lost, or do not know where their tails
//! end. The range waits, and says so, until one of them comes back, or an operator gives up what
//! none of those that answer holds.

use super::Planner;
use super::io::Answer;
use crate::command::Command;
use crate::state::Meta;
use seam_wire::error::{ErrorCode, WireError};
use seam_wire::{NodeId, RangeId, SegmentId, Tick};

/// What an operator's word leads to.
pub(super) enum Acceptance {
    /// An agent is to be appointed.
    Appoint(Command),
    /// It was accepted before, and an agent is at work.
    AtWork(Answer),
}

impl Planner {
    /// Why nothing can be written to the range, where its head needs a recovery that no answer can
    /// bring to an end. For people: it names the replicas and the way out.
    pub fn stuck(&self, now: Tick, meta: &Meta, range: RangeId) -> Option<String> {
        let head = meta.ranges.get(&range)?.head?;
        self.undecidable(now, meta, head)
    }

    /// Why nobody serves the range as far as can be seen here, though no decision follows from it:
    /// none of its head's replicas is heard, and neither is any other node, or those would be taken
    /// for dead.
    pub fn unserved(&self, now: Tick, meta: &Meta, range: RangeId) -> Option<String> {
        let segment = meta.known(meta.ranges.get(&range)?.head?);
        let is_unheard = |node: &NodeId| self.is_silent(now, *node) || self.is_lost(meta, *node);
        let names = segment.replicas.iter().map(|id| {
            meta.nodes
                .get(id)
                .map_or(id.to_string(), |n| n.view.name.clone())
        });
        segment.replicas.iter().all(is_unheard).then(|| {
            format!(
                "nothing is heard of {}: start them, or mend the network between them and metad",
                names.collect::<Vec<_>>().join(", ")
            )
        })
    }

    /// The replicas of the head that cannot say where it ends, if too many are.
    fn undecidable(&self, now: Tick, meta: &Meta, id: SegmentId) -> Option<String> {
        let segment = meta.known(id);
        if !self.needs_recovery(now, meta, id, segment) {
            return None;
        }
        let mute = self.mute.get(&id).map(Vec::as_slice).unwrap_or_default();
        let is_gone = |node: &NodeId| self.is_lost(meta, *node);
        let why = |node: &NodeId| {
            let name = meta
                .nodes
                .get(node)
                .map_or_else(|| node.to_string(), |node| node.view.name.clone());
            if is_gone(node) {
                format!("{name} is down or its disk failed")
            } else {
                format!("{name} lost its copy or its end")
            }
        };
        let silent: Vec<&NodeId> = segment
            .replicas
            .iter()
            .filter(|n| is_gone(n) || mute.contains(n))
            .collect();
        let needed = segment.quorum().recovery();
        let left = segment.replicas.len() - silent.len();
        (left < needed).then(|| {
            let reasons: Vec<String> = silent.into_iter().map(why).collect();
            format!(
                "the end of {id} cannot be decided: {needed} of its {} replicas must answer, and {}; bring them back, or give \
                 up what is lost with `seam range accept-loss`",
                segment.replicas.len(),
                reasons.join(", ")
            )
        })
    }

    /// An operator gives up what nobody can tell of `segment`, which must be the head, `head`, and
    /// stuck. Who asks again (his answer was lost, or he is impatient) takes the work from no
    /// agent: else none would come to an end.
    pub(super) fn accept_loss(
        &self,
        now: Tick,
        meta: &Meta,
        head: SegmentId,
        segment: SegmentId,
    ) -> Result<Acceptance, WireError> {
        let refused = |why: String| WireError::refused(ErrorCode::InvalidArgument, why);
        if head != segment {
            return Err(refused(format!(
                "the head of this range is {head}, not {segment}: nothing was given up"
            )));
        }
        let accepted = meta
            .known(head)
            .recovery
            .as_deref()
            .filter(|recovery| recovery.loss_accepted);
        if let Some(recovery) =
            accepted.filter(|recovery| self.is_at_work(now, meta, head, recovery))
        {
            let (epoch, candidate) = (recovery.epoch, recovery.candidate);
            return Ok(Acceptance::AtWork(Answer::LossAccepted {
                epoch,
                candidate,
            }));
        }
        if accepted.is_none() && self.undecidable(now, meta, head).is_none() {
            let why = format!(
                "nothing has to be given up: as far as is known here, enough replicas of {head} can say where it ends, or may \
                 yet; nothing was changed"
            );
            return Err(refused(why));
        }
        let appointment = self
            .appointment(now, meta, head, true)
            .map(Acceptance::Appoint);
        appointment.map_err(|why| WireError::retry(ErrorCode::Unavailable, why))
    }
}
