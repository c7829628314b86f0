//! Runs the conformance suite and two regression tests against three Raft members in this process,
//! with real disks and real gRPC over mutual TLS.

use metad_log::MetaLog;
use metad_log::raft::{Dialer, RaftLog, RaftMember, RaftSettings, RaftStorageLimits, RaftTiming};
use metad_rig::relay::{Delay, relay};
use metad_rig::suite::{self, Backend, Cluster, Recorder, until};
use seamlog_transport::grpc::{GrpcConfig, GrpcServer, channel};
use seamlog_transport::pki::DevCa;
use seamlog_transport::{Role, TlsMaterial};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::task::JoinSet;
use tonic::service::Routes;

metad_rig::conformance_tests!(Embedded::new());

/// The last byte of the next member's loopback address.
static NEXT_HOST: AtomicU8 = AtomicU8::new(1);

/// The surroundings of three Raft members. Each array has one element per member.
pub struct Embedded {
    /// Holds the certificates and the data folders.
    dir: TempDir,
    tls: [TlsMaterial; 3],
    listen_addrs: [SocketAddr; 3],
    /// The address that the others dial: the member's own, or that of a relay to it.
    dial_addrs: [SocketAddr; 3],
    /// The task of the member's gRPC server. Empty before its first start, and aborted when it is
    /// killed.
    servers: [JoinSet<()>; 3],
    timing: RaftTiming,
}

impl Embedded {
    /// Prepares members with direct links and short timeouts.
    pub fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let ca = DevCa::create(dir.path().join("pki")).unwrap();
        let tls = [0, 1, 2].map(suite::name).map(|name| {
            ca.issue(&name, Role::Metad).unwrap();
            TlsMaterial::load(&ca.paths(&name)).unwrap()
        });
        // Each member has its own address, so no other test takes its port while it is down.
        let listen_addrs = std::array::from_fn(|_| {
            let pid = std::process::id().to_le_bytes();
            let host = NEXT_HOST.fetch_add(1, Ordering::Relaxed);
            let ip = Ipv4Addr::new(127, pid[1] | 128, pid[0], host);
            TcpListener::bind((ip, 0)).unwrap().local_addr().unwrap()
        });
        Embedded {
            dir,
            tls,
            listen_addrs,
            dial_addrs: listen_addrs,
            servers: Default::default(),
            timing: RaftTiming {
                heartbeat_ms: 100,
                election_min_ms: 400,
                election_max_ms: 800,
            },
        }
    }

    /// Gives a stopped member a new address, which only its own next start knows.
    pub fn relocate(&mut self, at: usize) {
        let free = TcpListener::bind((self.listen_addrs[at].ip(), 0)).unwrap();
        self.listen_addrs[at] = free.local_addr().unwrap();
        self.dial_addrs[at] = self.listen_addrs[at];
    }

    /// Prepares members with the default timeouts, and starts relays that add `delay` microseconds
    /// to their links in each direction.
    pub async fn with_long_links(delay: Delay) -> Self {
        let mut members = Embedded::new();
        members.timing = RaftTiming::default();
        for addr in &mut members.dial_addrs {
            *addr = relay(*addr, delay.clone()).await;
        }
        members
    }

    pub fn dialer(&self, at: usize) -> Dialer {
        let tls = self.tls[at].clone();
        Arc::new(move |member| channel(&member.addr, &member.name, &tls, &GrpcConfig::default()))
    }

    pub fn settings(&self, at: usize) -> RaftSettings {
        let members = (0..3).map(|at| RaftMember {
            id: at as u64 + 1,
            name: suite::name(at),
            addr: self.dial_addrs[at].to_string(),
        });
        RaftSettings {
            id: at as u64 + 1,
            data_dir: self.dir.path().join(suite::name(at)),
            members: members.collect(),
            timing: self.timing,
            limits: suite::limits(),
            storage: RaftStorageLimits {
                keep_log_entries: 4,
                journal_file_bytes: 2 << 20,
                ..Default::default()
            },
        }
    }
}

impl Backend for Embedded {
    type Log = RaftLog;
    type Error = Box<dyn std::error::Error>;

    async fn start(&mut self, at: usize, state: Recorder) -> Result<Arc<RaftLog>, Self::Error> {
        let tls = self.tls[at].clone();
        let server = GrpcServer::bind(self.listen_addrs[at], &tls, GrpcConfig::default()).await?;
        let dial = self.dialer(at);
        let log = RaftLog::start(self.settings(at), Box::new(state), dial).await?;
        let routes = Routes::new(log.service());
        let serving = server.serve(routes, std::future::pending());
        self.servers[at].spawn(async { serving.await.unwrap() });
        Ok(log)
    }

    fn disconnect(&mut self, at: usize) {
        self.servers[at].abort_all();
    }
}

/// Followers may hold entries that the leader lost in its crash. A leader that continued in its old
/// term reused their indexes, and the members' states diverged.
#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_leader_does_not_continue_in_its_old_term() {
    let mut cluster = Cluster::start(Embedded::new()).await;
    cluster.commit("first").await;
    let leader = cluster.leader().await;
    let old_term = cluster.log(leader).status().term;
    cluster.restart(leader).await;
    assert!(cluster.leader_log().await.status().term > old_term);
    cluster.commit("second").await;
}

/// The leader once dialed a dead member thousands of times a second, bypassing openraft's backoff.
#[tokio::test(flavor = "multi_thread")]
async fn a_dead_member_is_not_dialed_without_pause() {
    let mut cluster = Cluster::start(Embedded::new()).await;
    cluster.commit("first").await;
    let dead = (cluster.leader().await + 1) % 3;
    cluster.kill(dead).await;

    // Take over the dead member's port, and count and close each connection.
    let listener = loop {
        match tokio::net::TcpListener::bind(cluster.backend.listen_addrs[dead]).await {
            Ok(listener) => break listener,
            Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    };
    let dials = Arc::new(AtomicU64::new(0));
    let counter = dials.clone();
    tokio::spawn(async move {
        while listener.accept().await.is_ok() {
            counter.fetch_add(1, Ordering::Relaxed);
        }
    });

    // Propose without barriers, since each barrier sends a heartbeat of its own.
    let started = Instant::now();
    let mut log = cluster.leader_log().await;
    while started.elapsed() < Duration::from_secs(3) {
        if log.propose("more".into()).await.is_err() {
            log = cluster.leader_log().await;
        }
    }
    until("the first dial", || dials.load(Ordering::Relaxed) > 0).await;
    let per_second = dials.load(Ordering::Relaxed) / started.elapsed().as_secs();
    // Besides Raft's calls, two members greet on two connections each, four times per heartbeat.
    let greetings = 2 * 2 * 40;
    assert!(
        per_second < 100 + greetings,
        "{per_second} connections a second"
    );
}

/// The leases outlast the test, so only a takeover can elect the second leader.
#[tokio::test(flavor = "multi_thread")]
async fn followers_replace_a_killed_leader_before_its_lease_ends() {
    let mut members = Embedded::new();
    members.timing.election_min_ms = 600_000;
    members.timing.election_max_ms = 700_000;
    let mut cluster = Cluster::start(members).await;
    cluster.commit("first").await;
    cluster.agree("first").await;
    let leader = cluster.leader().await;
    // A follower must have reached the leader before it can lose it. Each new round trip shows
    // that a greeting was answered.
    for follower in [1, 2, 1, 2].map(|step| cluster.log((leader + step) % 3)) {
        let before = follower.round_trips_us();
        until("a greeting", || follower.round_trips_us() != before).await;
    }
    cluster.kill(leader).await;
    cluster.commit("second").await;
}
