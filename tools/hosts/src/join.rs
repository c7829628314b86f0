//! Installs a host's archive on this machine, and starts its units. It checks everything before it
//! replaces a file. It never restarts or stops a service, and touches no data.

use crate::archive::{self, Files};
use crate::error::{HostsError, Result, require};
use crate::files::{self, written};
use crate::plan::{bucket_url, has_journal_volume};
use crate::settings::CA;
use crate::unit::{self, call};
use crate::{Slot, Tier};
use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io::{ErrorKind, Read};
use std::net::{ToSocketAddrs, UdpSocket};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

/// systemd reads the variables for the bucket from this file, and gives them only to the nodes.
const BUCKET_VARIABLES: &str = "bucket.env";

/// What [`run`] did.
#[derive(Debug, Default)]
pub struct Joined {
    /// These units are enabled and have been told to start. They may not be ready yet.
    pub enabled: Vec<Slot>,
    /// These got other settings, which apply after a restart. `TIER.toml.old` has the former ones.
    pub changed: Vec<Slot>,
    /// These have settings on this machine, but none in the archive. They stay as they are.
    pub left: Vec<Slot>,
    /// These got other settings from an earlier join, and have not restarted since.
    pub pending: Vec<Slot>,
    /// What may not be as the operator expects, each with its remedy.
    pub warnings: Vec<String>,
}

/// Installs the archive `input` into `dir`, and lets that folder's group read the files. The
/// servers and `systemctl` must be on the `PATH`.
///
/// Refuses invalid settings, and an archive that would replace another process or another cluster.
/// Without `any_address`, the archive's host must resolve to an address of this machine.
pub fn run(input: impl Read, dir: &Path, any_address: bool) -> Result<Joined> {
    let mut new = archive::unpack(input).map_err(|why| HostsError::Archive(why.to_string()))?;
    let has_slot = Slot::all().any(|slot| new.contains_key(&slot.file()));
    let host = new
        .remove(archive::HOST)
        .filter(|_| has_slot && new.contains_key(CA));
    let host = host.ok_or_else(|| HostsError::Archive("it lacks files".to_owned()))?;
    if !any_address {
        require_own_address(&host)?;
    }
    require_access(dir)?;
    let _lock = files::lock(dir)?;
    let joined = compare(dir, &new)?;

    let staged = dir.join(".join");
    let installed = stage(dir, &staged, &new)
        .and_then(|()| check(&staged, &joined.enabled))
        .and_then(|()| install(dir, &staged, &new, &joined.changed));
    let cleaned = written(&staged, fs::remove_dir_all(&staged));
    installed.and(cleaned)?;

    // A new cluster is ready only when all hosts have joined, so this must not wait.
    let mut start = Command::new("systemctl");
    start.args(["enable", "--now", "--no-block"]);
    start.args(joined.enabled.iter().map(|slot| slot.unit()));
    call(&mut start).map_err(HostsError::Start)?;
    Ok(joined)
}

/// Keeps a slip of the operator from starting the same node on two machines.
fn require_own_address(host: &str) -> Result<()> {
    let mut addrs = (host, 0_u16).to_socket_addrs().map_err(|why| {
        HostsError::Refused(format!(
            "cannot look up {host}: {why}; add it to DNS or /etc/hosts"
        ))
    })?;
    require(
        addrs.any(|addr| UdpSocket::bind(addr).is_ok()),
        format!(
            "the archive is for {host}, and this machine does not have that address; use this \
             machine's archive, or add --any-address if it is behind NAT"
        ),
    )
}

fn require_access(dir: &Path) -> Result<()> {
    let Err(why) = fs::read_dir(dir) else {
        return Ok(());
    };
    let remedy = match why.kind() {
        ErrorKind::NotFound => "install the package seamlog first",
        _ => "run the command with sudo",
    };
    Err(HostsError::Refused(format!(
        "cannot open {}: {why}; {remedy}",
        dir.display()
    )))
}

/// Tells what the archive changes. Fails if it is for another cluster or another process, or if a
/// unit cannot write its data.
fn compare(dir: &Path, new: &Files) -> Result<Joined> {
    let remedy = "use this machine's archive, or see \"Remove a host\" in docs/install/machines.md";
    if let Some(old) = files::read_if_present(&dir.join(CA))? {
        let shares_a_ca = certificates(&old).any(|one| new[CA].contains(one));
        require(
            shares_a_ca,
            format!("this machine trusts another cluster's CA; {remedy}"),
        )?;
    }
    let mut joined = Joined::default();
    let installed = files::read_if_present(&dir.join(archive::WRITTEN))?;
    let times = [installed.as_ref(), new.get(archive::WRITTEN)];
    let [before, now] = times.map(|text| text.and_then(|ms| ms.parse::<u64>().ok()));
    if now < before {
        let text = "this archive is older than the one that it replaced; unless you meant to go \
                    back, join with the newest one";
        joined.warnings.push(text.to_owned());
    }
    for slot in Slot::all() {
        let old = files::read_if_present(&dir.join(slot.file()))?;
        let Some(text) = new.get(&slot.file()) else {
            joined.left.extend(old.map(|_| slot));
            continue;
        };
        joined.enabled.push(slot);
        if let Some(data_dir) = setting(text, "data_dir").map(|path| dir.join(path)) {
            unit::require_writable(dir, slot, &data_dir)?;
            // A new node's folder is not empty if it has the mount point of the journal.
            if old.is_none() && data_dir.join("format").exists() {
                joined.warnings.extend(kept_data(slot, &data_dir));
            }
            joined.warnings.extend(missing_volume(text, &data_dir));
        }
        // A bucket that is out of reach must not keep a host from renewing its certificates.
        let known = old.as_deref().and_then(bucket_folder);
        if let Some(folder) = bucket_folder(text).filter(|new| Some(new) != known.as_ref()) {
            unit::require_bucket_folder(dir, slot, &folder)?;
        }
        if let Some(old) = old.filter(|old| old != text) {
            if let Some((ours, theirs)) = setting(&old, "name").zip(setting(text, "name")) {
                let why = format!("this machine runs {ours}, not {theirs}; {remedy}");
                require(ours == theirs, why)?;
            }
            joined.changed.push(slot);
        } else if unit::is_stale(dir, slot)? {
            joined.pending.push(slot);
        }
    }
    let credentials = dir.join(BUCKET_VARIABLES);
    if (credentials.metadata()).is_ok_and(|found| found.mode() & 0o077 != 0) {
        joined.warnings.push(format!(
            "others than root may read the bucket's credentials; run `chmod 600 {}`",
            credentials.display()
        ));
    }
    let nodes = joined.enabled.iter().filter(|slot| slot.tier == Tier::Segd);
    let data_dirs = nodes.filter_map(|slot| setting(&new[&slot.file()], "data_dir"));
    joined
        .warnings
        .extend(shared_disks(data_dirs.map(|path| dir.join(path))));
    Ok(joined)
}

/// Returns a warning for each data folder that lies on the file system of an earlier one.
fn shared_disks(data_dirs: impl Iterator<Item = PathBuf>) -> Vec<String> {
    let mut first_on = BTreeMap::new();
    let mut warnings = Vec::new();
    for data_dir in data_dirs {
        let Some(found) = data_dir.ancestors().find_map(|path| path.metadata().ok()) else {
            continue;
        };
        let shown = data_dir.display().to_string();
        let first = first_on.entry(found.dev()).or_insert_with(|| shown.clone());
        if *first != shown {
            warnings.push(format!(
                "{shown} shares its file system with {first}, so both nodes count the same free \
                 space; see \"Several nodes on a host\" in docs/install/machines.md"
            ));
        }
    }
    warnings
}

/// Returns a warning if the `settings` require a volume for the journal, and it has none. A refusal
/// would keep a host with one failed disk from renewing its certificates.
fn missing_volume(settings: &str, data_dir: &Path) -> Option<String> {
    let table: toml::Table = toml::from_str(settings).ok()?;
    let journal = data_dir.join("journal");
    let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
    let has_volume = device(&journal).is_some_and(|own| Some(own) != device(data_dir));
    (has_journal_volume(&table) && !has_volume).then(|| {
        format!(
            "{} has no file system of its own, and its node does not start unless a volume is \
             mounted there; see \"Give the journal a volume\" in docs/install/machines.md",
            journal.display()
        )
    })
}

/// Returns the warning for a new process with old data. Only metad knows whether it was removed.
fn kept_data(slot: Slot, data_dir: &Path) -> Option<String> {
    let command = match slot.tier {
        Tier::Metad => "`seam metad add NAME HOST:PORT`",
        Tier::Segd => "`seam cluster scale --segd N`, where N is the highest number of any segd",
        Tier::Router => return None,
    };
    Some(format!(
        "{slot} starts with the old data in {}; if you had removed it from the cluster, it stays \
         out until you run {command}",
        data_dir.display()
    ))
}

/// Returns the Base64 text of each certificate in a PEM file.
fn certificates(pem: &str) -> impl Iterator<Item = &str> {
    let blocks = pem.split("-----BEGIN CERTIFICATE-----").skip(1);
    blocks.filter_map(|block| block.split('-').next())
}

fn setting(settings: &str, key: &str) -> Option<String> {
    let table: toml::Table = toml::from_str(settings).ok()?;
    table.get(key)?.as_str().map(String::from)
}

/// Returns the folder that these settings name as the bucket.
fn bucket_folder(settings: &str) -> Option<PathBuf> {
    let table: toml::Table = toml::from_str(settings).ok()?;
    Some(bucket_url(&table)?.strip_prefix("file://")?.into())
}

fn stage(dir: &Path, staged: &Path, new: &Files) -> Result<()> {
    written(staged, fs::create_dir_all(staged.join("tls")))?;
    for (path, text) in new {
        let path = staged.join(path);
        files::replace(&path, text.as_bytes(), files::SECRET)?;
        share(dir, &path, 0o640)?;
    }
    Ok(())
}

/// Gives `path` the group of `dir`, and the `mode`.
fn share(dir: &Path, path: &Path, mode: u32) -> Result<()> {
    let group = written(dir, dir.metadata())?.gid();
    written(path, chown(path, None, Some(group)))?;
    written(
        path,
        fs::set_permissions(path, Permissions::from_mode(mode)),
    )
}

fn check(staged: &Path, slots: &[Slot]) -> Result<()> {
    for slot in slots {
        let mut server = Command::new(slot.tier.role().as_str());
        server.args(["--check-config", "--config"]).arg(slot.file());
        server.current_dir(staged);
        call(&mut server).map_err(|why| {
            HostsError::Refused(format!(
                "{why}\nnothing has changed; correct hosts.toml, and run `seam cluster renew`"
            ))
        })?;
    }
    Ok(())
}

fn install(dir: &Path, staged: &Path, new: &Files, changed: &[Slot]) -> Result<()> {
    let tls = dir.join("tls");
    written(&tls, fs::create_dir_all(&tls))?;
    share(dir, &tls, 0o750)?;
    for slot in changed {
        unit::mark_stale(dir, *slot)?;
        let old = dir.join(slot.file() + ".old");
        written(&old, fs::copy(dir.join(slot.file()), &old))?;
    }
    for path in new.keys() {
        let target = dir.join(path);
        written(&target, fs::rename(staged.join(path), &target))?;
    }
    files::sync(dir)
}
