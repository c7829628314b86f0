//! Adds a reader of offloaded records to a run of `verify`, and watches the bucket's size.

use super::VerifySettings;
use crate::cluster::ClusterTarget;
use crate::commands::CommandError;
use crate::record;
use crate::report::claim::JudgedClaim;
use crate::report::contract::RunReport;
use crate::target::{Target, TargetConsumer};
use anyhow::{Context, Result, ensure};
use rand::{SeedableRng, rngs::SmallRng, seq::IndexedRandom};
use seam_lab::{Lab, LabRole};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, ops::Range, pin::pin, time::Duration};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// The nodes keep a segment for this long after its seal.
pub const LOCAL_AGE_MS: u64 = 1_000;
/// The reader pauses this long after each segment.
const PAUSE: Duration = Duration::from_millis(500);

/// Returns the folder that is the bucket of a local cluster.
pub fn folder(lab: &Lab) -> Result<PathBuf> {
    let url = lab.topology()?.bucket.unwrap_or_default();
    let remedy = "the cluster needs a folder as its bucket: start it with `seam dev up --bucket`";
    Ok(url.strip_prefix("file://").context(remedy)?.into())
}

/// Reads offloaded segments of the run's topic for as long as `run`, and some more after it. Adds
/// the claims that there were such segments, that they came back whole, and that no upload is left.
pub async fn beside(
    target: &ClusterTarget,
    lab: &Lab,
    settings: &VerifySettings,
    run: impl Future<Output = Result<RunReport, CommandError>>,
) -> Result<RunReport, CommandError> {
    let (count, mut counted) = watch::channel(0);
    let mut reader = pin!(futures::future::maybe_done(async {
        let mut random = SmallRng::seed_from_u64(settings.seed);
        loop {
            sleep(PAUSE).await;
            // A fault may keep metad or a router from answering.
            let cold = cold_segments(target, lab, &settings.topic).await;
            if let Some(offsets) = cold.unwrap_or_default().choose(&mut random)
                && let Ok(consumer) = target.consumer(&settings.topic, offsets.start, true).await
            {
                match read(consumer, offsets.clone()).await {
                    Ok(()) => count.send_modify(|count| *count += 1),
                    Err(error) => return format!("{error:#}"),
                }
            }
        }
    }));
    let mut run = pin!(run);
    let mut report = tokio::select! {
        report = &mut run => report?,
        () = &mut reader => run.await?,
    };
    let during = *counted.borrow();
    let failure = tokio::select! {
        () = &mut reader => reader.as_mut().take_output(),
        more = timeout(settings.patience, counted.wait_for(|it| *it > during)) => {
            let why = "no segment came from the bucket after the load; see `seam status`";
            more.is_err().then(|| why.to_owned())
        }
    };
    let evidence = format!(
        "{} reads of a whole segment that no node had, {during} of them under load{}",
        *counted.borrow(),
        failure
            .as_ref()
            .map_or(String::new(), |it| format!("; {it}"))
    );
    let claim = JudgedClaim::new("bucket_is_read", failure.is_none(), evidence);
    report.claims.push(claim);
    report.claims.push(all_uploaded(target, settings).await);
    Ok(report)
}

/// Claims that the uploads of all topics catch up in time, and that no object is bad.
async fn all_uploaded(target: &ClusterTarget, settings: &VerifySettings) -> JudgedClaim {
    let give_up = Instant::now() + settings.patience;
    loop {
        let health = target.client.operator().health().await.ok();
        let total = health.and_then(|it| it.bucket).map(|it| it.total);
        let holds = total.is_some_and(|it| it.pending.segments + it.bad.segments == 0);
        if holds || Instant::now() >= give_up {
            let evidence = total.map_or("metad tells nothing of a bucket".to_owned(), |it| {
                let [all, bad, pending] = [it.uploaded, it.bad, it.pending].map(|it| it.segments);
                format!("{all} segments have objects, {bad} of them bad ones; {pending} have none")
            });
            return JudgedClaim::new("all_is_uploaded", holds, evidence);
        }
        sleep(PAUSE).await;
    }
}

/// Returns the offsets of the segments of which no node has a file, not even a spare.
async fn cold_segments(target: &ClusterTarget, lab: &Lab, topic: &str) -> Result<Vec<Range<u64>>> {
    let described = target.client.operator().describe_topic(topic).await?;
    let mut on_disks = BTreeSet::new();
    for node in lab.topology()?.of(LabRole::Segd) {
        on_disks.extend(lab.segment_files(&node.name())?.iter().map(|it| it.segment));
    }
    let chain = described.ranges.iter().flat_map(|range| range.chain());
    let cold = chain.filter(|it| it.object.is_some() && !on_disks.contains(&it.id));
    let offsets = cold.filter_map(|it| Some(it.start?.0..it.end?.0));
    Ok(offsets.filter(|it| !it.is_empty()).collect())
}

async fn read(mut consumer: impl TargetConsumer, offsets: Range<u64>) -> Result<()> {
    for expected in offsets {
        let (offset, value) = consumer.next().await?.context("the consumer has ended")?;
        ensure!(offset == expected, "offset {offset} came for {expected}");
        record::decode(&value).with_context(|| format!("offset {offset}"))?;
    }
    Ok(())
}

/// Compares the bucket's size with what metad names, after each round of a soak.
#[derive(Default)]
pub struct BucketSizes {
    /// The size of the segments that had objects at the first sample.
    first_named_bytes: Option<u64>,
    /// The size of all else at each sample: garbage, backups and unfinished uploads.
    surplus_bytes: Vec<u64>,
}

impl BucketSizes {
    pub async fn sample(&mut self, target: &ClusterTarget, lab: &Lab) -> Result<()> {
        let topics = target.client.operator().list_topics().await?;
        let segments = topics.iter().flat_map(|topic| topic.segments());
        let named = segments.filter_map(|it| Some(it.object?.bytes)).sum();
        self.add(named, size_of_folder(&folder(lab)?)?);
        Ok(())
    }

    fn add(&mut self, named_bytes: u64, all_bytes: u64) {
        self.first_named_bytes.get_or_insert(named_bytes);
        let surplus_bytes = all_bytes.saturating_sub(named_bytes);
        self.surplus_bytes.push(surplus_bytes);
    }

    /// Claims that the last surplus exceeds the peak of the run's first third by at most what three
    /// rounds write.
    pub fn claim(&self) -> JudgedClaim {
        let all = &self.surplus_bytes;
        let round_bytes = self.first_named_bytes.unwrap_or(0);
        let early = all.iter().take(all.len().div_ceil(3)).max();
        let early = *early.unwrap_or(&0);
        let last = *all.last().unwrap_or(&0);
        let evidence = format!(
            "beside its segments it had up to {} KiB early, and {} KiB after round {}; the first \
             round added {} KiB",
            early >> 10,
            last >> 10,
            all.len(),
            round_bytes >> 10
        );
        let holds = last <= early + 3 * round_bytes;
        JudgedClaim::new("bucket_levels_off", holds, evidence)
    }
}

/// Sums the files below `dir`, except those that a garbage collection deletes meanwhile.
fn size_of_folder(dir: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(dir).with_context(|| format!("cannot list {dir:?}"))? {
        let path = entry?.path();
        bytes += match fs::metadata(&path) {
            Ok(found) if found.is_dir() => size_of_folder(&path)?,
            Ok(found) => found.len(),
            Err(_) => 0,
        };
    }
    Ok(bytes)
}

#[test]
fn garbage_that_stays_fails_the_soak_and_a_growing_archive_does_not() {
    let holds = |garbage_rounds: fn(u64) -> u64| {
        let mut sizes = BucketSizes::default();
        for round in 0..9 {
            let named = 100 + 50 * round;
            sizes.add(named, named + 100 * garbage_rounds(round));
        }
        sizes.claim().holds
    };
    assert!(holds(|round| round.min(2)));
    assert!(!holds(|round| round));
}
