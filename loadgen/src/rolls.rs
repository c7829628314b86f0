//! Collects metad's records of a topic's rolls, in the flat form that the JSON report promises.
//!
//! metad keeps only the latest rolls and learns some phases late, so a run fetches them repeatedly.

use crate::target::{Target, TargetError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How long metad may take to record the last phases after the load has stopped.
const RECORD_TIMEOUT: Duration = Duration::from_secs(5);

/// One roll as the cluster recorded it. Field names are JSON keys of the report. A duration is 0 if
/// its phase did not happen or was not recorded.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Roll {
    /// The old segment's id.
    pub segment: u64,
    /// The new segment's id.
    pub next: u64,
    /// The first offset of the new segment.
    pub boundary: u64,
    /// Whether a recovery ended the old segment, and not its own primary.
    pub by_recovery: bool,
    /// Whether the old segment reached its hard cap before a successor was ready.
    pub not_ready: bool,
    /// Appends that the old primary held back because no successor was ready.
    pub appends_waited: u64,
    /// Bytes written past the hard cap.
    pub overrun_bytes: u64,
    /// The network's share of `announce_to_ready_us`.
    pub announce_us: u64,
    /// The time that metad took to place the successor and commit that plan.
    pub commit_us: u64,
    /// The time that the successor's replicas took to open.
    pub open_us: u64,
    /// The time that metad took to commit that the successor is ready.
    pub ready_us: u64,
    /// The time that the ready successor stood by before the switch.
    pub slack_us: u64,
    /// The time that the old primary waited for a ready successor when the switch was due.
    pub switch_us: u64,
    /// From the switch until the seal entry was durable on an ack quorum.
    pub seal_us: u64,
    /// From the switch until the new primary confirmed its start offset.
    pub begin_us: u64,
    /// From the new segment's begin until its primary knew that the old segment is decided.
    pub gate_us: u64,
    /// The time that metad took to commit the old segment's end.
    pub record_us: u64,
    /// From the old primary's request for a successor until it saw one ready.
    pub announce_to_ready_us: u64,
    /// `None` for a planned roll.
    pub recovery: Option<RecoveryTimes>,
}

impl Roll {
    /// Returns whether metad has recorded `record_us` and `gate_us`, which it learns last. Always
    /// `true` for a recovery.
    pub fn is_complete(&self) -> bool {
        self.by_recovery || (self.record_us > 0 && self.gate_us > 0)
    }
}

impl From<seamlog::unstable::RollRecord> for Roll {
    fn from(record: seamlog::unstable::RollRecord) -> Self {
        Roll {
            segment: record.segment.0,
            next: record.next.0,
            boundary: record.end.0,
            by_recovery: record.by_recovery,
            not_ready: record.stats.not_ready,
            appends_waited: record.stats.appends_waited,
            overrun_bytes: record.stats.overrun_bytes,
            announce_us: record.announce_us(),
            commit_us: record.opening.commit_us,
            open_us: record.opening.open_us,
            ready_us: record.ready_us,
            slack_us: record.stats.ready_to_switch_us,
            switch_us: record.stats.switch_wait_us,
            seal_us: record.stats.seal_us,
            begin_us: record.stats.begin_us,
            gate_us: record.gate.gate_us,
            record_us: record.record_us,
            announce_to_ready_us: record.stats.announce_to_ready_us,
            recovery: record.recovery.map(|times| RecoveryTimes {
                detection_us: times.detect_us,
                appointment_us: times.wait_us + times.appoint_us,
                fence_us: times.stats.fence_us,
                copy_us: times.stats.safe_us.saturating_sub(times.stats.fence_us),
                decision_us: times.work_us.saturating_sub(times.stats.safe_us),
                first_commit_us: record.gate.first_commit_us,
            }),
        }
    }
}

/// The durations of a recovery's phases. Each starts where the previous one ends, except the last.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct RecoveryTimes {
    /// From the primary's last heartbeat until metad declared it failed.
    pub detection_us: u64,
    /// Until metad had appointed the recovery agent that succeeded.
    pub appointment_us: u64,
    /// Until the agent had fenced enough replicas.
    pub fence_us: u64,
    /// Until enough replicas held all records up to the end.
    pub copy_us: u64,
    /// Until metad had the agent's result.
    pub decision_us: u64,
    /// From the new segment's begin to its first commit; `None` if there was no commit yet.
    pub first_commit_us: Option<u64>,
}

impl RecoveryTimes {
    /// Returns each phase's name in the report and its duration in microseconds, in order.
    pub fn phases(&self) -> [(&'static str, Option<u64>); 6] {
        [
            ("detection", Some(self.detection_us)),
            ("appointment", Some(self.appointment_us)),
            ("fence", Some(self.fence_us)),
            ("copy", Some(self.copy_us)),
            ("decision", Some(self.decision_us)),
            ("first_commit", self.first_commit_us),
        ]
    }
}

/// All rolls of one topic that were fetched so far, keyed by [`Roll::boundary`].
#[derive(Default)]
pub struct RollLog(BTreeMap<u64, Roll>);

impl RollLog {
    /// Fetches the rolls that metad still has. They replace earlier copies of the same rolls.
    pub async fn fetch(&mut self, target: &impl Target, topic: &str) -> Result<(), TargetError> {
        let rolls = target.roll_history(topic).await?;
        self.0.extend(rolls.into_iter().map(|r| (r.boundary, r)));
        Ok(())
    }

    /// Fetches until no new roll appears and the newest is complete. Call it after the load has
    /// stopped. Also returns `Ok` if that has not happened after five seconds.
    pub async fn finish(&mut self, target: &impl Target, topic: &str) -> Result<(), TargetError> {
        let deadline = Instant::now() + RECORD_TIMEOUT;
        loop {
            let before = self.0.len();
            self.fetch(target, topic).await?;
            // An older roll that still lacks a phase will not get it any more.
            let newest = self.0.values().next_back();
            let done = self.0.len() == before && newest.is_none_or(Roll::is_complete);
            if done || Instant::now() >= deadline {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Returns the rolls with `after < boundary <= through`, oldest first.
    pub fn between(&self, after: u64, through: u64) -> Vec<Roll> {
        let rolls = self.0.range(after..=through).map(|(_, roll)| *roll);
        rolls.filter(|roll| roll.boundary > after).collect()
    }

    /// Returns all rolls with a boundary above 0, oldest first.
    pub fn all(&self) -> Vec<Roll> {
        self.between(0, u64::MAX)
    }
}
