//! Flips bits in segment files and deletes them, without telling their nodes. A holder is a node
//! that should have a copy of a sealed segment.

use super::coverage::Situation;
use super::fault::{Fault, Harm};
use super::files::{digest_on, segments_on, sound_batches};
use super::process::{Proc, id_of, index_of};
use super::servers::{crash, draw, node_dir};
use super::trace::trace;
use super::{MS, World, plan, world};
use seamlog_journal::Disk;
use seamlog_wire::SegmentId;
use seamlog_wire::meta::SegmentView;
use segd::store::file_name;

/// Harms each segment file of the node with index `n` with a chance of `percent`, whether its
/// segment is open or sealed. Skips empty files.
pub fn harm_files(n: u8, harm: Harm, percent: u32) {
    for segment in segments_on(n) {
        let file = node_dir(n, "segments").contents(&file_name(segment));
        let bytes = file.unwrap_or_default().len();
        let (is_hit, position) = draw(Proc::Segd(n), |rng| {
            (rng.percent(percent), rng.index(bytes))
        });
        if is_hit && bytes > 0 {
            harm_file(n, segment, harm, position);
        }
    }
}

/// Flips a bit in one batch of each copy on the node with index `n`, if the segment is whole on all
/// its holders.
pub fn rot_copies(n: u8) {
    for view in world(|world| world.whole_segments()) {
        let sound = sound_batches(id_of(n), view.spec.id).unwrap_or_default();
        let hit = draw(Proc::Segd(n), |rng| rng.index(sound.len()));
        if let Some(batch) = sound.get(hit) {
            let position = batch.position + batch.bytes.len() / 2;
            harm_file(n, view.spec.id, Harm::FlipBit, position);
        }
    }
}

/// Injects [`Fault::RotHeads`]. Spares a head whose files have too few batches. Does nothing if the
/// plan lets writes fail, because a file that has missed one cannot tell its end.
pub fn rot_heads() {
    let fails_writes =
        |fault: &Fault| matches!(fault, Fault::DiskError { .. } | Fault::FillDisk { .. });
    if plan().faults.iter().any(|(_, fault)| fails_writes(fault)) {
        return;
    }
    (0..plan().sizes.segds).for_each(|n| crash(Proc::Segd(n), 5 * MS));
    let heads = world(|world| {
        let ranges = world.all_ranges();
        Vec::from_iter(ranges.filter_map(|id| world.meta.segment(world.meta.range(id)?.head?)))
    });
    for SegmentView { spec, .. } in heads {
        let read = |node| sound_batches(node, spec.id).unwrap_or_default();
        let files = Vec::from_iter(spec.replicas.iter().copied().map(read));
        let victims = usize::from(spec.ack_quorum);
        let all_have = |index: usize| {
            let mut batches = files.iter().map(|file| Some(file.get(index)?.offsets()));
            let first = batches.next().flatten();
            first.is_some() && batches.all(|batch| batch == first)
        };
        if !(0..victims).all(all_have) {
            continue;
        }
        let followers = spec.replicas.iter().zip(&files).skip(1);
        for (index, (node, file)) in followers.take(victims).enumerate() {
            let position = file[index].position + file[index].bytes.len() / 2;
            harm_file(index_of(*node), spec.id, Harm::FlipBit, position);
        }
        world(|world| {
            world.oracle.testimony.note_readable(spec.id);
            world.reached(Situation::HeadRots, true);
        });
    }
}

/// Harms all copies of a random sealed segment, lets the oracle accept losses in it, and returns
/// it. Does nothing and returns `None` unless some segment with records has all its copies.
///
/// Each flipped bit hits one of the first `batches` batches, so a repair can often put a whole copy
/// together. With `away_us`, one holder keeps its copy but is down for that time.
pub fn harm_all_copies(harm: Harm, batches: usize, away_us: Option<u64>) -> Option<SegmentView> {
    let view = world(World::pick_closed_segment)?;
    let spared = away_us.zip(view.holders.first()).map(|(down_us, &node)| {
        crash(Proc::Segd(index_of(node)), down_us);
        node
    });
    world(|world| world.harm_last_object(&view, harm));
    for n in (0..plan().sizes.segds).filter(|n| Some(id_of(*n)) != spared) {
        let sound = sound_batches(id_of(n), view.spec.id).unwrap_or_default();
        let hit = draw(Proc::Segd(n), |rng| rng.index(batches.min(sound.len())));
        if let Some(batch) = sound.get(hit) {
            harm_file(
                n,
                view.spec.id,
                harm,
                batch.position + batch.bytes.len() / 2,
            );
        }
    }
    world(|world| world.oracle.copies.ruined.insert(view.spec.id));
    Some(view)
}

/// Deletes the file, or flips a bit of the byte at `position`.
fn harm_file(n: u8, segment: SegmentId, harm: Harm, position: usize) {
    let dir = node_dir(n, "segments");
    let name = file_name(segment);
    let situation = match harm {
        Harm::FlipBit => {
            let batches = sound_batches(id_of(n), segment).unwrap_or_default();
            if let Some(hit) = batches.iter().rfind(|batch| batch.position <= position) {
                world(|world| world.oracle.testimony.note_hit(segment, hit.offsets()));
            }
            dir.flip_bit(
                &name,
                position as u64 * 8 + draw(Proc::Segd(n), |rng| rng.below(8)),
            );
            Situation::BitFlipped
        }
        Harm::Delete => {
            // A planned disk error may strike here, and then the file stays.
            let _ = dir.remove(&name).and_then(|()| dir.sync_dir());
            Situation::FileDeleted
        }
    };
    world(|world| {
        trace!(
            world,
            "{:?}: {harm:?} at byte {position} of {name}",
            Proc::Segd(n)
        );
        world.reached(situation, true);
        world.node(n).tampered.insert(segment);
        world.node(n).lost_below = world.meta.next_segment();
    });
}

impl World {
    /// Returns the sealed segments with records whose holders all have their copy.
    fn whole_segments(&self) -> Vec<SegmentView> {
        let mut views: Vec<_> = self.sealed().collect();
        views.retain(|view| {
            let digest = self.meta.digest(view.spec.id);
            digest.is_some_and(|digest| digest != seamlog_wire::copies::Digest::EMPTY)
                && view
                    .holders
                    .iter()
                    .all(|node| digest_on(*node, view) == digest)
        });
        views
    }

    fn pick_closed_segment(&mut self) -> Option<SegmentView> {
        let mut views = self.whole_segments();
        views.retain(|view| !self.is_group_log(view.spec.range));
        let index = self.proc(Proc::Metad(0)).rng.index(views.len());
        views.into_iter().nth(index)
    }

    /// Returns whether a holder may have a harmed file that nobody has noticed or repaired yet.
    pub(super) fn has_harmed_file(&self) -> bool {
        (0..self.plan.sizes.segds).map(id_of).any(|node| {
            let tampered = self.node_by_id(node).tampered.iter();
            tampered
                .filter_map(|id| self.meta.segment(*id))
                .any(|view| view.holders.contains(&node) && digest_on(node, &view).is_none())
        })
    }
}
