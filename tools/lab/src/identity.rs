//! Identifies a process safely. The kernel reuses pids, so a pid file also holds the start time of
//! the process and the boot id. Signals go through a pidfd that is checked after it is opened, so
//! they never reach an unrelated process.

use crate::{ProcessState, wait_until};
use anyhow::{Context, Result};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal};
use std::{fs, path::Path, time::Duration};

/// One process, distinct from every other process that had or will have the same pid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UniqueProcess {
    pid: Pid,
    /// Start time in clock ticks since boot, from `/proc/PID/stat`.
    start_ticks: u64,
    /// The kernel's random id of the boot in which the process started.
    boot: String,
}

impl UniqueProcess {
    /// Returns the process that has `pid` now, if any.
    pub fn of(pid: u32) -> Option<Self> {
        let pid = Pid::from_raw(i32::try_from(pid).ok()?)?;
        Some(UniqueProcess {
            pid,
            start_ticks: read_stat(pid)?.1,
            boot: boot_id()?,
        })
    }

    pub fn pid(&self) -> u32 {
        self.pid.as_raw_pid().unsigned_abs()
    }

    /// Returns the contents of the pid file.
    pub fn encode(&self) -> String {
        format!("{} {} {}\n", self.pid(), self.start_ticks, self.boot)
    }

    fn decode(text: &str) -> Option<Self> {
        let [pid, start_ticks, boot] = text.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        Some(UniqueProcess {
            pid: Pid::from_raw(pid.parse().ok()?)?,
            start_ticks: start_ticks.parse().ok()?,
            boot: boot.to_owned(),
        })
    }

    /// Reads a pid file, whose process may have exited. Returns `None` if the file does not exist,
    /// and fails if it is malformed.
    pub fn load(path: &Path) -> Result<Option<Self>> {
        let text = crate::files::if_exists(path, "read", fs::read_to_string(path))?;
        let invalid = || format!("{path:?} is not a valid pid file: remove it if nothing runs");
        text.map(|text| Self::decode(&text).with_context(invalid))
            .transpose()
    }

    /// Returns `Running`, `Paused`, or `Crashed` for a process that has exited in any way.
    pub fn state(&self) -> ProcessState {
        let same_boot = boot_id().as_ref() == Some(&self.boot);
        match read_stat(self.pid) {
            Some((state, start_ticks)) if same_boot && start_ticks == self.start_ticks => state,
            _ => ProcessState::Crashed,
        }
    }

    /// Sends a signal. Returns `false`, and signals nothing, if the process has exited.
    pub fn signal(&self, signal: Signal) -> Result<bool> {
        let sent = rustix::process::pidfd_open(self.pid, PidfdFlags::empty()).and_then(|pidfd| {
            // Check after opening, when the pidfd's process can no longer change.
            if !self.state().is_alive() {
                return Err(Errno::SRCH);
            }
            rustix::process::pidfd_send_signal(&pidfd, signal)
        });
        match sent {
            Ok(()) => Ok(true),
            Err(Errno::SRCH) => Ok(false),
            Err(error) => Err(error).context(format!("cannot signal process {}", self.pid())),
        }
    }

    /// Returns the CPU time that this process has used, in steps of 10 ms.
    pub fn processor_time(&self) -> Option<Duration> {
        let text = fs::read_to_string(format!("/proc/{}/stat", self.pid())).ok()?;
        let ticks = |number| stat_field(&text, number)?.parse::<u64>().ok();
        Some(Duration::from_millis((ticks(14)? + ticks(15)?) * 10))
    }

    /// Blocks until the process is in `state`. Returns `false` on timeout.
    pub fn wait_for(&self, state: ProcessState, timeout: Duration) -> bool {
        wait_until(timeout, || self.state() == state)
    }
}

fn read_stat(pid: Pid) -> Option<(ProcessState, u64)> {
    parse_stat(&fs::read_to_string(format!("/proc/{}/stat", pid.as_raw_pid())).ok()?)
}

/// Returns a field of `/proc/PID/stat`, from number 3 on.
fn stat_field(text: &str, number: usize) -> Option<&str> {
    // Field 2, the program's name in parentheses, may itself contain spaces and parentheses.
    text.rsplit_once(')')?.1.split_whitespace().nth(number - 3)
}

/// Returns the state and the start time in ticks from the text of `/proc/PID/stat`.
fn parse_stat(text: &str) -> Option<(ProcessState, u64)> {
    let field = |number| stat_field(text, number);
    let threads: u32 = field(20)?.parse().ok()?;
    let state = match field(3)? {
        // The main thread has exited, but a thread in a sync still holds sockets and file locks.
        "Z" if threads > 1 => ProcessState::Running,
        "Z" | "X" | "x" => ProcessState::Crashed,
        "T" => ProcessState::Paused,
        _ => ProcessState::Running,
    };
    Some((state, field(22)?.parse().ok()?))
}

fn boot_id() -> Option<String> {
    let id = fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    Some(id.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use ProcessState::{Crashed, Paused, Running};

    #[test]
    fn a_pid_file_reads_back() {
        let own = UniqueProcess::of(std::process::id()).expect("this process");
        assert_eq!(UniqueProcess::decode(&own.encode()), Some(own));
        for text in ["", "12", "12 34", "0 34 b", "x 34 b", "12 34 b more"] {
            assert_eq!(UniqueProcess::decode(text), None, "{text}");
        }
    }

    fn state(name_and_state: &str, threads: u32) -> ProcessState {
        let middle = "1 42 42 0 -1 4194304 1 2 3 4 5 6 7 8 20 0";
        let line = format!("42 {name_and_state} {middle} {threads} 0 987654 1 2");
        let (state, start_ticks) = parse_stat(&line).expect("parsed");
        assert_eq!(start_ticks, 987_654);
        state
    }

    #[test]
    fn a_program_name_with_parentheses_does_not_shift_the_fields() {
        assert_eq!(state("(a) b) (c) T", 1), Paused);
    }

    #[test]
    fn a_killed_process_is_gone_only_when_its_last_thread_is() {
        let states = [7, 2, 1, 0].map(|threads| state("(segd) Z", threads));
        assert_eq!(states, [Running, Running, Crashed, Crashed]);
    }

    #[test]
    fn signals_reach_the_process_but_never_a_reused_pid() -> Result<()> {
        let mut child = std::process::Command::new("sleep").arg("600").spawn()?;
        let identity = UniqueProcess::of(child.id()).expect("alive");
        let (mut earlier, mut before_reboot) = (identity.clone(), identity.clone());
        earlier.start_ticks -= 1;
        before_reboot.boot = "another".into();
        for stale in [earlier, before_reboot] {
            assert_eq!(stale.state(), Crashed);
            assert!(!stale.signal(Signal::KILL)?);
        }
        assert!(identity.state() == Running && child.try_wait()?.is_none());

        for (signal, state) in [
            (Signal::STOP, Paused),
            (Signal::CONT, Running),
            (Signal::KILL, Crashed),
        ] {
            assert!(identity.signal(signal)?);
            assert!(identity.wait_for(state, Duration::from_secs(20)));
        }
        child.wait()?;
        assert!(!identity.signal(Signal::KILL)?);
        Ok(())
    }
}
