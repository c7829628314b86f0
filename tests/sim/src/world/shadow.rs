//! The simulator's record of one segd node: which writes its journal has confirmed, and which roles
//! its core has. The oracle compares the node's claims with this record, and the record with what
//! the node really finds on its disk after each restart.

use super::files::is_marked_corrupt;
use seamlog_wire::copies::CopyState;
use seamlog_wire::{Epoch, Incarnation, Offset, SegmentId};
use segd_core::io::{Durability, StreamId, Token, Write};
use segd_core::node::Node;
use segd_core::primary::Primary;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

/// A summary of a replica's writes up to some point.
#[derive(Clone, Copy, Debug, Default)]
pub struct Extent {
    /// Whether the replica has been created.
    exists: bool,
    /// The segment's first offset, or 0 before it is written.
    pub start: Offset,
    /// The offset after the last record. At most `start` if there is none.
    pub end: Offset,
    /// The highest promised epoch.
    pub promised: Epoch,
    /// Whether the writes include the seal entry.
    sealed: bool,
}

#[derive(Clone, Copy, Default)]
pub struct ReplicaShadow {
    /// Everything that the core has asked to persist.
    pub written: Extent,
    /// The part that the journal has confirmed as synced.
    synced: Extent,
    /// Whether the replica came back from a restart without knowing its end.
    pub end_unknown: bool,
}

#[derive(Default)]
pub struct NodeShadow {
    /// The replicas that the node has created and not deleted.
    pub replicas: BTreeMap<SegmentId, ReplicaShadow>,
    /// The lowest segment id that the node may create on this disk, once it has chosen one.
    pub disk_mark: Option<SegmentId>,
    /// The node may have lost data of segments below this id, with a disk or by acking unsynced
    /// records. The oracle excuses those.
    pub lost_below: SegmentId,
    /// Whether a fault may have changed synced data on this disk.
    pub corrupted: bool,
    /// Whether such a fault has hit single bytes or blocks, which can look like a torn write.
    pub may_look_torn: bool,
    /// The newest replica of which a corrupted journal has lost something since metad last admitted
    /// the node.
    pub newest_loss: Option<SegmentId>,
    /// The closed copies that the oracle has found whole on this disk, with their offsets.
    pub closed: BTreeMap<SegmentId, Range<Offset>>,
    /// The copies that a start found closed, although no earlier process had listed them so. Their
    /// records are synced, but a power cut may still take their trailer.
    pub unsynced_trailers: BTreeSet<SegmentId>,
    /// The segments whose file a fault has ever changed or deleted.
    pub tampered: BTreeSet<SegmentId>,
    /// Whether the node runs on a disk that is not its own. This record describes its own.
    pub has_foreign_disk: bool,
    /// The newest incarnation that metad has committed, and the high watermark of its journal.
    pub committed_reach: (Incarnation, u64),
    /// Whether the disk has failed and must be replaced when the faults end.
    pub disk_failed: bool,
    /// Whether a fault may have made a write to this disk fail.
    pub may_have_failed_writes: bool,
    /// Whether the operator has told the next start to give up a corrupt journal.
    pub without_journal: bool,
    pub disk_is_slow: bool,
    pub process: ProcessShadow,
}

/// The part of the record that ends with the node's process.
#[derive(Default)]
pub struct ProcessShadow {
    /// Whether the core has had its first input.
    pub has_stepped: bool,
    /// The core's incarnation; 0 before its first input.
    pub incarnation: Incarnation,
    /// When the core heard that metad has admitted the node, in simulated microseconds.
    pub admitted_at: Option<u64>,
    /// Whether the current input can make the node answer for more replicas.
    pub may_vouch_anew: bool,
    /// Whether the core has received metadata.
    pub has_metadata: bool,
    /// The segment of the latest soft-mark report.
    pub last_soft_mark: Option<SegmentId>,
    /// Whether the process is about to crash, so that its effects are dropped.
    pub is_dying: bool,
    /// A planned crash: (effects to carry out first, microseconds until the restart).
    pub crash_after: Option<(usize, u64)>,
    /// Copies of the core's primaries after its latest step.
    pub primaries: BTreeMap<SegmentId, Primary>,
    /// The segment of each append stream.
    pub streams: BTreeMap<StreamId, SegmentId>,
    /// The writes that wait for a sync, oldest first, each with the extent that it completes.
    syncing: VecDeque<(Token, SegmentId, Extent)>,
}

impl NodeShadow {
    /// Notes a fault that changes a part of a journal file.
    pub fn corrupt_bytes(&mut self) {
        (self.corrupted, self.may_look_torn) = (true, true);
    }

    /// Returns what is synced of `segment`. All zeros if the node has no such replica.
    pub fn synced(&self, segment: SegmentId) -> Extent {
        self.replica(segment).synced
    }

    /// Returns the record of `segment`. All zeros if the node has no such replica.
    pub fn replica(&self, segment: SegmentId) -> ReplicaShadow {
        self.replicas.get(&segment).copied().unwrap_or_default()
    }

    /// Records a `Persist` effect. Panics if its records leave a hole.
    pub fn persist(&mut self, token: Token, id: SegmentId, writes: &[Write], how: Durability) {
        let written = &mut self.replicas.entry(id).or_default().written;
        for write in writes {
            match *write {
                Write::Header { .. } => written.exists = true,
                Write::Start { start, .. } => written.start = start,
                Write::Records { base, next, .. } => {
                    assert_eq!(base, written.end.max(written.start), "R2: a hole in {id}");
                    written.end = next;
                }
                Write::Seal(_) => written.sealed = true,
                Write::Promise(epoch) => written.promised = written.promised.max(epoch),
                Write::Decided(_) => {}
            }
        }
        if how == Durability::Synced {
            self.process.syncing.push_back((token, id, *written));
        }
    }

    /// Records that the journal has completed all writes up to and including `completed`.
    pub fn persisted(&mut self, completed: Token) {
        while let Some(&(token, id, extent)) = self.process.syncing.front()
            && token <= completed
        {
            self.process.syncing.pop_front();
            self.replicas.entry(id).and_modify(|it| it.synced = extent);
        }
    }

    /// Adopts the state that a restarted core has read from its disk. Returns the newest replica
    /// that lacks synced records, its seal entry or its header, or, on a corrupted disk, a promise,
    /// with a description. Panics if a closed copy is gone. Harmed files are excused.
    pub fn restart(&mut self, node: &Node) -> Option<(SegmentId, String)> {
        let is_closed = |id| matches!(node.copy_state(id), CopyState::Closed(_));
        self.closed.retain(|id, offsets| {
            if is_closed(*id) || self.tampered.contains(id) {
                return true;
            }
            let end = node.replica(*id).map(|replica| replica.durable_end());
            let has_records = end >= Some(offsets.end) || offsets.is_empty();
            assert!(
                has_records && self.unsynced_trailers.remove(id),
                "H1: {} restarts without its closed {id}",
                node.id()
            );
            false
        });
        let ids = node.copy_states().map(|(id, _)| id);
        let unlisted = ids.filter(|id| is_closed(*id) && !self.closed.contains_key(id));
        self.unsynced_trailers.extend(unlisted);
        for (id, _) in node.copy_states().filter(|(id, _)| !is_closed(*id)) {
            self.replicas.entry(id).or_default();
        }
        let mut loss = None;
        for (id, shadow) in self.replicas.iter_mut().filter(|(id, _)| !is_closed(**id)) {
            let replica = node.replica(*id);
            let synced = shadow.synced;
            let found = replica.map_or(Extent::default(), |replica| Extent {
                exists: true,
                start: replica.start().unwrap_or_default(),
                end: replica.durable_end(),
                promised: replica.epoch(),
                sealed: replica.tail().seal.is_some(),
            });
            let lost_entry = (synced.exists && !found.exists) || (synced.sealed && !found.sealed);
            let lost_promise = self.corrupted && found.promised < synced.promised;
            // If a write to a corrupt file fails and has no records, the node drops the write and
            // marks the file as corrupt. So an empty replica can lose its start, its seal and its
            // header. Without a header, the node lists a corrupt copy and creates no replica.
            let is_out_of_service = replica.map_or_else(
                || node.copy_state(*id) == CopyState::Corrupt,
                |replica| !replica.tail_known(),
            );
            let is_spared = self.may_have_failed_writes
                && synced.start == synced.end
                && is_out_of_service
                && is_marked_corrupt(node.id(), *id);
            let lost_write = (lost_entry || found.end < synced.end) && !is_spared;
            if (lost_write || lost_promise) && !self.tampered.contains(id) {
                loss = Some((
                    *id,
                    format!("{id} was synced as {synced:?} and is {found:?}"),
                ));
            }
            *shadow = ReplicaShadow {
                written: found,
                synced: found,
                end_unknown: replica.is_some_and(|replica| !replica.tail_known()),
            };
        }
        loss
    }
}
