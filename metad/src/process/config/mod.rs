//! The settings of one member, as read from `metad.toml`.

mod access;
mod check;
mod etcd;

pub use access::AccessConfig;
pub use etcd::EtcdConfig;

use metad_core::{BucketSettings, PlannerTiming, RepairSettings};
use metad_log::LogLimits;
use metad_log::raft::{RaftMember, RaftSettings, RaftStorageLimits, RaftTiming};
use seamlog_transport::TlsPaths;
use seamlog_transport::config::METAD_PORT;
use seamlog_transport::grpc::GrpcConfig;
use serde::Deserialize;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

/// The contents of `metad.toml`.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MetadConfig {
    /// This member's number. It must appear in `[[members]]`. The member with the lowest number
    /// bootstraps a new cluster.
    #[cfg_attr(feature = "schema", schemars(extend("derived" = "from the name")))]
    pub id: u64,
    /// This member's name. It must match its certificate and its entry in `[[members]]`.
    #[cfg_attr(feature = "schema", schemars(extend("derived" = "from the certificate")))]
    pub name: String,
    /// The `ip:port` on which this member serves gRPC to nodes, routers, clients and other members.
    #[serde(default = "default_listen")]
    pub listen: SocketAddr,
    /// The directory for this member's log and snapshots. With `[etcd]`, it only records the key
    /// prefix in use.
    pub data_dir: PathBuf,
    /// The `ip:port` on which this member serves `/metrics`, `/status` and `/healthz` over HTTP. If
    /// omitted, they are not served.
    pub metrics_listen: Option<SocketAddr>,
    /// The certificate files for mutual TLS.
    pub tls: TlsPaths,
    /// All members of the metadata service, including this one. They bootstrap a new cluster
    /// together. After that, `seam metad add` and `remove` change who is a member, and this list
    /// only says where to look for them first.
    pub members: Vec<MemberConfig>,
    /// If present, the metadata log is stored in this etcd cluster instead of the embedded Raft
    /// log.
    pub etcd: Option<EtcdConfig>,
    /// The admins, and the first ACLs.
    #[serde(default)]
    pub access: AccessConfig,
    /// Whether the leader moves heads from busy nodes to calm ones. Without it, a range follows
    /// the load only when it rolls for another reason. Give all members the same value.
    #[serde(default = "default_balance")]
    pub balance: bool,
    /// Timeouts and intervals.
    #[serde(default)]
    pub timing: TimingConfig,
    /// Waits and limits for repairing and moving copies.
    #[serde(default)]
    pub repair: RepairSettings,
    /// The backups of metad in the nodes' bucket. metad itself never talks to the bucket.
    #[serde(default)]
    pub bucket: BucketSettings,
    /// Bounds on the log and on watch streams.
    #[serde(default)]
    pub limits: LimitsConfig,
    /// Tuning of gRPC connections.
    #[serde(default)]
    pub grpc: GrpcConfig,
}

fn default_balance() -> bool {
    PlannerTiming::default().balance
}

fn default_listen() -> SocketAddr {
    (Ipv4Addr::UNSPECIFIED, METAD_PORT).into()
}

/// One entry of `[[members]]`.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MemberConfig {
    /// The member's number, unique in the cluster.
    #[cfg_attr(feature = "schema", schemars(extend("derived" = "from the name")))]
    pub id: u64,
    /// The name in the member's certificate.
    pub name: String,
    /// The `host:port` at which the local member reaches this member. A member's own entry must
    /// hold an address that all other processes can dial.
    pub addr: String,
}

/// The table `[timing]`.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct TimingConfig {
    /// Milliseconds between the Raft leader's heartbeats to the other members. It must exceed the
    /// longest round trip between members, or an idle leader loses its lease. At least 20, and
    /// below `election_min_ms`.
    pub heartbeat_ms: u64,
    /// Lower bound, in milliseconds, of the random time that a member waits before it starts an
    /// election, after the leader's lease has ended. It must be below `election_max_ms`. Members
    /// do not wait for the lease if the leader refuses the connections of most of them, or answers
    /// nothing for this time plus half of `heartbeat_ms`.
    pub election_min_ms: u64,
    /// Upper bound, in milliseconds, of the random time before an election. It is also the length
    /// of the leader's lease.
    pub election_max_ms: u64,
    /// Milliseconds between the heartbeats that the leader expects from each node. The leader tells
    /// the nodes, and a node with a longer `limits.heartbeat_ms` uses this value instead.
    pub node_heartbeat_ms: u64,
    /// Milliseconds without a heartbeat after which the leader declares a node dead and recovers
    /// its segments. While all nodes are silent, it declares none dead.
    pub node_suspect_ms: u64,
    /// The leader moves the primaries off a node that has missed more than this many heartbeats, or
    /// whose heartbeats are late again and again, while most other nodes are well. 0 turns this
    /// off.
    pub node_late_heartbeats: u64,
    /// The leader moves the primaries off a node whose disk has finished no write for this many
    /// milliseconds, or again and again for a fifth of them, while most other nodes are well. 0
    /// turns this off.
    pub node_disk_wait_ms: u64,
    /// Milliseconds that a node has to reconnect after its session breaks, before the leader
    /// declares it dead. A distant node gets eight round trips if that is longer. No node gets more
    /// than `node_suspect_ms`.
    pub session_grace_ms: u64,
    /// Milliseconds between two commits of how far the nodes' journals reach. If a disk is rolled
    /// back by less than this while the leader changes, metad may not notice.
    pub journal_commit_ms: u64,
    /// Milliseconds for a new segment to open on its replicas before the leader prepares another
    /// one. The time doubles with each waiting candidate, up to a factor of 8.
    pub ready_timeout_ms: u64,
    /// Milliseconds for a recovery agent to finish before the leader appoints another one. The time
    /// doubles with each appointment, up to a factor of 16.
    pub recovery_patience_ms: u64,
    /// Milliseconds between the leader's periodic checks of ranges, which also apply retention.
    /// Each covers the ranges that have changed, and 512 others in turn.
    pub tick_ms: u64,
    /// Milliseconds between two commits of the cluster's uptime while no segment rolls. Retention
    /// ages count in uptime, so each change of leader can delay a deletion by this much.
    pub uptime_commit_ms: u64,
    /// Milliseconds for the log to commit a change before the leader tells the caller that the
    /// outcome is unknown.
    pub propose_timeout_ms: u64,
}

impl Default for TimingConfig {
    fn default() -> Self {
        let log = RaftTiming::default();
        let nodes = PlannerTiming::default();
        TimingConfig {
            heartbeat_ms: log.heartbeat_ms,
            election_min_ms: log.election_min_ms,
            election_max_ms: log.election_max_ms,
            node_heartbeat_ms: nodes.node_heartbeat_ms,
            node_suspect_ms: nodes.node_suspect_ms,
            node_late_heartbeats: nodes.node_late_heartbeats,
            node_disk_wait_ms: nodes.node_disk_wait_ms,
            session_grace_ms: nodes.session_grace_ms,
            journal_commit_ms: nodes.journal_commit_ms,
            ready_timeout_ms: nodes.ready_timeout_ms,
            recovery_patience_ms: nodes.recovery_patience_ms,
            tick_ms: nodes.tick_ms,
            uptime_commit_ms: nodes.uptime_commit_ms,
            propose_timeout_ms: nodes.propose_timeout_ms,
        }
    }
}

/// The table `[limits]`.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct LimitsConfig {
    /// The memory that the member may use, in bytes; at least 64 MiB. Near the limit, the leader
    /// refuses new topics. Existing topics go on rolling, so their segments can still exceed it.
    /// The default is at most 80 % of the memory limit of the process's cgroup.
    pub memory_bytes: usize,
    /// The number of segments for which nodes and routers have memory; the default fits 2 GiB.
    /// Health warns at half of it, or 180 days before the cluster reaches it. metad lowers it to
    /// one segment for each 1.5 KiB of its own `memory_bytes`. It refuses no segment beyond it.
    pub segments: u64,
    /// The most rolls that the leader prepares at once for the primaries of one node; at least 1.
    /// Segments that wait for their turn go on taking appends.
    pub rolls_per_node: usize,
    /// The member takes a snapshot when the log has grown by this many bytes since the last one.
    pub snapshot_log_bytes: u64,
    /// The member takes a snapshot when the log has grown by this many entries since the last one.
    pub snapshot_log_entries: u64,
    /// Maximum bytes of log to keep from before the snapshot, so that a member that lags a little
    /// needs no snapshot. Entries after the snapshot count toward this size, but always stay.
    /// Ignored with `[etcd]`.
    pub keep_log_bytes: u64,
    /// Maximum number of log entries to keep from before the snapshot. Ignored with `[etcd]`.
    pub keep_log_entries: u64,
    /// Maximum number of recent updates kept for watchers. A watcher that is further behind gets
    /// the whole state.
    pub watch_updates: usize,
    /// An answer about topics lists about this many segments at most: the newest of each range.
    /// Above 100,000, the answer may not fit into a message.
    pub listed_segments: usize,
    /// Milliseconds without an update after which a watcher gets a keep-alive message. Keep it
    /// well below the 700 ms after which a watcher leaves a silent member.
    pub watch_idle_ms: u64,
}

impl Default for LimitsConfig {
    fn default() -> Self {
        let log = LogLimits::default();
        let storage = RaftStorageLimits::default();
        LimitsConfig {
            snapshot_log_bytes: log.snapshot_log_bytes,
            snapshot_log_entries: log.snapshot_log_entries,
            keep_log_bytes: storage.keep_log_bytes,
            keep_log_entries: storage.keep_log_entries,
            memory_bytes: 4 << 30,
            segments: PlannerTiming::default().max_segments,
            rolls_per_node: PlannerTiming::default().rolls_per_node,
            watch_updates: 16_384,
            listed_segments: 50_000,
            watch_idle_ms: 200,
        }
    }
}

/// What a segment costs the leader at its peak, with its share of Raft's snapshot and of a backup.
const SEGMENT_MEMORY_BYTES: usize = 1536;

impl MetadConfig {
    /// Returns the settings that the planner uses. The limit on concurrent recoveries keeps its
    /// default.
    pub fn planner_timing(&self) -> PlannerTiming {
        let timing = &self.timing;
        let own_segments = (self.limits.memory_bytes / SEGMENT_MEMORY_BYTES) as u64;
        PlannerTiming {
            node_heartbeat_ms: timing.node_heartbeat_ms,
            node_suspect_ms: timing.node_suspect_ms,
            node_late_heartbeats: timing.node_late_heartbeats,
            node_disk_wait_ms: timing.node_disk_wait_ms,
            session_grace_ms: timing.session_grace_ms,
            journal_commit_ms: timing.journal_commit_ms,
            ready_timeout_ms: timing.ready_timeout_ms,
            recovery_patience_ms: timing.recovery_patience_ms,
            tick_ms: timing.tick_ms,
            max_segments: self.limits.segments.min(own_segments),
            balance: self.balance,
            repair: self.repair,
            bucket: self.bucket,
            rolls_per_node: self.limits.rolls_per_node,
            uptime_commit_ms: timing.uptime_commit_ms,
            propose_timeout_ms: timing.propose_timeout_ms,
            ..PlannerTiming::default()
        }
    }

    /// Returns the settings of the embedded Raft log. They are not validated. The log keeps its
    /// default proposal timeout; `propose_timeout_ms` applies only to the planner.
    pub fn log_settings(&self) -> RaftSettings {
        let member = |member: &MemberConfig| RaftMember {
            id: member.id,
            name: member.name.clone(),
            addr: member.addr.clone(),
        };
        RaftSettings {
            id: self.id,
            data_dir: self.data_dir.clone(),
            members: self.members.iter().map(member).collect(),
            timing: RaftTiming {
                heartbeat_ms: self.timing.heartbeat_ms,
                election_min_ms: self.timing.election_min_ms,
                election_max_ms: self.timing.election_max_ms,
            },
            limits: LogLimits {
                snapshot_log_bytes: self.limits.snapshot_log_bytes,
                snapshot_log_entries: self.limits.snapshot_log_entries,
                ..LogLimits::default()
            },
            storage: RaftStorageLimits {
                keep_log_bytes: self.limits.keep_log_bytes,
                keep_log_entries: self.limits.keep_log_entries,
                ..RaftStorageLimits::default()
            },
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    const FILE: &str = r#"
        id = 1
        name = "metad-1"
        listen = "127.0.0.1:7101"
        data_dir = "data"
        metrics_listen = "127.0.0.1:7201"
        [tls]
        ca = "ca.crt"
        cert = "metad-1.crt"
        key = "metad-1.key"
        [[members]]
        id = 1
        name = "metad-1"
        addr = "127.0.0.1:7101"
        [timing]
        heartbeat_ms = 150
        election_min_ms = 700
        election_max_ms = 1400
    "#;

    #[test]
    fn the_documented_file_parses_and_is_valid() {
        let config: MetadConfig = toml::from_str(FILE).unwrap();
        assert_eq!(config.log_settings().validate(), Ok(()));
        assert_eq!(config.log_settings().timing.heartbeat_ms, 150);
        assert_eq!(config.planner_timing(), PlannerTiming::default());
    }

    /// Returns settings with a table `[etcd]` that has one endpoint and the lines `more`.
    pub fn with_etcd(more: &str) -> MetadConfig {
        let file = format!("{FILE}\n[etcd]\nendpoints = [\"http://10.0.0.1:2379\"]\n{more}");
        toml::from_str(&file).unwrap()
    }

    #[cfg(feature = "etcd")]
    #[tokio::test]
    async fn a_log_in_etcd_needs_only_its_endpoints() {
        let convert = async |all: MetadConfig| all.etcd.as_ref().unwrap().settings(&all).await;
        let settings = convert(with_etcd("")).await.unwrap();
        assert_eq!(settings.validate(), Ok(()));
        assert_eq!(settings.name, "metad-1");
    }

    #[test]
    fn the_error_names_a_misspelt_setting() {
        let misspelt = FILE.replace("heartbeat_ms", "hartbeat_ms");
        let why = toml::from_str::<MetadConfig>(&misspelt)
            .unwrap_err()
            .to_string();
        assert!(why.contains("hartbeat_ms"), "{why}");
    }
}
