//! Schedules metad's backups: one node puts a backup into the bucket, and another reads it back.
//! Also has a node collect the bucket's garbage periodically.

use super::workers::{Failures, JobKind};
use super::{Bucket, JobId, Work};
use crate::planner::{Context, Outbox, Rolls};
use crate::state::bucket::{KEPT_BACKUPS, ReadOnly};
use crate::{BucketStep, Command, RestorePoint};
use seamlog_wire::bucket::{BucketTask, DatedName, JobResult, KeptBackup};
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::copies::CopyOrder;
use seamlog_wire::meta::BeginRight;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{NodeId, SegmentId, Tick};
use serde::Deserialize;
use std::collections::VecDeque;

/// A restore point is the time up to which a restore from one state has all records. The leader
/// notes one every `tick_ms`, and keeps this many. They must reach back to the state in the next
/// backup.
const MAX_POINTS: usize = 4096;

/// The table `[bucket]` of metad's settings. It is not replicated, so members may differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct BucketSettings {
    /// Milliseconds between two backups of metad in the bucket. A large state is backed up less
    /// often, but at least twice an hour.
    pub backup_ms: u64,
    /// The bucket keeps about 24 backups, spread over this many milliseconds of uptime. Deleted
    /// records stay in the bucket for as long, and up to an eighth longer.
    pub keep_ms: u64,
    /// Nodes merge small offloaded segments into one that is this many times as large, from 2 to
    /// 256. A lower factor leaves fewer segments, and copies each byte more often. 0 switches
    /// merges off.
    pub merge_factor: u64,
}

impl Default for BucketSettings {
    fn default() -> Self {
        BucketSettings {
            backup_ms: 60_000,
            keep_ms: 24 * 3_600_000,
            merge_factor: 8,
        }
    }
}

/// Returns the time between two backups. After a restore, that is the old cluster's.
pub(super) fn recorded_period_ms(cx: Context<'_>) -> u64 {
    let default_ms = BucketSettings::default().backup_ms;
    cx.meta.bucket.backup_ms.unwrap_or(default_ms)
}

#[derive(Clone, Copy, Debug, Default)]
enum Stage {
    #[default]
    ToPut,
    ToCheck {
        name: DatedName,
        bytes: u64,
        by: NodeId,
    },
    Checked(KeptBackup),
}

#[derive(Clone, Debug, Default)]
pub(super) struct Backups {
    stage: Stage,
    job: Option<JobId>,
    /// When the next put is due.
    put_at: Tick,
    /// The node that has had the last put. The nodes take turns, so each shows that it can write.
    last_writer: Option<NodeId>,
    /// The attempts in a row that have left no sound backup.
    pub failures: Failures,
    /// The restore point at some versions of the state, oldest first.
    points: VecDeque<(u64, RestorePoint)>,
    gc_job: Option<JobId>,
    /// When the next garbage collection is due. `None` until this leader has had a backup read
    /// back.
    gc_at: Option<Tick>,
}

impl Backups {
    /// Returns the restore point that the leader has noted last.
    pub fn present_point(&self) -> Option<RestorePoint> {
        Some(self.points.back()?.1)
    }
}

impl Bucket {
    /// Notes the present restore point, and proposes to record a backup that a node has read back.
    pub(super) fn tick_backups(&mut self, cx: Context<'_>, rolls: &Rolls, out: &mut Outbox) {
        let rolls_late = |id: SegmentId| {
            let candidates = &cx.meta.record(id).candidates;
            let mut own = cx
                .meta
                .waiting_candidates(candidates, BeginRight::Primary)
                .into_iter();
            rolls.is_requested(cx, id) && !own.any(|id| cx.meta.record(id).is_ready())
        };
        let point = cx.meta.restore_point(cx.unix_ms(), rolls_late);
        let points = &mut self.backups.points;
        points.pop_back_if(|(version, _)| *version == cx.meta.version());
        points.push_back((cx.meta.version(), point));
        points.drain(..points.len().saturating_sub(MAX_POINTS));
        self.propose_backup(cx, out);
        let ms = cx.timing.bucket.backup_ms;
        if ms != recorded_period_ms(cx)
            && cx.meta.bucket.read_only.is_none()
            && cx.meta.format_level().number >= LEVEL_OF_0_4
        {
            out.propose(cx, Command::Bucket(BucketStep::RecordBackupPeriod { ms }));
        }
    }

    fn propose_backup(&mut self, cx: Context<'_>, out: &mut Outbox) {
        let Stage::Checked(backup) = self.backups.stage else {
            return;
        };
        let bucket = &cx.meta.bucket;
        let keep_ms = cx.timing.bucket.keep_ms;
        if bucket.newest_version() >= Some(backup.name.version) || bucket.read_only.is_some() {
            self.backups.stage = Stage::ToPut;
            self.backups.gc_at.get_or_insert(cx.now);
        } else {
            out.propose(
                cx,
                Command::Bucket(BucketStep::RecordBackup { backup, keep_ms }),
            );
        }
    }

    /// Gives `node` the next step of the backup, and the garbage collection, if they are due.
    pub(super) fn order_backup(&mut self, cx: Context<'_>, node: NodeId, to: &mut Vec<CopyOrder>) {
        let may_gc = !self.is_running(self.backups.gc_job)
            && self.workers[&node].may_try(cx.now, JobKind::Gc);
        if let Some(why) = cx.meta.bucket.read_only {
            // A trial restore must notice missing objects too. A cluster that another has replaced
            // does not look, because its objects may rightly be deleted.
            if matches!(why, ReadOnly::Unadopted { .. })
                && may_gc
                && self.backups.gc_at.is_none_or(|at| cx.now >= at)
                && cx.meta.format_level().number >= LEVEL_OF_0_4
            {
                self.backups.gc_job = Some(self.order(node, Work::small(BucketTask::List), to));
            }
            return;
        }
        if !self.is_running(self.backups.job)
            && let Some(task) = self.backup_task(cx, node)
        {
            if let BucketTask::PutBackup { .. } = task {
                self.backups.last_writer = Some(node);
            }
            self.backups.job = Some(self.order(node, Work::small(task), to));
        }
        if self.backups.gc_at.is_some_and(|at| cx.now >= at)
            && may_gc
            && let Some(oldest) = cx.meta.bucket.backups.first()
        {
            let mut oldest_kept = oldest.name.version;
            if traps::active(Trap::GcBeforeBackup) {
                oldest_kept = u64::MAX;
            }
            let work = Work::small(BucketTask::CollectGarbage { oldest_kept });
            self.backups.gc_job = Some(self.order(node, work, to));
        }
    }

    fn backup_task(&self, cx: Context<'_>, node: NodeId) -> Option<BucketTask> {
        let backups = &self.backups;
        match backups.stage {
            Stage::ToPut if cx.now >= backups.put_at && !backups.points.is_empty() => {
                let able = self
                    .workers
                    .iter()
                    .filter(|it| it.1.may_try(cx.now, JobKind::Write));
                let turn = able
                    .map(|it| *it.0)
                    .min_by_key(|id| Some(*id) <= backups.last_writer);
                let kept = cx.meta.bucket.backups.iter().map(|it| it.name.version);
                (turn == Some(node)).then(|| BucketTask::PutBackup {
                    kept: kept.collect(),
                    unix_ms: cx.unix_ms(),
                })
            }
            Stage::ToCheck { name, bytes, by } => {
                let may_read = self.workers[&node].may_try(cx.now, JobKind::Read);
                (may_read && Bucket::may_read_back(cx, by, node))
                    .then_some(BucketTask::CheckBackup { name, bytes })
            }
            Stage::ToPut | Stage::Checked(_) => None,
        }
    }

    pub(super) fn note_backup(
        &mut self,
        cx: Context<'_>,
        out: &mut Outbox,
        job: JobId,
        result: JobResult,
    ) {
        let backups = &mut self.backups;
        if backups.job != Some(job) {
            return;
        }
        let period_ms = cx.timing.bucket.backup_ms;
        match (backups.stage, result) {
            (Stage::ToPut, JobResult::BackupPut(put)) => {
                backups.put_at = cx.now.after_ms(period_ms);
                if let Some((name, bytes)) = put {
                    let by = job.0;
                    backups.stage = Stage::ToCheck { name, bytes, by };
                }
            }
            (Stage::ToCheck { name, .. }, JobResult::BackupSound) => {
                let point = backups.points.iter().rfind(|it| it.0 <= name.version);
                backups.failures = Failures::default();
                backups.stage = Stage::Checked(KeptBackup {
                    name,
                    uptime_ms: cx.uptime_ms(),
                    complete_until_ms: point.map_or(0, |it| it.1.unix_ms),
                });
                self.propose_backup(cx, out);
            }
            (Stage::ToCheck { by, .. }, JobResult::Bad(why)) => {
                let why = format!("{} has read back what {by} has put, and {why}", job.0);
                backups.failures.note(cx, &why);
                (backups.stage, backups.put_at) = (Stage::ToPut, backups.failures.retry_at);
            }
            (Stage::ToPut, JobResult::Skipped(why)) => {
                backups.failures.note(cx, &format!("{} {why}", job.0));
                backups.put_at = backups.failures.retry_at;
            }
            // The worker counts a failure of the bucket, and any node may try again.
            _ => {}
        }
    }

    /// Notes what a garbage collection or a listing has found, and schedules the next garbage
    /// collection. That comes soon while objects are missing.
    pub(super) fn note_gc(&mut self, cx: Context<'_>, job: JobId, result: &JobResult) {
        if let JobResult::Collected { orphans, .. } = result {
            self.orphans = *orphans;
        }
        if self.backups.gc_job != Some(job) {
            return;
        }
        let settings = cx.timing.bucket;
        let period_ms = settings.keep_ms / KEPT_BACKUPS;
        let wait_ms = if matches!(
            result,
            JobResult::Collected {
                lacks_objects: false,
                ..
            }
        ) {
            period_ms
        } else {
            period_ms.min(settings.backup_ms)
        };
        self.backups.gc_at = Some(cx.now.after_ms(wait_ms));
    }

    /// Has all nodes probe the bucket now, and makes a backup due.
    pub(super) fn probe_all(&mut self, cx: Context<'_>) {
        self.workers
            .values_mut()
            .for_each(|it| it.probe_at = cx.now);
        self.backups.put_at = cx.now;
        self.backups.gc_at = None;
    }
}
