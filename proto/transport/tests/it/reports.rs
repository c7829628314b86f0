//! Tests that a node's reports leave room for its session.

use crate::world::{World, any_port, eventually};
use axum::routing::any;
use seamlog_transport::Role;
use seamlog_transport::grpc::{GrpcConfig, GrpcServer};
use seamlog_transport::meta_client::{MetaClient, MetaClientConfig, MetaMember};
use seamlog_wire::report::Report;
use seamlog_wire::{Incarnation, NodeId, SegmentId};
use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tonic::service::Routes;

/// Regression: 512 ranges rolled on a busy machine, and their reports took all streams to metad.
#[tokio::test]
async fn a_session_opens_while_the_leader_answers_none_of_512_reports() {
    let world = World::new();
    let [reports, sessions] = [(); 2].map(|()| Arc::<AtomicUsize>::default());
    let hang = |calls: &Arc<AtomicUsize>| {
        let calls = Arc::clone(calls);
        any(async move || {
            calls.fetch_add(1, Relaxed);
            pending::<()>().await
        })
    };
    let routes = axum::Router::new()
        .route("/seamlog.v1.Metadata/Report", hang(&reports))
        .route("/seamlog.v1.Metadata/Session", hang(&sessions));
    let tls = world.member("metad-1", Role::Metad);
    let grpc = GrpcConfig::default();
    let server = GrpcServer::bind(any_port(), &tls, grpc.clone())
        .await
        .unwrap();
    let member = MetaMember {
        name: "metad-1".into(),
        addr: server.local_addr().unwrap().to_string(),
    };
    tokio::spawn(server.serve(Routes::from(routes), pending()));
    let patient = MetaClientConfig {
        attempt_timeout_ms: 600_000,
        call_timeout_ms: 600_000,
        ..MetaClientConfig::default()
    };
    let tls = world.member("segd-1", Role::Segd);
    let client = MetaClient::new(&[member], &tls, &grpc, patient).unwrap();

    for segment in (0..512).map(SegmentId) {
        let client = client.clone();
        let report = Report::Disputed { segment };
        tokio::spawn(async move {
            client
                .report(NodeId(1), Incarnation(1), &report, None)
                .await
        });
    }
    eventually("the reports", || reports.load(Relaxed) > 0).await;
    tokio::spawn(async move { client.open_session(Default::default()).await.map(drop) });
    eventually("the session", || sessions.load(Relaxed) > 0).await;
    assert!(reports.load(Relaxed) <= 64);
}
