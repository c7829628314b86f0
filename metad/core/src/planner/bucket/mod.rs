//! This part of the planner decides all work in the bucket (ADR 103). It reads the nodes, the rolls
//! and the copies. None of it holds up an append, a roll or a repair from another node (invariant
//! B4).
//!
//! The `workers` are the nodes that have a bucket. They take jobs with their heartbeats: `uploads`
//! and their read-backs, `audits` of committed objects, `backups` of metad, and garbage collection.
//! `groups` has the groups' logs follow the topics into the bucket. `pressure` frees disks that are
//! low on space, `adoption` lets a new lineage write, `verify` compares the bucket with the
//! metadata, and `health` explains it all. The `copies` part decides when a segment is offloaded,
//! which leaves it only in the bucket.

mod adoption;
mod audits;
mod backups;
mod groups;
mod health;
mod pressure;
mod uploads;
mod verify;
mod workers;

pub use backups::BucketSettings;
pub(super) use groups::{group_roll_age_ms, settings_of_group, tick_group};

use super::copies::ObjectEvent;
use super::{Context, Copies, Outbox, Rolls};
use crate::{BucketStep, Command, CopyChange};
use seamlog_wire::bucket::{
    BucketJob, BucketReport, BucketTask, JobResult, MAX_SUSPECTS, OrphanObjects,
};
use seamlog_wire::copies::{CopyOrder, Digest};
use seamlog_wire::{NodeId, SegmentId};
use std::collections::BTreeMap;
use workers::{JobKind, Worker};

/// When topics stop using the bucket, metad forgets the objects of at most this many of their
/// ranges in each `tick_ms`.
const MAX_FORGOTTEN_RANGES: usize = 64;

/// What this leader knows about the work in the bucket.
#[derive(Clone, Debug, Default)]
pub(super) struct Bucket {
    /// The nodes that have a bucket and are present: they work and have listed their copies.
    workers: BTreeMap<NodeId, Worker>,
    /// The id of the newest job.
    last_job: u64,
    /// The uploads that are due or running, or that wait for their commit.
    uploads: BTreeMap<SegmentId, uploads::Upload>,
    /// The keys of `uploads`, the most urgent first.
    upload_queue: Vec<SegmentId>,
    /// The committed objects that nodes must read.
    audits: BTreeMap<SegmentId, audits::Audit>,
    backups: backups::Backups,
    /// What the latest listing has found.
    orphans: OrphanObjects,
    verifying: Option<verify::Verifying>,
    pressures: BTreeMap<NodeId, pressure::Pressure>,
}

/// The node and the id of a job.
type JobId = (NodeId, u64);

impl Bucket {
    /// Returns whether the job has been ordered, and has neither ended nor lost its session.
    fn is_running(&self, job: Option<JobId>) -> bool {
        job.is_some_and(|(node, id)| self.workers.get(&node).is_some_and(|it| it.has_job(id)))
    }

    /// Gives a worker the task, and adds its order to `orders`.
    fn order(&mut self, node: NodeId, work: Work, orders: &mut Vec<CopyOrder>) -> JobId {
        self.last_job += 1;
        let id = self.last_job;
        let job = BucketJob {
            id,
            task: work.task.clone(),
            is_routine: work.is_routine && self.pressures.is_empty(),
        };
        let worker = self.workers.get_mut(&node);
        worker.expect("only workers get jobs").jobs.insert(id, work);
        orders.push(CopyOrder::Bucket(job));
        (node, id)
    }

    /// Returns whether the upload or the audit to which `task` belongs has failed before.
    fn has_failed(&self, task: &BucketTask) -> bool {
        let (BucketTask::Put { name, .. } | BucketTask::Check { name, .. }) = task else {
            return false;
        };
        let upload = self.uploads.get(&name.segment).map(|it| &it.failures);
        let audit = self.audits.get(&name.segment).map(|it| &it.failures);
        upload.into_iter().chain(audit).any(|it| it.count > 0)
    }

    /// Forgets a node whose session has ended. Its jobs become due again.
    pub fn forget(&mut self, node: NodeId) {
        self.workers.remove(&node);
    }
}

/// A task, and about how many bytes it moves.
#[derive(Clone, Debug)]
struct Work {
    task: BucketTask,
    bytes: u64,
    /// Nobody waits for the task, unless a disk is low.
    is_routine: bool,
}

impl Work {
    fn small(task: BucketTask) -> Work {
        Work {
            task,
            bytes: 0,
            is_routine: false,
        }
    }
}

impl Bucket {
    /// Takes the results and the suspects of a node's heartbeat. Returns what the copies' part
    /// must know about committed objects.
    pub fn on_report(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        node: NodeId,
        report: BucketReport,
    ) -> Vec<(SegmentId, ObjectEvent)> {
        let worker = self.workers.entry(node);
        worker.or_insert_with(|| Worker::new(&report.url));
        let mut events = Vec::new();
        for (id, result) in report.results {
            events.extend(self.note_job(cx, out, (node, id), result));
        }
        for id in report.suspects.into_iter().take(MAX_SUSPECTS) {
            events.extend(self.note_suspect(cx, id));
        }
        events
    }

    /// Returns the next jobs of a node, and none unless it is a present worker.
    pub fn orders_for(&mut self, cx: Context<'_>, copies: &Copies, node: NodeId) -> Vec<CopyOrder> {
        let mut orders = Vec::new();
        if copies.is_present(node) && self.workers.contains_key(&node) {
            self.order_probe(cx, node, &mut orders);
            self.order_backup(cx, node, &mut orders);
            self.order_listing(cx, node, &mut orders);
            // Order one audit before the uploads: nodes delete a copy only after its audit.
            if !self.runs_audit(node) {
                self.order_audits(cx, node, 1, &mut orders);
            }
            self.order_uploads(cx, copies, node, &mut orders);
            self.order_audits(cx, node, usize::MAX, &mut orders);
        }
        orders
    }

    /// Has all nodes probe the bucket if `command` changes who may write to it.
    pub fn on_applied(&mut self, cx: Context<'_>, command: &Command) {
        if let Command::Bucket(BucketStep::Yield(_) | BucketStep::Adopt { .. }) = command {
            self.probe_all(cx);
        }
    }

    /// Ignores a job that the node's present session was not given.
    fn note_job(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        job: JobId,
        result: JobResult,
    ) -> Option<(SegmentId, ObjectEvent)> {
        let Work { task, .. } = self.workers.get_mut(&job.0)?.jobs.remove(&job.1)?;
        let is_known_failure = matches!(result, JobResult::Failed(_)) && self.has_failed(&task);
        // The store may refuse just one object, such as an archived one. Its repeated failures must
        // not count against the nodes.
        if let Some(worker) = self.workers.get_mut(&job.0).filter(|_| !is_known_failure) {
            worker.note_outcome(cx, JobKind::of(&task), &result);
        }
        match task {
            BucketTask::Probe { expected } => {
                self.note_probe(cx, out, job.0, expected, result);
            }
            BucketTask::Put { name, .. } | BucketTask::Check { name, .. } => {
                self.note_upload(cx, job, name.segment, &result);
                return self.note_audit(cx, job, name.segment, &result);
            }
            BucketTask::PutBackup { .. } | BucketTask::CheckBackup { .. } => {
                self.note_backup(cx, out, job, result);
            }
            BucketTask::CollectGarbage { .. } | BucketTask::List => {
                self.note_gc(cx, job, &result);
                self.note_listing(job, &result);
            }
        }
        None
    }

    /// Does the periodic work: finds the uploads and audits that are due, records backups, and
    /// forgets the objects of topics that have left the bucket. `outputs` are the segments that
    /// compactions have built and not yet swapped in.
    pub fn tick(
        &mut self,
        cx: Context<'_>,
        rolls: &Rolls,
        copies: &Copies,
        out: &mut Outbox,
        outputs: &[(SegmentId, Digest)],
    ) {
        self.workers.retain(|id, _| copies.is_present(*id));
        if !cx.meta.bucket.is_used && self.workers.is_empty() {
            return;
        }
        self.tick_backups(cx, rolls, out);
        self.refresh_uploads(cx, copies, outputs);
        self.refresh_audits(cx, copies);
        self.advance_verification(cx);
        let needless = copies.ranges_with_needless_objects(cx);
        for range in needless.take(MAX_FORGOTTEN_RANGES) {
            out.propose(cx, Command::Bucket(BucketStep::ForgetObjects(range)));
        }
    }

    /// Returns the commits of uploads and audits, and the offloads that are due.
    pub fn object_changes(&self, cx: Context<'_>, copies: &Copies) -> Vec<CopyChange> {
        let mut changes = self.finished_uploads(cx);
        changes.extend(self.verdicts(cx));
        // An offload makes readers depend on the bucket, and ends the repair of the copies.
        if self.obstacle(cx, copies).is_none() {
            changes.extend(copies.due_offloads(cx));
        }
        changes
    }
}
