//! The section `[kafka]` of `router.toml`.

use seamlog_group::member::MIN_SESSION_MS;
use seamlog_service::settings::Mistakes;
use seamlog_transport::config::advertised;
use seamlog_transport::{TlsMaterial, TlsPaths};
use seamlog_wire::admin::MAX_SESSION_MS;
use seamlog_wire::topic::TopicConfig;
use serde::Deserialize;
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
    /// `"mtls"` admits clients by their certificates. `"sasl"` does so too, and lets a client
    /// without one log in with a password. `"none"` admits everybody as `User:ANONYMOUS`. Only a
    /// listener on loopback may omit it, which means `"none"`.
    pub auth: Option<KafkaAuth>,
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
    /// Returns the `host:port` that clients dial.
    pub fn advertised(&self) -> String {
        advertised(self.advertise.as_deref(), self.listen)
    }

    /// Returns whether the listener asks clients for their certificates.
    pub(super) fn is_mutual(&self) -> bool {
        matches!(self.auth, Some(KafkaAuth::Mtls | KafkaAuth::Sasl))
    }

    pub(super) fn takes_passwords(&self) -> bool {
        self.auth == Some(KafkaAuth::Sasl)
    }

    pub(super) fn uses_tls(&self) -> bool {
        self.is_mutual() || self.tls.is_some()
    }

    /// Returns the files of `[kafka.tls]`, if it is set. `router` is the section `[tls]`.
    pub(super) fn own_files(&self, router: &TlsPaths) -> Option<TlsPaths> {
        let KafkaTls { cert, key } = self.tls.clone()?;
        let mut paths = router.clone();
        (paths.cert, paths.key) = (cert, key);
        Some(paths)
    }

    /// Adds all that is wrong with this section. `router` is the section `[tls]`.
    pub fn check(&self, router: &TlsPaths, mistakes: &mut Mistakes) {
        mistakes.listen("kafka.listen", self.listen);
        mistakes.dialable("kafka.advertise", &self.advertised());
        mistakes.require(
            "kafka.auth",
            self.auth.is_some() || self.listen.ip().is_loopback(),
            "other machines can reach kafka.listen; write auth = \"sasl\" or \"mtls\", or \
             auth = \"none\" to let all of them in as User:ANONYMOUS",
        );
        if let Err(why) = default_topic(self).validate() {
            mistakes.add("kafka.replicas", why);
        }
        if !(MIN_SESSION_MS..=MAX_SESSION_MS).contains(&self.session_timeout_ms) {
            let why = format!("must be from {MIN_SESSION_MS} to {MAX_SESSION_MS}");
            mistakes.add("kafka.session_timeout_ms", why);
        }
        // The check of `[tls]` reports it if the cluster's CA is missing.
        if let Some(files) = self.own_files(router)
            && files.ca.exists()
            && let Err(why) = TlsMaterial::load_foreign(&files)
        {
            mistakes.add("kafka.tls", why);
        }
    }
}
