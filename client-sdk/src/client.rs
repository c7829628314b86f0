//! The client: holds settings and certificates, and creates producers, consumers and admin handles.

use crate::admin::{Admin, Operator};
use crate::config::ClientConfig;
use crate::connection::RouterConnector;
use crate::consumer::ConsumerBuilder;
use crate::error::{Error, require};
use crate::group::Groups;
use crate::linger::LingerTimer;
use crate::metrics::{ClientMetrics, Counters};
use crate::producer::ProducerBuilder;
use crate::query::RangeQuery;
use crate::runtime_watch::RuntimeWatch;
use crate::transaction::TransactionalBuilder;
use seamlog_transport::clock::Clock;
use seamlog_transport::cluster::KnownCluster;
use seamlog_transport::grpc::GrpcConfig;
use seamlog_transport::meta_client::{MetaClient, MetaClientConfig, MetaMember};
use seamlog_transport::{CertWatch, TlsMaterial};
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::msg::{FromRouter, ToRouter};
use seamlog_wire::{ErrorCode, Offset, WireError};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;

/// The state that all clones of a [`Client`] share.
pub(crate) struct ClientShared {
    pub config: ClientConfig,
    pub tls: TlsMaterial,
    /// The runtime on which a task reloads the certificate files.
    reloads_on: parking_lot::Mutex<Option<RuntimeWatch>>,
    pub cluster: KnownCluster,
    /// The gRPC client for metad. `None` if the settings name no member.
    meta: Option<MetaClient>,
    /// The connection for producers and queries. `None` if the settings name no router.
    connector: Option<Arc<RouterConnector>>,
    /// Wakes the tasks of all the client's producers when a batch has waited long enough.
    pub linger_timer: LingerTimer,
    /// The monotonic clock of all the client's state machines.
    pub clock: Clock,
    pub counters: Arc<Counters>,
    /// The clients that this one's group members use on their own thread, by `router_ping_ms`.
    pub for_members: parking_lot::Mutex<std::collections::BTreeMap<u64, Client>>,
}

/// A handle to a cluster. Cheap to clone. It reconnects after failures. It stays with the cluster
/// that it reaches first, and refuses the services of any other.
///
/// A client may outlive the tokio runtime that has created it, and goes on in its caller's. Its
/// producers and consumers end with their runtime, and their errors say so.
///
/// ```
/// # seamlog::example::run(async |_, topic| {
/// # let path = std::env::var("SEAM_EXAMPLES")?;
/// use seamlog::{Client, ClientConfig, Offset, Offsets, Record};
/// let client = Client::connect(ClientConfig::load(path)?).await?;
/// client.admin().create_topic_if_missing(topic, seamlog::TopicOptions::default()).await?;
/// let producer = client.producer(topic).build().await?;
/// producer.submit(Record::new("d")).await?;
///
/// let Offsets { earliest, latest, .. } = client.offsets(topic, 0).await?;
/// assert_eq!((earliest.until(latest), earliest.plus(4)), (4, Offset(4)));
/// let mut consumer = client.consumer(topic).build().await?;
/// assert_eq!(consumer.next().await.unwrap()?.offset, earliest);
/// assert!(client.principal().await?.starts_with("User:"));
/// assert_eq!(client.metrics().records_acked, 1);
/// println!("{:?}", client.groups().list().await?);
/// # Ok(()) });
/// ```
#[derive(Clone)]
pub struct Client {
    pub(crate) inner: Arc<ClientShared>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Client").field(self.config()).finish()
    }
}

/// The ends of a range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Offsets {
    /// The log start: the first offset that the range still has.
    pub earliest: Offset,
    /// The offset after the last committed record.
    pub latest: Offset,
    /// The last stable offset: where the oldest open transaction begins, or else `latest`.
    pub stable: Offset,
}

impl Client {
    /// Creates a client as [`Client::new`] does, and connects it to a router. If the settings name
    /// only metad's members, it asks one of those.
    ///
    /// # Errors
    /// Those of [`Client::new`] and [`Client::connect_router`].
    pub async fn connect(config: ClientConfig) -> Result<Client, Error> {
        let client = Client::new(config)?;
        if let Some(routers) = &client.inner.connector {
            let connected = routers.connect(client.request_timeout()).await;
            connected
                .map_err(|error| with_remedy(error, client.config()))
                .map_err(Error::during("connect to a router"))?;
        } else {
            client.operator().cluster_time().await?;
        }
        Ok(client)
    }

    /// Creates a client that connects on first use, for a program that must start while the cluster
    /// is down. The client reloads its certificate files within seconds when they change.
    ///
    /// # Errors
    /// Fails if a setting is invalid, the certificates do not load, or no tokio runtime is running.
    pub fn new(config: ClientConfig) -> Result<Client, Error> {
        Client::new_in(KnownCluster::default(), config)
    }

    /// Like [`Client::new`], for a client that shares its `cluster` with another one.
    pub(crate) fn new_in(cluster: KnownCluster, config: ClientConfig) -> Result<Client, Error> {
        config.validate()?;
        let remedy = "create the client inside a tokio runtime";
        require(Handle::try_current().is_ok(), remedy)?;
        let tls = config.tls.load()?;
        let members = Vec::from_iter(config.metad.iter().map(|peer| MetaMember {
            name: peer.name.clone(),
            addr: peer.addr.clone(),
        }));
        let meta_config = MetaClientConfig {
            call_timeout_ms: config.request_timeout_ms,
            ..MetaClientConfig::default()
        };
        let grpc = GrpcConfig::default();
        let meta = (!members.is_empty())
            .then(|| MetaClient::new_in(cluster.clone(), &members, &tls, &grpc, meta_config))
            .transpose()
            .map_err(|error| Error::Setting(format!("[[metad]]: {error}")))?;
        let counters = Arc::<Counters>::default();
        let connector = (!config.routers.is_empty())
            .then(|| RouterConnector::new(cluster.clone(), &config, &tls, counters.clone()));
        let inner = Arc::new(ClientShared {
            connector: connector.transpose()?,
            config,
            tls,
            reloads_on: Default::default(),
            cluster,
            meta,
            linger_timer: LingerTimer::default(),
            clock: Clock::new(),
            counters,
            for_members: Default::default(),
        });
        let client = Client { inner };
        client.keep_reloading();
        Ok(client)
    }

    /// Starts the task that reloads the certificate files, unless it runs. It ends with its
    /// runtime, or when nothing uses the certificates any more.
    fn keep_reloading(&self) {
        let mut runtime = self.inner.reloads_on.lock();
        if let Some(files) = self.config().tls.files()
            && runtime.as_ref().is_none_or(RuntimeWatch::has_shut_down)
        {
            CertWatch::start(&self.inner.tls, files);
            *runtime = Some(RuntimeWatch::start());
        }
    }

    /// Returns the settings with which the client was created.
    pub fn config(&self) -> &ClientConfig {
        &self.inner.config
    }

    /// Returns the id of this client's cluster, as logs and errors write it. It is `None` until a
    /// service has named it.
    pub fn cluster_id(&self) -> Option<String> {
        self.inner.cluster.id().map(|id| id.to_string())
    }

    /// Returns the handle that manages topics, ACLs, users and quotas.
    pub fn admin(&self) -> Admin {
        let operator = self.operator();
        Admin { operator }
    }

    /// Returns the handle of Seamlog's own tools, which any release may change.
    #[doc(hidden)]
    pub fn operator(&self) -> Operator {
        Operator::new(self.clone())
    }

    /// Returns the handle that lists, describes, resets and deletes consumer groups.
    pub fn groups(&self) -> Groups {
        let client = self.clone();
        Groups { client }
    }

    /// Starts to configure a producer for `topic`.
    pub fn producer(&self, topic: impl Into<String>) -> ProducerBuilder {
        ProducerBuilder::new(self.clone(), topic.into())
    }

    /// Starts to configure a producer that writes in transactions, under the transactional id `id`.
    pub fn transactional(&self, id: impl Into<String>) -> TransactionalBuilder {
        TransactionalBuilder::new(self.clone(), id.into())
    }

    /// Starts to configure a consumer of `topic`.
    pub fn consumer(&self, topic: impl Into<String>) -> ConsumerBuilder {
        ConsumerBuilder::new(self.clone(), topic.into())
    }

    /// Opens the router connection that producers and queries use, unless it is open. Tries each
    /// router once, within `request_timeout_ms` in total. A readiness probe can call it.
    ///
    /// # Errors
    /// `NotAuthorized` if the client and the routers do not accept each other's certificates, and
    /// otherwise `Unavailable` or `DeadlineExceeded`. The error names the routers.
    pub async fn connect_router(&self) -> Result<(), Error> {
        let connected = async { self.connector()?.connect(self.request_timeout()).await };
        connected
            .await
            .map_err(Error::during("connect to a router"))
    }

    /// Asks a router for the name that this client has in ACLs, such as `User:CN=billing`.
    ///
    /// # Errors
    /// Those of [`Client::connect_router`], after `request_timeout_ms` if they may pass.
    pub async fn principal(&self) -> Result<String, Error> {
        let parse = |answer: &FromRouter| match answer {
            FromRouter::LoggedIn { principal, .. } => Some(principal.clone()),
            _ => None,
        };
        let asking = async {
            let routers = self.connector()?;
            if routers
                .known_level()
                .await
                .is_ok_and(|it| it < LEVEL_OF_0_4)
            {
                return Ok(self.inner.tls.principal().user.to_string());
            }
            let query = RangeQuery::of(ToRouter::WhoAmI, self.request_timeout());
            query.ask(routers, parse).await
        };
        let found = asking.await;
        found.map_err(Error::during("ask for the client's principal"))
    }

    /// Returns the principal that owns the client's producer ids. It asks only if it cannot know.
    pub(crate) async fn producer_principal(&self) -> Result<String, Error> {
        let own = self.inner.tls.principal();
        let logs_in = self.config().login.is_some();
        if logs_in || own.certificate.is_some() {
            // Routers also take the ids of a certificate's common name, so a producer can start.
            match self.principal().await {
                Err(error) if error.is_retryable() && !logs_in => {}
                found => return found,
            }
        }
        Ok(own.user.to_string())
    }

    /// Asks a router for the ends of the range with index `range`.
    ///
    /// # Errors
    /// `UnknownTopic` or `UnknownRange` after retrying for 2 s, or `Unavailable` or
    /// `DeadlineExceeded` after `request_timeout_ms`.
    pub async fn offsets(&self, topic: &str, range: u32) -> Result<Offsets, Error> {
        let query = RangeQuery::new(topic, None, range, self.request_timeout());
        let found = async { Ok(query.run(self.connector()?).await?.1) }.await;
        found.map_err(Error::during(format!("find {topic:?}, range {range}")))
    }

    /// Returns what the producers and consumers of this client and its clones have done so far.
    pub fn metrics(&self) -> ClientMetrics {
        self.inner.counters.read()
    }

    /// Returns the client of metad, unless the settings name no member.
    pub(crate) fn meta(&self) -> Option<&MetaClient> {
        self.keep_reloading();
        self.inner.meta.as_ref()
    }

    /// Returns the connector for producers and queries. Fails if the settings name no router.
    pub(crate) fn connector(&self) -> Result<&Arc<RouterConnector>, WireError> {
        self.keep_reloading();
        let detail = "the settings name no router; add one";
        let missing = || WireError::refused(ErrorCode::InvalidArgument, detail);
        self.inner.connector.as_ref().ok_or_else(missing)
    }

    pub(crate) fn request_timeout(&self) -> Duration {
        Duration::from_millis(self.inner.config.request_timeout_ms)
    }
}

/// Adds what to check after a first connection has failed.
fn with_remedy(mut error: WireError, config: &ClientConfig) -> WireError {
    let is_refused = error.code == ErrorCode::NotAuthorized;
    // A refused login has its remedy, and a missing token is no router's fault.
    error.detail +=
        if config.login.is_some() && (is_refused || !error.detail.starts_with("no router")) {
            ""
        } else if is_refused {
            "; check that the CA is this cluster's, and that it has signed the client's certificate"
        } else {
            "; check that the cluster runs, that these are its routers, and that UDP reaches them"
        };
    error
}
