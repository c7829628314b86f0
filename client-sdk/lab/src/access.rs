//! Gives metad the admin and the first rules of a local cluster (ADR 74).
//!
//! Release 0.1.0 refuses these settings, so a member has them only while it runs a later one.

use crate::files::{cannot, read_toml, write_toml};
use crate::{Lab, Service};
use anyhow::{Context, Result};
use seam_wire::{access::Principal, policy::Rule};
use std::process::Command;
use toml::Table;

/// The name in the certificate of `client.toml`.
pub const CLIENT: &str = "client";

/// Returns metad's table `[access]`. Kafka clients need no login, because only this machine
/// reaches their listeners.
pub fn settings() -> Table {
    let trusted = [Principal::client(CLIENT), Principal::anonymous()];
    let rules = trusted.iter().flat_map(|one| Rule::everything(&one.user));
    let rules = Vec::from_iter(rules.map(|rule| rule.to_string()));
    let mut table = Table::new();
    table.insert("admins".to_owned(), vec![CLIENT].into());
    table.insert("first_rules".to_owned(), rules.into());
    table
}

impl Lab {
    /// Adds `[access]` to the settings of `member`, or removes it, to suit the program that this
    /// handle starts. Leaves a file alone that suits it.
    pub(crate) fn fit_access_settings(&self, member: &Service) -> Result<()> {
        let path = self.config_file(&member.name());
        let mut file: Table = read_toml(&path)?;
        if self.starts_first_release()? {
            if file.remove("access").is_some() {
                write_toml(&path, &file)?;
            }
        } else if !file.contains_key("access") {
            file.insert("access".to_owned(), settings().into());
            write_toml(&path, &file)?;
            self.apply_overrides(&self.topology()?, member)?;
        }
        Ok(())
    }

    fn starts_first_release(&self) -> Result<bool> {
        let Some(metad) = self.programs.as_ref().map(|dir| dir.join("metad")) else {
            return Ok(false);
        };
        let output = Command::new(&metad).arg("--version").output();
        let version = output.context(cannot("run", &metad))?.stdout;
        Ok(version.trim_ascii_end().ends_with(b" 0.1.0"))
    }
}
