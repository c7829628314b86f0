//! What a node refuses while its own disk, or those of its followers, are full (ADR 30), and while
//! a topic is over a quota of stored bytes (ADR 130).
//!
//! Only records are refused. Headers, seal entries, promises and decisions still go to the journal,
//! so rolls, recoveries and deletions continue.

use super::context::Context;
use super::{Node, Outbox};
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::{Epoch, ErrorCode, NodeId, TopicId, WireError};
use std::collections::BTreeSet;

/// Which disks are full.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskRoom {
    /// This node takes no records, except those that a recovery copies.
    pub is_full: bool,
    /// It does not take those either, because the journal is down to its last file.
    pub is_exhausted: bool,
    /// The nodes that metad's leader lists as full.
    pub full_nodes: BTreeSet<NodeId>,
    /// The topics whose creator has used up its quota of stored bytes.
    pub full_topics: BTreeSet<TopicId>,
}

impl Node {
    /// Stores `room`, and resends the dropped records to followers whose disks have space again.
    pub(super) fn on_disk_room(&mut self, room: DiskRoom, out: &mut Outbox) {
        let before = std::mem::replace(&mut self.metadata.room, room);
        for peer in before.full_nodes {
            if !self.metadata.room.full_nodes.contains(&peer) {
                self.visit_writers(out, |writer, cx| writer.resend_to(peer, cx));
            }
        }
    }
}

impl Context<'_> {
    /// Returns the error for a new append, unless its topic, this primary and an ack quorum have
    /// room.
    pub fn disk_full_error(&self, spec: &SegmentSpec) -> Option<WireError> {
        let room = &self.metadata.room;
        if room.full_topics.contains(&spec.topic) {
            return Some(WireError::over_storage_quota());
        }
        let full = spec.replicas.iter().filter(|node| match **node == self.me {
            true => room.is_full,
            false => room.full_nodes.contains(node),
        });
        if !room.is_full && spec.replicas.len() - full.clone().count() >= spec.ack_quorum.into() {
            return None;
        }
        let names = Vec::from_iter(full.map(NodeId::to_string)).join(", ");
        let detail = format!(
            "disk full on {names}; free space there, delete a topic or add a node: see \
             `seam status`"
        );
        Some(WireError::retry(ErrorCode::DiskFull, detail))
    }

    /// Returns whether the local replica must drop new records from `sender`, which sends them
    /// again. The primary's own have their offsets already, so it never drops those.
    pub fn lacks_room_for(&self, sender: NodeId, epoch: Epoch) -> bool {
        match epoch {
            Epoch::PRIMARY => self.metadata.room.is_full && sender != self.me,
            _ => self.metadata.room.is_exhausted,
        }
    }
}
