//! Checks each committed object and each deletion of the last copies against the calls that the
//! bucket has really answered (invariants B1 and B2). A failed check panics.

use crate::host;
use crate::world::World;
use crate::world::coverage::Situation;
use crate::world::files::{digest_in, sealed_offsets};
use crate::world::settle::Stage;
use bytes::Bytes;
use metad_core::{Applied, BucketStep, Command, CompactionStep, Meta};
use seamlog_wire::bucket::{BucketJob, BucketTask, ObjectName};
use seamlog_wire::copies::CopyOrder;
use seamlog_wire::meta::{MetaItem, SegmentView};
use seamlog_wire::{RangeId, SegmentId};
use std::collections::{BTreeMap, BTreeSet};

/// What has happened to each name in the bucket.
#[derive(Default)]
pub struct Objects {
    pub(super) by_path: BTreeMap<String, Fate>,
    /// The objects that each recorded backup names, by its version.
    pub(super) backups: BTreeMap<u64, BTreeSet<ObjectName>>,
}

/// Nodes are named by their index, and the operator by `None`.
#[derive(Default)]
pub(super) struct Fate {
    pub writer: Option<u8>,
    /// Who has got which bytes from the start of the object, and when.
    pub gets: Vec<(Option<u8>, u64, Bytes)>,
    /// The nodes that have got wrong bytes, or have not found the object in a bucket that works.
    misled: BTreeSet<Option<u8>>,
    /// The nodes that have not found it because the bucket was renamed.
    turned_away: BTreeSet<Option<u8>>,
    /// A fault has hit the put, or the writer's file.
    may_be_spoiled: bool,
    /// A fault has hit the object after its commit.
    is_harmed: bool,
    /// Nobody has got the object since that fault.
    is_harm_unseen: bool,
    pub is_deleted: bool,
    /// When metad last took the segment's holders away.
    offloaded_at: Option<u64>,
    /// When a true leader last ordered a reading of the committed object.
    audited_at: Option<u64>,
}

impl Objects {
    pub(super) fn fate(&mut self, path: &str) -> &mut Fate {
        self.by_path.entry(path.to_owned()).or_default()
    }

    /// Records the answer to a get. `from_start` is that answer, if it begins with the object.
    pub fn note_get(
        &mut self,
        node: Option<u8>,
        path: &str,
        from_start: Option<Bytes>,
        is_wrong: bool,
    ) {
        let fate = self.fate(path);
        let get = from_start.map(|bytes| (node, host::now_us(), bytes));
        fate.gets.extend(get);
        fate.is_harm_unseen = false;
        if is_wrong || fate.is_harmed || fate.may_be_spoiled {
            fate.misled.insert(node);
        }
    }

    pub fn note_renamed(&mut self, node: Option<u8>, path: &str) {
        self.fate(path).turned_away.insert(node);
    }

    pub fn note_harm(&mut self, path: &str) {
        let fate = self.fate(path);
        (fate.is_harmed, fate.is_harm_unseen) = (true, true);
    }
}

impl World {
    /// Records a put that takes effect. Panics if its name was used before.
    pub(in crate::world) fn note_put(&mut self, node: Option<u8>, path: &str, is_spoiled: bool) {
        let name = ObjectName::parse(path, self.history().cluster);
        let shadow = node.map(|n| &self.nodes[usize::from(n)]);
        let is_tampered =
            (shadow.zip(name)).is_some_and(|it| it.0.tampered.contains(&it.1.segment));
        let fate = self.oracle.objects.fate(path);
        assert!(fate.writer.is_none(), "B1: {path} is written twice");
        (fate.writer, fate.may_be_spoiled) = (node, is_spoiled || is_tampered);
    }

    fn fate_of(&self, view: &SegmentView) -> Option<&Fate> {
        self.oracle.objects.by_path.get(&self.object_path(view)?)
    }

    /// Returns whether `bytes` have the length of the view's object and the committed digest.
    fn is_sound(&self, meta: &Meta, view: &SegmentView, bytes: &Bytes) -> bool {
        let length = view.object.as_ref().map(|it| it.bytes);
        let digest = digest_in(bytes, view);
        length == Some(bytes.len() as u64)
            && digest.is_some()
            && digest == meta.digest(view.spec.id)
    }

    /// Returns whether the bucket really has all records of a sealed segment of `meta`.
    pub(super) fn is_stored(&self, meta: &Meta, view: &SegmentView) -> bool {
        let path = self.object_path(view);
        let stored = path.and_then(|path| self.bucket.objects.get(&path));
        stored.is_some_and(|bytes| self.is_sound(meta, view, bytes))
    }

    pub(in crate::world) fn has_sound_object(&self, view: &SegmentView) -> bool {
        self.is_stored(&self.meta, view)
    }

    /// Returns whether a node has got the whole object in a sound state since the offload, or for a
    /// reading that a leader has ordered after the commit.
    pub(in crate::world) fn is_vouched_for(&self, view: &SegmentView) -> bool {
        self.fate_of(view).is_some_and(|fate| {
            let since = fate.offloaded_at.into_iter().chain(fate.audited_at).min();
            let mut gets = fate.gets.iter().rev();
            gets.any(|(_, at, bytes)| {
                since.is_some_and(|since| since <= *at) && self.is_sound(&self.meta, view, bytes)
            })
        })
    }

    /// Returns whether nobody has got the view's object since a fault harmed it.
    pub(in crate::world) fn has_unseen_harm(&self, view: &SegmentView) -> bool {
        self.fate_of(view).is_some_and(|it| it.is_harm_unseen)
    }

    /// Returns whether a segment without holders has a harmed object.
    pub(in crate::world) fn has_harmed_object(&self) -> bool {
        let mut offloaded = self.sealed().filter(|view| view.holders.is_empty());
        offloaded.any(|view| self.fate_of(&view).is_some_and(|it| it.is_harmed))
    }

    /// Checks what a command that has turned `before` into the present state says about the bucket.
    pub(in crate::world) fn check_objects(
        &mut self,
        before: &Meta,
        command: &Command,
        applied: &Applied,
    ) {
        for item in &applied.items {
            if let MetaItem::Segment(new) = item
                && let Some(old) = before.segment(new.spec.id)
            {
                self.check_object_change(command, &old, new);
            }
        }
        match command {
            Command::Compact { range, step } => {
                self.check_reach(before, *range);
                let merges =
                    matches!(step, CompactionStep::Swap { .. }) && before.is_merging(*range);
                let restores = self.plan.bucket.as_ref().is_some_and(|it| it.restores);
                let drills = self.stage == Stage::Drill && !restores;
                self.reached(Situation::MergedInDrill, merges && drills);
            }
            Command::Bucket(BucketStep::RecordBackup { backup, .. })
                if before.kept_backups() != self.meta.kept_backups() =>
            {
                self.check_backup(backup.name);
            }
            Command::Bucket(BucketStep::Yield(rival)) => {
                panic!("B3: the only running cluster gives its bucket up to {rival:?}");
            }
            _ => {}
        }
    }

    fn check_object_change(&mut self, command: &Command, old: &SegmentView, new: &SegmentView) {
        let is_bad = |view: &SegmentView| view.object.as_ref().is_some_and(|it| it.is_bad);
        let returns = old.object.is_some() && old.holders.is_empty() && !new.holders.is_empty();
        self.reached(Situation::OffloadedReturns, returns);
        let Some(path) = self.object_path(new) else {
            let is_forgotten = old.object.is_some() && new.object.is_none();
            return self.reached(Situation::ObjectForgotten, is_forgotten);
        };
        if ObjectName::of(old) != ObjectName::of(new) {
            self.check_commit(new, &path);
            self.reached(Situation::ObjectReplaced, old.object.is_some());
            self.reached(Situation::OutputUploaded, old.off_chain);
        } else if is_bad(new) && !is_bad(old) && matches!(command, Command::ChangeCopies(_)) {
            // The end of a renaming can lie between one node's get and its listing.
            let fate = self.oracle.objects.fate(&path);
            assert!(
                !fate.misled.is_empty() && fate.misled.union(&fate.turned_away).count() >= 2,
                "B5: metad condemns {path}, and only {:?} have got a wrong answer",
                fate.misled
            );
            self.reached(Situation::ObjectCondemned, true);
        }
        self.reached(
            Situation::ObjectCleared,
            is_bad(old) && !is_bad(new) && ObjectName::of(old) == ObjectName::of(new),
        );
        if new.holders.is_empty() && !old.holders.is_empty() {
            self.oracle.objects.fate(&path).offloaded_at = Some(host::now_us());
            self.reached(Situation::Offloaded, true);
        }
    }

    fn check_commit(&mut self, view: &SegmentView, path: &str) {
        let fate = self.fate_of(view);
        let fate = fate.unwrap_or_else(|| panic!("B1: metad commits {path}, which nobody has put"));
        assert!(!fate.is_deleted, "B3: metad commits the deleted {path}");
        assert!(
            self.has_sound_object(view),
            "B1: metad commits {path}, which the bucket has lost or corrupted"
        );
        let mut others = fate.gets.iter().filter(|(node, ..)| *node != fate.writer);
        assert!(
            others.any(|(_, _, bytes)| self.is_sound(&self.meta, view, bytes)),
            "B1: metad commits {path}, which no second node has read"
        );
        self.reached(Situation::ObjectCommitted, true);
    }

    /// Asserts that a restore after a step of compaction has the offsets that one before it has.
    fn check_reach(&self, before: &Meta, range: RangeId) {
        let [old, new] = [before, &self.meta].map(|meta| {
            let views = meta.chain(range).filter_map(|id| meta.segment(id));
            let last = views.take_while(|view| view.object.is_some()).last();
            last.as_ref().and_then(sealed_offsets).map(|it| it.end)
        });
        assert!(
            old <= new,
            "B5: after this swap a restore loses the keys of {range} between {new:?} and {old:?}"
        );
    }

    /// Checks the orders that the true leader gives a node.
    pub(in crate::world) fn check_bucket_orders(&mut self, orders: &[CopyOrder]) {
        for order in orders {
            if let CopyOrder::DeleteSpare { segment, .. } = order {
                self.check_freeing(*segment);
            } else if let CopyOrder::Bucket(BucketJob { task, .. }) = order
                && let BucketTask::Check { name, .. } = task
                && self
                    .meta
                    .segment(name.segment)
                    .and_then(|it| ObjectName::of(&it))
                    == Some(*name)
            {
                let path = name.path(self.history().cluster);
                self.oracle.objects.fate(&path).audited_at = Some(host::now_us());
            }
        }
    }

    fn check_freeing(&mut self, id: SegmentId) {
        let view = self.sealed_view(id).filter(|_| self.leader_is_current());
        let Some(view) = view.filter(|view| view.holders.is_empty()) else {
            return;
        };
        let occasion = format!("B2: the leader has a last copy of {id} deleted");
        assert!(
            self.has_sound_object(&view) || self.oracle.copies.ruined.contains(&id),
            "{occasion}, and the bucket has lost or corrupted its object"
        );
        assert!(
            self.is_vouched_for(&view),
            "{occasion}, and no node has read its object again"
        );
        assert!(
            ObjectName::of(&view).is_some_and(|name| self.is_in_newest_backup(&name)),
            "{occasion}, and the newest backup in the bucket does not name its object"
        );
        self.reached(Situation::LastCopyDeleted, true);
    }
}
