//! Kills, pauses, resumes and restarts processes. A `pattern` is a process name, a role or `all`.
//! The *relay* is the proxy that delays connections to metad, and *disks* are baddisk processes.

use crate::{Lab, LabRole, Process, Progress, Shutdown, ready};
use anyhow::{Context, Result, ensure};
use std::time::SystemTime;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// SIGKILL. The process then counts as crashed.
    Kill,
    /// SIGSTOP. The process keeps its connections and answers nothing.
    Pause,
    /// SIGCONT.
    Resume,
}

/// A completed signal to one process, or a completed restart.
#[derive(Clone, Debug)]
pub struct ProcessEvent {
    /// The name of the process.
    pub name: String,
    /// The pid that got the signal; after a restart, the new pid.
    pub pid: u32,
    /// The time just before the signal was sent or the restart began.
    pub began: SystemTime,
    /// When the signal had taken effect, or the restarted process was ready.
    pub ended: SystemTime,
}

impl ProcessEvent {
    fn ending_now(process: Process, pid: u32, began: SystemTime) -> Self {
        ProcessEvent {
            name: process.name,
            pid,
            began,
            ended: SystemTime::now(),
        }
    }
}

impl Lab {
    /// Signals the live processes that match `pattern`, one by one, and waits for the effect. `all`
    /// includes the relay but not the disks. Fails if no matching process is alive.
    pub fn signal(&self, pattern: &str, signal: Signal) -> Result<Vec<ProcessEvent>> {
        let mut chosen = self.select_with_helpers(pattern)?;
        chosen.retain(|process| pattern != "all" || process.role != LabRole::Baddisk);
        let is_single = chosen.len() == 1;
        let mut events = Vec::new();
        for process in chosen {
            if is_single || process.state()?.is_alive() {
                let began = SystemTime::now();
                let pid = process.signal(signal)?;
                events.push(ProcessEvent::ending_now(process, pid, began));
            }
        }
        ensure!(
            !events.is_empty(),
            "no process of {pattern} is running: see `seam dev status`"
        );
        Ok(events)
    }

    /// Stops and starts the processes that match `pattern`, waiting for each to be ready before the
    /// next. Also starts the relay if it is down, and for `all` the disks. Each event comes with
    /// how the old process ended.
    pub async fn restart(&self, pattern: &str) -> Result<Vec<(ProcessEvent, Shutdown)>> {
        let _lock = self.lock()?;
        let silent = Progress::silent();
        let mut events = Vec::new();
        let mut chosen = self.select_with_helpers(pattern)?;
        if self.topology()?.has_relay() && chosen.iter().all(|it| it.service.is_some()) {
            for relay in self.select("relay")? {
                if !relay.state()?.is_alive() {
                    chosen.insert(0, relay);
                }
            }
        }
        for mut process in chosen {
            if pattern == "all" && process.service.is_none() && process.state()?.is_alive() {
                continue;
            }
            let began = SystemTime::now();
            let mut probe = self.probe()?;
            probe.expect_restart(&process).await;
            let shutdown = process.stop()?;
            let _claim = self.claim_kafka_addr_of(&mut process)?;
            process.start()?;
            probe.ensure_metad_for(&process).await?;
            let started = std::slice::from_ref(&process);
            probe.await_ready(started, ready::TIMEOUT, &silent).await?;
            let pid = process.pid()?.context("the process ended again")?;
            events.push((ProcessEvent::ending_now(process, pid, began), shutdown));
        }
        Ok(events)
    }

    /// Like [`Lab::select`], but `all` includes the relay and the disks.
    fn select_with_helpers(&self, pattern: &str) -> Result<Vec<Process>> {
        match pattern {
            "all" => self.processes(),
            _ => self.select(pattern),
        }
    }
}
