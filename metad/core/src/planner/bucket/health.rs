//! Describes the bucket for operators: what it holds, what a restore would lose, and what fails.

use super::Bucket;
use super::adoption::explain_rival;
use super::workers::{JobKind, Worker};
use crate::planner::Context;
use crate::planner::copies::Copies;
use crate::state::bucket::ReadOnly;
use seamlog_wire::bucket::{BucketHealth, BucketNode};
use seamlog_wire::finding::FindingCode::{self, *};
use seamlog_wire::topic::is_internal;
use seamlog_wire::units::count;
use seamlog_wire::{NodeId, SegmentId};
use std::collections::BTreeMap;

/// An upload or a backup is overdue after this many failures in a row.
pub(super) const OVERDUE_FAILURES: u32 = 3;

/// A problem to report: its code, the names of the nodes that it concerns, and a text with the
/// cause and, after the last colon, the remedy.
pub type Trouble = (FindingCode, Vec<String>, String);

fn is_superseded(cx: Context<'_>) -> bool {
    matches!(cx.meta.bucket.read_only, Some(ReadOnly::Superseded(_)))
}

fn explain_read_only(why: &ReadOnly) -> String {
    match why {
        ReadOnly::Unadopted { .. } => {
            "this cluster was bootstrapped again, so it only reads the bucket, and uploads \
             nothing: unless this is a drill, run `seam bucket adopt`"
                .to_owned()
        }
        ReadOnly::Superseded(rival) => explain_rival(rival),
    }
}

fn explain_failure(worker: &Worker) -> Option<String> {
    let ((kind, why), url) = (worker.failure()?, &worker.url);
    Some(if kind == JobKind::List && worker.probed.is_some() {
        format!(
            "cannot use {url}, because {why}: correct bucket.url, or mount the folder; if the old \
             bucket is gone for good, run `seam bucket adopt --force`"
        )
    } else {
        format!(
            "cannot {} {url} ({why}): check that the store runs, and that bucket.url and the \
             node's credentials are right",
            kind.verb()
        )
    })
}

/// Returns the working nodes that have listed their copies and said whether they have a bucket.
fn present_nodes(cx: Context<'_>, copies: &Copies) -> impl Iterator<Item = (NodeId, String)> {
    let present = cx
        .meta
        .nodes()
        .filter(move |it| copies.is_present(it.id) && !copies.awaits_bucket_report(it.id));
    present.map(|node| (node.id, node.name.clone()))
}

impl Bucket {
    /// Returns why no upload can be expected to succeed now, if none can.
    pub fn obstacle(&self, cx: Context<'_>, copies: &Copies) -> Option<&'static str> {
        let workers = self.workers.values();
        let needed = cx.meta.nodes.len().min(2);
        if cx.meta.bucket.read_only.is_some() {
            Some("the cluster only reads the bucket")
        } else if workers.filter(|it| !it.fails()).count() < needed && !copies.awaits_inventory() {
            Some("too few nodes reach the bucket")
        } else {
            None
        }
    }

    /// Returns whether the nodes have just started, and the leader cannot tell yet whether they
    /// have a bucket.
    pub fn awaits_first_report(&self, cx: Context<'_>, copies: &Copies) -> bool {
        self.workers.is_empty() && copies.awaits_new_bucket_report(cx)
    }

    pub(super) fn is_used(&self, cx: Context<'_>) -> bool {
        !self.workers.is_empty() || cx.meta.needs_bucket()
    }

    /// Answers [`crate::Planner::bucket_health`].
    pub fn health(&self, cx: Context<'_>, copies: &Copies) -> Option<BucketHealth> {
        let meta = cx.meta;
        let describe = |(id, name)| {
            let worker = self.workers.get(&id);
            BucketNode {
                name,
                url: worker.map(|it| it.url.clone()),
                failure: worker.and_then(explain_failure),
            }
        };
        // A topic may have got its bucket after the newest backup.
        let point = self.backups.present_point();
        let kept_ms = meta.bucket.backups.last().map(|it| it.complete_until_ms);
        let until_ms = kept_ms.map(|ms| ms.min(point.map_or(ms, |it| it.unix_ms)));
        let topics = meta.live_topics().filter(|it| !is_internal(&it.1.name));
        let on = topics.clone().filter(|it| it.1.config().uploads()).count() as u64;
        let slowest = point.and_then(|it| it.topic);
        let total = meta.bucket_use(meta.live_topics().map(|it| it.0));
        let is_whole = total.bad.segments == 0 && self.refused_objects(cx).next().is_none();
        self.is_used(cx).then(|| BucketHealth {
            nodes: present_nodes(cx, copies).map(describe).collect(),
            lineage: meta.history_point().unwrap_or_default().lineage,
            read_only: meta.bucket.read_only.as_ref().map(explain_read_only),
            backups: meta.bucket.backups.clone(),
            now_ms: cx.unix_ms(),
            complete_until_ms: until_ms.filter(|ms| *ms > 0 && is_whole),
            orphans: self.orphans,
            verification: self.verification().cloned(),
            slowest_topic: slowest.map(|id| meta.topic_name(id).to_owned()),
            topics_on: on,
            topics_off: topics.count() as u64 - on,
            total,
        })
    }

    /// Lists what is wrong with the bucket. Nodes with the same failure share one entry.
    pub fn troubles(&self, cx: Context<'_>, copies: &Copies) -> Vec<Trouble> {
        if !self.is_used(cx) {
            return Vec::new();
        }
        let mut by_failure = BTreeMap::<String, Vec<String>>::new();
        for (id, name) in present_nodes(cx, copies) {
            let lacks = "cannot use the bucket: set bucket.url, and restart the node";
            let worker = self.workers.get(&id);
            if let Some(why) = worker.map_or(Some(lacks.to_owned()), explain_failure) {
                by_failure.entry(why).or_default().push(name);
            }
        }
        let failing = |(why, names): (String, Vec<String>)| {
            let why = format!("{} {why}", names.join(", "));
            (BucketFailing, names, why)
        };
        let mut troubles = Vec::from_iter(by_failure.into_iter().map(failing));
        let refusal = self.explain_refusal(cx, copies);
        let is_explained = !troubles.is_empty() || refusal.is_some();
        let others = [
            (
                if is_superseded(cx) {
                    BucketSuperseded
                } else {
                    BucketReadOnly
                },
                cx.meta.bucket.read_only.as_ref().map(explain_read_only),
            ),
            (ObjectsRefused, refusal),
            (
                BucketBehind,
                self.explain_delay(cx, copies).filter(|_| !is_explained),
            ),
            (ObjectsOrphaned, self.explain_orphans(cx)),
            (ObjectsCorrupt, explain_bad_objects(cx)),
            (BucketPublic, self.explain_exposure()),
        ];
        troubles.extend(
            others
                .into_iter()
                .filter_map(|(code, why)| Some((code, Vec::new(), why?))),
        );
        troubles
    }

    /// Returns whether the bucket makes the cluster need an operator: readers lack records, or will
    /// never get those that it acknowledges.
    pub fn needs_operator(&self, cx: Context<'_>, copies: &Copies) -> bool {
        is_superseded(cx) || self.explain_refusal(cx, copies).is_some()
    }

    /// Returns whether the audits of the segment's object keep failing.
    pub fn is_refused(&self, id: SegmentId) -> bool {
        let audit = self.audits.get(&id);
        audit.is_some_and(|it| it.failures.count >= OVERDUE_FAILURES)
    }

    /// Iterates over the objects that a store keeps refusing while it serves others, with why.
    fn refused_objects(&self, cx: Context<'_>) -> impl Iterator<Item = (SegmentId, &str)> {
        let works = self
            .workers
            .values()
            .any(|it| it.reaches_bucket() && !it.fails());
        let audits = self.audits.iter();
        let failing = audits.filter(move |(id, _)| {
            works && self.is_refused(**id) && cx.meta.sealed(**id).is_some()
        });
        failing.map(|(id, it)| (*id, it.failures.why.as_str()))
    }

    /// Names a refused object whose records no node has.
    fn explain_refusal(&self, cx: Context<'_>, copies: &Copies) -> Option<String> {
        let is_only_copy = |id| copies.needs_bucket(cx, id);
        let (id, why) = self.refused_objects(cx).find(|it| is_only_copy(it.0))?;
        Some(format!(
            "readers of topic {} fail, because the store refuses the object of {id} ({why}): \
             look for a lifecycle rule that archives objects, and check the nodes' permissions \
             and the store's keys",
            cx.meta.topic_name(cx.meta.record(id).topic)
        ))
    }

    fn explain_orphans(&self, cx: Context<'_>) -> Option<String> {
        let orphans = self.orphans;
        let at = cx.meta.history_point()?;
        let first = orphans.first.filter(|it| !cx.meta.is_garbage(it))?;
        cx.meta.bucket.read_only.is_none().then(|| {
            format!(
                "the bucket has {} from after the restored backup, such as {}, whose records no \
                 reader gets and which may be their only copy: copy what you need, and run \
                 `seam bucket delete-orphans`",
                count(orphans.count, "object"),
                first.path(at.cluster)
            )
        })
    }

    /// Says why backups or uploads do not finish although the bucket answers.
    fn explain_delay(&self, cx: Context<'_>, copies: &Copies) -> Option<String> {
        let remedy = "check that all nodes have the same bucket, that the store is sound, and the \
                      nodes' logs";
        let backup = &self.backups.failures;
        let mut uploads = self.uploads.iter();
        let mut audits = self.audits.iter();
        if backup.count >= OVERDUE_FAILURES {
            Some(format!(
                "backups of metad keep failing ({}): {remedy}",
                backup.why
            ))
        } else if let Some((id, upload)) = uploads.find(|it| self.upload_fails(*it.0)) {
            let why = &upload.failures.why;
            Some(format!(
                "the upload of {id} keeps failing ({why}): {remedy}"
            ))
        } else if let Some((id, audit)) = audits.find(|it| it.1.failures.count >= OVERDUE_FAILURES)
        {
            Some(format!(
                "no node can read the object of {id} ({}), so its copies stay: look for a \
                 lifecycle rule that archives objects, and check the nodes' permissions",
                audit.failures.why
            ))
        } else if cx.meta.bucket.read_only.is_none()
            && self.obstacle(cx, copies).is_some()
            && !copies.awaits_bucket_reports()
        {
            let why = "uploads wait for a second node to read them back: start one, or remove the \
                       dead ones with `seam nodes remove`";
            Some(why.to_owned())
        } else {
            None
        }
    }

    fn explain_exposure(&self) -> Option<String> {
        let mut workers = self.workers.values();
        let url = &workers
            .find(|it| it.probed.is_some_and(|it| it.is_public))?
            .url;
        Some(format!(
            "anybody can read {url} without credentials, and its backups hold the verifiers of the \
             users' passwords: make the bucket private, and give the users new passwords"
        ))
    }
}

fn explain_bad_objects(cx: Context<'_>) -> Option<String> {
    let bad = Vec::from_iter(cx.meta.holdings.with_bad_object.range(..));
    let first = bad.first()?.0;
    let objects = bad.iter().map(|it| it.1.count).sum();
    Some(format!(
        "the bucket has lost or corrupted {}, some of topic {}, and metad uploads them again if a \
         node has a copy: look for a lifecycle rule that archives or deletes objects, and put back \
         those that no node has",
        count(objects, "object"),
        cx.meta.topic_name(first)
    ))
}
