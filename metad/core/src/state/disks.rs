//! Judges the disk from which a node registers, so that no replica answers a recovery with less
//! than it has acknowledged (invariant H5).
//!
//! An incarnation is one run of a node's process. The node stores its number on the disk before it
//! registers, and metad knows the disk by the last incarnation that registered from it. An older
//! image of the disk cannot name that incarnation, so it counts as another disk.

use super::{CommandResult, Meta};
use crate::{Outcome, Registration};
use seamlog_wire::identity::Verdict;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};

/// The number of disks that metad remembers for each node.
const MAX_DISKS: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct DiskRecord {
    /// The last incarnation that registered from the disk.
    pub incarnation: Incarnation,
    /// The journal has synced at least the entries up to this number.
    pub journal_end: u64,
    /// From which segment id on the node may create replicas on this disk, and trust unfinished
    /// ones.
    pub verdict: Verdict,
}

impl Meta {
    /// Returns which replicas `node` may create and trust on the disk that it registered last.
    pub fn verdict(&self, node: NodeId) -> Option<Verdict> {
        Some(self.nodes.get(&node)?.disks.last()?.verdict)
    }

    /// Returns the disk on which `incarnation` was the last to register.
    pub(crate) fn disk(&self, node: NodeId, incarnation: Incarnation) -> Option<&DiskRecord> {
        let mut disks = self.nodes.get(&node)?.disks.iter();
        disks.find(|disk| disk.incarnation == incarnation)
    }

    /// Returns the node's disks after the registration, at most [`MAX_DISKS`], with the registering
    /// one last. A repetition changes nothing.
    ///
    /// The node's latest disk keeps its verdict. An earlier disk may create replicas only of future
    /// segments. So may an unknown disk or one whose journal has shrunk, and its unfinished
    /// replicas count as lost.
    pub(super) fn disks_after(&self, new: &Registration) -> Vec<DiskRecord> {
        let node = self.nodes.get(&new.id);
        let mut disks = node.map_or(Vec::new(), |node| node.disks.clone());
        if self.disk(new.id, new.incarnation).is_some() {
            return disks;
        }
        let claim = &new.disk;
        let next = self.next_segment();
        let any_fits = traps::active(Trap::OldImageTrusted) && !claim.earlier.is_empty();
        let is_named = |disk: &DiskRecord| any_fits || claim.earlier.contains(&disk.incarnation);
        let is_whole = |at: &usize| {
            claim.journal_end >= disks[*at].journal_end
                || any_fits
                || traps::active(Trap::ShortJournalTrusted)
        };
        let verdict = match disks.iter().rposition(is_named).filter(is_whole) {
            Some(at) if at + 1 == disks.len() || traps::active(Trap::FormerDiskCreates) => {
                disks.remove(at).verdict
            }
            // The disks in between could neither write nor answer for this disk's replicas.
            Some(at) => Verdict {
                create_from: next,
                ..disks.remove(at).verdict
            },
            None => Verdict {
                create_from: next,
                lost_below: next,
            },
        };
        if disks.len() == MAX_DISKS {
            // Blank disks that fail at each start must not push out one that has records.
            let unused = disks.iter().position(|disk| disk.journal_end == 0);
            disks.remove(unused.unwrap_or(0));
        }
        disks.push(DiskRecord {
            incarnation: new.incarnation,
            journal_end: claim.journal_end,
            verdict,
        });
        disks
    }

    /// Raises the journal ends of disks. Skips a disk that has registered again since.
    pub(super) fn record_journals(&mut self, ends: &[(NodeId, Incarnation, u64)]) -> CommandResult {
        for (node, incarnation, end) in ends {
            let disks = self
                .nodes
                .get_mut(node)
                .into_iter()
                .flat_map(|n| &mut n.disks);
            for disk in disks.filter(|disk| disk.incarnation == *incarnation) {
                disk.journal_end = disk.journal_end.max(*end);
            }
        }
        Ok(Outcome::Done)
    }
}
