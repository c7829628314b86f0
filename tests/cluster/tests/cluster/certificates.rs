//! The CA and all certificates are replaced under load. Clients notice nothing, and the old
//! certificates are rejected afterwards.

use crate::rig::{Cluster, TOPIC, eventually, raw};
use seamlog::Client;
use seamlog_grpc::{StatusRequest, admin_client::AdminClient};
use seamlog_transport::quic;
use std::time::Duration;

const RATE_PER_S: u64 = 300;
/// How long a router may take to reject a connection.
const REJECT_WITHIN: Duration = Duration::from_secs(20);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_are_rotated_under_load() {
    let cluster = Cluster::up("--segd 3");
    let (topic, load) = cluster.load(RATE_PER_S, 2.0).await;
    load.progress(RATE_PER_S).await;

    // Keep a copy of the client's files, and rotate.
    let mut old = cluster.client_files();
    for path in [&mut old.ca, &mut old.cert, &mut old.key] {
        let copy = cluster.scratch().join(path.file_name().expect("a file"));
        std::fs::copy(&path, &copy).expect("copied");
        *path = copy;
    }
    cluster.seam("dev rotate-certs");
    load.progress(2 * RATE_PER_S).await;

    // New connections work: a router restarts, the head moves, and a new client connects.
    cluster.restart("router-1").await;
    topic.roll().await;
    load.progress(2 * RATE_PER_S).await;
    for name in ["metad-1", "segd-1", "segd-3", "router-1", "router-2"] {
        let valid_s = cluster.metric(name, "tls_certificate_expires_in_seconds", "");
        assert!(valid_s > 0.0, "{name}: {valid_s}");
    }
    assert_eq!(cluster.metric("all", "tls_reload_failures", ""), 0.0);
    let is_served = async || cluster.client().operator().status().await.is_ok();
    eventually("a new client", is_served).await;

    // The old certificate fails on QUIC and gRPC, whichever CA its holder trusts.
    for ca in [old.ca.clone(), cluster.client_files().ca] {
        old.ca = ca;
        let endpoint = raw::endpoint(&old);
        let addr = cluster.addr("router-2");
        if let Ok(connection) = quic::connect(&endpoint, &addr, "router-2", REJECT_WITHIN).await {
            let closed = tokio::time::timeout(REJECT_WITHIN, connection.closed());
            closed.await.expect("the router closes the connection");
        }
        let mut admin = AdminClient::new(raw::metad_channel(&cluster, &old));
        admin.status(StatusRequest {}).await.expect_err("rejected");
        let mut settings = cluster.settings();
        settings.tls = old.clone().into();
        if let Ok(client) = Client::new(settings) {
            client.offsets(TOPIC, 0).await.expect_err("rejected");
        }
    }

    load.finish().await;
    topic.assert_continuous().await;
}
