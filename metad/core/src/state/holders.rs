//! Applies the changes to the digests and holders of sealed segments. A holder is a node that
//! should have a copy, and a digest is the checksum of a whole copy.
//!
//! A holder is dropped only if as many other holders as the topic asks for have reported good
//! copies (invariant H3). The leader knows who has a copy. The state checks that nothing has been
//! committed since then that makes this knowledge worthless.

use super::records::SegmentRecord;
use super::{CommandResult, Meta};
use crate::Outcome;
use seamlog_wire::bucket::Object;
use seamlog_wire::copies::Digest;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Incarnation, NodeId, SegmentId};
use serde::{Deserialize, Serialize};

/// A segment has at most this many holders for each copy that its topic asks for.
const MAX_HOLDERS_PER_COPY: usize = 4;

/// One change to one sealed segment.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CopyChange {
    pub segment: SegmentId,
    /// The change applies only while the segment's holders have this version.
    pub holders_version: u32,
    pub step: CopyStep,
}

/// What a [`CopyChange`] does.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum CopyStep {
    /// Fixes the digest that every copy must have, unless one is fixed already.
    SetDigest(Digest),
    /// Makes the node a holder, unless it is dead or leaving, or the segment is at its limit of
    /// holders.
    AddHolder(NodeId),
    /// Removes `node` from the holders; its copy stays until the leader orders the deletion. Each
    /// good holder is another node, with the incarnation (process run) that reported its copy.
    /// Skipped unless the digest is fixed, and enough good holders still run as that incarnation
    /// and are neither being removed nor reserved for maintenance.
    DropHolder {
        node: NodeId,
        #[serde(rename = "witnesses")]
        good_holders: Vec<(NodeId, Incarnation)>,
    },
    /// Gives the segment its first object in the bucket, or replaces a bad one. Skipped unless the
    /// topic uploads, and all older segments have objects.
    SetObject(Object),
    /// Records whether the segment's object is missing or corrupt.
    MarkObject { is_bad: bool },
    /// Removes all holders of a segment with a good object. Their copies stay until the leader
    /// orders the deletion.
    Offload,
}

impl Meta {
    /// Returns the record of a segment that is sealed and in its chain.
    pub(crate) fn sealed(&self, id: SegmentId) -> Option<&SegmentRecord> {
        self.segments.get(&id).filter(|s| s.is_sealed())
    }

    /// Returns the committed digest of a sealed segment.
    pub fn digest(&self, id: SegmentId) -> Option<Digest> {
        self.sealed(id)?.digest
    }

    /// Returns the number of copies that the segment's topic asks for now, or 0 if the segment is
    /// kept only in the bucket.
    pub(crate) fn wanted_copies(&self, segment: &SegmentRecord) -> usize {
        if self.is_offloaded(segment) {
            return 0;
        }
        self.config_of(segment).replicas.into()
    }

    /// Returns whether the segment is below its limit of holders.
    pub(crate) fn takes_holder(&self, segment: &SegmentRecord) -> bool {
        segment.holders().len() < self.wanted_copies(segment) * MAX_HOLDERS_PER_COPY
    }

    /// Applies each change whose conditions hold, and skips the others.
    pub(super) fn change_copies(&mut self, changes: &[CopyChange]) -> CommandResult {
        for change in changes {
            let id = change.segment;
            let Some(segment) = self.sealed(id).filter(|s| self.allows(s, change)) else {
                continue;
            };
            let holders = segment.holders().iter().copied();
            match change.step {
                CopyStep::SetDigest(digest) => self.record_mut(id).digest = Some(digest),
                CopyStep::AddHolder(node) => self.set_holders(id, holders.chain([node]).collect()),
                CopyStep::DropHolder { node, .. } => {
                    self.set_holders(id, holders.filter(|other| *other != node).collect());
                }
                CopyStep::SetObject(object) => self.add_object(id, object),
                CopyStep::MarkObject { is_bad } => self.mark_object(id, is_bad),
                CopyStep::Offload => self.set_holders(id, Vec::new()),
            }
        }
        Ok(Outcome::Done)
    }

    fn allows(&self, segment: &SegmentRecord, change: &CopyChange) -> bool {
        if segment.holders_version != change.holders_version {
            return false;
        }
        let holders = segment.holders();
        match &change.step {
            CopyStep::SetDigest(_) => segment.digest.is_none(),
            CopyStep::AddHolder(node) => {
                let stays = self.is_alive(*node) && !self.is_leaving(*node);
                stays && !holders.contains(node) && self.takes_holder(segment)
            }
            CopyStep::DropHolder { node, good_holders } => {
                let vouches = |holder: &&NodeId| {
                    let named = good_holders
                        .iter()
                        .find(|(id, _)| id == *holder && id != node);
                    named.is_some_and(|&(id, incarnation)| {
                        self.check_alive(id, incarnation).is_ok() && !self.is_departing(id)
                    })
                };
                let enough = holders.iter().filter(vouches).count() >= self.wanted_copies(segment)
                    || traps::active(Trap::GoodHoldersNotRechecked);
                enough && segment.digest.is_some() && holders.contains(node)
            }
            CopyStep::SetObject(object) => self.takes_object(change.segment, object),
            CopyStep::MarkObject { is_bad } => {
                segment.object().is_some_and(|it| it.is_bad != *is_bad)
            }
            CopyStep::Offload => self.may_offload(change.segment, segment),
        }
    }

    /// Replaces the holders of a sealed segment, and raises their version.
    pub(super) fn set_holders(&mut self, id: SegmentId, holders: Vec<NodeId>) {
        self.holdings.remove(&self.segments[&id]);
        let segment = self.change(id);
        segment.moved_to = (holders != segment.replicas).then(|| holders.into());
        segment.holders_version = segment.holders_version.wrapping_add(1);
        self.holdings.add(&self.segments[&id]);
    }
}
