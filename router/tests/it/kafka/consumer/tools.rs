//! Tests what Kafka's tools see of a group, and what they may change.

use super::*;
use kafka_protocol::messages::consumer_group_describe_response::Assignment;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use kafka_protocol::protocol::Decodable;

fn partitions(assignment: &Assignment) -> Vec<i32> {
    let topics = assignment.topic_partitions.iter();
    topics.flat_map(|it| it.partitions.clone()).collect()
}

impl Group {
    /// Returns the state of the group, if a list of this type has it.
    async fn listed(&mut self, kind: &'static str) -> Option<String> {
        let list = kafka::ListGroupsRequest::default().with_types_filter(vec![kind.into()]);
        let found = self.client.call(5, &list).await.groups.pop();
        found.map(|it| it.group_state.to_string())
    }

    async fn remove(&mut self, id: &'static str, instance: Option<&'static str>) -> Outcome<()> {
        let who = MemberIdentity::default()
            .with_member_id(id.into())
            .with_group_instance_id(instance.map(StrBytes::from));
        let request = kafka::LeaveGroupRequest::default()
            .with_group_id(name())
            .with_members(vec![who]);
        outcome(self.client.call(5, &request).await.members[0].error_code)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_description_shows_owners_and_targets_during_a_move() {
    let mut group = Group::start().await;
    group.client.id = "app";
    let mut a = group.join(join("a")).await.unwrap();
    let mut b = group.join(join_matching("b", "ord.*")).await.unwrap();
    let described = group.describe().await.unwrap();
    assert_eq!(described.group_state.as_str(), "Reconciling");
    assert_eq!(described.assignor_name.as_str(), "uniform");
    let shares = described.members.iter();
    let shares = shares.map(|it| [&it.assignment, &it.target_assignment].map(partitions));
    let due = [[vec![0, 1], vec![0]], [vec![], vec![1]]];
    assert_eq!(Vec::from_iter(shares), due);
    let shown = &described.members[1];
    assert_eq!((&shown.member_id, shown.member_epoch), (&b.id, b.epoch));
    assert_eq!(shown.subscribed_topic_regex.as_deref(), Some("ord.*"));
    let client = (shown.client_id.as_str(), shown.client_host.as_str());
    assert_eq!(client, ("app", "/127.0.0.1"));

    group.settle([&mut a, &mut b]).await;
    assert_eq!(group.listed("Consumer").await.unwrap(), "Stable");
    assert_eq!(group.listed("classic").await, None);
    let old = kafka::DescribeGroupsRequest::default().with_groups(vec![name()]);
    let old = group.client.call(5, &old).await.groups.remove(0);
    let mut bytes = old.members[1].member_assignment.slice(2..);
    let owned = kafka::ConsumerProtocolAssignment::decode(&mut bytes, 0).unwrap();
    let owned = &owned.assigned_partitions[0];
    assert_eq!(
        (owned.topic.as_str(), &*owned.partitions),
        ("orders", &[1][..])
    );

    for member in [a, b] {
        group.leave(&member, -1).await.unwrap();
    }
    assert_eq!(group.listed("consumer").await.unwrap(), "Empty");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tool_deletes_neither_a_running_group_nor_the_offsets_that_it_uses() {
    let mut group = Group::start().await;
    let a = group.join(join("a")).await.unwrap();
    group.commit(&a, 0, 5).await.unwrap();
    let delete = kafka::DeleteGroupsRequest::default().with_groups_names(vec![name()]);
    let code = group.client.call(2, &delete).await.results[0].error_code;
    assert_eq!(outcome(code), Err(ResponseError::NonEmptyGroup));
    let orders = OffsetDeleteRequestTopic::default()
        .with_name(topic("orders"))
        .with_partitions(vec![OffsetDeleteRequestPartition::default()]);
    let forget = kafka::OffsetDeleteRequest::default()
        .with_group_id(name())
        .with_topics(vec![orders]);
    let code = group.client.call(0, &forget).await.topics[0].partitions[0].error_code;
    assert_eq!(outcome(code), Err(ResponseError::GroupSubscribedToTopic));
    assert_eq!(group.committed(&a, 0).await, Ok(5));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tool_removes_a_member_by_its_instance_or_its_id() {
    for is_away in [false, true] {
        let mut group = Group::start().await;
        let worker = Some("worker");
        let named = join("a").with_instance_id(worker.map(StrBytes::from));
        let (a, mut b) = group.pair(named).await;
        if is_away {
            group.leave(&a, -2).await.unwrap();
        }
        let unknown = Err(ResponseError::UnknownMemberId);
        assert_eq!(group.remove("", Some("other")).await, unknown);
        let fenced = group.remove("b", worker).await;
        assert_eq!(fenced, Err(ResponseError::FencedInstanceId));
        group.remove("", worker).await.unwrap();
        group.beat(&mut b).await.unwrap();
        assert_eq!(b.owned.len(), 2);
        group.remove("b", None).await.unwrap();
        assert_eq!(group.beat(&mut b).await, unknown);
    }
}
