//! Sends commands to baddisk, a FUSE file system that can be made to fail. It serves the data
//! directories of a cluster made with `--disks`. A `pattern` is a process name, a role or `all`. A
//! call fails if its pattern matches no service with such a disk.

use crate::{Lab, Process, Signal, links};
use anyhow::{Context, Result, bail, ensure};
use serde_json::{Map, Value};
use std::io::{self, Write};
use std::os::{fd::AsRawFd, unix::net::UnixStream};
use std::{fs::File, time::Duration};

/// The time limit for one command, a power loss included.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A way in which a disk misbehaves until [`Lab::heal`].
#[derive(Clone, Copy, Debug)]
pub enum DiskFault {
    /// Syncs report success and do nothing.
    Lie,
    /// Writes and syncs fail with `EIO`.
    Fail,
    /// Each write and each sync is delayed by this time.
    Slow(Duration),
    /// The files can grow by `free_bytes` in total; then writes fail with `ENOSPC`.
    Full { free_bytes: u64 },
}

/// One disk's reply to a command.
#[derive(Debug, serde::Serialize)]
pub struct DiskReply {
    /// The service that uses the disk.
    pub name: String,
    /// baddisk's JSON object: what a power loss destroyed, or otherwise the active faults.
    pub disk: Map<String, Value>,
}

impl DiskReply {
    /// The number of unsynced bytes that a power loss destroyed; 0 for other commands.
    pub fn lost_bytes(&self) -> u64 {
        self.disk.get("bytes").and_then(Value::as_u64).unwrap_or(0)
    }
}

impl Lab {
    /// Adds `fault` to the disks of the services that match `pattern`.
    pub fn break_disk(&self, pattern: &str, fault: DiskFault) -> Result<()> {
        let command = match fault {
            DiskFault::Lie => "lie".to_owned(),
            DiskFault::Fail => "fail".to_owned(),
            DiskFault::Slow(delay) => format!("slow {}", delay.as_millis()),
            DiskFault::Full { free_bytes } => format!("full {free_bytes}"),
        };
        self.disk_command(pattern, &command).map(drop)
    }

    /// Sends any command of `baddisk --help` to the disks of the services that match `pattern`.
    pub fn disk_command(&self, pattern: &str, command: &str) -> Result<Vec<DiskReply>> {
        let owners = self.disk_owners(pattern)?.into_iter();
        owners.map(|owner| self.ask_disk(owner, command)).collect()
    }

    /// Kills the matching services that have a disk, and discards their unsynced data: all of it,
    /// or a random part if `seed` is given. The services stay down.
    pub fn power_loss(&self, pattern: &str, seed: Option<u64>) -> Result<Vec<DiskReply>> {
        let owners = self.disk_owners(pattern)?;
        // Kill all first, so that no service reacts to another's loss.
        for owner in &owners {
            if owner.state()?.is_alive() {
                owner.signal(Signal::Kill)?;
            }
        }
        let cut = |(owner, index)| match seed {
            Some(seed) => self.ask_disk(owner, &format!("power-loss {}", seed.wrapping_add(index))),
            None => self.ask_disk(owner, "power-loss"),
        };
        owners.into_iter().zip(0..).map(cut).collect()
    }

    /// Ends all link and disk faults, but starts no process. Returns `false` if the cluster was
    /// made without `--netns` and `--disks`, and so cannot have such faults.
    pub fn heal(&self) -> Result<bool> {
        let topology = self.topology()?;
        topology.netns.as_deref().map_or(Ok(()), links::heal)?;
        if topology.disks {
            self.disk_command("all", "heal")?;
        }
        Ok(topology.netns.is_some() || topology.disks)
    }

    fn disk_owners(&self, pattern: &str) -> Result<Vec<Process>> {
        ensure!(
            self.topology()?.disks,
            "this cluster's disks cannot be broken: start one with `seam dev up --disks` (as root, \
             in another --dir or after `seam dev down --wipe`)"
        );
        let mut owners = self.select(pattern)?;
        owners.retain(|process| process.disk().is_some());
        ensure!(!owners.is_empty(), "only metad and segd have disks");
        Ok(owners)
    }

    fn ask_disk(&self, Process { name, .. }: Process, command: &str) -> Result<DiskReply> {
        let reply = File::open(self.root.join("run")).and_then(|dir| {
            // A socket path is limited to about 100 bytes. The path through /proc is always short.
            let socket = format!("/proc/self/fd/{}/{name}.disk", dir.as_raw_fd());
            let mut stream = UnixStream::connect(socket)?;
            stream.set_read_timeout(Some(TIMEOUT))?;
            writeln!(stream, "{command}")?;
            io::read_to_string(stream)
        });
        let failed = || format!("disk-{name} does not answer: restart it, and then {name}");
        let reply = reply.with_context(failed)?;
        let disk: Map<_, _> = serde_json::from_str(&reply).with_context(failed)?;
        match disk.get("error").and_then(Value::as_str) {
            Some(error) => bail!("the disk of {name}: {error}"),
            None => Ok(DiskReply { name, disk }),
        }
    }
}
