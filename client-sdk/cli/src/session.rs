//! Creates the SDK client from the config file, and tells the user when metad is slow to answer.

use crate::args::{DEFAULT_CONFIG, Global};
use anyhow::{Result, bail};
use seamlog::{Client, ClientConfig, Peer};
use std::io::IsTerminal;
use std::path::Path;
use std::time::Duration;

/// How long a command waits before it prints which metad members it is trying.
const HINT_AFTER: Duration = Duration::from_secs(2);

/// Loads the config file and the certificates and creates a client, which connects on first use.
///
/// If the config names a local cluster in another network namespace, this function restarts the
/// whole command in that namespace.
pub fn open(global: &Global) -> Result<Client> {
    if !global.config.exists() {
        let start = if global.config == Path::new(DEFAULT_CONFIG) {
            "start a local cluster with `seam dev up`, or set --config or SEAM_CONFIG"
        } else {
            "check --config and SEAM_CONFIG; `seam dev up` writes one for a local cluster"
        };
        bail!("there is no {}: {start}", global.config.display());
    }
    let config = ClientConfig::load(&global.config)?;
    lab::enter_network(&config)?;
    Ok(Client::connect(config)?)
}

/// Awaits `command`. If that takes more than two seconds and standard error is a terminal, prints
/// the metad members that the client is trying.
pub async fn with_hint<T>(global: &Global, command: impl Future<Output = T>) -> T {
    let mut command = std::pin::pin!(command);
    if let Ok(result) = tokio::time::timeout(HINT_AFTER, &mut command).await {
        return result;
    }
    // The command itself reports a bad config file.
    if std::io::stderr().is_terminal()
        && let Ok(config) = ClientConfig::load(&global.config)
    {
        let describe = |Peer { name, addr }: &Peer| format!("{name} at {addr}");
        let members: Vec<_> = config.metad.iter().map(describe).collect();
        eprintln!("seam: no answer yet, trying {} …", members.join(", "));
    }
    command.await
}
