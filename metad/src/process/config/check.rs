//! The rules that a member's settings must keep.

use super::{EtcdConfig, LimitsConfig, MetadConfig, TimingConfig};
use crate::process::error::StartError;
use metad_core::MAX_MERGE_INPUTS;
use seamlog_service::memory_limit::MIN_MEMORY_BYTES;
use seamlog_service::settings::{Mistakes, Settings};
use seamlog_transport::Role;
use seamlog_transport::meta_client::MetaClientConfig;

impl Settings for MetadConfig {
    const PLACEHOLDERS: &'static str = r#"
        name = "metad-1"
        id = 1
        listen = "0.0.0.0:7100"
        metrics_listen = "10.0.0.1:7202"
        data_dir = "/var/lib/metad"
        members = [{ id = 1, name = "metad-1", addr = "10.0.0.1:7100" }]
        etcd = { endpoints = ["https://10.0.0.1:2379"] }
        tls = { ca = "ca.crt", cert = "metad-1.crt", key = "metad-1.key" }
    "#;

    const RETIRED: &'static [&'static str] = &[
        "timing.found_again_wait_ms",
        "repair.queued_fill_bytes",
        "repair.rebalance_percent",
        "limits.watchers",
        "limits.backup_bytes_per_s",
    ];

    const RENAMED: &'static [(&'static str, &'static str)] = &[
        ("repair.fill_patience_ms", "repair.patience_ms"),
        ("repair.fill_retry_ms", "repair.retry_ms"),
        ("repair.queued_fills", "repair.queued_repairs"),
        ("timing.sweep_ms", "timing.tick_ms"),
    ];

    fn default_memory_bytes() -> usize {
        LimitsConfig::default().memory_bytes
    }

    fn check(&self, mistakes: &mut Mistakes) {
        mistakes.listen("listen", self.listen);
        if let Some(addr) = self.metrics_listen {
            mistakes.listen("metrics_listen", addr);
            let is_free = addr != self.listen || addr.port() == 0;
            mistakes.require(
                "metrics_listen",
                is_free,
                "it equals listen; use another port",
            );
        }
        mistakes.data_dir(&self.data_dir);
        mistakes.tls(&self.tls, &self.name, Role::Metad);
        mistakes.grpc(&self.grpc);
        mistakes.within(
            "limits.memory_bytes",
            self.limits.memory_bytes,
            MIN_MEMORY_BYTES..=1 << 50,
        );
        mistakes.positive("limits.rolls_per_node", self.limits.rolls_per_node as u64);
        mistakes.positive("limits.watch_idle_ms", self.limits.watch_idle_ms);
        mistakes.positive("repair.queued_repairs", self.repair.queued_repairs as u64);
        mistakes.within("bucket.backup_ms", self.bucket.backup_ms, 100..=1_800_000);
        mistakes.within("bucket.keep_ms", self.bucket.keep_ms, 1000..=1 << 40);
        let factor = self.bucket.merge_factor;
        mistakes.require(
            "bucket.merge_factor",
            factor != 1 && factor <= MAX_MERGE_INPUTS,
            format!("it is {factor}; use 2 to {MAX_MERGE_INPUTS}, or 0 for no merges"),
        );
        mistakes.positive("limits.segments", self.limits.segments);
        self.access.check(mistakes);
        check_members(self, mistakes);
        check_timing(&self.timing, mistakes);
        if let Some(etcd) = &self.etcd {
            check_etcd(etcd, mistakes);
        }
    }

    fn advise(&self, mistakes: &mut Mistakes) {
        let ms = self.limits.watch_idle_ms;
        let stall_ms = MetaClientConfig::default().stall_ms;
        mistakes.require(
            "limits.watch_idle_ms",
            ms < stall_ms,
            format!("{ms} is too long; keep it well below {stall_ms}, after which watchers leave"),
        );
    }
}

fn check_members(config: &MetadConfig, mistakes: &mut Mistakes) {
    let MetadConfig {
        id, name, members, ..
    } = config;
    for (index, member) in members.iter().enumerate() {
        let key = format!("members.{index}");
        mistakes.member(&key, &member.name, &member.addr);
        let mut earlier = members[..index].iter();
        if mistakes.is_sound("members")
            && earlier.any(|other| other.id == member.id || other.name == member.name)
        {
            mistakes.add(
                &key,
                "an earlier member has this id or name; make both unique",
            );
        }
    }
    let is_listed = members
        .iter()
        .any(|member| member.id == *id && member.name == *name);
    if !is_listed && mistakes.is_sound("id") && mistakes.is_sound("name") {
        mistakes.add(
            "members",
            format!("none has id = {id} and name = {name:?}; add this member"),
        );
    }
}

fn check_timing(timing: &TimingConfig, mistakes: &mut Mistakes) {
    mistakes.within("timing.heartbeat_ms", timing.heartbeat_ms, 20..=u64::MAX);
    mistakes.positive("timing.node_heartbeat_ms", timing.node_heartbeat_ms);
    mistakes.positive("timing.ready_timeout_ms", timing.ready_timeout_ms);
    mistakes.positive("timing.recovery_patience_ms", timing.recovery_patience_ms);
    mistakes.positive("timing.tick_ms", timing.tick_ms);
    mistakes.positive("timing.propose_timeout_ms", timing.propose_timeout_ms);

    let election_min = ("timing.election_min_ms", timing.election_min_ms);
    for ((key, ms), (longer_key, longer_ms)) in [
        (("timing.heartbeat_ms", timing.heartbeat_ms), election_min),
        (
            election_min,
            ("timing.election_max_ms", timing.election_max_ms),
        ),
        (
            ("timing.node_heartbeat_ms", timing.node_heartbeat_ms),
            ("timing.node_suspect_ms", timing.node_suspect_ms),
        ),
    ] {
        if ms >= longer_ms && mistakes.is_sound(longer_key) {
            mistakes.add(
                key,
                format!("{ms} is too long; keep it below {longer_key} = {longer_ms}"),
            );
        }
    }
}

fn check_etcd(etcd: &EtcdConfig, mistakes: &mut Mistakes) {
    mistakes.require("etcd", cfg!(feature = "etcd"), StartError::BuiltWithoutEtcd);
    mistakes.within("etcd.lease_s", etcd.lease_s, 2..=u64::MAX);
    mistakes.require(
        "etcd.endpoints",
        !etcd.endpoints.is_empty(),
        "name at least one URL",
    );
    let scheme = if etcd.ca.is_some() {
        "https://"
    } else {
        "http://"
    };
    for url in etcd.endpoints.iter().filter(|url| !url.starts_with(scheme)) {
        let remedy = "use https:// together with etcd.ca, or http:// without it";
        mistakes.add("etcd.endpoints", format!("{url:?} does not fit; {remedy}"));
    }
    for (key, file, partner, has_partner) in [
        ("etcd.ca", &etcd.ca, "cert", etcd.cert.is_some()),
        ("etcd.cert", &etcd.cert, "key", etcd.key.is_some()),
        ("etcd.key", &etcd.key, "cert", etcd.cert.is_some()),
        (
            "etcd.password_file",
            &etcd.password_file,
            "user",
            etcd.user.is_some(),
        ),
    ] {
        match file.as_ref().map(std::fs::File::open) {
            Some(Err(why)) => mistakes.add(key, format!("{why}; correct the path")),
            None if has_partner => mistakes.add(key, format!("etcd.{partner} needs it; add it")),
            Some(Ok(_)) | None => {}
        }
    }
    let has_user = etcd.user.is_some() || etcd.password_file.is_none();
    mistakes.require("etcd.user", has_user, "etcd.password_file needs it; add it");
}
