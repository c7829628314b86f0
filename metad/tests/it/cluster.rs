//! A cluster of three members in this process, with mutual TLS over loopback and temporary data
//! directories. Tests address members by their index `at`, from 0 to 2.

use metad::Metad;
use metad::config::{AccessConfig, LimitsConfig, MemberConfig, MetadConfig, TimingConfig};
use seamlog_transport::grpc::{GrpcConfig, channel};
use seamlog_transport::meta_client::{MetaClient, MetaClientConfig, MetaError, MetaMember};
use seamlog_transport::pki::DevCa;
use seamlog_transport::{Role, TlsMaterial};
use seamlog_wire::admin::{NodeInfo, request};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tonic::transport::Channel;

/// The limit for every wait. It is so long that reaching it means a bug, not a slow machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Number of loopback addresses that this process has handed out.
static ADDRESSES: AtomicU8 = AtomicU8::new(0);

pub struct Cluster {
    /// Holds the certificates and the members' data directories.
    dir: TempDir,
    ca: DevCa,
    /// The address on which each member listens.
    addrs: Vec<SocketAddr>,
    /// For a pair of members `(from, to)`: the relay through which `from` must dial `to`. Other
    /// pairs connect directly. Applies to members that start from now on.
    pub detours: BTreeMap<(usize, usize), SocketAddr>,
    /// The admins and first ACLs of members that start from now on.
    pub access: AccessConfig,
    /// The limits for members that start from now on.
    pub limits: LimitsConfig,
    /// The `node_suspect_ms` of members that start from now on. Initially 20 seconds.
    pub suspect_ms: u64,
    /// The `ready_timeout_ms` of members that start from now on.
    pub ready_timeout_ms: u64,
    /// The repair settings of members that start from now on.
    pub repair: metad_core::RepairSettings,
    /// The encoded inventory in each heartbeat of fake nodes that start from now on.
    pub inventory: bytes::Bytes,
    /// What the members and clients that start from now on claim to run.
    pub release: seamlog_grpc::Release,
    /// `None` for a member that is not running.
    pub members: Vec<Option<Metad>>,
}

impl Cluster {
    /// Creates the certificates and addresses, and starts no member.
    pub fn new() -> Cluster {
        // metad raises this limit at its start, which members inside a test do not run.
        seamlog_service::descriptors::raise_limit();
        crate::turns::wait_for_turn();
        let dir = tempfile::tempdir().unwrap();
        let ca = DevCa::create(dir.path().join("pki")).unwrap();
        let addrs = (1..=3).map(|id| {
            ca.issue(&format!("metad-{id}"), Role::Metad).unwrap();
            // With its own loopback address, a stopped member cannot lose its port to another test.
            let pid = std::process::id().to_le_bytes();
            let nth = ADDRESSES.fetch_add(1, Ordering::Relaxed) + 1;
            let ip = Ipv4Addr::new(127, pid[1] | 128, pid[0], nth);
            std::net::TcpListener::bind((ip, 0))
                .unwrap()
                .local_addr()
                .unwrap()
        });
        let addrs: Vec<SocketAddr> = addrs.collect();
        let limits = LimitsConfig {
            watch_idle_ms: 100,
            ..LimitsConfig::default()
        };
        let members = vec![None, None, None];
        Cluster {
            dir,
            ca,
            addrs,
            detours: BTreeMap::new(),
            access: AccessConfig {
                admins: ["client", "admin", "intern"].map(String::from).to_vec(),
                first_rules: vec![
                    "allow User:CN=billing describe cluster".into(),
                    "allow User:CN=billing delete topic:bills".into(),
                ],
            },
            limits,
            suspect_ms: 20_000,
            ready_timeout_ms: TimingConfig::default().ready_timeout_ms,
            repair: Default::default(),
            release: seamlog_grpc::Release::this(),
            inventory: Default::default(),
            members,
        }
    }

    /// Creates a cluster and starts all members. Does not wait for a leader.
    pub async fn started() -> Cluster {
        let mut cluster = Cluster::new();
        cluster.start_all().await;
        cluster
    }

    /// Returns the address on which the member listens, ignoring `detours`.
    pub fn addr(&self, at: usize) -> SocketAddr {
        self.addrs[at]
    }

    /// Returns the settings of a member. Raft's timeouts are short, or the defaults if there are
    /// any `detours`.
    pub fn settings(&self, at: usize) -> MetadConfig {
        let name = format!("metad-{}", at + 1);
        let members = (0..3).map(|other| MemberConfig {
            id: other as u64 + 1,
            name: format!("metad-{}", other + 1),
            addr: self
                .detours
                .get(&(at, other))
                .unwrap_or(&self.addrs[other])
                .to_string(),
        });
        let slow = !self.detours.is_empty();
        let clocks = TimingConfig {
            node_suspect_ms: self.suspect_ms,
            ready_timeout_ms: self.ready_timeout_ms,
            // A busy machine delays heartbeats. The leader must not order a recovery for that,
            // because a fake node never carries one out.
            node_late_heartbeats: 0,
            ..TimingConfig::default()
        };
        MetadConfig {
            id: at as u64 + 1,
            listen: self.addrs[at],
            data_dir: self.dir.path().join(&name),
            metrics_listen: None,
            tls: self.ca.paths(&name),
            members: members.collect(),
            etcd: None,
            bucket: Default::default(),
            access: self.access.clone(),
            balance: true,
            repair: self.repair,
            timing: if slow {
                clocks
            } else {
                TimingConfig {
                    heartbeat_ms: 100,
                    election_min_ms: 400,
                    election_max_ms: 800,
                    ..clocks
                }
            },
            limits: self.limits.clone(),
            grpc: GrpcConfig {
                drain_ms: 100,
                ..GrpcConfig::default()
            },
            name,
        }
    }

    /// Starts a member that is not running, with its earlier data. Retries for up to [`TIMEOUT`].
    pub async fn start(&mut self, at: usize) {
        let started = Instant::now();
        // A killed member releases its port and directory a moment later.
        loop {
            match Metad::start_as(self.settings(at), self.release.clone()).await {
                Ok(member) => {
                    self.members[at] = Some(member);
                    return;
                }
                Err(why) => assert!(started.elapsed() < TIMEOUT, "{why}"),
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Starts all members, none of which may be running. Does not wait for a leader.
    pub async fn start_all(&mut self) {
        for at in 0..3 {
            self.start(at).await;
        }
    }

    /// Stops the member, if it runs, without handing over the leadership. Its data stays.
    pub async fn kill(&mut self, at: usize) {
        if let Some(member) = self.members[at].take() {
            member.kill().await;
        }
    }

    /// Waits until a member leads, and returns its index.
    pub async fn leader(&self) -> usize {
        until("a leader", || {
            self.members
                .iter()
                .position(|member| member.as_ref().is_some_and(Metad::leads))
        })
        .await
    }

    /// Waits for a leader, kills it, runs `step`, and restarts the killed member. The others may
    /// elect a new leader meanwhile. Returns the result of `step`.
    pub async fn without_leader<T>(&mut self, step: impl Future<Output = T>) -> T {
        let old = self.leader().await;
        self.kill(old).await;
        let result = step.await;
        self.start(old).await;
        result
    }

    /// Returns the metric `seam_metad_{name}` of a member, or 0 if the member is not running.
    /// `name` includes any labels. Panics if there is no such metric.
    pub fn metric(&self, at: usize, name: &str) -> u64 {
        let Some(member) = &self.members[at] else {
            return 0;
        };
        let text = member.registry().render();
        let prefix = format!("seam_metad_{name} ");
        let value = text.lines().find_map(|line| line.strip_prefix(&prefix));
        value.expect(name).parse().unwrap()
    }

    /// Connects to one member with a certificate for `name` and `role`, without retries or
    /// redirects.
    pub fn channel(&self, at: usize, name: &str, role: Role) -> Channel {
        let member = &self.member_list()[at];
        let tls = self.tls(name, role);
        channel(&member.addr, &member.name, &tls, &GrpcConfig::default()).unwrap()
    }

    /// Waits until all running members have the same state, and returns its version and hash.
    pub async fn fingerprint(&self) -> (u64, u64) {
        until("equal states", || {
            let mut prints = self.members.iter().flatten().map(Metad::fingerprint);
            let first = prints.next()?;
            prints.all(|print| print == first).then_some(first)
        })
        .await
    }

    /// Returns the certificate for `name`, issuing it on first use.
    pub fn tls(&self, name: &str, role: Role) -> TlsMaterial {
        drop(self.ca.issue(name, role));
        TlsMaterial::load(&self.ca.paths(name)).unwrap()
    }

    /// Returns the names and direct addresses of all three members, running or not.
    pub fn member_list(&self) -> Vec<MetaMember> {
        (0..3)
            .map(|at| MetaMember {
                name: format!("metad-{}", at + 1),
                addr: self.addrs[at].to_string(),
            })
            .collect()
    }

    /// Returns a client of all members, with a certificate for `name` and `role`.
    pub fn client(&self, name: &str, role: Role) -> MetaClient {
        let config = MetaClientConfig {
            call_timeout_ms: TIMEOUT.as_millis() as u64,
            stall_ms: 2000,
            release: self.release.clone(),

            ..MetaClientConfig::default()
        };
        let members = self.member_list();
        let tls = self.tls(name, role);
        MetaClient::new(&members, &tls, &GrpcConfig::default(), config).unwrap()
    }
}

/// Asks the leader for all nodes, in id order.
pub async fn list_nodes(admin: &MetaClient) -> Vec<NodeInfo> {
    admin.admin(request::ListNodes).await.unwrap()
}

/// Polls `look` until it returns a value. Panics with `what` after [`TIMEOUT`].
pub async fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(started.elapsed() < TIMEOUT, "timed out: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Finishes the upgrade. Retries while metad waits for a process to answer, as on a busy machine.
pub async fn finish_upgrade(client: &MetaClient) -> Result<u32, MetaError> {
    let finish = async {
        loop {
            match client.admin(request::FinishUpgrade).await {
                Err(error) if error.is_temporary() => {}
                outcome => return outcome,
            }
        }
    };
    tokio::time::timeout(TIMEOUT, finish)
        .await
        .expect("the members answer")
}
