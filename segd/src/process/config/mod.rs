//! The settings of a node, as read from `segd.toml`.

mod check;

use seamlog_transport::config::SEGD_PORT;
use seamlog_transport::grpc::GrpcConfig;
use seamlog_transport::meta_client::MetaMember;
use seamlog_transport::quic::QuicConfig;
use seamlog_transport::tls::TlsPaths;
use segd_bucket::BucketUrl;
use segd_core::node::NodeSettings;
use segd_core::pace::Ceilings;
use serde::Deserialize;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

/// Settings of one node.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SegdConfig {
    /// The node's number. It must be unique in the cluster.
    #[cfg_attr(feature = "schema", schemars(extend("derived" = "from the name")))]
    pub id: u32,
    /// The node's name. It must be `segd-<id>` and match the name in the node's certificate.
    #[cfg_attr(feature = "schema", schemars(extend("derived" = "from the certificate")))]
    pub name: String,
    /// The address (`ip:port`) on which the node accepts routers and other nodes: by QUIC on UDP,
    /// and for catch-up reads and repairs on TCP.
    #[serde(default = "default_listen")]
    pub listen: SocketAddr,
    /// The address that other processes dial: `host:port`, or a bare host or IP, which gets the
    /// port of `listen`. If unset, they dial `listen`, which must then not be 0.0.0.0.
    pub advertise: Option<String>,
    /// The node's failure domain, such as a rack. metad places a segment's replicas in different
    /// zones when there are enough of them.
    #[cfg_attr(feature = "schema", schemars(extend("derived" = "as `host`")))]
    pub zone: String,
    /// The machine on which the node runs. Within a zone, metad places a segment's replicas on
    /// different hosts when there are enough of them. Set it if containers share a machine.
    #[cfg_attr(feature = "schema", schemars(extend("derived" = "the host name")))]
    #[serde(default)]
    pub host: String,
    /// The directory for the journal and the segment files. It is created if missing.
    pub data_dir: PathBuf,
    /// The journal has its own volume, at `journal` in `data_dir`. The node then refuses to start
    /// if nothing is mounted there, or if it finds a used journal and none of its other data.
    #[serde(default)]
    pub journal_volume: bool,
    /// The TCP address (`ip:port`) that serves `/metrics`, `/status` and `/healthz` over HTTP.
    pub metrics_listen: SocketAddr,
    /// The files with the cluster's CA certificate and this node's certificate and key.
    pub tls: TlsPaths,
    /// All members of the metadata cluster.
    pub metad: Vec<MetaMember>,
    /// The object store for sealed segments and backups of metad. Give all nodes the same.
    #[serde(default)]
    pub bucket: BucketConfig,
    /// Settings of the QUIC connections to routers and other nodes.
    #[serde(default)]
    pub quic: QuicConfig,
    /// Settings of the gRPC connections to metad.
    #[serde(default)]
    pub grpc: GrpcConfig,
    /// Sizes and intervals for the disk, queues and caches.
    #[serde(default)]
    pub limits: SegdLimits,
    /// The same as `--without-journal`: the node replaces a missing or corrupt journal without
    /// asking. Leave it off, or a journal that is only unmounted costs its records.
    #[serde(default)]
    pub without_journal: bool,
}

fn default_listen() -> SocketAddr {
    (Ipv4Addr::UNSPECIFIED, SEGD_PORT).into()
}

/// The node's bucket. Its credentials come from the environment, or from the machine's cloud role.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct BucketConfig {
    /// The bucket, with a prefix if you like: `s3://NAME/PREFIX`, `gs://NAME`, `az://CONTAINER`, or
    /// `file:///FOLDER` for a folder that all nodes share. If empty, the node has no bucket.
    pub url: String,
    /// How many milliseconds the node waits for one request of up to 4 MiB.
    pub timeout_ms: u64,
}

impl Default for BucketConfig {
    fn default() -> Self {
        BucketConfig {
            url: String::new(),
            timeout_ms: 10_000,
        }
    }
}

impl BucketConfig {
    /// Parses `url`. Returns `None` if it is empty. An error does not repeat credentials.
    pub fn url(&self) -> Result<Option<BucketUrl>, String> {
        (!self.url.is_empty()).then(|| self.url.parse()).transpose()
    }
}

/// Sizes and intervals for a node's disk, queues and caches.
#[derive(Clone, Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct SegdLimits {
    /// The size of each journal file, in bytes: a multiple of 4096, from 21 MiB to 1 GiB. A new
    /// node needs free space for three such files.
    pub journal_file_bytes: u64,
    /// The most journal files; fewer if they would take more than an eighth of the disk, but never
    /// fewer than 3. Writers slow down while more than half of them hold unsynced records.
    pub journal_files: usize,
    /// A journal file is due to be overwritten with zeroes this many milliseconds after its first
    /// use, so that deleted records leave the disk.
    pub journal_wipe_ms: u64,
    /// The most segment files that stay open between writes. The node opens others for each write.
    pub open_files: usize,
    /// With less free space than this, and less than a tenth of the disk, the node gets new
    /// segments only if no other node can take them.
    pub disk_low_bytes: u64,
    /// With less free space than this, and less than a twentieth of the disk, the node takes no
    /// appends.
    pub disk_full_bytes: u64,
    /// Milliseconds between two writes of how far the node has seen metad's history. If all nodes
    /// crash, a backup of metad that is younger than this can pass for the newest state.
    pub history_sync_ms: u64,
    /// Milliseconds between two attempts to start with a corrupt journal.
    pub journal_retry_ms: u64,
    /// Milliseconds that a clean stop may take after SIGTERM. Then the process exits anyway, which
    /// counts as a crash.
    pub stop_ms: u64,
    /// The number of threads that serve the network, up to 1024. 0 means one for each core, but
    /// only one on a machine with two cores.
    pub threads: usize,
    /// The memory that the node may use, in bytes; at least 64 MiB. A quarter caches records, and
    /// an eighth caches objects from the bucket. The node first frees what was unused for the
    /// longest time. The default is at most 80 % of the memory limit of the process's cgroup.
    pub memory_bytes: usize,
    /// The node frees the cache of a segment that was not written or read for this many
    /// milliseconds.
    pub cache_idle_ms: u64,
    /// A node that writes many segments rolls each range early once, to leave up to this many
    /// milliseconds between two rolls. With 0, every segment fills up to its hard cap.
    pub roll_spacing_ms: u64,
    /// The most bytes of one segment's newest records that stay in the cache while it has a
    /// reader, and otherwise a sixteenth. Records that the segment file lacks stay in any case.
    pub cache_bytes: usize,
    /// The newest bytes of each segment file that stay in the kernel's page cache when the node
    /// writes or uploads the file. A reader that is further behind reads from the disk.
    pub page_cache_bytes: u64,
    /// The most bytes of records in one message to a reader. A larger batch is still sent whole.
    pub tail_chunk_bytes: u32,
    /// The most bytes per second for all readers of uncached records together. With 0, they get
    /// what appends leave.
    /// Each reader still gets about five messages a second, however large their batches are.
    pub old_read_bytes_per_s: u64,
    /// A segment file is synced once it has this many unsynced bytes. This frees journal space;
    /// acknowledgements never wait for it.
    pub sync_bytes: u64,
    /// A segment file is also synced once its oldest unsynced write is this many milliseconds old.
    pub sync_age_ms: u64,
    /// The shortest time between two syncs of segment files, in milliseconds. The pause keeps these
    /// syncs from delaying the journal's. It does not apply once the journal is a quarter full.
    pub sync_pause_ms: u64,
    /// How long records gather before the node writes them to their segment files, in
    /// milliseconds. Acknowledgements and readers never wait for this.
    pub write_step_ms: u64,
    /// How long the node waits before it closes the file of a sealed segment, in milliseconds. The
    /// wait keeps the file's syncs away from the roll.
    pub close_delay_ms: u64,
    /// The interval at which the node looks for deleted or cut files, in milliseconds.
    pub folder_check_ms: u64,
    /// The scrub reads every copy and replica at least once in this many milliseconds of running,
    /// to find corruption. It reads as fast as that requires. 0 turns the scrub off.
    pub scrub_period_ms: u64,
    /// The scrub reads at least this many bytes per second, so a small node needs less than the
    /// period. With 0, the period alone sets its rate. A file counts as at least 512 KiB.
    pub scrub_bytes_per_s: u64,
    /// The pause before each pass of the scrub over all copies, in milliseconds.
    pub scrub_pause_ms: u64,
    /// How long the node keeps the file of an interrupted repair to resume it, in milliseconds.
    pub part_keep_ms: u64,
    /// The most copies that one heartbeat lists, from 1 to 16,384.
    pub inventory_copies: usize,
    /// The most bytes per second that the node copies to itself for repairs and moves, and the most
    /// that it sends to all other nodes for theirs: at least 1024. With 0, they get what appends
    /// leave. It also limits how fast the node verifies its copies before metad drops others,
    /// unless `scrub_bytes_per_s` is higher.
    pub repair_bytes_per_s: u64,
    /// The number of segments that the node copies at once, from 1 to 256. They share the rate.
    pub repair_parallel: usize,
    /// How many milliseconds a repair waits for another node's answer before it asks the next node.
    pub repair_timeout_ms: u64,
    /// Repairs leave this many bytes of the disk free, or a tenth of the disk if that is less.
    pub repair_reserve_bytes: u64,
    /// How many milliseconds a node waits for another node to connect, before it reports
    /// that nobody reaches its advertised address.
    pub reach_wait_ms: u64,
    /// The interval between heartbeats to metad, in milliseconds. Use at most 1000. If metad's
    /// `timing.node_heartbeat_ms` is shorter, the node uses that. Values below 10 count as 10.
    pub heartbeat_ms: u64,
    /// The interval at which the node asks for a newer backup of metad's state, in milliseconds.
    /// Values below 10 count as 10.
    pub meta_backup_ms: u64,
}

impl Default for SegdLimits {
    fn default() -> Self {
        SegdLimits {
            journal_file_bytes: 64 << 20,
            journal_files: 16,
            journal_wipe_ms: 3_600_000,
            open_files: 256,
            disk_low_bytes: 4 << 30,
            disk_full_bytes: 256 << 20,
            meta_backup_ms: 10_000,
            history_sync_ms: 5000,
            journal_retry_ms: 2000,
            stop_ms: 20_000,
            threads: 0,
            memory_bytes: 2 << 30,
            cache_idle_ms: 10_000,
            roll_spacing_ms: 1000,
            cache_bytes: 8 << 20,
            page_cache_bytes: 64 << 20,
            tail_chunk_bytes: 256 << 10,
            old_read_bytes_per_s: 0,
            sync_bytes: 16 << 20,
            sync_age_ms: 10_000,
            sync_pause_ms: 200,
            write_step_ms: 25,
            close_delay_ms: 500,
            folder_check_ms: 20_000,
            scrub_period_ms: 14 * 24 * 3_600_000,
            scrub_bytes_per_s: 0,
            scrub_pause_ms: 30_000,
            part_keep_ms: 3_600_000,
            repair_bytes_per_s: 0,
            repair_parallel: 4,
            repair_timeout_ms: 5_000,
            repair_reserve_bytes: 1 << 30,
            inventory_copies: seamlog_wire::copies::MAX_INVENTORY_COPIES,
            reach_wait_ms: 5_000,
            heartbeat_ms: 200,
        }
    }
}

impl SegdLimits {
    /// Returns how many bytes of received records may wait for processing.
    pub fn input_bytes(&self) -> usize {
        self.memory_bytes / 32
    }

    /// Returns the ceilings of background work. A setting of 0 sets none.
    pub fn ceilings(&self) -> Ceilings {
        let [reads, repairs] = [self.old_read_bytes_per_s, self.repair_bytes_per_s]
            .map(|setting| if setting == 0 { u64::MAX } else { setting });
        Ceilings {
            reads,
            repairs,
            verifications: repairs.max(self.scrub_bytes_per_s),
        }
    }

    /// Returns the settings of the core, with its shares of `memory_bytes`.
    pub fn core(&self) -> NodeSettings {
        let defaults = NodeSettings::default();
        NodeSettings {
            roll_spacing_us: self.roll_spacing_ms.saturating_mul(1000),
            recent_bytes: self.memory_bytes / 32,
            // More could overflow the queues to other nodes.
            sent_bytes: defaults.sent_bytes.min(self.memory_bytes / 16),
            held_bytes: self.memory_bytes / 16,
            ..defaults
        }
    }
}

impl SegdConfig {
    /// Returns the address that other processes dial.
    pub fn advertised(&self) -> String {
        seamlog_transport::config::advertised(self.advertise.as_deref(), self.listen)
    }
}
