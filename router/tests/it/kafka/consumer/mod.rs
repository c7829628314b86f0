//! Tests groups with the consumer protocol (KIP-848). This file has their fixture and their member.

mod membership;
mod offsets;
mod refusals;
mod tools;

use super::client::KafkaClient;
use super::permissions::join_of_new;
use crate::world::{World, wait_for};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::consumer_group_describe_response::DescribedGroup;
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{
    self as kafka, ConsumerGroupHeartbeatRequest as Heartbeat,
    ConsumerGroupHeartbeatResponse as Answer, GroupId, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::meta::{MetaItem, TopicView};
use seamlog_wire::{RangeId, TopicId};
use uuid::Uuid;

/// The id of the topic `orders`, which has two partitions.
const ORDERS: u64 = 2;
/// No test takes this long.
const LONG_MS: i32 = 600_000;

/// A topic's id and a partition.
type Partition = (u64, i32);
type Outcome<T> = Result<T, ResponseError>;

fn outcome(code: i16) -> Outcome<()> {
    ResponseError::try_from_code(code).map_or(Ok(()), Err)
}

fn name() -> GroupId {
    GroupId("g".into())
}

fn topic(name: &'static str) -> TopicName {
    TopicName(name.into())
}

/// Its ranges have no segments.
fn topic_view(id: u64, name: &str, partitions: u64) -> TopicView {
    TopicView {
        id: TopicId(id),
        name: name.to_owned(),
        config: Default::default(),
        ranges: (0..partitions).map(|n| RangeId(100 * id + n)).collect(),
        deleted: false,
        has_grown: false,
    }
}

/// Returns the join of a member that subscribes to `orders`.
fn join(id: &str) -> Heartbeat {
    Heartbeat::default()
        .with_group_id(name())
        .with_member_id(StrBytes::from_string(id.to_owned()))
        .with_rebalance_timeout_ms(LONG_MS)
        .with_subscribed_topic_names(Some(vec![topic("orders")]))
        .with_topic_partitions(Some(Vec::new()))
}

fn join_matching(id: &str, pattern: &str) -> Heartbeat {
    join(id)
        .with_subscribed_topic_names(None)
        .with_subscribed_topic_regex(Some(StrBytes::from_string(pattern.to_owned())))
}

/// What a client knows of itself.
#[derive(Clone, Debug, Default, PartialEq)]
struct Member {
    id: StrBytes,
    instance: Option<StrBytes>,
    epoch: i32,
    owned: Vec<Partition>,
    interval_ms: i32,
}

impl Member {
    fn heartbeat(&self) -> Heartbeat {
        let owned = self.owned.iter().map(|&(topic, partition)| {
            TopicPartitions::default()
                .with_topic_id(Uuid::from_u64_pair(0, topic))
                .with_partitions(vec![partition])
        });
        Heartbeat::default()
            .with_group_id(name())
            .with_member_id(self.id.clone())
            .with_instance_id(self.instance.clone())
            .with_member_epoch(self.epoch)
            .with_topic_partitions(Some(owned.collect()))
    }

    fn learn(&mut self, answer: Answer) -> Outcome<()> {
        outcome(answer.error_code)?;
        self.id = answer.member_id.unwrap();
        (self.epoch, self.interval_ms) = (answer.member_epoch, answer.heartbeat_interval_ms);
        if let Some(assignment) = answer.assignment {
            self.owned.clear();
            for it in assignment.topic_partitions {
                let topic = it.topic_id.as_u64_pair().1;
                self.owned.extend(it.partitions.iter().map(|n| (topic, *n)));
            }
        }
        Ok(())
    }
}

/// The group `g`, and a client for all its members.
struct Group {
    world: World,
    client: KafkaClient,
    classic_join: kafka::JoinGroupRequest,
}

impl Group {
    async fn start() -> Group {
        Group::start_with(LEVEL_OF_0_4, LONG_MS as u64).await
    }

    async fn start_with(level: u32, session_timeout_ms: u64) -> Group {
        let world = World::start_with(|config| {
            config.kafka.as_mut().unwrap().session_timeout_ms = session_timeout_ms;
        });
        let world = world.await;
        world.cluster.note_level(level);
        let group = Group {
            classic_join: join_of_new(&world, "g").await,
            client: world.kafka().await,
            world,
        };
        group.publish_topic(ORDERS, "orders", 2).await;
        group
    }

    async fn publish_topic(&self, id: u64, name: &str, partitions: u64) {
        let topic = topic_view(id, name, partitions);
        self.world.publish(MetaItem::Topic(topic)).await;
    }

    async fn join(&mut self, request: Heartbeat) -> Outcome<Member> {
        let mut member = Member {
            instance: request.instance_id.clone(),
            ..Member::default()
        };
        member.learn(self.client.call(1, &request).await)?;
        Ok(member)
    }

    /// The member reports what it last learned to own, and so releases the rest.
    async fn beat(&mut self, member: &mut Member) -> Outcome<()> {
        member.learn(self.client.call(1, &member.heartbeat()).await)
    }

    /// Sends the heartbeats that finish all moves.
    async fn settle(&mut self, mut members: [&mut Member; 2]) {
        for _ in 0..3 {
            for member in &mut members {
                self.beat(member).await.unwrap();
            }
        }
    }

    /// Returns two members, of which the first has handed partition 1 over to the second.
    async fn pair(&mut self, first: Heartbeat) -> (Member, Member) {
        let mut a = self.join(first).await.unwrap();
        let mut b = self.join(join("b")).await.unwrap();
        self.settle([&mut a, &mut b]).await;
        assert_eq!([&a.owned, &b.owned], [&[(ORDERS, 0)], &[(ORDERS, 1)]]);
        (a, b)
    }

    async fn leave(&mut self, member: &Member, epoch: i32) -> Outcome<()> {
        let request = member.heartbeat().with_member_epoch(epoch);
        let answer = self.client.call(1, &request).await;
        outcome(answer.error_code)?;
        assert_eq!(answer.member_epoch, epoch);
        Ok(())
    }

    /// Returns the id and the generation of a new classic member, which is alone.
    async fn join_classic(&mut self) -> Outcome<Member> {
        let joined = self.client.call(0, &self.classic_join).await;
        outcome(joined.error_code)?;
        let sync = kafka::SyncGroupRequest::default()
            .with_group_id(name())
            .with_member_id(joined.member_id.clone())
            .with_generation_id(joined.generation_id);
        outcome(self.client.call(0, &sync).await.error_code)?;
        Ok(Member {
            id: joined.member_id,
            epoch: joined.generation_id,
            ..Member::default()
        })
    }

    async fn commit(&mut self, by: &Member, partition: i32, offset: i64) -> Outcome<()> {
        let place = OffsetCommitRequestPartition::default()
            .with_partition_index(partition)
            .with_committed_offset(offset);
        let orders = OffsetCommitRequestTopic::default()
            .with_name(topic("orders"))
            .with_partitions(vec![place]);
        let request = kafka::OffsetCommitRequest::default()
            .with_group_id(name())
            .with_member_id(by.id.clone())
            .with_generation_id_or_member_epoch(by.epoch)
            .with_topics(vec![orders]);
        outcome(self.client.call(9, &request).await.topics[0].partitions[0].error_code)
    }

    async fn committed(&mut self, by: &Member, partition: i32) -> Outcome<i64> {
        let orders = OffsetFetchRequestTopics::default()
            .with_name(topic("orders"))
            .with_partition_indexes(vec![partition]);
        let asked = OffsetFetchRequestGroup::default()
            .with_group_id(name())
            .with_member_id(Some(by.id.clone()))
            .with_member_epoch(by.epoch)
            .with_topics(Some(vec![orders]));
        let request = kafka::OffsetFetchRequest::default()
            .with_require_stable(true)
            .with_groups(vec![asked]);
        let answer = self.client.call(9, &request).await;
        let found = &answer.groups[0].topics[0].partitions[0];
        outcome(found.error_code).map(|()| found.committed_offset)
    }

    async fn describe(&mut self) -> Outcome<DescribedGroup> {
        let request = kafka::ConsumerGroupDescribeRequest::default().with_group_ids(vec![name()]);
        let group = self.client.call(1, &request).await.groups.remove(0);
        outcome(group.error_code).map(|()| group)
    }

    async fn until_owns(&mut self, member: &mut Member, partitions: usize) {
        wait_for("the partitions", async || {
            self.beat(member).await.unwrap();
            member.owned.len() == partitions
        })
        .await;
    }
}
