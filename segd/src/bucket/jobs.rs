//! Runs the bucket jobs that metad's leader orders side by side, and reports their results with the
//! heartbeats.

use super::{Bucket, ObjectError};
use seamlog_wire::bucket::{BucketJob, BucketReport, BucketTask, JobResult};
use segd_core::object_error::Verdict;
use segd_core::pace::Lane;
use std::sync::Arc;
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant};

/// The node runs at most this many jobs. The leader orders far fewer.
const MAX_JOBS: usize = 256;
/// The shortest time between two warnings. One cause can fail thousands of jobs.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct Jobs {
    /// The jobs of the current session.
    running: JoinSet<(u64, JobResult)>,
    /// The version of the backup that the leader expected in the bucket at its latest `Probe`.
    pub expected: Option<u64>,
    warned_at: Option<Instant>,
}

/// Why a job has no result.
pub(super) enum JobError {
    Bucket(ObjectError),
    /// The cause lies outside the bucket. The leader puts the node's name before the text.
    Skipped(String),
}

impl From<ObjectError> for JobError {
    fn from(error: ObjectError) -> Self {
        JobError::Bucket(error)
    }
}

impl Bucket {
    /// Starts a job. The leader orders it again if the node drops it with the session.
    pub fn order(self: &Arc<Self>, job: BucketJob) {
        let BucketJob { id, task, .. } = job;
        let lane = match job.is_routine {
            true => Lane::RoutineTransfers,
            false => Lane::Transfers,
        };
        let bucket = Arc::clone(self);
        let mut jobs = self.jobs.lock();
        let is_full = jobs.running.len() >= MAX_JOBS;
        let is_bulk = matches!(task, BucketTask::Put { .. } | BucketTask::Check { .. });
        let job = Box::pin(async move {
            let outcome = if is_full {
                Err(JobError::Skipped("has too many jobs".to_owned()))
            } else {
                bucket.run(task, lane).await
            };
            let result = outcome.unwrap_or_else(|error| match error {
                JobError::Bucket(why) => JobResult::Failed(why.to_string()),
                JobError::Skipped(why) => JobResult::Skipped(why),
            });
            (id, result)
        });
        // The other jobs are small, and some share the session's connection to metad.
        match is_bulk {
            true => jobs.running.spawn_on(job, &self.background.runtime),
            false => jobs.running.spawn(job),
        };
    }

    /// Aborts all jobs. Call it before each attempt to open a session.
    pub fn drop_jobs(&self) {
        self.jobs.lock().running = JoinSet::new();
        self.suspects
            .lock()
            .values_mut()
            .for_each(|it| it.1 = false);
    }

    /// Returns what the next heartbeat says about the bucket. Each result appears only once.
    pub fn report(&self) -> BucketReport {
        let (mut jobs, mut results) = (self.jobs.lock(), Vec::new());
        while let Some(ended) = jobs.running.try_join_next() {
            let (id, result) = ended.expect("a job neither panics nor is aborted alone");
            if let JobResult::Failed(why) | JobResult::Skipped(why) | JobResult::Bad(why) = &result
                && jobs
                    .warned_at
                    .is_none_or(|at| at.elapsed() >= WARNING_PAUSE)
            {
                jobs.warned_at = Some(Instant::now());
                let url = &self.url;
                tracing::warn!(%url, "a job in the bucket has failed, and metad repeats it: {why}");
            }
            results.push((id, result));
        }
        BucketReport {
            url: self.url.clone(),
            results,
            suspects: self.take_suspects(),
        }
    }

    async fn run(&self, task: BucketTask, lane: Lane) -> Result<JobResult, JobError> {
        match task {
            BucketTask::Probe { expected } => self.probe(expected).await,
            BucketTask::Put { name, digest } => self.upload(name, digest, lane).await,
            BucketTask::Check {
                name,
                bytes,
                end,
                digest,
            } => match self.check(&name, bytes, (end, digest), lane).await {
                Ok((footer_at, largest_ms)) => Ok(JobResult::Sound {
                    footer_at,
                    largest_ms,
                }),
                Err(error) => self.judge(error).await,
            },
            BucketTask::PutBackup { kept, unix_ms } => self.put_backup(&kept, unix_ms).await,
            BucketTask::CheckBackup { name, bytes } => match self.get_backup(&name, bytes).await {
                Ok(()) => Ok(JobResult::BackupSound),
                Err(error) => self.judge(error).await,
            },
            BucketTask::CollectGarbage { oldest_kept } => self.collect_garbage(oldest_kept).await,
            BucketTask::List => self.list_garbage(&self.seen()?, None).await,
        }
    }

    /// Returns `Bad` if `error` proves that an object is missing or corrupt, and else fails.
    async fn judge(&self, error: ObjectError) -> Result<JobResult, JobError> {
        let why = self.prove(error).await?.to_string();
        self.remote.metrics.bucket_bad_objects.inc();
        Ok(JobResult::Bad(why))
    }

    /// Returns `error` as `Ok` if it is the object's fault.
    pub(super) async fn prove(&self, error: ObjectError) -> Result<ObjectError, ObjectError> {
        match error.verdict() {
            Verdict::Bad => Ok(error),
            Verdict::BadIfBackupsListed => self.own_backups().await.map(|_| error),
            Verdict::Unknown => Err(error),
        }
    }
}
