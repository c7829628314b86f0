//! Judges from the disks whether the cluster has healed at the end of a run. A holder is a node
//! that should have a copy of a sealed segment, and a spare is a copy on another node.

use super::World;
use super::coverage::Situation;
use super::files::{digest_on, sealed_offsets, segments_on, sound_batches};
use super::process::id_of;
use super::servers::node_dir;
use seamlog_journal::{Disk, Trash};
use seamlog_wire::meta::SegmentView;
use std::collections::BTreeMap;

impl World {
    /// Describes the first thing that keeps the cluster from being healed; empty if nothing does.
    /// The leader must say healthy, and each sealed segment must be whole on as many holders as the
    /// topic asks for. No partial copy and no segment off the chain may be left, and a spare only
    /// after an accepted loss.
    pub(super) fn unhealed(&self) -> String {
        let health = &self.oracle.health;
        if !self.looks_healthy(health.log_changed_at) {
            let leaving = Vec::from_iter(
                self.meta
                    .nodes()
                    .map(|it| it.id)
                    .filter(|id| self.meta.is_leaving(*id)),
            );
            let said = health.said;
            let filling = &health.filling_nodes;
            return format!(
                "{filling:?} are filling, {leaving:?} are leaving, and the leader says {said:?}"
            );
        }
        let leftover = || (0..self.plan.sizes.segds).find_map(|n| self.find_leftover(n));
        let flaw = self.sealed().find_map(|view| self.find_flaw(&view));
        let off_chain = || {
            let view = self.meta.segments().find(|view| view.off_chain)?;
            Some(format!("{} is still off the chain", view.spec.id))
        };
        flaw.or_else(off_chain)
            .or_else(leftover)
            .unwrap_or_default()
    }

    /// Like [`Self::unhealed`], but ignores the spares and the compactions, which may need the
    /// bucket.
    pub(super) fn unrepaired(&self) -> String {
        let health = &self.oracle.health;
        if !self.looks_healthy(health.log_changed_at) {
            return format!("the leader says {:?}", health.said);
        }
        let flaw = self.sealed().find_map(|view| self.find_flaw(&view));
        flaw.unwrap_or_default()
    }

    /// Describes one segment in metad or one file that is left of the deleted topic; empty if none
    /// is.
    pub(super) fn undeleted(&self) -> String {
        let known = self
            .meta
            .segments()
            .next()
            .map(|view| format!("metad still has {view:?}"));
        let leftover = || (0..self.plan.sizes.segds).find_map(|n| self.find_leftover(n));
        known.or_else(leftover).unwrap_or_default()
    }

    fn find_flaw(&self, view: &SegmentView) -> Option<String> {
        let id = view.spec.id;
        let holders = &view.holders;
        let digest = self.meta.digest(view.spec.id);
        if digest.is_none() || holders.len() != self.wanted_copies(view) {
            return Some(format!(
                "{id} has the holders {holders:?} and the digest {digest:?}"
            ));
        }
        if self.is_crowded(view, &self.nodes_in_service()) {
            return Some(format!(
                "{id} has good copies in too few zones: {holders:?}"
            ));
        }
        let lacking = holders
            .iter()
            .find(|node| digest_on(**node, view) != digest)?;
        Some(format!(
            "the leader says healthy, but {lacking} has no good copy of {id}"
        ))
    }

    /// Finds a partial copy, a file in the trash, or a spare. After an accepted loss only an
    /// operator deletes spares.
    fn find_leftover(&self, n: u8) -> Option<String> {
        let node = id_of(n);
        let names = node_dir(n, "segments").list().unwrap_or_default();
        let is_needless = |id: &_| {
            self.meta.segment(*id).is_none_or(|view| {
                !view.holders.contains(&node) && !view.lost() && self.meta.holes(*id).is_empty()
            })
        };
        let spare = segments_on(n)
            .into_iter()
            .find(is_needless)
            .map(segd::store::file_name);
        let is_temporary = |name: &String| name.ends_with(".part") || Trash::is_its_name(name);
        let name = spare.or(names.into_iter().find(is_temporary))?;
        Some(format!("{node} still has the file {name}"))
    }

    /// Asserts that the holders of each sealed segment have the same bytes, but skips missing and
    /// corrupt batches. Also counts the segments that survived harm, for the coverage report.
    pub(super) fn compare_copies(&mut self) {
        for view in Vec::from_iter(self.sealed()) {
            let id = view.spec.id;
            let mut reference = BTreeMap::new();
            let offsets = sealed_offsets(&view).expect("the segment is sealed");
            for &node in &view.holders {
                for batch in sound_batches(node, id).unwrap_or_default() {
                    let base = batch.offsets().start;
                    let first = reference.entry(base).or_insert_with(|| batch.bytes.clone());
                    let agrees = *first == batch.bytes || !offsets.contains(&base);
                    assert!(agrees, "copies: {node} differs at {base} of {id}");
                }
            }
            let was_hit = |node: &_| id < self.node_by_id(*node).lost_below;
            let outlived = view.spec.replicas.iter().all(was_hit) && !offsets.is_empty();
            let is_ruined = self.oracle.copies.ruined.contains(&id);
            self.reached(
                Situation::AllDisksOutlived,
                outlived && self.oracle.copies.ruined.is_empty(),
            );
            self.reached(
                Situation::RuinRepaired,
                is_ruined && self.meta.holes(id).is_empty(),
            );
        }
    }
}
