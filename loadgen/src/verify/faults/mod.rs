//! Injects faults into a local cluster under load, one at a time: pick a victim, break it, watch
//! the cluster cope, undo the damage, and wait until the cluster is healthy. Every wait has a
//! time limit, and a timeout counts as a failure of that fault.

mod bucket;
mod disks;
mod hosts;
mod kind;
mod links;
mod machines;
mod observe;
mod outcome;
mod processes;

pub use kind::{FaultKind, parse_kinds};
pub use outcome::{FaultOutcome, FaultTime};

use crate::clock::RunClock;
use crate::verify::live::ClientProgress;
use anyhow::{Context, Result, bail, ensure};
use parking_lot::Mutex;
use rand::{RngExt, rngs::SmallRng};
use seam_lab::{Direction, DiskFault, Lab, LabRole, ProcessState, Signal};
use std::{path::Path, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep_until, timeout};

/// Opens the local cluster in `dir`, the `[dev] dir` of the client settings. Fails if there is
/// none, or if it lacks the `--netns`, `--disks`, `--bucket` or members that `kinds` need.
pub fn open_lab(dir: Option<&Path>, kinds: &[FaultKind]) -> Result<Lab> {
    let lab = Lab::at(dir.context("faults need a local cluster, started with `seam dev up`")?)?;
    let topology = lab.topology()?;
    for kind in kinds {
        let members = topology.of(LabRole::Metad).count();
        let loses_member = matches!(
            kind,
            FaultKind::WipeMember | FaultKind::KillHost | FaultKind::PauseHost | FaultKind::CutHost
        );
        ensure!(
            !loses_member || members >= 3,
            "{kind} needs at least 3 metad members"
        );
        let flag = match kind.group() {
            "bucket" => {
                super::bucket::folder(&lab)?;
                continue;
            }
            "links" if topology.netns.is_none() => "--netns",
            "disks" if !topology.disks => "--disks",
            _ => continue,
        };
        bail!("{kind} needs a cluster started with `seam dev up {flag}`, as root");
    }
    Ok(lab)
}

/// Breaks a local cluster while a topic is under load.
pub struct FaultInjector {
    /// The client through which the injector observes the cluster.
    pub client: seamlog::Client,
    /// Controls the cluster's processes, links and disks.
    pub lab: Lab,
    /// The topic under load. Victims are chosen from its first range.
    pub topic: String,
    pub clock: RunClock,
    /// The current progress of the load's producers and tails.
    pub live: Arc<ClientProgress>,
    /// The time limit for each single wait for an ack, a roll, a recovery, a healthy cluster or the
    /// tails, not for a whole fault. Exceeding it adds to the fault's `failures`.
    pub timeout: Duration,
    /// The least time for which a lasting fault (a pause, cut, packet loss or bad disk) stays in
    /// place. If it is `takeover` or more, a fault without a new ack in that time fails.
    pub hold: Duration,
    /// The cluster must replace a paused or unreachable primary within this time.
    pub takeover: Duration,
    /// If `true`, a lasting fault stays beyond `hold` until a new record is acked, and fails if
    /// that takes longer than both `hold` and `takeover`. A paused or isolated primary
    /// must also be replaced by a recovery, or the fault is repeated.
    ///
    /// If `false`, the fault ends after `hold`, even if no other node has taken over yet.
    pub until_survived: bool,
    /// The source of all random choices, seeded so that a run can be repeated.
    pub random: Mutex<SmallRng>,
}

impl FaultInjector {
    /// Returns the next number from `random`.
    pub fn draw(&self) -> u64 {
        self.random.lock().random()
    }

    /// Injects one fault, repairs the cluster and waits until it is healthy. Returns the outcome of
    /// the last attempt, with any errors in its `failures`.
    ///
    /// An attempt is repeated if it did no harm: for example, the primary had just handed over to
    /// its successor, or the disk had no unsynced data. Five such attempts are a failure.
    pub async fn inject(&self, kind: FaultKind) -> FaultOutcome {
        // One draw per fault, so that a seed means the same however many attempts a fault takes.
        let drawn = self.draw();
        let attempt = async || {
            let outcome = FaultOutcome {
                kind,
                ..FaultOutcome::default()
            };
            let attempt = Attempt {
                injector: self,
                lab: &self.lab,
                outcome,
            };
            attempt.run(drawn).await
        };
        outcome::retry_misses(attempt).await
    }
}

/// One attempt to inject a fault.
struct Attempt<'a> {
    injector: &'a FaultInjector,
    lab: &'a Lab,
    /// What has happened so far.
    outcome: FaultOutcome,
}

impl Attempt<'_> {
    /// Breaks the cluster and, even after a failure, repairs it. The random number `drawn`
    /// picks the victim where there is a choice, and the unsynced data that a power loss keeps.
    async fn run(mut self, drawn: u64) -> FaultOutcome {
        let seed = drawn.is_multiple_of(2).then_some(drawn >> 32);
        let choice = drawn as usize;
        let injected = match self.outcome.kind {
            FaultKind::KillPrimary => self.kill_primary().await,
            FaultKind::KillFollower => self.kill_follower().await,
            FaultKind::KillReadySuccessor => self.kill_ready_successor().await,
            FaultKind::KillBegunSuccessor => self.kill_begun_successor().await,
            FaultKind::KillAgent => self.kill_agent().await,
            FaultKind::KillMetadLeader => self.kill_metad_leader().await,
            FaultKind::KillRouter => self.kill_routers().await,
            FaultKind::KillAll | FaultKind::PowerLossAll => self.kill_all(seed).await,
            FaultKind::PausePrimary => self.pause_primary().await,
            FaultKind::KillHost => self.kill_host(choice).await,
            FaultKind::PauseHost => self.pause_host(choice).await,
            FaultKind::CutHost => self.cut_host(choice).await,
            FaultKind::RotateCerts => self.rotate_certificates().await,
            FaultKind::CutPrimary => self.isolate_primary(Direction::Both).await,
            FaultKind::DeafPrimary => self.isolate_primary(Direction::In).await,
            FaultKind::MutePrimary => self.isolate_primary(Direction::Out).await,
            FaultKind::CutPrimaryFromMetad => self.cut_primary_from(|_| vec!["metad".into()]).await,
            FaultKind::CutPrimaryFromFollowers => self.cut_primary_from(<[_]>::to_vec).await,
            FaultKind::CutMetadLeader => self.cut_metad_leader().await,
            FaultKind::LosePackets => self.lose_packets().await,
            FaultKind::LossAndZombie => self.pause_primary_during_loss().await,
            FaultKind::PowerLoss => self.primary_loses_power(seed).await,
            FaultKind::LyingDisk => self.lying_disk().await,
            FaultKind::FullDisk => self.bad_disk(disks::NEARLY_FULL).await,
            FaultKind::FailingDisk => self.bad_disk(DiskFault::Fail).await,
            FaultKind::SlowDisk => self.bad_disk(disks::SLOW).await,
            FaultKind::ReplaceDisk => self.replace_disk(choice).await,
            FaultKind::RemoveNode => self.replace_node(false).await,
            FaultKind::RemoveDeadNode => self.replace_node(true).await,
            FaultKind::WipeMember => self.wipe_member(choice).await,
            FaultKind::ReplaceMember => self.replace_member(choice).await,
            FaultKind::LoseBucket => self.lose_bucket().await,
        };
        let repaired = self.repair().await;
        let healthy = self.await_healthy().await;
        self.outcome.healthy_us = healthy.is_ok().then(|| self.now_us());
        for result in [injected, repaired, healthy] {
            let failure = result.err().map(|error| format!("{error:#}"));
            self.outcome.failures.extend(failure);
        }
        self.outcome
    }

    fn now_us(&self) -> u64 {
        self.injector.clock.now_us()
    }

    fn note(&mut self, note: String) {
        self.outcome.notes.push(note);
    }

    /// Runs `action`, and records `victim` and the time that the action took.
    fn hit<R>(&mut self, victim: &str, action: impl FnOnce(&Lab) -> Result<R>) -> Result<R> {
        let started_us = self.now_us();
        let result = action(self.lab)?;
        self.record_hit(victim, started_us);
        Ok(result)
    }

    /// Records that an action against `victim` has taken effect now.
    fn record_hit(&mut self, victim: &str, started_us: u64) {
        if self.outcome.victims.is_empty() {
            self.outcome.time = FaultTime {
                started_us,
                effective_us: self.now_us(),
            };
        }
        if !self.outcome.victims.iter().any(|known| known == victim) {
            self.outcome.victims.push(victim.to_owned());
        }
    }

    /// Waits for the ack of a record that was sent after the fault took effect.
    async fn survive(&mut self) -> Result<()> {
        self.survive_since(self.outcome.time.effective_us).await
    }

    async fn survive_since(&mut self, since_us: u64) -> Result<()> {
        self.await_ack(since_us).await?;
        self.outcome.survived_us = Some(self.now_us());
        Ok(())
    }

    /// Keeps a lasting fault in place for the configured time, and then ends it with `undo`.
    async fn hold<R>(&mut self, undo: impl FnOnce(&Lab) -> Result<R>) -> Result<()> {
        let mut limit = self.injector.hold;
        let earliest_end = Instant::now() + limit;
        if self.injector.until_survived {
            limit = limit.max(self.injector.takeover);
        }
        let survived = timeout(limit, self.survive()).await;
        sleep_until(earliest_end).await;
        undo(self.lab)?;
        survived.unwrap_or_else(|_| {
            ensure!(
                limit < self.injector.takeover,
                "no node took over in {limit:?}"
            );
            self.note("the victim was back before another node took over".into());
            Ok(())
        })
    }

    /// Heals links and disks, resumes paused processes and restarts those that are down.
    async fn repair(&self) -> Result<()> {
        let processes = self.lab.processes()?;
        for disk in processes.iter().filter(|one| one.role == LabRole::Baddisk) {
            if disk.state()? != ProcessState::Running {
                self.lab.restart(&disk.name).await?;
            }
        }
        self.lab.heal()?;
        for process in &processes {
            if process.state()? == ProcessState::Paused {
                self.lab.signal(&process.name, Signal::Resume)?;
            }
        }
        for process in &processes {
            if !process.state()?.is_alive() {
                self.lab.restart(&process.name).await?;
            }
        }
        Ok(())
    }
}
