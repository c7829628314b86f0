//! Changes settings of all services of one role. The topology stores the changes, so they also
//! apply after a restart and to services that are added later.

use crate::files::{read_toml, write_toml};
use crate::{Lab, LabRole, Service, Topology};
use anyhow::{Context, Result, bail, ensure};
use seamlog_service::settings::{insert, parse_value};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use toml::{Table, Value};

/// A value for one key of docs/reference/settings.md. Parses from text such as
/// `segd.limits.cache_bytes=16MiB`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SettingOverride {
    role: LabRole,
    /// The names of the tables and of the key, joined by dots.
    key: String,
    /// A size or a time that was given with a unit is stored as bytes or milliseconds.
    value: Value,
}

impl std::str::FromStr for SettingOverride {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let usage = "write ROLE.KEY=VALUE: segd.limits.cache_bytes=16MiB";
        let (path, value) = text.split_once('=').context(usage)?;
        let (role, key) = path.split_once('.').context(usage)?;
        ensure!(!key.split('.').any(str::is_empty), usage);
        let role = match role {
            "metad" => LabRole::Metad,
            "segd" => LabRole::Segd,
            "router" => LabRole::Router,
            _ => bail!("{role:?} is not a role: start the key with metad, segd or router"),
        };
        let value = parse_value(key, value)?;
        let key = key.to_owned();
        Ok(SettingOverride { role, key, value })
    }
}

impl Lab {
    /// Stores `changes`, and restarts the running services of their roles one by one. Returns the
    /// names of these services. If one does not start, all return to the old settings.
    pub async fn set(&self, changes: &[SettingOverride]) -> Result<Vec<String>> {
        self.check_overrides(changes)?;
        let roles = BTreeSet::from_iter(changes.iter().map(|change| change.role));
        let old = self.topology()?.overrides;
        let mut restarted = Vec::new();
        let applied = async {
            self.store_overrides([&old, changes].concat())?;
            for process in self.processes()? {
                if roles.contains(&process.role) && process.state()?.is_alive() {
                    restarted.push(process.name.clone());
                    self.restart(&process.name).await?;
                }
            }
            anyhow::Ok(())
        };
        if let Err(error) = applied.await {
            self.store_overrides(old)?;
            for name in restarted.iter().rev() {
                self.restart(name).await?;
            }
            return Err(error.context("the old settings apply again"));
        }
        Ok(restarted)
    }

    /// Fails if one of `changes` names a bucket that `--bucket` would refuse.
    pub(crate) fn check_overrides(&self, changes: &[SettingOverride]) -> Result<()> {
        for SettingOverride { role, key, value } in changes {
            if let (LabRole::Segd, "bucket.url", Some(url)) = (role, key.as_str(), value.as_str()) {
                self.check_bucket("segd.bucket.url", url)?;
            }
        }
        Ok(())
    }

    fn store_overrides(&self, overrides: Vec<SettingOverride>) -> Result<()> {
        let _lock = self.lock()?;
        let mut topology = self.topology()?;
        topology.overrides = overrides;
        self.write_service_files(&topology)?;
        write_toml(&self.topology_file(), &topology)
    }

    /// Writes the overrides for the role of `service` into its settings file, oldest first.
    pub(crate) fn apply_overrides(&self, topology: &Topology, service: &Service) -> Result<()> {
        let mut own = topology.overrides.clone();
        own.retain(|setting| setting.role == service.role);
        if own.is_empty() {
            return Ok(());
        }
        let path = self.config_file(&service.name());
        let mut table: Table = read_toml(&path)?;
        for setting in own {
            insert(&mut table, &setting.key, &setting.value)?;
        }
        write_toml(&path, &table)
    }
}
