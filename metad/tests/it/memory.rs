//! Tests a leader that is short of memory, and the bounds on clients' calls.

use crate::cluster::Cluster;
use seamlog_grpc::admin_client::AdminClient;
use seamlog_grpc::metadata_client::MetadataClient;
use seamlog_grpc::{AdminMessage, WatchRequest};
use seamlog_transport::Role;
use seamlog_wire::admin::{AdminRequest, request};
use tonic::Code;

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_short_of_memory_refuses_new_topics_and_names_the_remedy() {
    let _ballast = std::hint::black_box(vec![1u8; 64 << 20]);
    let mut cluster = Cluster::new();
    cluster.limits.memory_bytes = 64 << 20;
    cluster.start_all().await;
    cluster.leader().await;
    let name = "t".to_owned();
    let topic = seamlog_wire::topic::TopicConfig::default().into();
    let create = request::CreateTopic { name, topic };
    let client = cluster.client("client", Role::Client);
    let error = format!("{:?}", client.admin(create).await.unwrap_err());
    assert!(error.contains("raise its limits.memory_bytes"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_gets_no_watch_and_no_large_request_decoded() {
    let cluster = Cluster::started().await;
    let channel = cluster.channel(cluster.leader().await, "client", Role::Client);
    let mut metadata = MetadataClient::new(channel.clone());
    let status = metadata.watch(WatchRequest::default()).await.unwrap_err();
    assert_eq!(status.code(), Code::PermissionDenied, "{status}");

    let named = |bytes| AdminMessage::pack(&AdminRequest::DescribeTopic("x".repeat(bytes)));
    let body = vec![0; 1 << 20].into();
    let mut admin = AdminClient::new(channel);
    for message in [named(2 << 20), AdminMessage { body }] {
        let status = admin.call(message).await.unwrap_err();
        assert_eq!(status.code(), Code::InvalidArgument, "{status}");
        assert_ne!(status.message(), seamlog_wire::codec::CLIENT_TOO_OLD);
    }
    let name = "x".repeat(100_000);
    let client = cluster.client("client", Role::Client);
    let error = client
        .admin(request::DescribeTopic { name })
        .await
        .unwrap_err();
    let text = error.to_string();
    assert!(text.contains("xxx") && text.len() < 5_000, "{text}");
}
