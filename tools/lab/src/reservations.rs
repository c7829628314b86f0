//! Keeps the clusters of one user from choosing the same port.
//!
//! Nobody listens on a cluster's port before its start or during a restart, so the kernel cannot
//! tell that the port is taken. A file lists these ports. Nobody has to release them: an entry ends
//! once the process that made it has exited and the cluster's topology lacks the port.

use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

#[derive(Serialize, Deserialize)]
struct Reservation {
    port: u16,
    /// The process that chose the port, which may not have written the topology yet.
    pid: u32,
    topology_file: PathBuf,
}

impl Reservation {
    fn holds(&self) -> bool {
        let has_port = |topology: String| topology.contains(&format!(":{}\"", self.port));
        Path::new(&format!("/proc/{}", self.pid)).exists()
            || fs::read_to_string(&self.topology_file).is_ok_and(has_port)
    }
}

/// The reserved ports. Other callers wait until this value is dropped.
pub struct Reservations {
    file: File,
    entries: Vec<Reservation>,
}

impl Reservations {
    /// Locks and reads the list. Its place does not depend on the environment, so all agree on it.
    pub fn lock() -> io::Result<Self> {
        let user = rustix::process::geteuid().as_raw();
        let path = format!("/dev/shm/seamlog-ports-{user}");
        let flags = OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = File::from(rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR)?);
        if file.metadata()?.uid() != user {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        file.lock()?;
        // A killed writer may leave a torn list, which the next one replaces.
        let mut entries: Vec<_> =
            serde_json::from_reader(io::BufReader::new(&file)).unwrap_or_default();
        entries.retain(Reservation::holds);
        Ok(Reservations { file, entries })
    }

    pub fn contains(&self, port: u16) -> bool {
        self.entries.iter().any(|entry| entry.port == port)
    }

    /// Reserves `port` for the cluster that has, or will have, this `topology_file`.
    pub fn add(mut self, port: u16, topology_file: PathBuf) -> io::Result<()> {
        self.entries.push(Reservation {
            port,
            pid: std::process::id(),
            topology_file,
        });
        let bytes = serde_json::to_vec(&self.entries)?;
        self.file.write_all_at(&bytes, 0)?;
        self.file.set_len(bytes.len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Lab, Topology, files::write_toml};

    #[test]
    fn a_reservation_outlives_its_process_until_the_cluster_is_deleted() -> anyhow::Result<()> {
        let dir = tempfile::tempdir()?;
        let lab = Lab::at(dir.path())?;
        let topology = Topology::plan(&lab, &Default::default())?;
        write_toml(&lab.topology_file(), &topology)?;
        let of_dead_process = |port| Reservation {
            port,
            pid: u32::MAX,
            topology_file: lab.topology_file(),
        };
        let port = topology.addresses()[0].port();
        assert!(of_dead_process(port).holds());
        assert!(!of_dead_process(port / 10).holds());
        lab.wipe()?;
        assert!(!of_dead_process(port).holds());
        Ok(())
    }
}
