//! Tests topics and rolls through the real service, also while members die.

use crate::cluster::{Cluster, TIMEOUT};
use crate::nodes::FakeNodes;
use seamlog_grpc as rpc;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::admin::NodeStatus::{Draining, Filling};
use seamlog_wire::admin::SegmentStatus::{Open, Sealed};
use seamlog_wire::admin::{SegmentStatus, request};
use seamlog_wire::roll::RollRecord;
use seamlog_wire::{NodeId, Offset};
use std::time::{Duration, Instant};
use tonic::Code;

async fn history(admin: &MetaClient) -> Vec<RollRecord> {
    let name = "clicks".to_owned();
    let last = 0;
    let rolls = admin.admin(request::RollHistory { name, last });
    rolls.await.unwrap().iter().map(|(roll, _)| *roll).collect()
}

async fn segment_states(admin: &MetaClient) -> Vec<SegmentStatus> {
    let request = request::DescribeTopic {
        name: "clicks".into(),
    };
    let topic = admin.admin(request).await.unwrap();
    topic.segments().map(|s| s.state.clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_grows_roll_by_roll_and_all_members_agree() {
    let cluster = Cluster::started().await;
    let nodes = FakeNodes::start(&cluster, 5).await;
    let mut head = nodes.create_topic().await;
    for _ in 0..3 {
        head = nodes.roll(&head).await;
    }
    let states = segment_states(&nodes.admin).await;
    assert_eq!(states, [Sealed, Sealed, Sealed, Open]);
    assert_eq!(head.start(), Some(Offset(300)));

    let rolls = history(&nodes.admin).await;
    let offsets = Vec::from_iter(rolls.iter().map(|roll| roll.start.0..roll.end.0));
    assert_eq!(offsets, [0..100, 100..200, 200..300]);
    for roll in rolls {
        assert!(roll.stats.announce_to_ready_us == 7 && !roll.by_recovery);
    }

    let status = nodes.admin.status(rpc::StatusRequest {}).await.unwrap();
    let accounted = status.candidates_used + status.candidates_reclaimed + status.candidates_open;
    assert_eq!(status.candidates_made, accounted, "R10: {status:?}");
    cluster.fingerprint().await;
    let leader = cluster.leader().await;
    assert_eq!(cluster.metric(leader, "leader"), 1);
    assert_eq!(cluster.metric(leader, r#"nodes{state="live"}"#), 5);
    assert_eq!(cluster.metric(leader, r#"candidates{state="used"}"#), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_may_die_at_every_step_of_a_roll() {
    let mut cluster = Cluster::started().await;
    let nodes = FakeNodes::start(&cluster, 5).await;
    let first = nodes.create_topic().await;

    cluster.without_leader(nodes.soft_mark(&first)).await;
    let next = cluster.without_leader(nodes.ready_successor(&first)).await;
    let seal = nodes.seal(&first, next.spec.id, 100);
    cluster.without_leader(seal).await;
    let second_roll = async { nodes.roll(&nodes.await_head(next.spec.id).await).await };
    let third = cluster.without_leader(second_roll).await;

    assert_eq!(third.start(), Some(Offset(200)));
    let states = segment_states(&nodes.admin).await;
    assert_eq!(states[..3], [Sealed, Sealed, Open]);
    cluster.fingerprint().await;
}

/// The state is a function of the log (invariant R11), also when all members restart from their
/// disks.
#[tokio::test(flavor = "multi_thread")]
async fn a_restart_of_all_keeps_the_state_and_its_history() {
    let mut cluster = Cluster::new();
    // Force a snapshot, so that the restart both restores and replays.
    cluster.limits.snapshot_log_entries = 24;
    cluster.limits.keep_log_entries = 4;
    cluster.start_all().await;
    let nodes = FakeNodes::start(&cluster, 5).await;
    let mut head = nodes.create_topic().await;
    for _ in 0..4 {
        head = nodes.roll(&head).await;
    }
    // Wait for `RecordTimings`, the last command of a roll. A change of leader loses that command,
    // so roll again if it does not come.
    let started = Instant::now();
    let mut rolled = 4;
    let mut last = Instant::now();
    loop {
        let rolls = history(&nodes.admin).await;
        if rolls.len() == rolled && rolls[rolled - 1].record_us > 0 {
            break;
        }
        assert!(started.elapsed() < TIMEOUT, "{rolls:?}");
        if last.elapsed() > Duration::from_secs(10) {
            head = nodes.roll(&head).await;
            (rolled, last) = (rolled + 1, Instant::now());
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    let leader = cluster.leader().await;
    let before = cluster.members[leader].as_ref().unwrap().state();
    let rolls = history(&nodes.admin).await;
    let admin = nodes.admin.clone();
    drop(nodes);
    // Kill the leader first, before it marks the nodes dead.
    for at in [leader, (leader + 1) % 3, (leader + 2) % 3] {
        cluster.kill(at).await;
    }
    cluster.start_all().await;
    let leader = cluster.leader().await;
    // The members agree bit for bit. They differ from `before` by the new leader's term.
    cluster.fingerprint().await;
    let after = cluster.members[leader].as_ref().unwrap().state();
    after
        .check_history(&before.history_point().unwrap())
        .unwrap();
    assert!(after.segments().eq(before.segments()) && after.nodes().eq(before.nodes()));
    assert!(after.topics().eq(before.topics()) && after.counters() == before.counters());
    assert_eq!(history(&admin).await, rolls);
    let states = segment_states(&admin).await;
    assert_eq!(states.iter().filter(|s| **s == Sealed).count(), rolled);
}

#[tokio::test(flavor = "multi_thread")]
async fn operators_change_topics_and_nodes() {
    let cluster = Cluster::started().await;
    let nodes = FakeNodes::start(&cluster, 4).await;
    let admin = &nodes.admin;
    let head = nodes.create_topic().await;
    for (name, code) in [
        ("clicks", Code::AlreadyExists),
        ("not a name", Code::InvalidArgument),
    ] {
        let result = admin
            .create_topic(name, seamlog_wire::topic::TopicConfig::default())
            .await;
        assert_eq!(result.unwrap_err().code(), Some(code));
    }
    let delete = |name: &str| admin.admin(request::DeleteTopic { name: name.into() });
    assert_eq!(delete("b").await.unwrap_err().code(), Some(Code::NotFound));

    let patch = seamlog_wire::topic::AlterTopic {
        segment_bytes: Some(1 << 20),
        ..Default::default()
    };
    let altered = admin.admin(request::AlterTopic {
        name: "clicks".into(),
        patch,
    });
    assert_eq!(altered.await.unwrap().config.segment_bytes, 1 << 20);
    let topics = || admin.admin(request::ListTopics);
    assert_eq!(topics().await.unwrap().len(), 1);

    let roll = request::RollTopic {
        name: "clicks".to_owned(),
        range_index: None,
    };
    assert_eq!(admin.admin(roll).await.unwrap(), [head.spec.id.0]);

    let drain = request::DrainNode {
        node: NodeId(4),
        drain: true,
    };
    admin.admin(drain).await.unwrap();
    assert_eq!(nodes.states().await, [Filling, Filling, Filling, Draining]);
    delete("clicks").await.unwrap();
    assert_eq!(topics().await.unwrap(), []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clean_stop_hands_over_the_leadership() {
    let mut cluster = Cluster::started().await;
    let nodes = FakeNodes::start(&cluster, 3).await;
    let old = cluster.leader().await;
    cluster.members[old].take().unwrap().stop().await;
    let new = cluster.leader().await;
    assert_ne!(new, old);
    nodes.create_topic().await;
}
