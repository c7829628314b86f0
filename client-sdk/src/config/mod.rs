//! The client's settings: the cluster's addresses, certificates, login and timeouts.

mod builder;
mod certificates;
mod env;
mod login;
mod secret;

pub use builder::ClientConfigBuilder;
pub use certificates::Certificates;
pub use login::Login;
pub use secret::{NO_SECRET, TokenError};

use crate::error::{Error, require};
use seamlog_transport::config::load_toml;
use seamlog_transport::quic::QuicConfig;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// A router or a metad member to connect to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Peer {
    /// The name in the server's certificate, such as `router-1` or `metad-2`. For several routers
    /// behind one host name or load balancer, write `router`.
    pub name: String,
    /// The server's address, as `host:port`. The client tries all addresses of the host.
    pub addr: String,
}

impl Peer {
    /// The name that every router's certificate has.
    const ANY_ROUTER: &str = "router";

    /// Takes the name in the server's certificate, and the server's `host:port`.
    pub fn new(name: impl Into<String>, addr: impl Into<String>) -> Self {
        Peer {
            name: name.into(),
            addr: addr.into(),
        }
    }
}

/// Facts about a local cluster. `seam dev up` writes them for test tools such as loadgen.
///
/// The type is public only for Seamlog's own tools, and may change in any release.
#[doc(hidden)]
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct DevConfig {
    /// The directory of the local cluster.
    pub dir: Option<PathBuf>,
    /// A file that holds the simulated round-trip time between metad members, in milliseconds. The
    /// cluster's relay rereads the file when it changes.
    pub metad_rtt_file: Option<PathBuf>,
    /// The path of the network namespace that `seam dev up --netns` created. A client outside this
    /// namespace refuses to connect.
    pub netns: Option<PathBuf>,
}

impl DevConfig {
    /// Whether `netns` is set, and this process is outside that namespace or cannot inspect it. The
    /// cluster's addresses would then lead to other hosts.
    #[cfg(unix)]
    fn is_elsewhere(&self) -> bool {
        use std::os::unix::fs::MetadataExt;
        let id = |path: &Path| path.metadata().ok().map(|file| (file.dev(), file.ino()));
        let differs = |theirs| Some(theirs) != id(Path::new("/proc/self/ns/net"));
        self.netns.iter().any(|netns| id(netns).is_none_or(differs))
    }

    #[cfg(not(unix))]
    fn is_elsewhere(&self) -> bool {
        self.netns.is_some()
    }
}

/// Settings of a [`crate::Client`], as `client.toml` holds them. [`Self::load`] reads such a file,
/// [`Self::from_env`] reads the environment, and [`Self::builder`] takes them from code.
///
/// ```toml
/// routers = [{ name = "router-1", addr = "127.0.0.1:7201" }]
///
/// [[metad]]
/// name = "metad-1"
/// addr = "127.0.0.1:7101"
///
/// [tls]
/// ca = "ca.crt"
/// cert = "client.crt"
/// key = "client.key"
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ClientConfig {
    /// The routers for producing and consuming. The client starts with a random one, and moves to
    /// another after a failure or to even out their load. One entry is enough for routers behind a
    /// load balancer.
    #[serde(default)]
    pub routers: Vec<Peer>,
    /// The zone in which the client runs, named as the routers there name it. The client uses the
    /// routers of this zone, and others only while none of them serves it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(!skip_serializing_if))]
    pub zone: Option<String>,
    /// Whether the client stays with the listed routers. Otherwise it may also move to another
    /// router of the cluster, at the address that this router advertises.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[cfg_attr(feature = "schema", schemars(!skip_serializing_if))]
    pub only_listed_routers: bool,
    /// The metad members: list all or none. With none, routers forward the calls on topics and all
    /// reads. Only changes to nodes, members, losses and the format level need the members.
    #[serde(default)]
    pub metad: Vec<Peer>,
    /// The cluster's CA, and a certificate of role `client` with its key. Relative paths start at
    /// the directory of the settings file.
    #[cfg_attr(feature = "schema", schemars(with = "certificates::TlsFiles"))]
    pub tls: Certificates,
    /// A password or a token, in place of a certificate. It gives the client its principal, also
    /// beside one. metad takes no login, so the settings must not list its members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<login::LoginSettings>"))]
    #[cfg_attr(feature = "schema", schemars(!skip_serializing_if))]
    pub login: Option<Login>,
    /// Tuning of the QUIC connections to routers.
    #[doc(hidden)]
    #[serde(default)]
    pub quic: QuicConfig,
    /// How long the client waits for one router to accept a connection before it tries the next, in
    /// milliseconds. Must be above 0.
    #[serde(default = "default_connect_timeout_ms")]
    pub connect_timeout_ms: u64,
    /// How often the client pings a quiet router, in milliseconds; `quic.keep_alive_ms` caps it.
    /// Only a ping reveals that such a router has died, but pings are most of what an idle client
    /// costs. Must be above 0. Default: 500, and for a group member 3/10 of its session timeout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(!skip_serializing_if))]
    pub router_ping_ms: Option<u64>,
    /// The deadline of each metadata call and offset query, retries included, in milliseconds. Must
    /// be above 0.
    #[serde(default = "default_request_timeout_ms")]
    pub request_timeout_ms: u64,
    /// Present only for a local cluster; `seam dev up` writes it.
    #[doc(hidden)]
    #[serde(default)]
    pub dev: Option<DevConfig>,
}

fn default_connect_timeout_ms() -> u64 {
    2_000
}

fn default_request_timeout_ms() -> u64 {
    15_000
}

impl ClientConfig {
    /// Creates settings with the default for everything else. See also [`Self::builder`].
    pub fn new(routers: Vec<Peer>, metad: Vec<Peer>, tls: impl Into<Certificates>) -> Self {
        ClientConfig {
            routers,
            zone: None,
            only_listed_routers: false,
            metad,
            tls: tls.into(),
            login: None,
            quic: QuicConfig::default(),
            connect_timeout_ms: default_connect_timeout_ms(),
            router_ping_ms: None,
            request_timeout_ms: default_request_timeout_ms(),
            dev: None,
        }
    }

    /// Reads a TOML file without validating the values. Relative paths, except `dev.netns`, start
    /// at the file's directory.
    ///
    /// # Errors
    /// Fails if the file cannot be read or parsed. The error names the file and the line.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, Error> {
        let path = path.as_ref();
        let mut config: ClientConfig = load_toml(path)?;
        let base = path.parent().unwrap_or(Path::new(""));
        let Certificates::Files(tls) = &mut config.tls else {
            unreachable!("a file holds only paths");
        };
        let mut files = vec![&mut tls.ca, &mut tls.cert, &mut tls.key];
        files.retain(|file| !file.as_os_str().is_empty());
        files.extend(tls.crl.iter_mut().chain(&mut tls.client_ca));
        if let Some(dev) = &mut config.dev {
            files.extend(dev.dir.iter_mut().chain(&mut dev.metad_rtt_file));
        }
        // `join` leaves an absolute path as it is.
        files.into_iter().for_each(|file| *file = base.join(&*file));
        config.login = config.login.map(|login| login.anchored(base));
        Ok(config)
    }

    /// Fails if no server is named, the client cannot prove who it is, a timeout is 0, the zone is
    /// empty, or this process is outside the cluster's network namespace.
    /// `tls` and `quic` are checked when they are used.
    pub(crate) fn validate(&self) -> Result<(), Error> {
        if self.metad.is_empty() && self.routers.is_empty() {
            return Err(Error::NoPeers("router and no metad member"));
        }
        self.validate_login()?;
        let is_elsewhere = self.dev.as_ref().is_some_and(DevConfig::is_elsewhere);
        let remedy = "the cluster has a network of its own: \
                      start this program with `seam dev exec -- PROGRAM`, as root";
        require(!is_elsewhere, remedy)?;
        let remedy = "zone must not be empty; name it as the routers do, or leave it out";
        require(self.zone.as_deref() != Some(""), remedy)?;
        let positive = |name, ms: u64| require(ms > 0, format!("{name} must be above 0"));
        positive("connect_timeout_ms", self.connect_timeout_ms)?;
        positive("router_ping_ms", self.router_ping_ms.unwrap_or(1))?;
        positive("request_timeout_ms", self.request_timeout_ms)
    }

    fn validate_login(&self) -> Result<(), Error> {
        let Some(login) = &self.login else {
            let remedy = "the client cannot prove who it is: give it a certificate with its key, \
                          or a login";
            return require(self.tls.has_certificate(), remedy);
        };
        if let secret::SecretSource::Invalid(why) = &*login.source {
            return Err(Error::Setting(why.clone()));
        }
        let remedy = "metad admits only certificates: remove [[metad]] from settings with a login";
        require(self.metad.is_empty(), remedy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relative_paths_start_at_the_settings_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("client.toml");
        let text = r#"
            routers = [{ name = "router-1", addr = "127.0.0.1:1" }]
            [[metad]]
            name = "metad-1"
            addr = "127.0.0.1:2"
            [tls]
            ca = "pki/ca.crt"
            cert = "pki/client.crt"
            key = "/abs/client.key"
            [quic]
            max_mtu = 6500
            [dev]
            dir = "."
            metad_rtt_file = "rtt"
        "#;
        std::fs::write(&path, text).unwrap();
        let config = ClientConfig::load(&path).unwrap();
        assert_eq!(config.routers[0].name, "router-1");
        assert_eq!(config.metad[0].addr, "127.0.0.1:2");
        let tls = config.tls.files().unwrap();
        assert_eq!(tls.ca, dir.path().join("pki/ca.crt"));
        assert_eq!(tls.key, Path::new("/abs/client.key"));
        assert_eq!(config.quic.max_mtu, 6500);
        assert_eq!(
            config.dev.unwrap().metad_rtt_file,
            Some(dir.path().join("rtt"))
        );
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_file_with_a_dev_section_loads_and_works_only_in_its_network() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("client.toml");
        let validate = |netns: &str| {
            let text = r#"
                metad = [{ name = "metad-1", addr = "127.0.0.1:2" }]
                tls = { ca = "ca.crt", cert = "client.crt", key = "client.key" }
                [dev]
                dir = "."
                metad_rtt_file = "rtt"
            "#;
            std::fs::write(&path, format!("{text}netns = {netns:?}")).unwrap();
            ClientConfig::load(&path).unwrap().validate()
        };
        validate("/proc/self/ns/net").unwrap();
        let error = validate("/run/netns/absent").unwrap_err().to_string();
        assert!(error.contains("seam dev exec"), "{error}");
    }

    #[test]
    fn a_login_replaces_the_certificate_and_names_one_way() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("client.toml");
        let load = |rest: &str| {
            let text = format!("routers = [{{ name = 'router', addr = 'a:1' }}]\n{rest}");
            std::fs::write(&path, text).unwrap();
            let config = ClientConfig::load(&path)?;
            config.validate().map(|()| config)
        };
        let config = load("tls.ca = 'ca'\nlogin.token_file = 'token'").unwrap();
        assert_eq!(
            config.login,
            Some(Login::token_file(dir.path().join("token")))
        );
        let written = toml::to_string(&config).unwrap();
        assert_eq!(toml::from_str::<ClientConfig>(&written).unwrap(), config);
        for (login, expected) in [
            ("", "or a login"),
            ("login.user = 'ann'", "either password or password_file"),
            ("login = { user = 'ann', token = 'secret' }", "exactly one"),
            ("login.issuer = 'https://id'", "client_id"),
            (
                "login = { issuer = 'http://id', client_id = 'a', client_secret = 'secret' }",
                "https",
            ),
            (
                "login.token = 'secret'\nmetad = [{ name = 'm', addr = 'a:1' }]",
                "remove [[metad]]",
            ),
        ] {
            let error = load(&format!("tls.ca = 'ca'\n{login}"))
                .unwrap_err()
                .to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert!(toml::to_string(&Login::password("ann", "secret")).is_err());
    }

    #[test]
    fn errors_name_the_file_and_the_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("client.toml");
        std::fs::write(&path, "routers = []\nrouter = 1\n").unwrap();
        let error = ClientConfig::load(&path).unwrap_err().to_string();
        assert!(error.contains("client.toml:2"), "{error}");
        let error = ClientConfig::load(dir.path().join("absent.toml"))
            .unwrap_err()
            .to_string();
        assert!(error.contains("absent.toml"), "{error}");
    }
}
