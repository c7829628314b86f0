//! Polls metad and the load to pick victims, to follow recoveries, and to see when the cluster is
//! healthy again. Each wait fails after the injector's `timeout`.
//!
//! The fault's segment is the head that the fault was aimed at. An attempt that is marked as missed
//! did no harm, and is repeated.

use super::Attempt;
use crate::verify::live::wait_until;
use anyhow::{Context, Result, bail, ensure};
use seam_lab::ProcessState;
use seamlog::unstable::{HealthState, NodeStatus, SegmentInfo, SegmentStatus};
use std::time::{Duration, Instant};

/// Short, because a recovery takes only milliseconds.
const SEGMENT_POLL_INTERVAL: Duration = Duration::from_millis(4);
const HEALTH_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the newest open segment.
pub fn head(segments: &[SegmentInfo]) -> Option<&SegmentInfo> {
    segments
        .iter()
        .rfind(|segment| segment.state == SegmentStatus::Open)
}

/// Returns the process name of the segd node with this id.
pub fn node_name(id: u32) -> String {
    format!("segd-{id}")
}

impl Attempt<'_> {
    /// Asks metad for the segments of the loaded topic's first range.
    pub(super) async fn segments(&self) -> Result<Vec<SegmentInfo>> {
        let admin = self.injector.client.operator();
        let topic = admin.describe_topic(&self.injector.topic).await?;
        let range = topic.ranges.into_iter().next();
        Ok(range.context("the topic has no range")?.segments)
    }

    /// Polls the segments until `find` returns a value, and ignores errors from metad. `what` names
    /// the event in a timeout error.
    pub(super) async fn await_segments<R>(
        &self,
        what: &str,
        mut find: impl FnMut(&[SegmentInfo]) -> Option<R>,
    ) -> Result<R> {
        let began = Instant::now();
        let timeout = self.injector.timeout;
        loop {
            // An error is no failure: metad may be electing a leader.
            if let Some(found) = self.segments().await.ok().and_then(|all| find(&all)) {
                return Ok(found);
            }
            ensure!(began.elapsed() < timeout, "waited {timeout:?} for {what}");
            tokio::time::sleep(SEGMENT_POLL_INTERVAL).await;
        }
    }

    /// Waits for a head that is not in recovery, and makes it the fault's segment. Returns the
    /// process names of its replicas, the primary first.
    pub(super) async fn aim_at_head(&mut self) -> Result<Vec<String>> {
        let stable = |all: &[_]| head(all).filter(|head| head.recovery.is_none()).cloned();
        let head = self.await_segments("a stable head", stable).await?;
        self.outcome.segment = Some(head.id);
        Ok(head.replicas.into_iter().map(node_name).collect())
    }

    /// Waits for a head that is newer than the fault's segment, and returns it.
    pub(super) async fn await_roll(&self) -> Result<SegmentInfo> {
        let is_new = |head: &SegmentInfo| Some(head.id) > self.outcome.segment;
        let new_head = |all: &[_]| head(all).cloned().filter(is_new);
        self.await_segments("a roll", new_head).await
    }

    /// Waits until the fault's segment is sealed or satisfies `stop_early`, and returns it. Marks
    /// the attempt as missed if the segment was sealed without a recovery.
    pub(super) async fn await_sealed(
        &mut self,
        mut stop_early: impl FnMut(&SegmentInfo) -> bool,
    ) -> Result<SegmentInfo> {
        let id = self.outcome.segment;
        let found = self.await_segments("the recovery of the victim's segment", |all| {
            let segment = all.iter().find(|segment| Some(segment.id) == id)?;
            (stop_early(segment) || segment.state == SegmentStatus::Sealed).then(|| segment.clone())
        });
        let segment = found.await?;
        if segment.recovery.is_none() {
            self.outcome.missed = Some("the primary had switched before the fault".into());
        }
        Ok(segment)
    }

    /// Waits until the fault's segment is sealed, and records the times of its recovery. Returns
    /// the deciding epoch. If no recovery was needed, returns `None` and marks the attempt as
    /// missed.
    pub(super) async fn await_recovery(&mut self) -> Result<Option<u64>> {
        let clock = self.injector.clock;
        let mut appointed_us = None;
        let sealed = self.await_sealed(|segment| {
            appointed_us = appointed_us.or(segment.recovery.map(|_| clock.now_us()));
            false
        });
        let epoch = sealed.await?.recovery.map(|recovery| recovery.epoch);
        if let Some(epoch) = epoch {
            self.outcome.appointed_us = appointed_us;
            self.outcome.decided_us = Some(clock.now_us());
            self.note(format!("decided in recovery epoch {epoch}"));
        }
        Ok(epoch)
    }

    /// Waits until the fault's segment is sealed, and marks the attempt as missed unless a recovery
    /// sealed it. Does nothing unless the injector's `until_survived` is set.
    pub(super) async fn expect_takeover(&mut self) -> Result<()> {
        if self.injector.until_survived {
            self.await_sealed(|_| false).await?;
        }
        Ok(())
    }

    /// Waits for the ack of a record that was sent after `since_us` on the run's clock.
    pub(super) async fn await_ack(&self, since_us: u64) -> Result<()> {
        let live = &self.injector.live;
        let timeout = self.injector.timeout;
        let acked = wait_until(timeout, || live.acked_after(since_us)).await;
        ensure!(acked, "no new record was acknowledged within {timeout:?}");
        Ok(())
    }

    /// Waits until every process runs, metad has a leader and sees all nodes live with all their
    /// copies, the head is not in recovery, and new records are acknowledged and reach every tail.
    pub(super) async fn await_healthy(&self) -> Result<()> {
        let began = Instant::now();
        let live = &self.injector.live;
        let timeout = self.injector.timeout;
        while let Err(error) = self.check_health().await {
            if began.elapsed() >= timeout {
                bail!("the cluster is not healthy after {timeout:?}: {error:#}");
            }
            tokio::time::sleep(HEALTH_POLL_INTERVAL).await;
        }
        self.await_ack(self.now_us()).await?;
        let end = live.end();
        if !wait_until(timeout, || live.delivered(end)).await {
            let tails = live.tails.lock();
            bail!(
                "after {timeout:?} the tails are at {tails:?}, and the acknowledged end is {end}"
            );
        }
        Ok(())
    }

    async fn check_health(&self) -> Result<()> {
        for process in self.lab.processes()? {
            let name = &process.name;
            let state = process.state()?;
            ensure!(state == ProcessState::Running, "{name} is {state}");
        }
        let leader = self.injector.client.operator().status().await?.leader;
        ensure!(!leader.is_empty(), "metad has no leader");
        let health = self.injector.client.operator().health().await?;
        ensure!(
            health.copies.state == HealthState::Healthy,
            "{:?} in {:?}",
            health.copies,
            health.ranges
        );
        for node in health.nodes {
            ensure!(
                node.state == NodeStatus::Live,
                "{} is {}",
                node.name,
                node.state
            );
        }
        let segments = self.segments().await?;
        let head = head(&segments).context("the range has no head")?;
        ensure!(head.recovery.is_none(), "the head is in recovery: {head:?}");
        Ok(())
    }
}
