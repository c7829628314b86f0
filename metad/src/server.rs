//! Starts, runs and stops one member.

use crate::api::admin::AdminService;
use crate::api::backups::BackupsService;
use crate::api::nodes::NodesService;
use crate::api::scrape;
use crate::engine::access::Access;
use crate::engine::hub::Hub;
use crate::engine::{Applier, Engine};
use crate::engine::{leadership, releases};
use crate::log::Log;
use crate::process::config::MetadConfig;
use crate::process::error::StartError;
use metad_log::raft::StartError as LogError;
use metad_log::{MetaLog, StateMachine};
use seamlog_grpc::Release;
use seamlog_grpc::admin_server::AdminServer;
use seamlog_grpc::backups_server::BackupsServer;
use seamlog_grpc::metadata_server::MetadataServer;
use seamlog_service::memory_limit::MemoryLimit;
use seamlog_service::metrics::{MetricsServer, Registry, serve_health};
use seamlog_service::ready::Readiness;
use seamlog_transport::grpc::{GrpcError, GrpcServer, MAX_MESSAGE_BYTES};
use seamlog_transport::{CertWatch, TlsMaterial};
use seamlog_wire::codec::OLDEST_LEVEL;
use seamlog_wire::members::MemberAddr;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tonic::service::Routes;

/// The interval at which the member checks whether its log has failed.
const HEALTH_EVERY: Duration = Duration::from_millis(250);

/// A running member.
pub struct Metad {
    engine: Arc<Engine>,
    log: Log,
    /// The address of the gRPC server.
    addr: SocketAddr,
    registry: Registry,
    /// Dropping this sender makes the gRPC server finish its calls and stop.
    stop_serving: oneshot::Sender<()>,
    /// The gRPC server's task.
    serving: JoinHandle<Result<(), GrpcError>>,
    /// The tasks that give the planner its ticks and its leadership changes.
    tasks: JoinSet<()>,
    /// Serves `/metrics` until it is dropped. `None` without `metrics_listen`.
    metrics: Option<MetricsServer>,
}

impl Metad {
    /// Opens the log and starts serving. Waits for a leader only if the embedded log is corrupt:
    /// the member then empties its folder and copies the log.
    ///
    /// # Errors
    /// Fails if the certificates, addresses or data directory cannot be used. The caller must have
    /// checked the settings.
    pub async fn start(config: MetadConfig) -> Result<Metad, StartError> {
        loop {
            let why = match Metad::start_as(config.clone(), Release::this()).await {
                Err(StartError::Log(LogError::Corrupt(why))) => why,
                started => return started,
            };
            let dial = crate::log::dialer(&config, &TlsMaterial::load(&config.tls)?);
            metad_log::raft::give_up_folder(&config.log_settings(), &dial, why).await?;
        }
    }

    /// Like [`Metad::start`], for tests: the member claims to run `release`.
    pub async fn start_as(config: MetadConfig, release: Release) -> Result<Metad, StartError> {
        let open_log = async |state, tls| Log::start(&config, state, &tls).await;
        Metad::start_with(&config, release, Access::default(), open_log).await
    }

    /// Like [`Metad::start`], for the simulator: the member uses the log that `join` returns for
    /// its state machine. Without an admin, it bootstraps a cluster that has no ACLs.
    pub async fn start_on(
        config: MetadConfig,

        join: impl FnOnce(Box<dyn StateMachine>) -> Arc<dyn MetaLog>,
    ) -> Result<Metad, StartError> {
        let open_log = async |state, _| Ok(Log::External(join(state)));
        let access = Access {
            may_stay_off: true,
            ..Access::default()
        };
        Metad::start_with(&config, Release::this(), access, open_log).await
    }

    async fn start_with(
        config: &MetadConfig,
        release: Release,
        mut access: Access,
        open_log: impl AsyncFnOnce(Box<dyn StateMachine>, TlsMaterial) -> Result<Log, StartError>,
    ) -> Result<Metad, StartError> {
        let tls = TlsMaterial::load(&config.tls)?;
        let server = GrpcServer::bind(config.listen, &tls, config.grpc.clone()).await?;
        let addr = server.local_addr().map_err(StartError::Metrics)?;
        let failures = server.failures();

        let limits = &config.limits;
        let hub = Hub::new(limits.watch_updates, limits.memory_bytes / 128);
        let registry = Registry::new("seam_metad");
        access.config = config.access.clone();
        let engine = Engine::new(config.planner_timing(), hub, &registry, release, access);
        let log = open_log(Box::new(Applier(engine.clone())), tls.clone()).await?;
        engine.attach(log.meta());
        let mut tasks = JoinSet::new();
        if config.etcd.is_some() {
            let dir = config.data_dir.clone();
            let cluster = engine.cluster.clone();
            let is_own = crate::log::cluster_file::check(&dir, cluster.id());
            if let Err(why) = is_own.and_then(|()| engine.check_level()) {
                engine.log().shutdown().await;
                return Err(why);
            }
            tasks.spawn(seamlog_work::task(crate::log::cluster_file::write(
                dir, cluster,
            )));
        }

        let reaction = "this member refuses new topics while it leads";
        let memory = MemoryLimit::start(limits.memory_bytes, reaction, &registry);
        let routes = routes(config, &engine, &log, memory, &tls);
        let calls = registry.pool("calls", limits.memory_bytes / 8);
        let routes = crate::api::intake::guard(routes, engine.clone(), calls);
        let connections = limits.memory_bytes / 8 / crate::api::intake::CONNECTION_BYTES;
        let server = server.with_clients_in(registry.pool("connections", connections));
        let (stop_serving, stopped) = oneshot::channel::<()>();
        let serving = tokio::spawn(server.serve(routes, async move { drop(stopped.await) }));
        tasks.spawn(seamlog_work::task(leadership::follow_leadership(
            engine.clone(),
        )));
        tasks.spawn(seamlog_work::task(run_timers(engine.clone())));
        let member = engine.clone();
        let dir = config.data_dir.clone();
        tasks.spawn(seamlog_work::task(async move {
            releases::keep_folder_marked(&member.releases, dir).await
        }));

        scrape::register(&registry, engine.clone(), log.clone());
        registry.show_handshakes(failures);
        registry.show_traces();
        registry.show_certificates(CertWatch::start(&tls, &config.tls));
        let metrics = match config.metrics_listen {
            Some(listen) => {
                let engine = engine.clone();
                let name = config.name.clone();
                let status = move || scrape::status_json(&engine, &name);
                let log = log.clone();
                let health = || Ok("ok".to_owned());
                let ready = move || log.readiness();
                let server = serve_health(listen, registry.clone(), health, ready, status).await;
                Some(server.map_err(StartError::Metrics)?)
            }
            None => None,
        };
        tracing::info!(name = config.name, %addr, "metad is serving");
        Ok(Metad {
            engine,
            log,
            addr,
            registry,
            stop_serving,
            serving,
            tasks,
            metrics,
        })
    }

    /// Returns the address on which the member serves gRPC.
    pub fn addr(&self) -> SocketAddr {
        self.addr
    }

    /// Returns the check behind `/readyz`.
    pub fn ready_check(&self) -> impl Fn() -> Readiness + use<> {
        let log = self.log.clone();
        move || log.readiness()
    }

    /// Returns the member's metrics.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Returns whether this member is the leader and has applied all commands of earlier leaders.
    pub fn leads(&self) -> bool {
        *self.engine.leads.borrow()
    }

    /// Returns a copy of the state, as far as this member has applied the log.
    pub fn state(&self) -> metad_core::Meta {
        self.engine.state()
    }

    /// Returns the version and the hash of the state. Members with the same version must have the
    /// same hash (invariant R11).
    pub fn fingerprint(&self) -> (u64, u64) {
        let guard = self.engine.lock();
        (guard.meta().version(), guard.meta().hash())
    }

    /// Runs until `stop` resolves, then calls [`Metad::stop`].
    ///
    /// # Errors
    /// Returns early if the log or the gRPC server fails. The process should then exit. A removed
    /// member serves only its HTTP pages, until it returns [`StartError::AddedAgain`].
    pub async fn run_until(mut self, stop: impl Future<Output = ()>) -> Result<(), StartError> {
        let mut stop = std::pin::pin!(stop);
        let failure = tokio::select! {
            () = &mut stop => {
                self.stop().await;
                return Ok(());
            }
            why = wait_for_failure(self.engine.clone(), self.log.clone()) => why,
            ended = &mut self.serving => match ended {
                Ok(Ok(())) => StartError::Failed("the gRPC server ended".to_owned()),
                Ok(Err(why)) => why.into(),
                Err(why) => StartError::Failed(why.to_string()),
            },
        };
        if let Log::Raft(log) = self.log.clone()
            && log.is_removed()
        {
            tracing::warn!("{failure}");
            let _pages = self.metrics.take();
            self.stop().await;
            return tokio::select! {
                () = stop => Ok(()),
                () = log.added_again() => Err(StartError::AddedAgain),
            };
        }
        if matches!(&self.log, Log::Raft(log) if log.has_gone_back()) {
            tracing::error!("{failure}");
            self.stop().await;
            return Err(StartError::WentBack);
        }
        self.engine.log().shutdown().await;
        Err(failure)
    }

    /// Tries to hand over the leadership, gives running calls `grpc.drain_ms` to finish, and closes
    /// the log.
    pub async fn stop(mut self) {
        self.engine.log().transfer().await;
        drop(self.stop_serving);
        if !self.serving.is_finished()
            && let Err(why) = (&mut self.serving).await
        {
            tracing::warn!(%why, "the gRPC server did not stop cleanly");
        }
        self.engine.log().shutdown().await;
        self.tasks.shutdown().await;
    }

    /// Stops without handing over the leadership, as if the process were killed. For tests.
    pub async fn kill(mut self) {
        self.serving.abort();
        self.engine.log().shutdown().await;
        self.tasks.shutdown().await;
    }
}

fn routes(
    config: &MetadConfig,
    engine: &Arc<Engine>,
    log: &Log,
    memory: MemoryLimit,
    tls: &TlsMaterial,
) -> Routes {
    let members = Vec::from_iter(config.log_settings().members.iter().map(MemberAddr::from));
    let nodes = NodesService {
        engine: engine.clone(),
        watch_idle: Duration::from_millis(config.limits.watch_idle_ms),
    };
    let admin = AdminService {
        check_ins: Default::default(),
        changes: seamlog_service::throttle::Throttles::new(crate::api::admin::quota::BURST_US),
        queries: seamlog_service::throttle::Throttles::new(
            crate::api::admin::quota::QUERY_BURST_US,
        ),
        memory,
        listed_segments: config.limits.listed_segments,
        engine: engine.clone(),
        name: config.name.clone(),
        members,
        dialer: crate::log::dialer(config, tls),
        log: log.clone(),
    };
    let nodes = MetadataServer::new(nodes)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let admin = AdminServer::new(admin)
        .max_decoding_message_size(seamlog_grpc::MAX_REQUEST_BYTES as usize)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let backups = BackupsService::new(engine.clone());
    log.routes()
        .add_service(BackupsServer::new(backups))
        .add_service(nodes)
        .add_service(admin)
}

/// Runs the timers of the planner and of the audit. Never returns.
async fn run_timers(engine: Arc<Engine>) {
    futures::future::join(engine.clone().run_timer(), engine.access.audit.run()).await;
}

/// Waits until the member cannot go on, and returns the reason.
async fn wait_for_failure(engine: Arc<Engine>, log: Log) -> StartError {
    loop {
        if let Some(why) = engine.log().status().failed {
            return StartError::Failed(why);
        }
        // A member that began with an empty folder learns the level only by catching up.
        let level = engine.releases.level.borrow().number;
        if level < OLDEST_LEVEL
            && log.readiness().is_ok()
            && let Err(why) = engine.check_level()
        {
            return why;
        }
        let lacks_admin = engine.access.lacks_admin.notified();
        if tokio::time::timeout(HEALTH_EVERY, lacks_admin)
            .await
            .is_ok()
        {
            return StartError::NoAdmin;
        }
    }
}
