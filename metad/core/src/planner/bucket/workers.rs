//! Tracks the bucket jobs and failures of each node. Also orders probes, in which a node lists the
//! backups to show that its bucket is the cluster's.
//!
//! A node gets any other job only while its last probe found the newest backup that metad has
//! recorded. So a wrong address, an unmounted folder and an emptied bucket all stop the work, and
//! make no object count as bad.

use super::{Bucket, Work};
use crate::planner::{Context, Outbox};
use crate::{BucketStep, Command};
use seamlog_wire::bucket::{BackupListing, BucketTask, JobResult};
use seamlog_wire::copies::CopyOrder;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{NodeId, SegmentId, Tick, backoff};
use std::collections::BTreeMap;

/// A node has at most this many jobs of one kind.
const MAX_JOBS: usize = 32;
/// A count and a size in bytes. A node gets no further job of a kind once its jobs reach both.
const FULL_LOAD: (usize, u64) = (2, 64 << 20);
/// The wait after a failure doubles at most this many times.
const MAX_DOUBLINGS: u32 = 4;
/// If an attempt leaves garbage, the longest wait grows by a millisecond for this many bytes. That
/// is about an hour for each GiB.
const WASTED_BYTES_PER_MS: u64 = 300;
/// Operators hear of a kind of job once it has failed this often in a row.
const PERSISTENT_FAILURES: u32 = 2;
/// The leader keeps this many characters of what a node says.
const MAX_TEXT_CHARS: usize = 400;

/// Jobs of one kind need the same permission, so they fail together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum JobKind {
    List,
    Write,
    Read,
    Gc,
}

impl JobKind {
    pub fn verb(self) -> &'static str {
        ["list", "write to", "read from", "collect garbage in"][self as usize]
    }

    pub fn of(task: &BucketTask) -> JobKind {
        match task {
            BucketTask::Probe { .. } => JobKind::List,
            BucketTask::Put { .. } | BucketTask::PutBackup { .. } => JobKind::Write,
            BucketTask::Check { .. } | BucketTask::CheckBackup { .. } => JobKind::Read,
            BucketTask::CollectGarbage { .. } | BucketTask::List => JobKind::Gc,
        }
    }
}

/// Failures in a row, with a wait that grows.
#[derive(Clone, Debug, Default)]
pub(super) struct Failures {
    pub count: u32,
    pub retry_at: Tick,
    /// The reason for the latest.
    pub why: String,
}

impl Failures {
    /// Counts a failure, and starts the next wait. Failures during a wait count as one, because the
    /// jobs have run side by side.
    pub fn note(&mut self, cx: Context<'_>, why: &str) {
        self.note_costly(cx, why, 0);
    }

    /// Like [`Self::note`], for an attempt that has left `bytes` of garbage in the bucket.
    pub fn note_costly(&mut self, cx: Context<'_>, why: &str, bytes: u64) {
        if cx.now >= self.retry_at {
            let first_ms = cx.timing.repair.retry_ms;
            let longest_ms =
                backoff(first_ms, u64::MAX, MAX_DOUBLINGS) + bytes / WASTED_BYTES_PER_MS;
            let wait_ms = backoff(first_ms, longest_ms, self.count);
            self.retry_at = cx.now.after_ms(wait_ms);
            self.count = self.count.saturating_add(1);
        }
        self.why = format!("{why:.MAX_TEXT_CHARS$}");
    }

    /// Returns whether there are enough failures to tell operators of them.
    pub fn persist(&self) -> bool {
        self.count >= PERSISTENT_FAILURES
    }
}

/// What a node's latest probe has found.
#[derive(Clone, Copy, Debug)]
pub(super) struct Probed {
    pub at: Tick,
    pub backups: BackupListing,
    /// The listing had the backup that metad expected.
    pub is_ours: bool,
    pub is_public: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Worker {
    pub url: String,
    /// The jobs that have not ended, by id.
    pub jobs: BTreeMap<u64, Work>,
    /// `None` before the first probe, and after one that has failed.
    pub probed: Option<Probed>,
    pub probe_at: Tick,
    /// The segments whose uploads from this node were bad. Its copies may be corrupt.
    pub to_verify: Vec<SegmentId>,
    failures: BTreeMap<JobKind, Failures>,
}

impl Worker {
    pub fn new(url: &str) -> Worker {
        Worker {
            url: format!("{url:.MAX_TEXT_CHARS$}"),
            jobs: BTreeMap::new(),
            probed: None,
            probe_at: Tick(0),
            to_verify: Vec::new(),
            failures: BTreeMap::new(),
        }
    }

    pub fn has_job(&self, id: u64) -> bool {
        self.jobs.contains_key(&id)
    }

    fn jobs_of(&self, kind: JobKind) -> impl Iterator<Item = &Work> + Clone {
        let jobs = self.jobs.values();
        jobs.filter(move |work| JobKind::of(&work.task) == kind)
    }

    /// Returns whether the node's latest probe has found the cluster's bucket.
    pub fn reaches_bucket(&self) -> bool {
        self.probed.is_some_and(|it| it.is_ours)
    }

    /// Returns whether the node may get a job of this kind. After a failure it gets one at a time.
    pub fn may_try(&self, now: Tick, kind: JobKind) -> bool {
        let is_due = |it: &Failures| now >= it.retry_at && self.jobs_of(kind).next().is_none();
        self.reaches_bucket() && self.failures.get(&kind).is_none_or(is_due)
    }

    /// Like [`Self::may_try`], but false while the node has enough such jobs.
    pub fn has_room(&self, now: Tick, kind: JobKind) -> bool {
        let jobs = self.jobs_of(kind);
        let bytes = jobs.clone().map(|it| it.bytes).fold(0, u64::saturating_add);
        let count = jobs.count();
        count < MAX_JOBS && (count < FULL_LOAD.0 || bytes < FULL_LOAD.1) && self.may_try(now, kind)
    }

    /// Returns the first kind of job that keeps failing, with the reason.
    pub fn failure(&self) -> Option<(JobKind, &str)> {
        let (kind, failures) = self.failures.iter().find(|(_, it)| it.persist())?;
        Some((*kind, &failures.why))
    }

    /// Returns whether the node keeps failing at anything that an upload needs.
    pub fn fails(&self) -> bool {
        self.failure().is_some_and(|it| it.0 != JobKind::Gc)
    }

    pub fn note_outcome(&mut self, cx: Context<'_>, kind: JobKind, result: &JobResult) {
        if let JobResult::Failed(why) = result {
            self.failures.entry(kind).or_default().note(cx, why);
            self.probe_at = self.probe_at.min(self.failures[&kind].retry_at);
        } else if !matches!(result, JobResult::Skipped(_) | JobResult::Listed { .. }) {
            self.failures.remove(&kind);
        }
    }
}

impl Bucket {
    /// Returns whether the node has a bucket, and its latest probe has found it.
    pub fn is_reached_by(&self, node: NodeId) -> bool {
        self.workers.get(&node).is_some_and(Worker::reaches_bucket)
    }

    pub(super) fn order_probe(&mut self, cx: Context<'_>, node: NodeId, to: &mut Vec<CopyOrder>) {
        let worker = &self.workers[&node];
        if cx.now >= worker.probe_at && worker.jobs_of(JobKind::List).next().is_none() {
            let expected = cx.meta.bucket.newest_version();
            self.order(node, Work::small(BucketTask::Probe { expected }), to);
        }
    }

    /// Records a probe. If another history of the cluster writes to the bucket, this one yields.
    pub(super) fn note_probe(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        node: NodeId,
        expected: Option<u64>,
        result: JobResult,
    ) {
        let worker = self.workers.get_mut(&node).expect("it has had the job");
        let JobResult::Listed { backups, is_public } = result else {
            let failures = worker.failures.get(&JobKind::List);
            (worker.probed, worker.probe_at) = (None, failures.map_or(cx.now, |it| it.retry_at));
            return;
        };
        let at = cx.now;
        let is_ours = backups.has(expected);
        worker.probed = Some(Probed {
            at,
            backups,
            is_ours,
            is_public,
        });
        if is_ours {
            let period_ms = cx.timing.bucket.backup_ms;
            worker.probe_at = at.after_ms(period_ms);
            // The leader forgets a failure if no job of its kind has run for three periods.
            let is_recent = |it: &Failures| at < it.retry_at.after_ms(period_ms.saturating_mul(3));
            let busy = Vec::from_iter(worker.jobs.values().map(|it| JobKind::of(&it.task)));
            // The end of an outage also ends all failures that it has caused.
            let was_away = worker.failures.contains_key(&JobKind::List);
            worker
                .failures
                .retain(|kind, it| !was_away && (is_recent(it) || busy.contains(kind)));
        } else {
            let failures = worker.failures.entry(JobKind::List).or_default();
            failures.note(cx, "it lacks the cluster's newest backup");
            worker.probe_at = failures.retry_at;
        }
        if let Some(rival) = super::adoption::rival(cx, &backups)
            && cx.meta.bucket.read_only.is_none()
        {
            out.propose(cx, Command::Bucket(BucketStep::Yield(rival)));
        }
    }

    /// Returns whether `reader` may read back what `writer` has put (invariant B1).
    pub(super) fn may_read_back(cx: Context<'_>, writer: NodeId, reader: NodeId) -> bool {
        if traps::active(Trap::UploaderChecksItself) {
            return reader == writer;
        }
        reader != writer || cx.meta.nodes.len() == 1
    }
}
