//! Asks systemd where a unit may write, and whether it still runs with former settings.

use crate::Slot;
use crate::error::{HostsError, Result, require};
use crate::files::{self, written};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Refuses a `data_dir` that the unit cannot write. The settings folder `dir` has the unit's group.
pub fn require_writable(dir: &Path, slot: Slot, data_dir: &Path) -> Result<()> {
    let own = slot.state_dir();
    if data_dir.starts_with(&own) {
        return Ok(());
    }
    let unit = slot.unit();
    let shown = data_dir.display();
    require(
        may_write(dir, slot, data_dir)?,
        format!(
            "{unit} may not write to {shown}, so nothing has changed; remove data_dir from \
             hosts.toml, renew, and mount the disk at {own}\nor run `install -d -o seamlog -g \
             seamlog {shown}`, add ReadWritePaths={shown} below [Service] with `systemctl edit \
             {unit}`, and join again; then stop the unit, move its data, and start it"
        ),
    )
}

/// Refuses the `folder` of a bucket if the unit cannot write to it.
pub fn require_bucket_folder(dir: &Path, slot: Slot, folder: &Path) -> Result<()> {
    let unit = slot.unit();
    let shown = folder.display();
    require(
        may_write(dir, slot, folder)?,
        format!(
            "{unit} may not write to the bucket {shown}, so nothing has changed; mount the shared \
             file system, run `install -d -o seamlog -g seamlog {shown}`, and join again\nunless \
             the folder is in /var/lib/seamlog/bucket, also add ReadWritePaths={shown} below \
             [Service] with `systemctl edit {unit}`"
        ),
    )
}

/// Tells whether the unit's sandbox lets it write to `folder`, and the unit's group owns it.
fn may_write(dir: &Path, slot: Slot, folder: &Path) -> Result<bool> {
    let is_allowed = property(slot, "ReadWritePaths")?
        .split_whitespace()
        .any(|path| folder.starts_with(path.trim_start_matches(['-', '+'])));
    let group = written(dir, dir.metadata())?.gid();
    Ok(is_allowed && folder.metadata().is_ok_and(|found| found.gid() == group))
}

/// Records that the unit's present process has not read the new settings in `dir`.
pub fn mark_stale(dir: &Path, slot: Slot) -> Result<()> {
    let id = property(slot, "InvocationID")?;
    files::replace(&mark(dir, slot), id.as_bytes(), files::PUBLIC)
}

/// Tells whether the unit has not started again since [`mark_stale`].
pub fn is_stale(dir: &Path, slot: Slot) -> Result<bool> {
    match files::read_if_present(&mark(dir, slot))? {
        Some(id) if !id.is_empty() => Ok(id == property(slot, "InvocationID")?),
        _ => Ok(false),
    }
}

fn mark(dir: &Path, slot: Slot) -> PathBuf {
    dir.join(format!(".{slot}.stale"))
}

fn property(slot: Slot, name: &str) -> Result<String> {
    let mut show = Command::new("systemctl");
    show.args(["show", "--value", "-p", name]).arg(slot.unit());
    call(&mut show).map_err(HostsError::Refused)
}

/// Runs a program, and returns its output. The error holds its standard error.
pub fn call(command: &mut Command) -> std::result::Result<String, String> {
    let program = command.get_program().display().to_string();
    let output = command
        .output()
        .map_err(|why| format!("cannot run {program}: {why}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        false => Err(format!("{program} failed: {}", said.trim())),
    }
}
