//! Starts a node from a disk that is not the one on which it ran last.

use super::coverage::Situation;
use super::fault::OldDisk;
use super::files::segments_on;
use super::inject::make_room;
use super::process::{Proc, id_of, index_of};
use super::servers::{crash, node_dir, replace_disk};
use super::shadow::NodeShadow;
use super::trace::trace;
use super::{MS, World, plan, world};
use crate::host;
use seamlog_journal::sim::machine::Image;
use seamlog_wire::Incarnation;
use segd::control::identity;
use std::path::Path;

/// How long a node is down while its disk is changed.
const SWAP_US: u64 = 5 * MS;

/// Copies the disk of node `n` now, or the folder that `kind` names, and restarts the node on that
/// copy `age_us` later. `Cloned` and `Former` also restart it now, `Former` on a blank disk.
///
/// Nothing comes back if the disk is blank or unreadable now, or if that would lose only writes
/// that metad has not heard of, because nobody could notice it (ADR 24).
pub async fn bring_back(n: u8, kind: OldDisk, age_us: u64) {
    let who = Proc::Segd(n);
    if matches!(kind, OldDisk::Cloned | OldDisk::Former) {
        crash(who, SWAP_US);
    }
    let (folder, situation) = match kind {
        OldDisk::Snapshot => ("", Situation::SnapshotReturns),
        OldDisk::Cloned => ("", Situation::OriginalReturns),
        OldDisk::Former => ("", Situation::FormerDiskReturns),
        OldDisk::Segments => ("segments", Situation::FolderRolledBack),
        OldDisk::Journal => ("journal", Situation::FolderRolledBack),
    };
    let path = host::data_dir(who).join(folder);
    let (image, Some(reach)) = (Image::of(&path), journal_reach(n)) else {
        return;
    };
    if kind == OldDisk::Former {
        replace_disk(n, SWAP_US);
    }
    host::sleep_us(age_us).await;
    let keeps_writes = matches!(kind, OldDisk::Former | OldDisk::Segments);
    if keeps_writes || world(|world| world.node(n).committed_reach > reach) {
        crash(who, SWAP_US);
        image.restore(&path);
        make_room(n);
        world(|world| world.on_disk_swapped(n, situation));
    }
}

/// Returns the newest incarnation on the disk of node `n`, and the end that a start would find in
/// its journal. `None` for a blank disk.
fn journal_reach(n: u8) -> Option<(Incarnation, u64)> {
    let identity = identity::read(&node_dir(n, "")).ok()??;
    let scratch = Path::new("/scratch");
    Image::of(&host::data_dir(Proc::Segd(n))).restore(scratch);
    let limits = super::servers::segd_config(n).limits;
    let (store, _) = segd::store::Store::open(scratch, &limits).ok()?;
    Some((identity.incarnation, store.journal().synced_through().0))
}

/// Restarts node `n` on a copy of the next node's disk, and after `for_us` on its own. With
/// `other_cluster`, the copy says that it is this node's in another cluster. Asserts that no
/// segment is deleted from it. Does nothing unless metad has admitted the next node's disk.
pub async fn mount_foreign(n: u8, other_cluster: bool, for_us: u64) {
    let who = Proc::Segd(n);
    let donor = (n + 1) % plan().sizes.segds;
    let Ok(Some(mut identity)) = identity::read(&node_dir(donor, "")) else {
        return;
    };
    let Some(seen) = &mut identity.seen else {
        return;
    };
    crash(who, SWAP_US);
    let path = host::data_dir(who);
    let own = Image::of(&path);
    Image::of(&host::data_dir(Proc::Segd(donor))).restore(&path);
    make_room(n);
    host::each_disk(who, seamlog_journal::sim::SimDisk::power_cut);
    if other_cluster {
        (seen.cluster.0, identity.node) = (!seen.cluster.0, id_of(n));
        for folder in ["", "journal"] {
            identity::write(&identity, &node_dir(n, folder)).expect("a new image has no fault");
        }
    }
    // A start may finish the deletions that the disk's journal has recorded.
    let mut kept = segments_on(n);
    world(|world| {
        kept.retain(|id| world.node(donor).replicas.contains_key(id));
        world.node(n).has_foreign_disk = true;
    });
    host::sleep_us(for_us).await;
    crash(who, SWAP_US);
    let left = segments_on(n);
    kept.retain(|id| !left.contains(id));
    assert!(
        kept.is_empty(),
        "H6: {who:?} deleted {kept:?} from a foreign disk"
    );
    own.restore(&path);
    make_room(n);
    world(|world| world.node(n).has_foreign_disk = false);
}

impl World {
    /// Counts that a node of another cluster now listens at the address of node `n`.
    pub(super) fn see_stranger(&mut self, n: u8) {
        let is_needed = self
            .chains()
            .any(|view| view.state.decision().is_none() && view.spec.replicas.contains(&id_of(n)));
        self.reached(Situation::OtherClustersDisk, true);
        self.reached(Situation::StrangerForReplica, is_needed);
    }

    /// Asserts that a committed registration does not come from a foreign disk.
    pub(super) fn check_not_foreign(&self, new: &metad_core::Registration) {
        let shadow = self.node_by_id(new.id);
        if shadow.has_foreign_disk
            && new.incarnation > shadow.committed_reach.0
            && let Ok(Some(disk)) = identity::read(&node_dir(index_of(new.id), ""))
        {
            assert_ne!(
                disk.incarnation, new.incarnation,
                "H7: metad admits a foreign disk"
            );
        }
    }

    /// Forgets what the disk of node `n` held, because another disk has taken its place. The oracle
    /// then excuses the node's losses in all existing segments. Counts `situation` as reached.
    pub(super) fn on_disk_swapped(&mut self, n: u8, situation: Situation) {
        trace!(self, "{:?}: {}", Proc::Segd(n), situation.description());
        self.reached(situation, true);
        let next = self.meta.next_segment();
        let old = self.node(n);
        *old = NodeShadow {
            lost_below: next,
            committed_reach: old.committed_reach,
            tampered: std::mem::take(&mut old.tampered),
            ..NodeShadow::default()
        };
    }
}
