//! Faults that kill or pause processes, and the rotation of certificates. `FaultKind` describes
//! each. The repair after a fault restarts the victims that are still down.

use super::observe::{head, node_name};
use super::{Attempt, FaultKind};
use crate::verify::{compare, groups, transactions};
use anyhow::{Context, Result, ensure};
use seam_lab::{Progress, Signal};
use seamlog::unstable::{SegmentInfo, SegmentStatus, TopicInfo};
use std::{collections::BTreeSet, time::Duration};

/// How many successors may be skipped because their primary is also the head's. Killing that node
/// would be a different fault.
const SKIPS_MAX: usize = 5;
/// The number of records that a consumer group commits before all processes are killed.
const GROUP_RECORDS: usize = 20;
/// How long the whole cluster may take to start again.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// Yields the ready candidates for the head's successor.
fn ready_successors(segments: &[SegmentInfo]) -> impl Iterator<Item = &SegmentInfo> {
    let head = head(segments).map(|head| head.id);
    let ready = segments
        .iter()
        .filter(|segment| segment.state == SegmentStatus::Ready);
    ready.filter(move |segment| segment.prior == head)
}

impl Attempt<'_> {
    /// Signals `victim`. The recorded time starts at the signal, not at the look-up of the pid.
    fn signal(&mut self, victim: &str, signal: Signal) -> Result<()> {
        let took = self.lab.signal(victim, signal)?[0].began.elapsed();
        let took_us = took.unwrap_or_default().as_micros() as u64;
        self.record_hit(victim, self.now_us().saturating_sub(took_us));
        Ok(())
    }

    /// Kills the head's primary, and waits for the recovery and a new ack.
    pub(super) async fn kill_primary(&mut self) -> Result<()> {
        let primary = &self.aim_at_head().await?[0];
        self.signal(primary, Signal::Kill)?;
        self.await_recovery().await?;
        self.survive().await
    }

    /// Kills the head's first follower, and waits for a new ack. Fails if there is no follower.
    pub(super) async fn kill_follower(&mut self) -> Result<()> {
        let replicas = self.aim_at_head().await?;
        let follower = replicas.get(1).context("the head has no follower")?;
        self.signal(follower, Signal::Kill)?;
        self.survive().await
    }

    /// Waits for a new candidate to become ready, kills its primary, and waits for a new ack. The
    /// kill races with the switch; a note records the candidate's state afterwards.
    pub(super) async fn kill_ready_successor(&mut self) -> Result<()> {
        let before = self.segments().await.unwrap_or_default();
        let mut seen: BTreeSet<_> = ready_successors(&before).map(|ready| ready.id).collect();
        let skip_limit = seen.len() + SKIPS_MAX;
        let found = self.await_segments("a ready successor", |all| {
            let head = head(all)?;
            let new = ready_successors(all).find(|ready| seen.insert(ready.id))?;
            (new.replicas[0] != head.replicas[0] || seen.len() > skip_limit).then(|| new.clone())
        });
        let successor @ SegmentInfo { id, .. } = found.await?;
        self.outcome.segment = successor.prior;
        self.signal(&node_name(successor.replicas[0]), Signal::Kill)?;
        if let Ok(after) = self.segments().await {
            let successor = after.iter().find(|segment| segment.id == id);
            let state = successor.map_or(&SegmentStatus::Reclaimed, |segment| &segment.state);
            self.note(format!("successor {id} was {state} after the kill"));
        }
        self.survive().await
    }

    /// Waits for a roll, kills the new primary, and waits for the recovery and a new ack.
    pub(super) async fn kill_begun_successor(&mut self) -> Result<()> {
        self.aim_at_head().await?;
        let successor = self.await_roll().await?;
        self.outcome.segment = Some(successor.id);
        self.signal(&node_name(successor.replicas[0]), Signal::Kill)?;
        self.await_recovery().await?;
        self.survive().await
    }

    /// Kills the primary and then the recovery agent. A recovery takes only milliseconds, so a
    /// follower is paused to keep the agent waiting for its answer. Then brings follower and agent
    /// back, and waits for the recovery and a new ack.
    pub(super) async fn kill_agent(&mut self) -> Result<()> {
        let replicas = self.aim_at_head().await?;
        let primary = &replicas[0];
        let paused = &replicas[replicas.len() - 1];
        self.lab.signal(paused, Signal::Pause)?;
        self.signal(primary, Signal::Kill)?;
        let appointed = self.await_sealed(|segment| segment.recovery.is_some());
        let Some(recovery) = appointed.await?.recovery else {
            return Ok(());
        };
        let agent = node_name(recovery.agent);
        let epoch = recovery.epoch;
        self.signal(&agent, Signal::Kill)?;
        self.note(format!(
            "{agent}, the agent of epoch {epoch}, was waiting for {paused}"
        ));
        if agent != *paused {
            self.lab.signal(paused, Signal::Resume)?;
        }
        // No recovery can finish while two of three replicas are down. The restarted node is no
        // longer the agent.
        self.lab.restart(&agent).await?;
        if self.await_recovery().await? == Some(epoch) {
            self.outcome.missed = Some(format!("{agent} had finished before it was killed"));
        }
        self.survive().await
    }

    /// Kills the leader, and waits for an ack and for a roll, which needs a new leader.
    pub(super) async fn kill_metad_leader(&mut self) -> Result<()> {
        let leader = self.injector.client.operator().status().await?.leader;
        self.aim_at_head().await?;
        self.signal(&leader, Signal::Kill)?;
        self.survive().await?;
        self.await_roll().await.map(drop)
    }

    /// Kills and restarts one router after the other, with a wait for a healthy cluster after each.
    /// Unless there is only one, a new ack must come while a router is down.
    pub(super) async fn kill_routers(&mut self) -> Result<()> {
        let routers = self.lab.select("router")?;
        for router in &routers {
            self.signal(&router.name, Signal::Kill)?;
            match routers.len() {
                1 => self.note("with only one router, clients wait until it is back".into()),
                _ => self.survive_since(self.now_us()).await?,
            }
            self.lab.restart(&router.name).await?;
            self.await_healthy().await?;
        }
        Ok(())
    }

    /// Commits offsets in a temporary group, kills every process, starts the cluster, and checks
    /// that topics and group offsets have survived. For `PowerLossAll` the disks first lose all
    /// unsynced data, or with `power_loss_seed` a random part.
    pub(super) async fn kill_all(&mut self, power_loss_seed: Option<u64>) -> Result<()> {
        let (client, topic) = (&self.injector.client, &self.injector.topic);
        let group = format!("{topic}-kill-all");
        compare::commit_in_group(client, &group, topic, GROUP_RECORDS).await?;
        let mut offsets = compare::group_offsets(client).await?;
        let mut topics = client.operator().list_topics().await?;
        // Transactions and a group go on meanwhile, and their own histories check them.
        let (busy, shared) = (
            transactions::topic_beside(topic),
            groups::name_beside(topic),
        );
        offsets.retain(|(_, topic, _), _| *topic != busy && *topic != shared);
        let is_steady = |it: &TopicInfo| {
            let is_rewritten = it.name == busy && it.config.is_compacted();
            let is_log_of = |topic| transactions::is_log_of(topic, &it.name);
            !is_rewritten && !is_log_of(&busy) && !is_log_of(&shared)
        };
        topics.retain(is_steady);
        self.aim_at_head().await?;
        if self.outcome.kind == FaultKind::PowerLossAll {
            self.power_loss("all", power_loss_seed)?;
        }
        self.signal("all", Signal::Kill)?;
        self.lab.start(START_TIMEOUT, &Progress::silent()).await?;
        self.await_healthy().await?;

        let failures = &mut self.outcome.failures;
        let mut topics_now = client.operator().list_topics().await?;
        topics_now.retain(is_steady);
        failures.extend(compare::changed_topics(&topics, &topics_now));
        let offsets_now = compare::group_offsets(client).await?;
        failures.extend(compare::changed_offsets(&offsets, &offsets_now));
        let topics = topics.len();
        let offsets = offsets.len();
        self.note(format!(
            "compared {topics} topics and {offsets} committed offsets"
        ));
        client.groups().delete(&group, true).await?;
        ensure!(offsets > 0, "group {group} had no offsets to compare");
        Ok(())
    }

    /// Freezes the head's primary for `--pause`, and resumes it. Then `verify`, but not `soak`,
    /// waits until its segment is sealed.
    pub(super) async fn pause_primary(&mut self) -> Result<()> {
        let primary = &self.aim_at_head().await?[0];
        self.signal(primary, Signal::Pause)?;
        self.hold(|lab| lab.signal(primary, Signal::Resume)).await?;
        self.expect_takeover().await
    }

    /// Replaces the CA and all certificates without a restart, and waits for a new ack.
    pub(super) async fn rotate_certificates(&mut self) -> Result<()> {
        let started_us = self.now_us();
        self.lab.rotate_certificates(&Progress::silent()).await?;
        self.record_hit("all", started_us);
        self.survive().await
    }
}
