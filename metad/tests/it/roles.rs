//! Tests that a caller's certificate, not its request, decides what it may do, and that followers
//! redirect to the leader.

use crate::cluster::{Cluster, TIMEOUT};
use crate::nodes::{FakeNodes, registration};
use bytes::Bytes;
use seamlog_grpc as rpc;
use seamlog_transport::Role;
use seamlog_transport::meta_client::LEVEL_KEY;
use seamlog_transport::meta_client::MetaError;
use seamlog_wire::admin::{AdminRequest, request};
use seamlog_wire::codec::NEWEST_LEVEL;
use seamlog_wire::report::Report;
use seamlog_wire::{Incarnation, NodeId, SegmentId};
use std::time::{Duration, Instant};
use tonic::Code;

#[track_caller]
fn assert_denied<T>(outcome: Result<T, MetaError>) {
    let code = outcome.err().and_then(|error| error.code());
    assert_eq!(code, Some(Code::PermissionDenied));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_may_act_only_in_its_own_role_and_name() {
    let cluster = Cluster::started().await;
    let _nodes = FakeNodes::start(&cluster, 3).await;
    let segd = cluster.client("segd-2", Role::Segd);
    let router = cluster.client("router-1", Role::Router);
    let client = cluster.client("client", Role::Client);

    // Each call requires a certain role.
    assert_denied(router.register(registration(NodeId(9))).await);
    assert_denied(client.open_session(rpc::HeartbeatRequest::default()).await);
    assert_denied(segd.admin(request::ListTopics).await);
    assert_denied(router.admin(request::ListTopics).await);
    let heads = request::DescribeHeads {
        name: "none".to_owned(),
    };
    let unknown = router.admin(heads).await.unwrap_err();
    assert_eq!(unknown.code(), Some(Code::NotFound));
    assert_denied(router.status(rpc::StatusRequest {}).await);

    // Only a router may name a client, and not to operate the cluster.
    let billing = seamlog_transport::Principal::client("billing");
    for other in [&segd, &client] {
        let posing = other.on_behalf_of(&billing, TIMEOUT);
        assert_denied(posing.admin(request::ListTopics).await);
        assert_denied(posing.status(rpc::StatusRequest {}).await);
    }
    let forwarding = router.on_behalf_of(&billing, TIMEOUT);
    forwarding.admin(request::ListTopics).await.unwrap();
    forwarding.status(rpc::StatusRequest {}).await.unwrap();
    assert_denied(forwarding.admin(request::FinishUpgrade).await);

    // A node cannot act as another node.
    assert_denied(segd.register(registration(NodeId(9))).await);
    let beat = crate::nodes::heartbeat(NodeId(1));
    let mut session = segd.open_session(beat).await.unwrap();
    assert_eq!(
        session.answer().await.unwrap_err().code(),
        Code::PermissionDenied
    );
    let report = Report::Stalled {
        segment: SegmentId(1),
    };
    assert_denied(segd.report(NodeId(1), Incarnation(1), &report, None).await);
    let mut taken = registration(NodeId(1));
    taken.name = "segd-2".to_owned();
    assert_denied(segd.register(taken).await);

    // A report that does not parse is refused.
    let at = cluster.leader().await;
    let mut plain =
        rpc::metadata_client::MetadataClient::new(cluster.channel(at, "segd-2", Role::Segd));
    let garbage = rpc::ReportRequest {
        node_id: 2,
        incarnation: 1,
        report: Bytes::from_static(&[0xff; 9]),
    };
    let status = plain.report(garbage).await.unwrap_err();
    assert_eq!(status.code(), Code::InvalidArgument, "{status}");

    // Only members may call the Raft service.
    for (name, role) in [
        ("segd-2", Role::Segd),
        ("client", Role::Client),
        ("metad-9", Role::Metad),
    ] {
        let mut log = rpc::raft_client::RaftClient::new(cluster.channel(at, name, role));
        let status = log
            .pre_vote(rpc::RaftMessage { body: Bytes::new() })
            .await
            .unwrap_err();
        assert_eq!(status.code(), Code::PermissionDenied, "{name}: {status}");
    }
    // The leader may have changed, so add up the counts of all members.
    let counted: u64 = (0..3)
        .map(|at| cluster.metric(at, "bad_requests_total"))
        .sum();
    assert!(counted >= 5, "refusals are counted: {counted}");
}

#[tokio::test(flavor = "multi_thread")]
async fn followers_name_the_leader() {
    let cluster = Cluster::started().await;
    let _nodes = FakeNodes::start(&cluster, 1).await;
    let started = Instant::now();
    loop {
        let leader = cluster.leader().await;
        let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
        if names_leader(&cluster, one, leader).await && names_leader(&cluster, other, leader).await
        {
            return;
        }
        // A follower learns of the leader a moment later, and the leader may change.
        assert!(
            started.elapsed() < TIMEOUT,
            "not both followers name metad-{}",
            leader + 1
        );
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Returns whether member `at` names `leader` both in a refusal and in its status.
async fn names_leader(cluster: &Cluster, at: usize, leader: usize) -> bool {
    let name = format!("metad-{}", leader + 1);
    let mut client =
        rpc::admin_client::AdminClient::new(cluster.channel(at, "client", Role::Client));
    let mut call = tonic::Request::new(rpc::AdminMessage::pack(&AdminRequest::ListTopics));
    call.metadata_mut().insert(LEVEL_KEY, NEWEST_LEVEL.into());
    let Err(status) = client.call(call).await else {
        return false;
    };
    assert_eq!(status.code(), Code::Unavailable, "{status}");
    let named = status
        .metadata()
        .get("seam-leader")
        .is_some_and(|named| named.as_bytes() == name.as_bytes());
    let answer = client
        .status(rpc::StatusRequest {})
        .await
        .unwrap()
        .into_inner();
    assert_eq!(answer.name, format!("metad-{}", at + 1));
    named && answer.leader == name
}
