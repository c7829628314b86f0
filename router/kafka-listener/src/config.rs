//! The section `[kafka]` of `router.toml`.

use router_service::LoginMethod;
use seamlog_group::member::MIN_SESSION_MS;
use seamlog_service::settings::Mistakes;
use seamlog_transport::config::advertised;
use seamlog_transport::{TlsMaterial, TlsPaths};
use seamlog_wire::admin::MAX_SESSION_MS;
use seamlog_wire::routers::KafkaListener;
use seamlog_wire::topic::TopicConfig;
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;

/// The ranges of a topic for which the client names no number.
const DEFAULT_RANGES: u32 = 4;

/// The settings of the listener for Kafka clients.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct KafkaConfig {
    /// The TCP address on which the router accepts Kafka clients.
    pub listen: SocketAddr,
    /// The address at which Kafka clients reach this router and no other: `host:port`, or a bare
    /// host or IP, which gets the port of `kafka.listen`. If unset, they dial `kafka.listen`.
    pub advertise: Option<String>,
    /// `"none"` admits everybody as `User:ANONYMOUS`. `"mtls"` is short for the login
    /// `certificate`, and `"sasl"` for all logins that the router has. Only a listener on loopback
    /// may omit both this and `logins`, which means `"none"`.
    pub auth: Option<KafkaAuth>,
    /// In place of `auth`: which of `"certificate"`, `"password"` and `"token"` the listener takes.
    /// Each of them brings TLS. A token needs the section `[oidc]`.
    pub logins: Option<Vec<LoginMethod>>,
    /// Whether the router creates an unknown topic when a client asks for it and allows that.
    #[serde(default = "default_auto_create")]
    pub auto_create: bool,
    /// The number of replicas of a new topic if its client names none, and of a new group's log.
    #[serde(default = "default_replicas")]
    pub replicas: u8,
    /// A consumer with `group.protocol=consumer` loses its partitions after this long without a
    /// heartbeat. It sends at least nine in that time. A classic consumer chooses its own timeout.
    #[serde(default = "default_session_timeout_ms")]
    pub session_timeout_ms: u64,
    /// The listener's own certificate files. Without them, `"none"` does not encrypt, and the
    /// others use those of `[tls]`.
    pub tls: Option<KafkaTls>,
    /// Up to seven further listeners, by name. A client learns the addresses of the listeners
    /// that have its own one's name, so give all routers the same names.
    #[serde(default)]
    pub listeners: BTreeMap<String, KafkaListenerConfig>,
}

/// The settings of one listener. The others of `[kafka]` apply to all.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct KafkaListenerConfig {
    /// Like `kafka.listen`.
    pub listen: SocketAddr,
    /// Like `kafka.advertise`.
    pub advertise: Option<String>,
    /// Like `kafka.auth`.
    pub auth: Option<KafkaAuth>,
    /// Like `kafka.logins`.
    pub logins: Option<Vec<LoginMethod>>,
    /// Like `kafka.tls`.
    pub tls: Option<KafkaTls>,
}

/// How the listener learns who a client is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum KafkaAuth {
    None,
    Mtls,
    Sasl,
}

/// The certificate files of the listener. The router reloads them when they change.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct KafkaTls {
    /// The PEM file with the certificate that Kafka clients see, followed by any intermediates.
    /// Any CA may have signed it.
    pub cert: PathBuf,
    /// The PEM file with that certificate's private key.
    pub key: PathBuf,
}

/// Returns the settings of a topic for which a Kafka client names none.
pub fn default_topic(kafka: &KafkaConfig) -> TopicConfig {
    TopicConfig {
        ranges: DEFAULT_RANGES,
        replicas: kafka.replicas,
        ack_quorum: kafka.replicas / 2 + 1,
        ..TopicConfig::default()
    }
}

fn default_auto_create() -> bool {
    true
}

fn default_replicas() -> u8 {
    TopicConfig::default().replicas
}

fn default_session_timeout_ms() -> u64 {
    45_000
}

impl KafkaConfig {
    /// Returns all listeners with their names. The first is the section's own, which has none.
    pub fn all_listeners(&self) -> Vec<(Option<&str>, KafkaListenerConfig)> {
        let first = KafkaListenerConfig {
            listen: self.listen,
            advertise: self.advertise.clone(),
            auth: self.auth,
            logins: self.logins.clone(),
            tls: self.tls.clone(),
        };
        let further = self.listeners.iter();
        let further = further.map(|(name, it)| (Some(name.as_str()), it.clone()));
        [(None, first)].into_iter().chain(further).collect()
    }

    /// Adds all that is wrong with this section. `router` is the section `[tls]`.
    pub fn check(&self, router: &TlsPaths, has_oidc: bool, mistakes: &mut Mistakes) {
        let mut ports = BTreeSet::new();
        for (name, listener) in self.all_listeners() {
            let section = section_of(name);
            listener.check(&section, router, has_oidc, mistakes);
            let is_plain = |it: char| it.is_ascii_alphanumeric() || "_-".contains(it);
            let fits =
                name.is_none_or(|it| (1..=32).contains(&it.len()) && it.chars().all(is_plain));
            mistakes.require(&section, fits, "name it with 1 to 32 of `a-z A-Z 0-9 _ -`");
            let is_new = listener.listen.port() == 0 || ports.insert(listener.listen);
            let remedy = "another listener has this address; give each its own";
            mistakes.require(&format!("{section}.listen"), is_new, remedy);
        }
        let fits = self.listeners.len() <= KafkaListener::MAX;
        mistakes.require("kafka.listeners", fits, "they are too many; keep seven");
        if let Err(why) = default_topic(self).validate() {
            mistakes.add("kafka.replicas", why);
        }
        if !(MIN_SESSION_MS..=MAX_SESSION_MS).contains(&self.session_timeout_ms) {
            let why = format!("must be from {MIN_SESSION_MS} to {MAX_SESSION_MS}");
            mistakes.add("kafka.session_timeout_ms", why);
        }
    }
}

/// Returns the key of the table that has the settings of the listener `name`.
pub(super) fn section_of(name: Option<&str>) -> String {
    name.map_or("kafka".to_owned(), |it| format!("kafka.listeners.{it}"))
}

impl KafkaListenerConfig {
    /// Returns the `host:port` that clients dial.
    pub fn advertised(&self) -> String {
        advertised(self.advertise.as_deref(), self.listen)
    }

    /// Returns the logins that the listener takes. Without any, it admits everybody.
    pub(super) fn methods(&self, has_oidc: bool) -> Vec<LoginMethod> {
        use LoginMethod::{Certificate, Password, Token};
        self.logins.clone().unwrap_or(match self.auth {
            None | Some(KafkaAuth::None) => Vec::new(),
            Some(KafkaAuth::Mtls) => vec![Certificate],
            Some(KafkaAuth::Sasl) if has_oidc => vec![Certificate, Password, Token],
            Some(KafkaAuth::Sasl) => vec![Certificate, Password],
        })
    }

    /// Returns the files of its table `tls`, if that is set. `router` is the section `[tls]`.
    pub(super) fn own_files(&self, router: &TlsPaths) -> Option<TlsPaths> {
        let KafkaTls { cert, key } = self.tls.clone()?;
        let mut paths = router.clone();
        (paths.cert, paths.key) = (cert, key);
        Some(paths)
    }

    fn check(&self, section: &str, router: &TlsPaths, has_oidc: bool, mistakes: &mut Mistakes) {
        let key = |name: &str| format!("{section}.{name}");
        mistakes.listen(&key("listen"), self.listen);
        mistakes.dialable(&key("advertise"), &self.advertised());
        match &self.logins {
            Some(_) if self.auth.is_some() => {
                mistakes.add(&key("logins"), "it stands in place of `auth`; remove one");
            }
            Some(methods) => LoginMethod::check(methods, &key("logins"), has_oidc, mistakes),
            None if mistakes.is_sound(&key("logins")) => mistakes.require(
                &key("auth"),
                self.auth.is_some() || self.listen.ip().is_loopback(),
                format!(
                    "other machines can reach {section}.listen; write auth = \"sasl\" or \
                     \"mtls\", or auth = \"none\" to let all of them in as User:ANONYMOUS"
                ),
            ),
            None => {}
        }
        // The check of `[tls]` reports it if the cluster's CA is missing.
        if let Some(files) = self.own_files(router)
            && files.ca.exists()
            && let Err(why) = TlsMaterial::load_foreign(&files)
        {
            mistakes.add(&key("tls"), why);
        }
    }
}
