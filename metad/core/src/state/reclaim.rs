//! Applies the commands that release candidates and confirm deletions.
//!
//! Until the old segment is sealed, its primary may switch to any ready candidate without asking
//! metad. So metad reclaims such a candidate only after that primary has released it.

use super::nodes::check_incarnation;
use super::{CommandResult, Meta};
use crate::{Outcome, Refusal};
use seamlog_wire::meta::BeginRight;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Incarnation, NodeId, SegmentId};

impl Meta {
    /// Returns whether the segment is being deleted or was removed already.
    pub(super) fn is_discarded(&self, id: SegmentId) -> bool {
        self.is_gone(id) || self.try_record(id).is_ok_and(|s| s.state.is_discarded())
    }

    /// Sets the flag in the candidate's view that asks the old primary to release it. Succeeds
    /// without effect for a discarded segment. Otherwise refuses all but a primary's candidates.
    pub(super) fn ask_release(&mut self, id: SegmentId) -> CommandResult {
        if self.is_discarded(id) {
            return Ok(Outcome::Done);
        }
        let segment = self.try_record(id)?;
        if !segment.state.is_candidate() {
            return Err(self.wrong_state(id));
        }
        if segment.begin_right != BeginRight::Primary {
            return Err(Refusal::NoBeginRight(id));
        }
        if traps::active(Trap::EarlyReclaim) {
            self.reclaim_trees(vec![id]);
        } else if !segment.release_asked {
            self.change(id).release_asked = true;
        }
        Ok(Outcome::Done)
    }

    /// Reclaims a candidate that the old primary, `node`, has released at metad's request.
    /// `incarnation` must be the run of its process that opened the old segment. Succeeds without
    /// effect for a discarded segment.
    pub(super) fn released(
        &mut self,
        id: SegmentId,
        node: NodeId,
        incarnation: Incarnation,
    ) -> CommandResult {
        if self.is_discarded(id) {
            return Ok(Outcome::Done);
        }
        let segment = self.try_record(id)?;
        if !segment.state.is_candidate() {
            return Err(self.wrong_state(id));
        }
        let prior = segment.prior.filter(|_| segment.release_asked);
        let old = self.record(prior.ok_or(Refusal::ReleaseNotAsked(id))?);
        if old.primary() != node {
            return Err(Refusal::NoBeginRight(id));
        }
        // A restarted primary does not know whether its earlier incarnation switched.
        let opener = old.primary_incarnation.unwrap_or_default();
        check_incarnation(node, opener, incarnation)?;
        self.reclaim_trees(vec![id]);
        Ok(Outcome::Done)
    }

    /// Records that `node` has deleted its replica. Refused for a segment that is still in use. The
    /// last confirmation can remove the segment; later ones succeed without effect.
    pub(super) fn confirm_reclaimed(&mut self, id: SegmentId, node: NodeId) -> CommandResult {
        if !self.is_gone(id) && !self.try_record(id)?.state.is_discarded() {
            return Err(self.wrong_state(id));
        }
        self.confirm_deletion(id, node);
        Ok(Outcome::Done)
    }
}
