//! Runs a Seamlog cluster of real processes on one machine, and breaks it on purpose. `seam dev`,
//! loadgen's faults and the cluster tests use this crate. It is not for production.
//!
//! ```no_run
//! # async fn example() -> anyhow::Result<()> {
//! use seam_lab::{ClusterOptions, Lab, Progress, Signal};
//!
//! let lab = Lab::at(".seam".as_ref())?;
//! lab.prepare(&ClusterOptions::default())?;
//! lab.start(std::time::Duration::from_secs(60), &Progress::silent()).await?;
//! lab.signal("segd-2", Signal::Kill)?;
//! lab.restart("segd-2").await?;
//! lab.wipe()?;
//! # Ok(()) }
//! ```
//!
//! - A *pattern* selects processes: a name (`segd-2`), a role (`segd`) or `all`.
//! - The programs `seam`, `metad`, `segd` and `router` must be in [`program_dir`].
//! - Methods, the async ones too, block their thread while a process starts or exits.
//! - Errors are messages for a person, with a remedy. Callers are not expected to match on them.

mod access;
mod audit;
mod bucket;
mod certificates;
mod config;
mod console;
mod disks;
mod files;
mod identity;
mod kafka;
mod lifecycle;
mod links;
mod logs;
mod members;
mod netns;
mod overrides;
mod ports;
mod process;
mod ready;
pub mod relay;
mod reservations;
mod scale;
mod signals;
mod storage;
mod topology;

pub use audit::CopyAudit;
pub use bucket::{BACKUP_MS, RestoreOptions, SPARE_MS};
pub use console::NO_CONSOLE;
pub use disks::{DiskFault, DiskReply};
pub use files::write_atomically;
pub use links::Direction;
pub use logs::LogReader;
pub use netns::enter_network;
pub use overrides::SettingOverride;
pub use process::{Process, ProcessState, Shutdown, daemonize, program_dir, program_dir_of};
pub use scale::{ScaleReport, ScaleTarget};
pub use seam_ops::Progress;
pub use signals::{ProcessEvent, Signal};
pub use storage::SegmentFile;
pub use topology::{ClusterOptions, LabRole, Service, Topology};

use std::time::{Duration, Instant};

/// A handle to the local cluster in one directory. All state is in the directory, so several
/// programs can hold handles, and the processes outlive them all.
#[derive(Clone, Debug)]
pub struct Lab {
    /// The cluster's directory, as an absolute path.
    root: std::path::PathBuf,
    /// The folder from which this handle starts services; `None` for [`program_dir`].
    programs: Option<std::path::PathBuf>,
}

/// Blocks until `condition` holds, polling it every 2 to 50 ms. Returns `false` on timeout.
pub fn wait_until(timeout: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + timeout;
    let mut pause_ms = 1;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        pause_ms = (pause_ms * 2).min(50);
        std::thread::sleep(Duration::from_millis(pause_ms));
    }
    true
}

#[cfg(test)]
mod tests;
