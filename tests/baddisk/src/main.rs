//! A disk that can be made to fail, for tests: a FUSE file system over a plain *backing directory*.
//!
//! baddisk tracks what has been synced. On command it loses power, ignores syncs, fails, slows down
//! or fills up. It passes everything else on, syncs included, so a healthy baddisk is about as fast
//! as the backing disk.
//!
//! It is as strict as POSIX allows: a synced file in an unsynced directory does not survive a power
//! loss. It supports only what Seamlog needs: no links, and no renaming or removal of directories.

mod control;
mod disk;
mod faults;
mod mount;
mod names;
mod unsynced;

use anyhow::{Context, Result};
use clap::Parser;
use disk::BadDisk;
use std::path::PathBuf;
use std::sync::Arc;

/// A disk that can be made to fail. `seam dev up --disks` starts one for each data directory.
///
/// Run it as root in its own mount namespace (`unshare --mount`). The mount then disappears with
/// the last process that uses it.
#[derive(Debug, Parser)]
#[command(version, after_help = format!("Commands on the control socket:\n{}", control::COMMANDS))]
struct Arguments {
    /// The backing directory, which stores the files.
    #[arg(long, value_name = "DIR")]
    files: PathBuf,
    /// The mount point.
    #[arg(long, value_name = "DIR")]
    at: PathBuf,
    /// The Unix socket for commands. It appears when the disk is mounted.
    #[arg(long, value_name = "SOCKET")]
    control: PathBuf,
}

fn main() -> Result<()> {
    let Arguments { files, at, control } = Arguments::parse();
    let disk = Arc::new(BadDisk::open(&files).context(format!("cannot use {files:?}"))?);
    let session = mount::mount(Arc::clone(&disk), &at).context(format!(
        "cannot mount {at:?}: that needs root and /dev/fuse"
    ))?;
    control::listen(disk, &control)?;
    Ok(session.join()?)
}
