//! Runs `seam console` beside a local cluster. It stops with the cluster, but it is not among
//! [`Lab::processes`], so no pattern selects it and it can show every fault.

use crate::{Lab, LabRole, Process, ProcessState, files, ports, wait_until};
use anyhow::{Context, Result, ensure};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// Why a cluster with network namespaces has no console.
pub const NO_CONSOLE: &str = "a cluster with --netns has no console: no browser is in its network";
const START_TIMEOUT: Duration = Duration::from_secs(20);

impl Lab {
    /// Stops the console if it runs, starts it, and waits until it listens. It keeps its token, and
    /// its port if that is free, so an open page goes on.
    pub fn restart_console(&self) -> Result<()> {
        ensure!(self.topology()?.netns.is_none(), NO_CONSOLE);
        let _lock = self.lock()?;
        let console = self.console();
        let token_file = self.console_file("token");
        console.stop()?;
        if !token_file.exists() {
            files::write_atomically(&token_file, &format!("{:032x}", rand::random::<u128>()))?;
        }
        let mut log = console.log();
        let mut addr = None;
        log.new_lines()?;
        console.start()?;
        wait_until(START_TIMEOUT, || {
            let lines = log.new_lines().unwrap_or_default();
            addr = lines.iter().find_map(|line| address_in(line));
            addr.is_some() || !console.state().is_ok_and(ProcessState::is_alive)
        });
        let addr =
            addr.with_context(|| format!("the console did not start\n{}", console.log_tail()))?;
        files::write_atomically(&self.console_file("addr"), &addr.to_string())
    }

    /// Returns the address to open, with its token. `None` unless the console runs.
    pub fn console_url(&self) -> Result<Option<String>> {
        let (Some(_), Some(addr)) = (self.console().pid()?, self.last_console_addr()) else {
            return Ok(None);
        };
        let token = files::read(&self.console_file("token"))?;
        Ok(Some(format!("http://{addr}/?token={token}")))
    }

    pub(crate) fn console(&self) -> Process {
        self.process("console".into(), LabRole::Console, None)
    }

    pub(crate) fn add_console_arguments(&self, seam: &mut Command) {
        let last = self
            .last_console_addr()
            .filter(|addr| ports::ensure_free(*addr).is_ok());
        let listen = last.unwrap_or(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)));
        seam.args(["console", "--listen"]).arg(listen.to_string());
        seam.arg("--token-file").arg(self.console_file("token"));
        seam.arg("--config").arg(self.client_file());
    }

    fn last_console_addr(&self) -> Option<SocketAddr> {
        files::read(&self.console_file("addr")).ok()?.parse().ok()
    }

    fn console_file(&self, extension: &str) -> PathBuf {
        self.config_file("console").with_extension(extension)
    }
}

/// Returns the address if `line` is the one that `seam console` prints once it listens.
fn address_in(line: &str) -> Option<SocketAddr> {
    let rest = line.strip_prefix("the console is at http://")?;
    rest.split('/').next()?.parse().ok()
}
