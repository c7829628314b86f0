//! Creates the SDK client from its settings, and waits for the cluster to answer.

use crate::dev;
use crate::global::{DEFAULT_CONFIG, Global};
use anyhow::{Result, bail};
use seam_ops::{activity, reach::Tier};
use seamlog::unstable::Operator;
use seamlog::{Client, ClientConfig};
use std::path::Path;
use std::time::Duration;

/// `--wait` raises the time limit of a single request up to this.
const REQUEST_MAX: Duration = Duration::from_secs(3_600);

/// Reads the environment as an application does, unless `--config` names another file.
pub fn settings(global: &Global) -> Result<ClientConfig> {
    let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    let is_flag = global.config != variable("SEAM_CONFIG").unwrap_or(DEFAULT_CONFIG.into());
    if !global.config.exists() && (is_flag || variable("SEAM_ROUTERS").is_none()) {
        let start = if global.config == Path::new(DEFAULT_CONFIG) {
            "start a local cluster with `seam dev up`, or set --config or SEAM_CONFIG"
        } else {
            "check --config and SEAM_CONFIG; `seam dev up` writes one for a local cluster"
        };
        bail!("there is no {}: {start}", global.config.display());
    }
    // The command would otherwise run with the rights of the file, which may be the admin's.
    let mut names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let is_login = |name: &String| name.starts_with("SEAM_LOGIN_") && variable(name).is_some();
    if is_flag && let Some(name) = names.find(is_login) {
        bail!("--config would ignore {name}: name the file in SEAM_CONFIG, or unset the variable");
    }
    Ok(match is_flag {
        true => ClientConfig::load(&global.config)?,
        false => ClientConfig::from_env()?,
    })
}

/// Like [`settings`], with the effect of `--wait`.
///
/// If the config names a local cluster in another network namespace, this function restarts the
/// whole command in that namespace.
pub fn prepare(global: &Global) -> Result<ClientConfig> {
    let mut config = settings(global)?;
    dev::enter_network(&config)?;
    if let Some(wait) = global.wait {
        config.request_timeout_ms = config
            .request_timeout_ms
            .max(REQUEST_MAX.min(wait).as_millis() as u64);
    }
    Ok(config)
}

/// Loads the settings and the certificates and creates a client, which connects on first use.
pub fn open(global: &Global) -> Result<Client> {
    let config = prepare(global)?;
    activity::set("waiting for the cluster to answer");
    Ok(Client::new(config)?)
}

/// Like [`open`], and waits until a router answers.
pub async fn connect(global: &Global) -> Result<Client> {
    let client = open(global)?;
    Tier::Router.reach(&client, global.wait).await?;
    activity::set("waiting for metad or a router to find the topic");
    Ok(client)
}

/// Like [`open`], and waits until a member of metad answers.
pub async fn open_metad(global: &Global) -> Result<Client> {
    let client = open(global)?;
    Tier::Metad.reach(&client, global.wait).await?;
    activity::set("waiting for metad's leader");
    Ok(client)
}

/// Like [`open_metad`], for a command that needs no router.
pub async fn admin(global: &Global) -> Result<Operator> {
    Ok(open_metad(global).await?.operator())
}
