//! Decides all work in the bucket (ADR 103). None of it holds up an append, a roll or a repair
//! from another node (invariant B4).
//!
//! The `workers` are the nodes that have a bucket. They take jobs with their heartbeats: `uploads`
//! and their read-backs, `audits` of committed objects, `backups` of metad, and sweeps. `offload`
//! says when a segment loses its holders and its copies, and `groups` has the groups' logs follow
//! the topics into the bucket. `pressure` drains low disks, `adoption` lets a new lineage write,
//! `verify` compares the bucket with the metadata, and `health` explains it all.

mod adoption;
mod audits;
mod backups;
mod groups;
mod health;
mod offload;
mod pressure;
mod uploads;
mod verify;
mod workers;

pub use backups::BucketSettings;
pub(in crate::planner) use groups::{group_roll_age_ms, settings_of_group, sweep_group};

use super::Copies;
use crate::planner::{Context, Outbox, Rolls};
use crate::{BucketStep, Command, CopyChange};
use seam_wire::bucket::{
    BucketJob, BucketReport, BucketTask, JobResult, MAX_SUSPECTS, OrphanObjects,
};
use seam_wire::copies::{CopyOrder, Digest};
use seam_wire::{NodeId, SegmentId};
use std::collections::BTreeMap;
use workers::{JobKind, Worker};

/// What this leader knows about the work in the bucket.
#[derive(Clone, Debug, Default)]
pub(super) struct BucketWork {
    /// The present nodes that have a bucket.
    workers: BTreeMap<NodeId, Worker>,
    /// The id of the newest job.
    last_job: u64,
    /// The uploads that are due or running, or that wait for their commit.
    uploads: BTreeMap<SegmentId, uploads::Upload>,
    /// The keys of `uploads`, the most urgent first.
    upload_queue: Vec<SegmentId>,
    /// The committed objects that nodes must read.
    audits: BTreeMap<SegmentId, audits::Audit>,
    /// The latest reading of each object for which a deletion or a repair waits.
    readings: BTreeMap<SegmentId, audits::ObjectReading>,
    backups: backups::Backups,
    /// What the latest listing has found.
    orphans: OrphanObjects,
    verifying: Option<verify::Verifying>,
    pressures: BTreeMap<NodeId, pressure::Pressure>,
}

/// The node and the id of a job.
type JobId = (NodeId, u64);

impl BucketWork {
    /// Returns whether the job has been ordered, and has neither ended nor lost its session.
    fn is_running(&self, job: Option<JobId>) -> bool {
        job.is_some_and(|(node, id)| self.workers.get(&node).is_some_and(|it| it.has_job(id)))
    }

    /// Gives a worker the task, and adds its order to `orders`.
    fn order(&mut self, node: NodeId, work: Work, orders: &mut Vec<CopyOrder>) -> JobId {
        self.last_job += 1;
        let (id, task) = (self.last_job, work.task.clone());
        let worker = self.workers.get_mut(&node);
        worker.expect("only workers get jobs").jobs.insert(id, work);
        orders.push(CopyOrder::Bucket(BucketJob { id, task }));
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

    pub fn forget_reading(&mut self, id: SegmentId) {
        self.readings.remove(&id);
    }
}

/// A task, and about how many bytes it moves.
#[derive(Clone, Debug)]
struct Work {
    task: BucketTask,
    bytes: u64,
}

impl Work {
    fn small(task: BucketTask) -> Work {
        Work { task, bytes: 0 }
    }
}

impl Copies {
    /// Takes the results and the suspects of a node's heartbeat, and returns its next jobs.
    pub fn bucket_orders(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        node: NodeId,
        report: BucketReport,
    ) -> Vec<CopyOrder> {
        let worker = self.bucket.workers.entry(node);
        worker.or_insert_with(|| Worker::new(&report.url));
        for (id, result) in report.results {
            self.note_job(cx, out, (node, id), result);
        }
        for id in report.suspects.into_iter().take(MAX_SUSPECTS) {
            self.note_suspect(cx, id);
        }
        let mut orders = Vec::new();
        if self.standing(node).is_present() {
            self.bucket.order_probe(cx, node, &mut orders);
            self.bucket.order_backup(cx, node, &mut orders);
            self.bucket.order_listing(cx, node, &mut orders);
            // Order one audit before the uploads: nodes delete a copy only after its audit.
            if !self.bucket.runs_audit(node) {
                self.bucket.order_audits(cx, node, 1, &mut orders);
            }
            self.order_uploads(cx, node, &mut orders);
            self.bucket.order_audits(cx, node, usize::MAX, &mut orders);
        }
        orders
    }

    /// Ignores a job that the node's present session was not given.
    fn note_job(&mut self, cx: Context<'_>, out: &mut Outbox, job: JobId, result: JobResult) {
        let worker = self.bucket.workers.get_mut(&job.0);
        let Some(Work { task, .. }) = worker.and_then(|it| it.jobs.remove(&job.1)) else {
            return;
        };
        let is_known_failure =
            matches!(result, JobResult::Failed(_)) && self.bucket.has_failed(&task);
        // The store may refuse just one object, such as an archived one. Its repeated failures must
        // not count against the nodes.
        if let Some(worker) = self
            .bucket
            .workers
            .get_mut(&job.0)
            .filter(|_| !is_known_failure)
        {
            worker.note_outcome(cx, JobKind::of(&task), &result);
        }
        match task {
            BucketTask::Probe { expected } => {
                self.bucket.note_probe(cx, out, job.0, expected, result);
            }
            BucketTask::Put { name, .. } | BucketTask::Check { name, .. } => {
                self.bucket.note_upload(cx, job, name.segment, &result);
                self.note_audit(cx, job, name.segment, &result);
            }
            BucketTask::PutBackup { .. } | BucketTask::CheckBackup { .. } => {
                self.bucket.note_backup(cx, out, job, result);
            }
            BucketTask::Sweep { .. } | BucketTask::List => {
                self.bucket.note_sweep(cx, job, &result);
                self.bucket.note_listing(job, &result);
            }
        }
    }

    /// Does the periodic work: finds the uploads and audits that are due, records backups, and
    /// forgets the objects of topics that have left the bucket. `outputs` are the segments that
    /// passes have built and not yet swapped in.
    pub fn sweep_bucket(
        &mut self,
        cx: Context<'_>,
        rolls: &Rolls,
        out: &mut Outbox,
        outputs: &[(SegmentId, Digest)],
    ) {
        let standings = &self.standings;
        let is_present = |id: &NodeId| standings.get(id).is_some_and(|it| it.is_present());
        self.bucket.workers.retain(|id, _| is_present(id));
        if !cx.meta.bucket.is_used && self.bucket.workers.is_empty() {
            return;
        }
        self.bucket.sweep_backups(cx, rolls, out);
        self.refresh_uploads(cx, outputs);
        self.refresh_audits(cx);
        self.bucket.advance_verification(cx);
        for range in self.ranges_at_home(cx) {
            out.propose(cx, Command::Bucket(BucketStep::ForgetObjects(range)));
        }
    }

    /// Returns the commits of uploads and audits, and the offloads that are due.
    pub(super) fn object_changes(&self, cx: Context<'_>) -> Vec<CopyChange> {
        let mut changes = self.bucket.finished_uploads(cx);
        changes.extend(self.bucket.verdicts(cx));
        changes.extend(self.due_offloads(cx));
        changes
    }
}
