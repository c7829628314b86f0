//! Runs the conformance suite, and tests for etcd alone, against a real etcd server.

#![allow(clippy::unwrap_used)]

use metad_etcd::{EtcdLog, EtcdSettings, StartError, TlsFiles};
use metad_log::MetaLog;
use metad_rig::etcd_server::EtcdServer;
use metad_rig::suite::{self, Backend, Cluster, Recorder};
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair, SanType,
};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

metad_rig::conformance_tests!(InEtcd::new(Vec::new(), None));

struct InEtcd {
    server: EtcdServer,
    /// Holds the server's data, and is deleted after the server is killed.
    _dir: TempDir,
    /// The files with which members connect, or `None` for plain HTTP.
    tls: Option<TlsFiles>,
}

impl InEtcd {
    fn new(server_tls_arguments: Vec<String>, tls: Option<TlsFiles>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        InEtcd {
            server: EtcdServer::start(dir.path(), server_tls_arguments),
            _dir: dir,
            tls,
        }
    }
}

impl Backend for InEtcd {
    type Log = EtcdLog;
    type Error = StartError;

    async fn start(&mut self, at: usize, state: Recorder) -> Result<Arc<EtcdLog>, StartError> {
        // Nothing listens at the first endpoint, so every member has to move on to the second.
        let endpoint = self.server.endpoint();
        let dead_endpoint = format!("{}:2378", endpoint.rsplit_once(':').unwrap().0);
        let settings = EtcdSettings {
            name: suite::name(at),
            endpoints: vec![dead_endpoint, endpoint],
            prefix: "/seamlog/test".to_owned(),
            tls: self.tls.clone(),
            user: None,
            lease: Duration::from_secs(2),
            limits: suite::limits(),
        };
        EtcdLog::start(settings, Box::new(state)).await
    }

    async fn lose_quorum(cluster: &mut Cluster<Self>, _survivor: usize) {
        cluster.backend.server.kill();
    }

    async fn regain_quorum(cluster: &mut Cluster<Self>, _survivor: usize) {
        cluster.backend.server.resume();
    }
}

/// Writes an authority and one certificate for both ends. Returns etcd's arguments and our files.
fn certificates(dir: &Path) -> (Vec<String>, TlsFiles) {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority_key = KeyPair::generate().unwrap();
    let ca = authority.self_signed(&authority_key).unwrap();
    let issuer = Issuer::new(authority, authority_key);
    let mut both = CertificateParams::default();
    both.subject_alt_names = vec![SanType::IpAddress(EtcdServer::address().into())];
    both.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    let key = KeyPair::generate().unwrap();
    let cert = both.signed_by(&key, &issuer).unwrap();
    let file = |name: &str, text: String| {
        let path = dir.join(name);
        std::fs::write(&path, text).unwrap();
        path
    };
    let ca = file("ca.crt", ca.pem());
    let cert = file("etcd.crt", cert.pem());
    let key = file("etcd.key", key.serialize_pem());
    let named = [
        ("--trusted-ca-file", &ca),
        ("--cert-file", &cert),
        ("--key-file", &key),
    ];
    let mut arguments = vec!["--client-cert-auth".to_owned()];
    arguments.extend(named.map(|(flag, path)| format!("{flag}={}", path.display())));
    let client = Some((cert, key));
    (arguments, TlsFiles { ca, client })
}

#[tokio::test(flavor = "multi_thread")]
async fn with_mutual_tls() {
    seamlog_transport::install_default();
    let dir = tempfile::tempdir().unwrap();
    let (arguments, tls) = certificates(dir.path());
    let mut cluster = Cluster::start(InEtcd::new(arguments, Some(tls))).await;
    cluster.commit_everywhere("over TLS").await;

    // etcd refuses a member without a client certificate.
    cluster.backend.tls.as_mut().unwrap().client = None;
    let refused = cluster.backend.start(0, Recorder::default()).await;
    assert!(matches!(refused, Err(StartError::Unreachable(_))));
}

/// Several snapshots, each too large for one request, replace each other and are read back whole.
#[tokio::test(flavor = "multi_thread")]
async fn a_large_state_is_kept_in_parts() {
    let mut cluster = Cluster::start(InEtcd::new(Vec::new(), None)).await;
    let large = "x".repeat(100_000);
    for number in 0..100 {
        cluster.commit(&format!("{number}{large}")).await;
    }
    cluster.agree(&format!("99{large}")).await;
    cluster.restart_all().await;
    cluster.commit_everywhere("after").await;
    assert!(cluster.state(1).restored_index > 0, "no snapshot was used");
}

/// Starts a cluster with an etcd of its own, and commits `{name} 0`, `{name} 1` and so on.
async fn with_commands(name: &str, count: u32) -> Cluster<InEtcd> {
    let cluster = Cluster::start(InEtcd::new(Vec::new(), None)).await;
    for number in 0..count {
        cluster.commit_everywhere(&format!("{name} {number}")).await;
    }
    cluster
}

async fn assert_all_stop(cluster: &Cluster<InEtcd>) {
    for at in 0..3 {
        let failed = || cluster.log(at).status().failed;
        suite::until("the member stops", || failed().is_some()).await;
        assert!(failed().unwrap().contains("metad --force-new-cluster"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_compaction_costs_no_command() {
    let mut cluster = with_commands("early", 40).await;
    cluster.kill(2).await;
    let (index, _) = cluster.commit("missed").await;
    let endpoints = [cluster.backend.server.endpoint()];
    let mut etcd = etcd_client::Client::connect(endpoints, None).await.unwrap();
    let at_once = etcd_client::CompactionOptions::new().with_physical();
    let revision = i64::try_from(index).unwrap();
    etcd.compact(revision, Some(at_once)).await.unwrap();
    // The running members must read the log again, too.
    cluster.backend.server.kill();
    cluster.backend.server.resume();
    cluster.restart(2).await;
    cluster.commit_everywhere("last").await;
    assert!(cluster.state(2).contains("early 0") && cluster.state(2).contains("missed"));
}

#[tokio::test(flavor = "multi_thread")]
async fn running_members_stop_when_etcd_is_restored() {
    let mut cluster = with_commands("kept", 1).await;
    let dir = tempfile::tempdir().unwrap();
    cluster.backend.server.back_up(&dir.path().join("backup"));
    cluster.commit_everywhere("lost").await;
    cluster.backend.server.restore(&dir.path().join("backup"));
    assert_all_stop(&cluster).await;
}

/// A member that was cut off during a restore finds other commands at the revisions that it knows.
#[tokio::test(flavor = "multi_thread")]
async fn members_stop_when_a_restored_etcd_has_overtaken_them() {
    let (mut ours, mut theirs) = tokio::join!(with_commands("our", 3), with_commands("their", 10));
    let dir = tempfile::tempdir().unwrap();
    theirs.backend.server.back_up(&dir.path().join("backup"));
    ours.backend.server.restore(&dir.path().join("backup"));
    assert_all_stop(&ours).await;
    assert!(!ours.state(0).contains("their 9"));
}
