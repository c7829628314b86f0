//! A fake cluster in the test's process: routers over QUIC and one metad over gRPC, with real
//! certificates. The logs are in memory, and the test chooses the faults.

mod groups;
mod log;
mod metad;
mod plan;
mod router;
mod transactions;

pub use plan::{Failure, Fate, FaultPlan, FaultPoint, TailFate};

use crate::helpers::{in_time, peer};
use groups::Groups;
use log::RangeLog;
use seamlog::{Client, ClientConfig, Peer, ProducerBuilder};
use seamlog_grpc::admin_server::AdminServer;
use seamlog_transport::grpc::{GrpcConfig, GrpcServer};
use seamlog_transport::pki::DevCa;
use seamlog_transport::quic::{self, EndpointError, QuicConfig};
use seamlog_transport::{Role, TlsMaterial};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::sleep;

/// The one user topic that the cluster has.
pub const TOPIC: &str = "events";

pub struct Cluster {
    /// The CA that signed the certificates of the servers and of "client".
    pub ca: DevCa,
    /// Holds the certificates. Tests may add files.
    pub dir: tempfile::TempDir,
    /// The logs of [`TOPIC`], by range index.
    pub ranges: Vec<Arc<RangeLog>>,
    /// The faults and counters of metad and of all routers.
    pub plan: Arc<FaultPlan>,
    pub groups: Arc<Groups>,
    /// Each router's name and address, and its endpoint while it runs.
    routers: Vec<(Peer, Option<quinn::Endpoint>)>,
    pub metad: SocketAddr,
    /// Stops metad's gRPC server.
    metad_task: tokio::task::AbortHandle,
}

impl Cluster {
    /// Starts metad and `routers` routers, with `ranges` ranges in [`TOPIC`].
    pub async fn start(ranges: usize, routers: usize) -> Cluster {
        let dir = tempfile::tempdir().unwrap();
        let ca = DevCa::create(dir.path().join("pki")).unwrap();
        ca.issue("client", Role::Client).unwrap();
        ca.issue("metad-1", Role::Metad).unwrap();
        let tls = TlsMaterial::load(&ca.paths("metad-1")).unwrap();
        let any_port = "127.0.0.1:0".parse().unwrap();
        let binding = GrpcServer::bind(any_port, &tls, GrpcConfig::default());
        let server = binding.await.unwrap();
        let groups = Arc::new(Groups::new(ranges as u32));
        let plan = Arc::default();
        let routes = tonic::service::Routes::new(AdminServer::new(metad::MetadDouble {
            ranges: ranges as u32,
            groups: Arc::clone(&groups),
            plan: Arc::clone(&plan),
        }));
        let mut cluster = Cluster {
            ca,
            dir,
            ranges: (0..ranges).map(|_| Arc::default()).collect(),
            plan,
            groups,
            routers: Vec::new(),
            metad: server.local_addr().unwrap(),
            metad_task: tokio::spawn(server.serve(routes, std::future::pending())).abort_handle(),
        };
        for index in 0..routers {
            let name = format!("router-{}", index + 1);
            cluster.ca.issue(&name, Role::Router).unwrap();
            cluster.routers.push((peer(&name, any_port), None));
            cluster.revive(index).await;
        }
        cluster
    }

    /// Starts the stopped router with this index at its old address. Waits until that address is
    /// free.
    pub async fn revive(&mut self, index: usize) {
        let (Peer { name, addr }, running) = &mut self.routers[index];
        let tls = TlsMaterial::load(&self.ca.paths(name))
            .unwrap()
            .with_greetings();
        let endpoint = loop {
            match quic::endpoint(addr.parse().unwrap(), &tls, &QuicConfig::default()) {
                Err(EndpointError::Bind { .. }) => sleep(Duration::from_millis(20)).await,
                result => break result.unwrap(),
            }
        };
        *addr = endpoint.local_addr().unwrap().to_string();
        *running = Some(endpoint.clone());
        let router = router::RouterDouble {
            ranges: self.ranges.clone(),
            plan: Arc::clone(&self.plan),
            groups: Arc::clone(&self.groups),
        };
        tokio::spawn(router.run(endpoint));
    }

    /// Stops the router with this index and closes its connections. Panics if it is already
    /// stopped.
    pub fn kill(&mut self, index: usize) {
        let endpoint = self.routers[index].1.take().unwrap();
        endpoint.close(quic::code::SHUTDOWN, b"killed");
    }

    /// Stops metad for good. The routers keep working.
    pub fn kill_metad(&self) {
        self.metad_task.abort();
    }

    /// Returns client settings that list all servers, even stopped ones. The connect timeout of 10
    /// s allows for a busy machine.
    pub fn config(&self) -> ClientConfig {
        let routers = self.routers.iter().map(|(peer, _)| peer.clone()).collect();
        let metad = vec![peer("metad-1", self.metad)];
        let mut config = ClientConfig::new(routers, metad, self.ca.paths("client"));
        config.connect_timeout_ms = 10_000;
        config
    }

    /// Like [`Self::config`] with a connect timeout of 1 s, for tests that kill routers.
    pub fn hasty_config(&self) -> ClientConfig {
        let mut config = self.config();
        config.connect_timeout_ms = 1_000;
        config
    }

    /// Creates a new client from [`Self::config`].
    pub fn client(&self) -> Client {
        Client::new(self.config()).unwrap()
    }

    pub fn client_with_timeout(&self, request_timeout_ms: u64) -> Client {
        let mut config = self.config();
        config.request_timeout_ms = request_timeout_ms;
        Client::new(config).unwrap()
    }

    /// Configures a producer for [`TOPIC`] that has its own client and does not linger.
    pub fn producer(&self) -> ProducerBuilder {
        self.client().producer(TOPIC).linger(Duration::ZERO)
    }

    /// Waits until the routers have received at least `total` appends for [`TOPIC`] since the
    /// start, including refused and resent ones. Panics after 30 s.
    pub async fn wait_for_appends(&self, total: u64) {
        let all = async {
            while self.plan.appends.load(Ordering::Relaxed) < total {
                sleep(Duration::from_millis(1)).await;
            }
        };
        in_time(all).await;
    }

    /// Replaces the planned failures. From now on the servers fail each time they reach a listed
    /// point.
    pub fn inject(&self, failures: &[(FaultPoint, Failure)]) {
        *self.plan.failures.lock() = failures.to_vec();
    }

    /// Sets the function that chooses the fate of each append to [`TOPIC`]. It gets the number of
    /// earlier appends at all routers since the start.
    pub fn on_append(&self, fate: impl FnMut(u64) -> Fate + Send + 'static) {
        *self.plan.append.lock() = Box::new(fate);
    }

    /// Sets the function that chooses the fate of each batch of [`TOPIC`] that is due for a
    /// consumer. It gets the number of earlier such batches at all routers since the start.
    pub fn on_tail(&self, fate: impl FnMut(u64) -> TailFate + Send + 'static) {
        *self.plan.tail.lock() = Box::new(fate);
    }
}
