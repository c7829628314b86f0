//! Every service rejects and counts peers that have no valid certificate, the wrong role or another
//! cluster. Other clients notice nothing.

use crate::rig::raw::{anonymous_endpoint, anonymous_tls, endpoint, metad_channel, rejection};
use crate::rig::{Cluster, Load, SMALL, TIMEOUT, TOPIC, soon, until};
use quinn::ConnectionError::{ApplicationClosed, ConnectionClosed};
use seamlog_grpc::{AdminMessage, RegisterRequest, StatusRequest};
use seamlog_grpc::{admin_client::AdminClient, metadata_client::MetadataClient};
use seamlog_transport::{Role, TlsPaths, pki::DevCa, quic::code, tls::ALPN_GRPC};
use seamlog_transport::{TlsMaterial, cluster::KnownCluster, quic};
use seamlog_wire::admin::{AdminChange, AdminRequest};
use seamlog_wire::identity::ClusterId;
use std::{error::Error, sync::Arc};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tonic::Code;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_get_nowhere() {
    let cluster = Cluster::up(SMALL);
    let load = Load::start(&cluster.create(TOPIC, Default::default()).await, 200).await;
    load.progress(100).await;

    let ours = cluster.client_files();
    let other_ca = DevCa::create(cluster.scratch().join("other-ca")).expect("a CA");
    let foreign = |role: Role| {
        let name = format!("{role}-9");
        other_ca.issue(&name, role).expect("issued");
        let TlsPaths { cert, key, .. } = other_ca.paths(&name);
        TlsPaths::new(ours.ca.clone(), cert, key)
    };

    // QUIC rejects a certificate of another CA, even with the right role, and a missing one.
    for (server, role) in [("router-1", Role::Client), ("segd-1", Role::Router)] {
        let failures = || cluster.metric(server, "handshake_failures", "");
        for stranger in [endpoint(&foreign(role)), anonymous_endpoint(&ours.ca)] {
            let before = failures();
            let error = rejection(&stranger, &cluster.addr(server), server).await;
            assert!(matches!(error, ConnectionClosed(_)), "{server}: {error:?}");
            until("the failure to be counted", || failures() > before);
        }
    }

    // segd rejects a valid certificate with the role of a client.
    match rejection(&endpoint(&ours), &cluster.addr("segd-1"), "segd-1").await {
        ApplicationClosed(close) => assert_eq!(close.error_code, code::NOT_AUTHORIZED),
        other => panic!("{other:?}"),
    }
    let rejections = || cluster.metric("segd-1", "not_authorized", "");
    until("the rejection to be counted", || rejections() == 1.0);

    check_other_cluster(&cluster).await;
    soon("gRPC calls", check_metad(&cluster, &foreign(Role::Segd))).await;
    load.progress(200).await;
    load.finish().await;
}

async fn check_other_cluster(cluster: &Cluster) {
    let ca = DevCa::load(cluster.lab.pki_dir()).expect("the cluster's CA");
    let other = KnownCluster::default();
    other.learn(Some(ClusterId(1))).expect("its first cluster");
    for (server, paths) in [
        ("router-1", cluster.client_files()),
        ("segd-1", ca.paths("router-1")),
        ("segd-1", ca.paths("segd-2")),
    ] {
        let failures = || cluster.metric(server, "handshake_failures", "");
        let before = failures();
        let addr = cluster.addr(server);
        let tls = TlsMaterial::load(&paths).expect("valid").with_greetings();
        let stranger = quic::client_endpoint(&tls, &Default::default()).expect("a socket");
        let dialed = quic::connect_in(&other, &stranger, &addr, server, TIMEOUT).await;
        assert!(dialed.expect_err("refused").is_other_cluster());
        until("the refusal to be counted", || failures() > before);
    }
}

async fn check_metad(cluster: &Cluster, foreign: &TlsPaths) {
    let ours = cluster.client_files();
    let failures = || cluster.metric("metad-1", "handshake_failures", "");
    let admin = |paths| AdminClient::new(metad_channel(cluster, paths));
    let register = async |paths| {
        let mut metadata = MetadataClient::new(metad_channel(cluster, paths));
        let answer = metadata.register(RegisterRequest::default()).await;
        answer.expect_err("rejected")
    };

    // A certificate of another CA fails in the transport: only such errors have a source.
    let before = failures();
    let status = admin(foreign).status(StatusRequest {}).await;
    assert!(status.expect_err("rejected").source().is_some());
    assert!(register(foreign).await.source().is_some());
    until("the failure to be counted", || failures() > before);

    // A peer without a certificate gets no byte in reply to the preface of HTTP/2.
    let before = failures();
    let tcp = tokio::net::TcpStream::connect(cluster.addr("metad-1")).await;
    let tls = tokio_rustls::TlsConnector::from(Arc::new(anonymous_tls(&ours.ca, ALPN_GRPC)));
    let name = "metad-1".try_into().expect("a name");
    if let Ok(mut stream) = tls.connect(name, tcp.expect("metad listens")).await {
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
        let _ = stream.write_all(preface).await;
        stream.read_u8().await.expect_err("metad hangs up");
    }
    until("the failure to be counted", || failures() > before);

    // A client may not register as a node, and a node may not administer the cluster.
    assert_eq!(register(&ours).await.code(), Code::PermissionDenied);
    let ca = DevCa::load(cluster.lab.pki_dir()).expect("the cluster's CA");
    let node = ca.paths("segd-1");
    let drain = AdminRequest::from(AdminChange::DrainNode {
        node: seamlog_wire::NodeId(2),
        drain: true,
    });
    let answer = admin(&node).call(AdminMessage::pack(&drain)).await;
    assert_eq!(answer.expect_err("rejected").code(), Code::PermissionDenied);
}
