//! The settings of a metadata log in etcd.

use metad_log::LogLimits;
use std::path::PathBuf;
use std::time::Duration;
use thiserror::Error;

/// PEM files for TLS to etcd. They are read again for each new connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate authority that signed etcd's certificates.
    pub ca: PathBuf,
    /// This client's certificate and private key, if etcd requires them.
    pub client: Option<(PathBuf, PathBuf)>,
}

/// The settings of one member. The default has no endpoints, and is not valid by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EtcdSettings {
    /// This member's name, unique among the metad members.
    pub name: String,
    /// URLs such as `https://host:2379`. The member uses one at a time, and the next if it fails.
    pub endpoints: Vec<String>,
    /// The prefix of all keys. Each Seamlog cluster needs its own.
    pub prefix: String,
    /// Required for `https` endpoints, and not allowed for `http` endpoints.
    pub tls: Option<TlsFiles>,
    /// The user name and password, if etcd requires them.
    pub user: Option<(String, String)>,
    /// The duration of the leader's lease: how long others wait after it fails. Whole seconds, and
    /// at least 2, which is etcd's minimum.
    pub lease: Duration,
    pub limits: LogLimits,
}

/// Why the settings are invalid.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SettingsError {
    #[error("no etcd endpoint is given; name at least one, e.g. \"http://127.0.0.1:2379\"")]
    NoEndpoint,
    #[error("the etcd endpoint {0:?} begins with neither http:// nor https://")]
    Scheme(String),
    #[error("the etcd endpoint {0} uses https; set `ca` to the file of its certificate authority")]
    NoAuthority(String),
    #[error("the etcd endpoint {0} uses http, but TLS files are set; use https or remove them")]
    NoTls(String),
    #[error("the etcd lease must be a whole number of seconds and at least 2, not {0:?}")]
    Lease(Duration),
}

impl EtcdSettings {
    /// Checks the endpoints and the lease.
    ///
    /// # Errors
    /// Returns the first rule that is broken.
    pub fn validate(&self) -> Result<(), SettingsError> {
        if self.endpoints.is_empty() {
            return Err(SettingsError::NoEndpoint);
        }
        for endpoint in &self.endpoints {
            let error = match (endpoint.split_once("://"), &self.tls) {
                (Some(("https", _)), Some(_)) | (Some(("http", _)), None) => continue,
                (Some(("https", _)), None) => SettingsError::NoAuthority,
                (Some(("http", _)), Some(_)) => SettingsError::NoTls,
                _ => SettingsError::Scheme,
            };
            return Err(error(endpoint.clone()));
        }
        if self.lease < Duration::from_secs(2) || self.lease.subsec_nanos() != 0 {
            return Err(SettingsError::Lease(self.lease));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    #[test]
    fn each_rule_is_checked() {
        let settings = EtcdSettings {
            endpoints: vec!["http://127.0.0.1:2379".into()],
            lease: Duration::from_secs(3),
            ..EtcdSettings::default()
        };
        let with = |change: fn(&mut EtcdSettings)| {
            let mut changed = settings.clone();
            change(&mut changed);
            changed.validate()
        };
        assert_eq!(with(|_| ()), Ok(()));
        assert_eq!(
            with(|it| it.endpoints.clear()),
            Err(SettingsError::NoEndpoint)
        );
        assert_matches!(
            with(|it| it.endpoints[0] = "127.0.0.1:2379".into()),
            Err(SettingsError::Scheme(_))
        );
        assert_matches!(
            with(|it| it.endpoints[0] = "https://a:2379".into()),
            Err(SettingsError::NoAuthority(_))
        );
        let tls = |it: &mut EtcdSettings| {
            it.tls = Some(TlsFiles {
                ca: "ca.crt".into(),
                client: None,
            })
        };
        assert_matches!(with(tls), Err(SettingsError::NoTls(_)));
        assert_matches!(
            with(|it| it.lease = Duration::from_millis(2500)),
            Err(SettingsError::Lease(_))
        );
    }
}
