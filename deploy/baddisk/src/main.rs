//! `baddisk`: mounts a disk that can be made to fail, and takes commands.

use anyhow::{Context, Result};
use baddisk::control::{self, COMMANDS};
use baddisk::disk::Disk;
use baddisk::mount;
use clap::Parser;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

/// A disk that can be made to fail. Test tooling: `seam dev up --disks` starts one for each data
/// directory.
///
/// Wants root and a mount namespace of its own (`unshare --mount`): the mount then ends with the
/// last process that uses it, however that ends.
#[derive(Debug, Parser)]
#[command(version, after_help = format!("Commands, one a line, on the control socket:\n{COMMANDS}"))]
struct Arguments {
    /// Where the files really lie.
    #[arg(long, value_name = "DIR")]
    files: PathBuf,
    /// The directory where they are shown.
    #[arg(long, value_name = "DIR")]
    at: PathBuf,
    /// The socket for commands; there once the disk can be used.
    #[arg(long, value_name = "SOCKET")]
    control: PathBuf,
}

fn main() -> ExitCode {
    match run(&Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("baddisk: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<()> {
    let files = &arguments.files;
    let disk =
        Arc::new(Disk::open(files).with_context(|| format!("cannot use {}", files.display()))?);
    let served = mount::serve(Arc::clone(&disk), &arguments.at, || {
        control::listen(disk, &arguments.control)
    });
    served.with_context(|| {
        format!(
            "cannot mount at {}: that takes root and /dev/fuse",
            arguments.at.display()
        )
    })
}
