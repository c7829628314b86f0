//! A bucket for the fleet's nodes. It carries out each job at once, as a node would.

use metad_core::Meta;
use seamlog_wire::SegmentId;
use seamlog_wire::bucket::{
    BackupListing, BucketJob, BucketReport, BucketTask, DatedName, GarbageQuestion, JobResult,
    ObjectName,
};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct FakeBucket {
    /// Each object with the node that has put it.
    pub objects: BTreeMap<ObjectName, u32>,
    /// Each backup with its state.
    pub backups: Vec<(DatedName, Meta)>,
    /// While set, every job fails.
    pub is_away: bool,
    /// While set, puts of objects succeed and store nothing.
    pub loses_puts: bool,
    /// If set, objects are large, and each node ends only one reading of them in this many steps.
    pub steps_per_reading: Option<u64>,
    /// The store refuses to read the objects of these segments.
    pub archived: Vec<SegmentId>,
    /// What the next heartbeat names as suspects.
    pub suspects: Vec<SegmentId>,
    /// Whether each put or check so far was routine.
    pub transfers: Vec<bool>,
    /// The version that the latest probe has expected.
    expected: Option<u64>,
    puts: u64,
}

impl FakeBucket {
    /// Takes those of a node's `results` that its heartbeat with this `number` reports.
    pub fn report(&mut self, number: u64, results: &mut Vec<(u64, JobResult)>) -> BucketReport {
        let mut readings = self
            .steps_per_reading
            .map_or(usize::MAX, |steps| number.is_multiple_of(steps).into());
        let has_ended = |(_, result): &mut (u64, JobResult)| {
            let is_reading = matches!(result, JobResult::Sound { .. });
            let waits = is_reading && readings == 0;
            readings = readings.saturating_sub(is_reading.into());
            !waits
        };
        let results = results.extract_if(.., has_ended).collect();
        BucketReport {
            url: "s3://fake".to_owned(),
            suspects: std::mem::take(&mut self.suspects),
            results,
        }
    }

    pub fn run(&mut self, meta: &Meta, node: u32, job: BucketJob) -> JobResult {
        let task = job.task;
        if let BucketTask::Put { .. } | BucketTask::Check { .. } = task {
            self.transfers.push(job.is_routine);
        }
        let at = meta.history_point().unwrap();
        let backups = BackupListing::new(self.backups.iter().map(|it| it.0), at.lineage);
        self.puts += 1;
        let tag = self.puts;
        match task {
            _ if self.is_away => JobResult::Failed("connection refused".to_owned()),
            BucketTask::Probe { expected } => {
                self.expected = expected;
                let is_public = false;
                JobResult::Listed { backups, is_public }
            }
            BucketTask::Put { name, .. } => {
                let stored = (!self.loses_puts).then_some((ObjectName { tag, ..name }, node));
                self.objects.extend(stored);
                let bytes = self.steps_per_reading.map_or(100, |_| 1 << 30);
                JobResult::Put { tag, bytes }
            }
            BucketTask::Check { name, .. } if self.archived.contains(&name.segment) => {
                JobResult::Failed("it is archived".to_owned())
            }
            BucketTask::Check { name, .. } if self.objects.contains_key(&name) => {
                let is_read_back = !meta.is_garbage(&ObjectName { tag: 0, ..name });
                assert!(self.objects[&name] != node || !is_read_back, "B1: {name:?}");
                let (footer_at, largest_ms) = (50, 0);
                JobResult::Sound {
                    footer_at,
                    largest_ms,
                }
            }
            _ if !backups.has(self.expected) => JobResult::Failed("another bucket".to_owned()),
            BucketTask::Check { .. } => JobResult::Bad("it is missing".to_owned()),
            BucketTask::PutBackup { unix_ms, .. } => {
                let name = DatedName {
                    cluster: at.cluster,
                    lineage: at.lineage,
                    version: at.version,
                    unix_ms,
                    tag,
                };
                self.backups.push((name, meta.clone()));
                JobResult::BackupPut(Some((name, 100)))
            }
            BucketTask::CheckBackup { .. } => JobResult::BackupSound,
            BucketTask::CollectGarbage { .. } | BucketTask::List => {
                let answer = meta.find_garbage(&GarbageQuestion {
                    names: self.objects.keys().copied().collect(),
                    covers: SegmentId(0)..SegmentId(u64::MAX),
                    listed_at: at.version,
                });
                let lacks_objects = task == BucketTask::List && !answer.unlisted.is_empty();
                self.suspects
                    .extend(answer.unlisted.into_iter().filter(|_| lacks_objects));
                let orphans = answer.orphans;
                JobResult::Collected {
                    lacks_objects,
                    orphans,
                }
            }
        }
    }
}
