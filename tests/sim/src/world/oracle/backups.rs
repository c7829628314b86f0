//! Checks the backups that metad keeps in the bucket, and each deletion there (invariant B3). It
//! decodes the backups that the bucket really has. A failed check panics.

use crate::world::World;
use crate::world::coverage::Situation;
use metad_core::Meta;
use seamlog_wire::backup;
use seamlog_wire::bucket::{DatedName, Folder, ObjectName};
use seamlog_wire::identity::Lineage;
use std::collections::BTreeSet;

impl World {
    /// Returns the state in a backup, unless the bucket has lost or corrupted that.
    pub(in crate::world) fn stored_backup(&self, name: &DatedName) -> Option<Meta> {
        let bytes = self.bucket.objects.get(&name.path(Folder::Backups))?;
        Meta::restore(backup::snapshot_of(bytes)?).ok()
    }

    /// Checks a backup that metad has just recorded.
    pub(super) fn check_backup(&mut self, name: DatedName) {
        self.note_backup(name);
        let path = name.path(Folder::Backups);
        let is_alone = self.meta.nodes().count() == 1;
        let fate = self.oracle.objects.fate(&path);
        let mut gets = fate.gets.iter();
        assert!(
            is_alone || gets.any(|(node, ..)| *node != fate.writer),
            "B1: metad keeps {path}, which no second node has read"
        );
    }

    /// Notes which objects a kept backup names. Asserts that no node has deleted one of them.
    pub(in crate::world) fn note_backup(&mut self, name: DatedName) {
        let Some(meta) = self.stored_backup(&name) else {
            panic!("B2: metad keeps {name:?}, which the bucket has lost or corrupted");
        };
        let objects = BTreeSet::from_iter(meta.segments().filter_map(|it| ObjectName::of(&it)));
        for path in objects.iter().map(|it| it.path(name.cluster)) {
            let is_deleted = self.oracle.objects.fate(&path).is_deleted;
            assert!(!is_deleted, "B3: a new backup names the deleted {path}");
        }
        self.oracle.objects.backups.insert(name.version, objects);
    }

    fn backup_names(&self, backup: &DatedName, object: &ObjectName) -> bool {
        let objects = self.oracle.objects.backups.get(&backup.version);
        objects.is_some_and(|it| it.contains(object))
    }

    /// Returns whether the bucket has the newest kept backup, and that names the object.
    pub(in crate::world) fn is_in_newest_backup(&self, object: &ObjectName) -> bool {
        self.meta.kept_backups().last().is_some_and(|kept| {
            let path = kept.name.path(Folder::Backups);
            self.bucket.objects.contains_key(&path) && self.backup_names(&kept.name, object)
        })
    }

    /// Checks a deletion that takes effect now, and that a node of `lineage` has sent.
    pub(in crate::world) fn check_removal(&mut self, path: &str, lineage: Lineage) {
        let now = self.history();
        let mut kept = self.meta.kept_backups();
        if lineage != now.lineage {
            // The restored state lists backups that the old cluster may have dropped since.
            let fetched = kept.iter().rposition(|it| it.name.lineage == lineage);
            kept = &kept[fetched.unwrap_or(0)..];
        }
        let is_kept = kept.iter().any(|it| it.name.path(Folder::Backups) == path);
        assert!(!is_kept, "B3: a node deletes the kept {path}");
        if let Some(name) = ObjectName::parse(path, now.cluster) {
            let view = self.meta.segment(name.segment);
            assert!(
                view.as_ref().and_then(ObjectName::of) != Some(name),
                "B3: a node deletes {path}, which the state names"
            );
            if let Some(backup) = kept.iter().find(|it| self.backup_names(&it.name, &name)) {
                panic!("B3: a node deletes {path}, which {:?} names", backup.name);
            }
            let is_orphan =
                self.meta.is_orphan(name.segment) || self.bucket.only_copies.contains(&name);
            let range = self.meta.range(name.range);
            let topic = range.and_then(|it| self.meta.topic(it.topic));
            assert!(
                !is_orphan || topic.is_some_and(|it| it.deleted) || lineage != now.lineage,
                "B3: a node deletes {path}, which is an orphan's"
            );
            let may_be_committed = view.is_some_and(|it| {
                it.state.retained_start().is_some() && it.holders_version <= name.version
            });
            assert!(
                !may_be_committed,
                "B3: a node deletes {path}, which metad can still commit"
            );
            self.reached(Situation::ObjectCollected, true);
        }
        self.oracle.objects.fate(path).is_deleted = true;
    }
}
