//! Network namespaces. Each service has its own, and a bridge in one more namespace, the *hub*,
//! connects them. Clients run in the hub. No packet leaves these namespaces.
//!
//! All names start with the cluster's *prefix*: `seam-1a2b3c-hub`, `seam-1a2b3c-segd-2`. The
//! bridge's alias is the cluster's directory, so a later cluster can remove the namespaces of one
//! whose directory was deleted.

use crate::{Lab, LabRole, Topology, files::if_exists, identity::UniqueProcess, links};
use anyhow::{Context, Result, ensure};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::{fs::MetadataExt, process::CommandExt};
use std::path::{Path, PathBuf};
use std::{env, ffi::OsString, fs, process::Command};

/// Every service has its own IP address, so all use the same two ports.
pub const LISTEN_PORT: u16 = 7000;
pub const METRICS_PORT: u16 = 7001;
/// The bridge's address, which is the source address of all clients.
pub const CLIENT_IP: Ipv4Addr = Ipv4Addr::new(10, 83, 0, 1);
/// The programs that namespaces need, each with its Debian package.
pub const TOOLS: [(&str, &str); 3] = [
    ("ip", "iproute2"),
    ("nft", "nftables"),
    ("nsenter", "util-linux"),
];
/// Where `ip` keeps named namespaces.
const DIRECTORY: &str = "/run/netns";
/// Large enough for the QUIC packets that local clusters use.
const MTU: u16 = 9000;

/// Returns a random prefix for a new cluster.
pub fn new_prefix() -> String {
    format!("seam-{:06x}", rand::random::<u32>() >> 8)
}

/// The file that stands for the namespace `name`.
pub fn path(name: &str) -> PathBuf {
    Path::new(DIRECTORY).join(name)
}

/// The file that stands for the hub of the cluster with this prefix.
pub fn hub_path(prefix: &str) -> PathBuf {
    path(&format!("{prefix}-hub"))
}

/// The flag that makes `nsenter` enter the namespace at `path`.
pub fn net_flag(path: &Path) -> String {
    format!("--net={}", path.display())
}

/// The address of a service in its namespace. The IP address encodes the role and the id.
pub fn address(role: LabRole, id: u32, port: u16) -> SocketAddr {
    SocketAddr::from(([10, 83, 1 + role as u8, id as u8], port))
}

/// Fails unless this process runs as root and each `(program, package)` is on the `PATH`.
pub fn require_root_and(tools: &[(&str, &str)]) -> Result<()> {
    let is_root = rustix::process::geteuid().is_root();
    ensure!(is_root, "--netns and --disks need root");
    let search_path = env::var_os("PATH").unwrap_or_default();
    for (program, package) in tools {
        let found = env::split_paths(&search_path).any(|dir| dir.join(program).is_file());
        ensure!(found, "{program} is missing: `apt-get install {package}`");
    }
    Ok(())
}

impl Lab {
    /// Creates the cluster's missing namespaces, and removes those of deleted clusters. Does
    /// nothing for a cluster on loopback.
    pub(crate) fn create_network(&self, topology: &Topology) -> Result<()> {
        let Some(prefix) = &topology.netns else {
            return Ok(());
        };
        require_root_and(&TOOLS)?;
        remove_orphans()?;
        let hub = format!("{prefix}-hub");
        if !path(&hub).exists() {
            // Namespaces that have lost their hub are disconnected, so start over.
            remove(prefix)?;
            ip(&format!("netns add {hub}"))?;
            ip(&format!("-n {hub} link add bridge type bridge"))?;
            bring_up(&hub, "bridge", CLIENT_IP.into())?;
            let set_alias = ["-n", &hub, "link", "set", "bridge", "alias"];
            run(Command::new("ip").args(set_alias).arg(&self.root))?;
            links::create_chains(prefix)?;
        }
        for service in &topology.services {
            if let Some(own) = service.netns.as_ref().filter(|own| !path(own).exists()) {
                let link = format!("-n {hub} link");
                let port = service.name();
                ip(&format!("netns add {own}"))?;
                ip(&format!(
                    "{link} add {port} type veth peer name eth0 netns {own}"
                ))?;
                ip(&format!("{link} set {port} mtu {MTU} master bridge up"))?;
                bring_up(own, "eth0", service.listen.ip())?;
            }
        }
        Ok(())
    }

    /// Like the function [`enter_network`], for this cluster.
    pub fn enter_network(&self) -> Result<()> {
        let prefix = self.topology()?.netns;
        prefix.map_or(Ok(()), |prefix| enter(&hub_path(&prefix)))
    }

    /// Replaces this process with `command`, running in the hub. Returns only on failure.
    pub fn exec_in_network(&self, command: &[OsString]) -> Result<()> {
        let prefix = self.topology()?.netns;
        let prefix = prefix.context("this cluster is on loopback: run the program directly")?;
        exec(&hub_path(&prefix), command)
    }
}

/// Makes the cluster of `config` reachable. If the cluster has a hub and this process is outside
/// it, the process **starts over** inside with the same arguments. Otherwise does nothing.
pub fn enter_network(config: &seamlog::ClientConfig) -> Result<()> {
    let hub = config.dev.as_ref().and_then(|dev| dev.netns.as_deref());
    hub.map_or(Ok(()), enter)
}

fn enter(hub: &Path) -> Result<()> {
    let id = |path: &Path| fs::metadata(path).map(|file| (file.dev(), file.ino()));
    if id(hub).ok() == Some(id("/proc/self/ns/net".as_ref())?) {
        return Ok(());
    }
    let mut command = vec![env::current_exe()?.into()];
    command.extend(env::args_os().skip(1));
    exec(hub, &command)
}

fn exec(hub: &Path, command: &[OsString]) -> Result<()> {
    ensure!(
        hub.exists(),
        "the cluster's network {hub:?} is gone: `seam dev up` creates it again"
    );
    Err(nsenter(hub).args(command).exec()).context("cannot run nsenter (package util-linux)")
}

/// Returns a command that runs its further arguments in the namespace at `path`.
pub fn nsenter(path: &Path) -> Command {
    let mut command = Command::new("nsenter");
    command.args([&net_flag(path), "--"]);
    command
}

fn bring_up(netns: &str, device: &str, host: std::net::IpAddr) -> Result<()> {
    ip(&format!("-n {netns} link set lo up"))?;
    ip(&format!("-n {netns} link set {device} mtu {MTU} up"))?;
    ip(&format!("-n {netns} address add {host}/16 dev {device}")).map(drop)
}

/// Deletes a cluster's namespaces and kills the processes in them, except this process and its
/// ancestors (such as the shell of `seam dev exec -- sh`).
pub fn remove(prefix: &str) -> Result<()> {
    let spared: Vec<_> = std::iter::successors(Some(std::process::id()), parent_pid).collect();
    for namespace in names_starting_with(&format!("{prefix}-"))? {
        let listed = ip(&format!("netns pids {namespace}"))?;
        let pids = listed.lines().filter_map(|pid| pid.trim().parse().ok());
        let victims = pids.filter(|pid| !spared.contains(pid));
        for process in victims.filter_map(UniqueProcess::of) {
            process.signal(rustix::process::Signal::KILL)?;
        }
        ip(&format!("netns delete {namespace}"))?;
    }
    Ok(())
}

fn parent_pid(pid: &u32) -> Option<u32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
    parent.trim().parse().ok()
}

/// Removes the namespaces of clusters whose directory is gone.
fn remove_orphans() -> Result<()> {
    let Some(lock) = if_exists(DIRECTORY.as_ref(), "open", fs::File::open(DIRECTORY))? else {
        return Ok(());
    };
    // Two clusters that start at once would remove the same namespace, and one would fail.
    lock.lock().context(format!("cannot lock {DIRECTORY}"))?;
    let names = names_starting_with("seam-")?;
    for prefix in names.iter().filter_map(|name| name.strip_suffix("-hub")) {
        let bridge = ip(&format!("-n {prefix}-hub link show dev bridge")).unwrap_or_default();
        let mut lines = bridge.lines().map(str::trim);
        // A hub without an alias is being created right now.
        if let Some(dir) = lines.find_map(|line| line.strip_prefix("alias "))
            && !Lab::at(dir.as_ref())?.topology_file().exists()
        {
            remove(prefix)?;
        }
    }
    Ok(())
}

fn names_starting_with(start: &str) -> Result<Vec<String>> {
    let entries = if_exists(DIRECTORY.as_ref(), "read", fs::read_dir(DIRECTORY))?;
    let entries = entries.into_iter().flatten().flatten();
    let names = entries.filter_map(|entry| entry.file_name().into_string().ok());
    Ok(names.filter(|name| name.starts_with(start)).collect())
}

fn ip(arguments: &str) -> Result<String> {
    run(Command::new("ip").args(arguments.split(' ')))
}

/// Runs `command` and returns its standard output. A failure carries its standard error.
pub fn run(command: &mut Command) -> Result<String> {
    let line = format!("{command:?}").replace('"', "");
    let output = command.output().context(format!("cannot run {line}"))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{line}: {}", stderr.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
