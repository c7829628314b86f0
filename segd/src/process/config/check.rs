//! The rules that a node's settings must keep.

use super::{SegdConfig, SegdLimits};
use seamlog_service::memory_limit::MIN_MEMORY_BYTES;
use seamlog_service::settings::{Mistakes, Settings};
use seamlog_transport::Role;
use seamlog_wire::copies::MAX_INVENTORY_COPIES;
use seamlog_wire::meta::MAX_HOST_BYTES;

/// A node cannot read metad's settings. With their defaults, a node that is silent for much longer
/// gets no segments, and then counts as dead.
const MAX_HEARTBEAT_MS: u64 = 1000;

impl Settings for SegdConfig {
    const PLACEHOLDERS: &'static str = r#"
        name = "segd-1"
        id = 1
        zone = "rack-1"
        host = "m1"
        listen = "10.0.0.1:7001"
        metrics_listen = "10.0.0.1:7201"
        data_dir = "/var/lib/segd"
        metad = [{ name = "metad-1", addr = "10.0.0.1:7100" }]
        tls = { ca = "ca.crt", cert = "segd-1.crt", key = "segd-1.key" }
    "#;

    const RETIRED: &'static [&'static str] = &[
        "limits.disk_trend_ms",
        "limits.input_queue",
        "limits.repair_slow_sync_ms",
    ];

    fn default_memory_bytes() -> usize {
        SegdLimits::default().memory_bytes
    }

    fn check(&self, mistakes: &mut Mistakes) {
        let SegdConfig { name, id, .. } = self;
        mistakes.positive("id", (*id).into());
        if mistakes.is_sound("id") && *name != format!("segd-{id}") {
            mistakes.add(
                "name",
                format!("{name:?} does not match id = {id}; use \"segd-{id}\""),
            );
        }
        mistakes.require(
            "zone",
            !self.zone.is_empty(),
            "it is empty; name the node's rack",
        );
        mistakes.require(
            "host",
            self.host.len() <= MAX_HOST_BYTES,
            format!("it is too long; name the machine in at most {MAX_HOST_BYTES} bytes"),
        );
        mistakes.listen("listen", self.listen);
        mistakes.listen("metrics_listen", self.metrics_listen);
        mistakes.dialable("advertise", &self.advertised());
        mistakes.data_dir(&self.data_dir);
        mistakes.tls(&self.tls, name, Role::Segd);
        mistakes.metad(&self.metad);
        if let Err(why) = self.bucket.url() {
            mistakes.add("bucket.url", why);
        }
        mistakes.within("bucket.timeout_ms", self.bucket.timeout_ms, 10..=600_000);
        mistakes.quic(&self.quic);
        mistakes.grpc(&self.grpc);
        check_limits(&self.limits, mistakes);
    }

    fn advise(&self, mistakes: &mut Mistakes) {
        let limits = &self.limits;
        mistakes.require(
            "limits.heartbeat_ms",
            limits.heartbeat_ms <= MAX_HEARTBEAT_MS,
            format!(
                "{} is too long, because metad declares a silent node dead \
                 (timing.node_suspect_ms); use at most {MAX_HEARTBEAT_MS}",
                limits.heartbeat_ms
            ),
        );
    }
}

fn check_limits(limits: &SegdLimits, mistakes: &mut Mistakes) {
    let key = "limits.journal_file_bytes";
    let file_bytes = limits.journal_file_bytes;
    mistakes.within(key, file_bytes, 21 << 20..=1 << 30);
    mistakes.require(
        key,
        file_bytes.is_multiple_of(4096),
        "use a multiple of 4096",
    );
    mistakes.within(
        "limits.inventory_copies",
        limits.inventory_copies,
        1..=MAX_INVENTORY_COPIES,
    );
    mistakes.within(
        "limits.repair_bytes_per_s",
        limits.ceilings().repairs,
        1024..=u64::MAX,
    );
    mistakes.within("limits.threads", limits.threads, 0..=1024);
    mistakes.within("limits.repair_parallel", limits.repair_parallel, 1..=256);
    mistakes.positive("limits.repair_timeout_ms", limits.repair_timeout_ms);
    mistakes.within(
        "limits.memory_bytes",
        limits.memory_bytes,
        MIN_MEMORY_BYTES..=1 << 50,
    );
    mistakes.within("limits.journal_files", limits.journal_files, 3..=1 << 20);
    mistakes.within(
        "limits.journal_wipe_ms",
        limits.journal_wipe_ms,
        100..=1 << 40,
    );
    mistakes.positive("limits.stop_ms", limits.stop_ms);
    mistakes.positive("limits.reach_wait_ms", limits.reach_wait_ms);
}
