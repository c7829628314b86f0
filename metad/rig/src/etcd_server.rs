//! An etcd server process that is killed when the test drops it.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::atomic::{AtomicU16, Ordering};

/// The client port for this process's next server.
static NEXT_PORT: AtomicU16 = AtomicU16::new(2379);

pub struct EtcdServer {
    /// etcd's data folder.
    data: PathBuf,
    /// The client port. The peer port is the next one.
    port: u16,
    /// etcd's command-line arguments for TLS. Empty for plain HTTP.
    tls: Vec<String>,
    /// `None` while the server is killed.
    child: Option<Child>,
}

impl EtcdServer {
    /// Returns a loopback address derived from the process id, on which fixed ports are free.
    pub fn address() -> Ipv4Addr {
        let pid = std::process::id().to_le_bytes();
        Ipv4Addr::new(127, pid[1] | 128, pid[0], 250)
    }

    /// Starts etcd with its data below `dir`, without waiting until it answers. Panics if etcd is
    /// not installed.
    pub fn start(dir: &Path, tls: Vec<String>) -> EtcdServer {
        let mut server = EtcdServer {
            data: dir.join("etcd"),
            port: NEXT_PORT.fetch_add(2, Ordering::Relaxed),
            tls,
            child: None,
        };
        server.resume();
        server
    }

    /// Returns the client URL: `https` if the server has TLS arguments, otherwise `http`.
    pub fn endpoint(&self) -> String {
        let scheme = if self.tls.is_empty() { "http" } else { "https" };
        format!("{scheme}://{}:{}", Self::address(), self.port)
    }

    /// Starts a killed server again with its old data. Does not wait until it answers.
    pub fn resume(&mut self) {
        let peers = format!("http://{}:{}", Self::address(), self.port + 1);
        let started = Command::new("etcd")
            .arg("--data-dir")
            .arg(&self.data)
            .args(["--logger", "zap", "--log-level", "error"])
            .args(["--listen-client-urls", &self.endpoint()])
            .args(["--advertise-client-urls", &self.endpoint()])
            .args(["--listen-peer-urls", &peers])
            .args(["--initial-advertise-peer-urls", &peers])
            .args(["--initial-cluster", &format!("default={peers}")])
            .args(&self.tls)
            .spawn();
        self.child = Some(started.expect("etcd must be installed (Debian: etcd-server)"));
    }

    /// Copies the server's data to the new folder `to`. The server is down meanwhile.
    pub fn back_up(&mut self, to: &Path) {
        self.kill();
        let copied = Command::new("cp")
            .arg("-pR")
            .arg(&self.data)
            .arg(to)
            .status();
        assert!(copied.expect("cp runs").success());
        self.resume();
    }

    /// Restarts the server on a backup, which it uses up. Does not wait until it answers.
    pub fn restore(&mut self, backup: &Path) {
        self.kill();
        std::fs::remove_dir_all(&self.data).expect("the server has run");
        std::fs::rename(backup, &self.data).expect("the backup is on the same disk");
        self.resume();
    }

    /// Kills the process, if it runs, and waits for its exit. The data stays.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("etcd is a child of this process");
            child.wait().expect("etcd was killed");
        }
    }
}

impl Drop for EtcdServer {
    fn drop(&mut self) {
        self.kill();
    }
}
