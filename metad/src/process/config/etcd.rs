//! The table `[etcd]` of `metad.toml`. A metad without the feature `etcd` parses it too, in order
//! to refuse it with a clear message.

use serde::Deserialize;
use std::path::PathBuf;
#[cfg(feature = "etcd")]
use {super::MetadConfig, crate::process::error::StartError, metad_etcd::EtcdSettings};

/// The etcd cluster that stores the metadata log. Run etcd with automatic compaction, for example
/// `--auto-compaction-retention=1h`.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct EtcdConfig {
    /// etcd's client URLs, such as `https://host:2379`. metad uses one at a time, and moves to the
    /// next when it fails.
    pub endpoints: Vec<String>,
    /// The prefix of all keys. Give each Seamlog cluster its own, and never change it.
    #[serde(default = "default_prefix")]
    pub prefix: String,
    /// The PEM file of the authority that signed etcd's certificates. Required for `https`. metad
    /// reads this file, `cert` and `key` again for each new connection.
    pub ca: Option<PathBuf>,
    /// The PEM file with metad's client certificate, if etcd requires one. Needs `ca` and `key`.
    pub cert: Option<PathBuf>,
    /// The PEM file with the private key of `cert`.
    pub key: Option<PathBuf>,
    /// The etcd user name, if etcd requires a login. Needs `password_file`.
    pub user: Option<String>,
    /// The file that contains the user's password. Line breaks at its end are ignored.
    pub password_file: Option<PathBuf>,
    /// Seconds after which another member takes over from a leader that has failed. At least 2.
    #[serde(default = "default_lease_s")]
    pub lease_s: u64,
}

fn default_prefix() -> String {
    "/seamlog".to_owned()
}

fn default_lease_s() -> u64 {
    2
}

#[cfg(feature = "etcd")]
impl EtcdConfig {
    /// Reads the password file, and returns the settings of the etcd log for the member `config`.
    /// Fails if that file is unreadable.
    pub(crate) async fn settings(&self, config: &MetadConfig) -> Result<EtcdSettings, StartError> {
        let user = match (self.user.clone(), self.password_file.clone()) {
            (Some(user), Some(path)) => match tokio::fs::read_to_string(&path).await {
                Ok(password) => Some((user, password.trim_end_matches(['\r', '\n']).to_owned())),
                Err(source) => return Err(StartError::Password { path, source }),
            },
            _ => None,
        };
        let ca = self.ca.clone();
        let client = self.cert.clone().zip(self.key.clone());
        Ok(EtcdSettings {
            name: config.name.clone(),
            endpoints: self.endpoints.clone(),
            prefix: self.prefix.clone(),
            tls: ca.map(|ca| metad_etcd::TlsFiles { ca, client }),
            user,
            lease: std::time::Duration::from_secs(self.lease_s),
            limits: config.log_settings().limits,
        })
    }
}
