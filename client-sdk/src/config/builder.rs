//! Builds a client's settings in code.

use super::{Certificates, ClientConfig, Login, Peer};
use std::time::Duration;

/// Builds a [`ClientConfig`], whose fields explain the settings. Creating the client checks them.
/// To change settings from a file or the environment, start with `ClientConfigBuilder::from`.
///
/// ```
/// # seamlog::example::run(async |client, _| {
/// # let files = client.config().tls.files().unwrap();
/// # let [ca, cert, key] = [&files.ca, &files.cert, &files.key].map(std::fs::read_to_string);
/// # let (ca, cert, key, addr) = (ca?, cert?, key?, &client.config().routers[0].addr);
/// use seamlog::{Client, ClientConfig, TlsPem};
/// let config = ClientConfig::builder(TlsPem::new(ca, cert, key))
///     .router(addr)
///     .request_timeout(std::time::Duration::from_secs(20))
///     .build();
/// let client = Client::connect(config).await?;
/// assert_eq!(client.config().request_timeout_ms, 20_000);
/// # Ok(()) });
/// ```
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until it is built"]
pub struct ClientConfigBuilder(ClientConfig);

impl ClientConfig {
    /// Starts to build settings with these certificates, no servers, and the defaults.
    pub fn builder(tls: impl Into<Certificates>) -> ClientConfigBuilder {
        ClientConfigBuilder(ClientConfig::new(Vec::new(), Vec::new(), tls))
    }
}

impl From<ClientConfig> for ClientConfigBuilder {
    fn from(config: ClientConfig) -> Self {
        ClientConfigBuilder(config)
    }
}

impl ClientConfigBuilder {
    /// Adds the `host:port` of a router, of several routers, or of their load balancer.
    pub fn router(self, addr: impl Into<String>) -> Self {
        self.named_router(Peer::ANY_ROUTER, addr)
    }

    /// Adds one router by the name in its certificate. A client that lists routers only in this way
    /// may also move to the others of the cluster.
    pub fn named_router(mut self, name: impl Into<String>, addr: impl Into<String>) -> Self {
        self.0.routers.push(Peer::new(name, addr));
        self
    }

    /// Adds a member of metad. Only an admin needs them.
    pub fn metad(mut self, name: impl Into<String>, addr: impl Into<String>) -> Self {
        self.0.metad.push(Peer::new(name, addr));
        self
    }

    /// Sets [`ClientConfig::login`].
    pub fn login(mut self, login: Login) -> Self {
        self.0.login = Some(login);
        self
    }

    /// Sets [`ClientConfig::zone`].
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.0.zone = Some(zone.into());
        self
    }

    /// Sets [`ClientConfig::only_listed_routers`].
    pub fn only_listed_routers(mut self, only: bool) -> Self {
        self.0.only_listed_routers = only;
        self
    }

    /// Sets [`ClientConfig::connect_timeout_ms`]. Default: 2 s.
    pub fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.0.connect_timeout_ms = millis(timeout);
        self
    }

    /// Sets [`ClientConfig::request_timeout_ms`]. Default: 15 s.
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.0.request_timeout_ms = millis(timeout);
        self
    }

    /// Sets [`ClientConfig::router_ping_ms`].
    pub fn router_ping(mut self, interval: Duration) -> Self {
        self.0.router_ping_ms = Some(millis(interval));
        self
    }

    /// Returns the settings, for [`Client::connect`](crate::Client::connect).
    #[must_use]
    pub fn build(self) -> ClientConfig {
        self.0
    }
}

/// Caps the time at 49 days, so that adding `Duration::MAX` to the clock does not overflow.
fn millis(time: Duration) -> u64 {
    u32::try_from(time.as_millis()).unwrap_or(u32::MAX).into()
}
