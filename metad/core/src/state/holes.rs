//! Records the loss of sealed records that an operator has accepted.
//!
//! Each segment gets the digest of a copy with gap entries. No such copy exists yet, so ordinary
//! repairs build them. A full copy that returns later has another digest and never counts.

use super::{CommandResult, Meta};
use crate::{Outcome, Refusal};
use seamlog_wire::copies::{Digest, MAX_HOLES};
use seamlog_wire::{Incarnation, NodeId, Offset, SegmentId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Range;

/// The holes (ranges of lost offsets) that an operator has accepted in one request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AcceptedHoles {
    pub segments: Vec<SegmentHoles>,
    /// The incarnation (process run) of each node when the leader listed the holes; `None` for a
    /// dead one. A node that has registered since may have brought the records back.
    pub nodes: Vec<(NodeId, Option<Incarnation>)>,
}

/// The new state of one sealed segment.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SegmentHoles {
    pub segment: SegmentId,
    /// The version that the holders must still have.
    pub holders_version: u32,
    /// All holes in order, those accepted earlier included.
    pub holes: Vec<Range<Offset>>,
    /// The digest of a copy that has a gap entry for each hole.
    pub digest: Digest,
    /// The nodes that build the new copies. Absent holders are left out (invariant H3).
    pub holders: Vec<NodeId>,
}

impl Meta {
    /// Returns the offsets of a sealed segment whose loss an operator has accepted.
    pub fn holes(&self, id: SegmentId) -> Vec<Range<Offset>> {
        self.sealed(id)
            .map_or_else(Vec::new, |segment| segment.holes.to_vec())
    }

    /// Returns the incarnation of a node, unless it is dead.
    pub(crate) fn live_incarnation(&self, node: NodeId) -> Option<Incarnation> {
        self.incarnation(node).filter(|_| self.is_alive(node))
    }

    /// Sets the holes, digest and holders of all segments, or of none. A repetition succeeds.
    /// Refuses if a node has joined, returned or restarted, if a segment is gone or its
    /// holders have changed, or if an entry is malformed.
    pub(super) fn accept_holes(&mut self, accepted: &AcceptedHoles) -> CommandResult {
        let is_done = |new: &SegmentHoles| {
            self.digest(new.segment) == Some(new.digest) && self.holes(new.segment) == new.holes
        };
        if accepted.segments.iter().all(is_done) {
            return Ok(Outcome::Done);
        }
        for &node in self.nodes.keys() {
            let now = self.live_incarnation(node);
            if now.is_some() && !accepted.nodes.contains(&(node, now)) {
                return Err(Refusal::ReturnedMeanwhile(node));
            }
        }
        if let Some(stale) = accepted
            .segments
            .iter()
            .find(|new| self.fits(new) != Some(true))
        {
            return Err(Refusal::StaleHoles(stale.segment));
        }
        for new in &accepted.segments {
            let segment = self.record_mut(new.segment);
            segment.holes = new.holes.clone();
            segment.digest = Some(new.digest);
            self.set_holders(new.segment, new.holders.clone());
            // The object keeps the sound records for the repairs, and a new upload replaces it.
            self.mark_object(new.segment, true);
        }
        Ok(Outcome::Done)
    }

    /// Returns whether `new` is current and well formed; `None` unless the segment is sealed.
    fn fits(&self, new: &SegmentHoles) -> Option<bool> {
        let segment = self.sealed(new.segment)?;
        let start = segment.state.start()?;
        let end = segment.state.decision()?.end;
        let borders = new.holes.iter().flat_map(|hole| [hole.start, hole.end]);
        let known = new
            .holders
            .iter()
            .filter(|node| self.nodes.contains_key(node));
        Some(
            segment.holders_version == new.holders_version
                && (1..=MAX_HOLES).contains(&new.holes.len())
                && !new.holes.iter().any(Range::is_empty)
                && [start].into_iter().chain(borders).chain([end]).is_sorted()
                && BTreeSet::from_iter(known).len() == new.holders.len().max(1),
        )
    }
}
