//! Collects the bucket's garbage. Nothing else deletes an object.
//!
//! The node lists the cluster's objects, and the leader tells which are garbage. The node stores
//! that list in the bucket. A later garbage collection deletes its objects, once no kept backup is
//! older than the list (invariant B3). The node ignores the lists of other lineages.

use super::jobs::JobError;
use super::{Bucket, ObjectError};
use futures::{StreamExt, TryStreamExt};
use seamlog_wire::SegmentId;
use seamlog_wire::admin::request::FindGarbage;
use seamlog_wire::bucket::{
    DatedName, Folder, GarbageAnswer, GarbageQuestion, JobResult, MAX_QUESTION_NAMES, ObjectName,
    OrphanObjects,
};
use seamlog_wire::identity::HistoryPoint;
use seamlog_wire::{backup, codec};
use std::collections::BTreeSet;

/// The number of deletions that run at once.
const DELETIONS: usize = 16;
/// A list has at most this many names. The next garbage collection finds the rest.
const MAX_LISTED: usize = 1 << 18;
/// The size limit of a stored list.
const MAX_LIST_BYTES: u64 = 64 << 20;

impl Bucket {
    pub(super) async fn collect_garbage(&self, oldest_kept: u64) -> Result<JobResult, JobError> {
        let seen = self.seen()?;
        self.backups_before_deleting().await?;
        let folder = Folder::Garbage.of(seen.cluster);
        let mut lists = self.remote.dated_names(Folder::Garbage, &folder).await?;
        lists.retain(|(name, _)| name.cluster == seen.cluster);
        lists.sort_by_key(|(name, _)| name.version);
        let mut waiting = BTreeSet::new();
        for (name, bytes) in lists {
            let is_own = name.lineage == seen.lineage;
            let is_due = name.version <= oldest_kept;
            let listed = if is_own {
                self.read_list(&name, bytes).await?
            } else {
                Vec::new()
            };
            if is_due {
                self.delete_objects(&seen, &listed).await?;
                self.remote.delete(&name.path(Folder::Garbage)).await?;
            } else {
                waiting.extend(listed);
            }
        }
        self.list_garbage(&seen, Some(&waiting)).await
    }

    /// Returns nothing for a corrupt list. The next listing finds its garbage again.
    async fn read_list(
        &self,
        name: &DatedName,
        bytes: u64,
    ) -> Result<Vec<ObjectName>, ObjectError> {
        let path = name.path(Folder::Garbage);
        let whole = match self
            .remote
            .get_whole(&path, bytes.min(MAX_LIST_BYTES))
            .await
        {
            Ok(whole) => whole,
            Err(ObjectError::NotFound | ObjectError::Corrupt(_)) => return Ok(Vec::new()),
            Err(error @ ObjectError::Unreachable(_)) => return Err(error),
        };
        let body = backup::snapshot_of(&whole)
            .filter(|_| backup::version_of(&whole) == Some(name.version));
        Ok(body.and_then(|it| codec::load(it).ok()).unwrap_or_default())
    }

    /// Deletes those of `names` that the leader still calls garbage. So even a forged list, or one
    /// from a history that metad has lost, deletes no object that metad still uses.
    async fn delete_objects(
        &self,
        seen: &HistoryPoint,
        names: &[ObjectName],
    ) -> Result<(), JobError> {
        for page in names.chunks(MAX_QUESTION_NAMES) {
            let question = GarbageQuestion {
                names: page.to_vec(),
                ..GarbageQuestion::default()
            };
            let garbage = self.ask(seen, question).await?.garbage;
            let paths = Vec::from_iter(garbage.iter().map(|name| name.path(seen.cluster)));
            let deletions = futures::stream::iter(paths)
                .map(|path| async move { self.remote.delete(&path).await })
                .buffer_unordered(DELETIONS);
            deletions.try_collect::<()>().await?;
        }
        Ok(())
    }

    /// Reports the missing objects and the orphans. Stores a list of the garbage that no `waiting`
    /// list has, and with `None` stores nothing.
    pub(super) async fn list_garbage(
        &self,
        seen: &HistoryPoint,
        waiting: Option<&BTreeSet<ObjectName>>,
    ) -> Result<JobResult, JobError> {
        let cluster = seen.cluster;
        let listed_at = self.seen()?.version;
        let parse = |it: &segd_bucket::Listed| ObjectName::parse(&it.name, cluster);
        let mut names = self
            .remote
            .list(&Folder::Segments.of(cluster), parse)
            .await?;
        names.sort_unstable();
        let mut garbage = Vec::new();
        let mut version = 0;
        let mut lacks_objects = false;
        let mut orphans = OrphanObjects::default();
        for question in questions(&names, listed_at) {
            let answer = self.ask(seen, question).await?;
            garbage.extend(
                answer
                    .garbage
                    .into_iter()
                    .filter(|it| waiting.is_some_and(|all| !all.contains(it))),
            );
            version = answer.at.version.max(version);
            orphans.add(answer.orphans);
            lacks_objects |= !answer.unlisted.is_empty();
            for segment in answer.unlisted {
                self.suspect(segment, &ObjectError::NotFound);
            }
        }
        garbage.truncate(MAX_LISTED);
        if !garbage.is_empty() {
            let name = DatedName {
                cluster,
                lineage: seen.lineage,
                version,
                unix_ms: seamlog_transport::clock::unix_ms(),
                tag: rand::random(),
            };
            let list = backup::encode(version, &codec::store(&garbage));
            self.remote
                .put_whole(&name.path(Folder::Garbage), list.into())
                .await?;
        }
        Ok(JobResult::Collected {
            lacks_objects,
            orphans,
        })
    }

    async fn ask(
        &self,
        seen: &HistoryPoint,
        question: GarbageQuestion,
    ) -> Result<GarbageAnswer, JobError> {
        let why = match self.metad.admin(FindGarbage { question }).await {
            Ok(answer) if answer.at.same_lineage(seen) => return Ok(answer),
            Ok(answer) => format!("it has {}", answer.at.lineage),
            Err(error) => error.to_string(),
        };
        Err(JobError::Skipped(format!(
            "cannot ask metad for garbage: {why}"
        )))
    }
}

/// Divides a sorted listing into pages that together cover all segments. The exception is a segment
/// whose names lie on two pages, which neither covers.
fn questions(names: &[ObjectName], listed_at: u64) -> impl Iterator<Item = GarbageQuestion> {
    let pages = names.len().div_ceil(MAX_QUESTION_NAMES).max(1);
    (0..pages).map(move |page| {
        let start = page * MAX_QUESTION_NAMES;
        let end = names.len().min(start + MAX_QUESTION_NAMES);
        let after = |at: usize| SegmentId(names[at].segment.0.saturating_add(1));
        let from = start.checked_sub(1).map_or(SegmentId(0), after);
        GarbageQuestion {
            names: names[start..end].to_vec(),
            covers: from..names.get(end).map_or(SegmentId(u64::MAX), |it| it.segment),
            listed_at,
        }
    })
}

#[test]
fn a_page_covers_only_segments_of_which_it_has_all_names() {
    let name = |(id, tag)| ObjectName {
        segment: SegmentId(id),
        tag,
        ..seamlog_golden::sample()
    };
    let names = Vec::from_iter(
        (1..2000)
            .flat_map(|id| [(2 * id, 1), (2 * id, 2), (2 * id, 3)])
            .map(name),
    );
    let pages = Vec::from_iter(questions(&names, 0));
    assert_eq!(
        Vec::from_iter(pages.iter().flat_map(|it| it.names.clone())),
        names
    );
    for page in &pages {
        let mut covered = names.iter().filter(|it| page.covers.contains(&it.segment));
        assert!(covered.all(|it| page.names.contains(it)));
    }
    let is_covered = |id| pages.iter().any(|it| it.covers.contains(&SegmentId(id)));
    assert!(
        (1..5000).step_by(2).all(is_covered),
        "no segment without a name is left out"
    );
    assert_eq!(Vec::from_iter(questions(&[], 0)).len(), 1);
}
