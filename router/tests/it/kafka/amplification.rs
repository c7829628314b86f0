//! Tests that a client pays for the large work and the large copies that its small requests cause.

use super::client::KafkaClient;
use super::permissions::join_of_new;
use crate::quotas::set_rates;
use crate::world::{World, wait_for};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    ApiVersionsRequest, DescribeGroupsRequest, JoinGroupRequest, SyncGroupRequest,
};
use seamlog_wire::meta::{MetaItem, TopicView};
use seamlog_wire::{RangeId, TopicId};

/// Makes a group whose one static member has a large assignment, and returns that member's join.
async fn large_group(world: &World, client: &mut KafkaClient) -> JoinGroupRequest {
    let join = join_of_new(world, "g").await;
    let join = join
        .with_group_instance_id(Some("a".into()))
        .with_rebalance_timeout_ms(600_000);
    let joined = client.call(5, &join).await;
    let assignment = SyncGroupRequestAssignment::default()
        .with_member_id(joined.member_id.clone())
        .with_assignment(vec![7; 1_000_000].into());
    let sync = SyncGroupRequest::default()
        .with_group_id(join.group_id.clone())
        .with_member_id(joined.member_id)
        .with_generation_id(joined.generation_id)
        .with_assignments(vec![assignment]);
    assert_eq!(client.call(0, &sync).await.error_code, 0);
    join
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_join_pays_for_the_round_that_it_rewrites() {
    let world = World::start(|limits| limits.request_bytes_per_s = 20_000).await;
    let mut client = world.kafka().await;
    let join = large_group(&world, &mut client).await;
    set_rates(&world, Some(1), None).await;
    assert_eq!(client.call(5, &join).await.error_code, 0);
    tokio::join!(client.call(5, &join), async {
        world.await_metric("waits_for_quota", 1).await;
        set_rates(&world, None, None).await;
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_copies_in_unfinished_answers_stay_within_a_share() {
    let world = World::start(|limits| limits.memory_bytes = 64 << 20).await;
    let mut client = world.kafka().await;
    let group = large_group(&world, &mut client).await.group_id;
    // This group's log has no segment, so each answer waits for it while it holds a copy.
    let log = TopicView {
        id: TopicId(2),
        name: seamlog_group::log::topic_of("stuck"),
        config: Default::default(),
        ranges: vec![RangeId(8)],
        deleted: false,
        has_grown: false,
    };
    world.publish(MetaItem::Topic(log)).await;
    let stuck = kafka_protocol::messages::GroupId("stuck".into());
    let slow = DescribeGroupsRequest::default().with_groups(vec![group.clone(), stuck]);
    let quick = DescribeGroupsRequest::default().with_groups(vec![group]);
    let mut others = Vec::new();
    for _ in 0..16 {
        // An answer shows that the router has admitted the connection. The router refuses new
        // ones once this client has used up its share of memory.
        let mut other = world.kafka().await;
        other.call(0, &ApiVersionsRequest::default()).await;
        others.push(other);
    }
    wait_for("a refused copy", async || {
        for other in &mut others {
            other.send(5, &slow).await;
        }
        let answer = client.call(5, &quick).await;
        answer.groups[0].error_code == ResponseError::CoordinatorLoadInProgress.code()
    })
    .await;
}
