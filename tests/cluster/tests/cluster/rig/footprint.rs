//! Finds what a cluster holds in the operating system: processes, network namespaces and mounts.
//! This asks the kernel and not the `lab` crate, whose cleanup is under test.

use std::fs;
use std::path::{Path, PathBuf};

/// Where `ip` keeps named network namespaces.
pub const NETWORKS: &str = "/run/netns";

/// Identifies the system resources of one test, even after its files are gone.
#[derive(Clone, Debug)]
pub struct Footprint {
    /// The test's temporary directory.
    pub root: PathBuf,
    /// The name prefix of the cluster's network namespaces, if it has any.
    pub netns: Option<String>,
}

impl Footprint {
    /// Describes each process whose command line mentions the directory.
    pub fn processes(&self) -> Vec<String> {
        let root = self.root.to_str().expect("text");
        let describe = |process: PathBuf| {
            // A process that has exited, or that we may not inspect, is not the cluster's.
            let command = fs::read(process.join("cmdline")).unwrap_or_default();
            let command = String::from_utf8_lossy(&command).replace('\0', " ");
            command
                .contains(root)
                .then(|| format!("{}: {command}", process.display()))
        };
        processes().filter_map(describe).collect()
    }

    /// Reads the file `name` in the `/proc` directory of the first service of `role`.
    pub fn proc_file(&self, role: &str, name: &str) -> String {
        let processes = self.processes();
        let settings = format!("{role}-1.toml");
        let process = processes.iter().find(|line| line.contains(&settings));
        let (dir, _) = process
            .and_then(|line| line.split_once(':'))
            .expect("the service runs");
        fs::read_to_string(format!("{dir}/{name}")).expect("the service runs")
    }

    /// Returns the names of the cluster's network namespaces.
    pub fn networks(&self) -> Vec<String> {
        let entries = fs::read_dir(NETWORKS).into_iter().flatten().flatten();
        let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
        names
            .filter(|name| self.netns.as_ref().is_some_and(|own| name.starts_with(own)))
            .collect()
    }

    /// Returns the mount points below the directory, in any mount namespace.
    pub fn mounts(&self) -> Vec<String> {
        let mut all = Vec::new();
        for process in processes() {
            let mounts = fs::read_to_string(process.join("mountinfo")).unwrap_or_default();
            let places = mounts.lines().filter_map(|line| line.split(' ').nth(4));
            all.extend(
                places
                    .filter(|place| Path::new(place).starts_with(&self.root))
                    .map(str::to_owned),
            );
        }
        all.sort_unstable();
        all.dedup();
        all
    }

    /// Returns the processes, namespaces and mounts together.
    pub fn all(&self) -> Vec<String> {
        [self.processes(), self.networks(), self.mounts()].concat()
    }
}

/// The directory of each process in `/proc`.
fn processes() -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir("/proc").expect("/proc is mounted").flatten();
    entries
        .filter(|entry| entry.file_name().to_string_lossy().parse::<u32>().is_ok())
        .map(|entry| entry.path())
}
