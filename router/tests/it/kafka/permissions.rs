//! Tests what each request needs, and that a waiting fetch and an open partition end with an ACL.

use super::client::KafkaClient;
use super::connection::long_fetch;
use super::produce::{only, request};
use crate::client::batch;
use crate::world::{World, wait_for};
use kafka_protocol::messages::{self as kafka, ApiKey, BrokerId, GroupId, TopicName};
use kafka_protocol::protocol::{Request, StrBytes};
use router_kafka_core::apis::APIS;
use seamlog_wire::batch::{BatchBuilder, Compression};
use seamlog_wire::meta::{MetaItem, TopicView};
use seamlog_wire::policy::PolicyChange::{AddAcl, RemoveAcl, SetMode};
use seamlog_wire::policy::{Acl, Mode, PolicyChange};
use seamlog_wire::{ProducerId, RangeId, TopicId};
use std::collections::BTreeSet;
use std::fmt::Debug;

// Kafka's errors for a forbidden resource of each type.
const TOPIC: i16 = 29;
const GROUP: i16 = 30;
const CLUSTER: i16 = 31;
const TXN: i16 = 53;

/// An anonymous client of a router in the mode `enforce`.
struct Probe {
    world: World,
    client: KafkaClient,
    /// The keys of the requests that were refused.
    refused: BTreeSet<i16>,
}

impl Probe {
    async fn start() -> Probe {
        let world = World::start_with(|it| it.kafka.as_mut().unwrap().auto_create = true).await;
        world
            .publish(MetaItem::Policy(SetMode(Mode::Enforce)))
            .await;
        let client = world.kafka().await;
        let refused = BTreeSet::new();
        Probe {
            world,
            client,
            refused,
        }
    }

    async fn edit(&self, change: fn(Acl) -> PolicyChange, effect: &str, what: &str) {
        let acl = format!("{effect} User:ANONYMOUS {what}").parse().unwrap();
        self.world.publish(MetaItem::Policy(change(acl))).await;
    }

    /// Returns the error codes at any depth of the answer, without 0.
    async fn errors<R: Request<Response: Debug>>(&mut self, version: i16, request: &R) -> Vec<i16> {
        let answer = format!("{:?}", self.client.call(version, request).await);
        let fields = answer.split("error_code: ").skip(1);
        let codes = fields.map(|rest| rest.split([',', ' ']).next().unwrap().parse::<i16>());
        codes
            .map(Result::unwrap)
            .filter(|code| *code != 0)
            .collect()
    }

    /// Expects a refusal without ACLs, and with ACLs that allow all but `operation`.
    async fn needs<R: Request<Response: Debug>>(
        &mut self,
        operation: &str,
        error: i16,
        version: i16,
        request: &R,
    ) {
        let resource = match error {
            TOPIC => "topic:*",
            GROUP => "group:*",
            TXN => "transactional-id:*",
            _ => "cluster",
        };
        let (all, one) = (format!("all {resource}"), format!("{operation} {resource}"));
        let changes: [fn(Acl) -> PolicyChange; 2] = [AddAcl, RemoveAcl];
        for change in changes {
            self.edit(change, "allow", &all).await;
            self.edit(change, "deny", &one).await;
            assert_eq!(self.errors(version, request).await, [error], "{}", R::KEY);
        }
        self.refused.insert(R::KEY);
    }
}

/// Adds a default item to `list`, and returns it.
fn add<T: Default>(list: &mut Vec<T>) -> &mut T {
    list.push(T::default());
    list.last_mut().unwrap()
}

fn topic(name: &'static str) -> TopicName {
    TopicName(StrBytes::from_static_str(name))
}

fn metadata(name: &'static str) -> kafka::MetadataRequest {
    let mut request = kafka::MetadataRequest::default().with_allow_auto_topic_creation(true);
    add(request.topics.insert(Vec::new())).name = Some(topic(name));
    request
}

fn commit(name: &'static str) -> kafka::OffsetCommitRequest {
    let mut request = kafka::OffsetCommitRequest::default();
    add(&mut request.topics).name = topic(name);
    add(&mut request.topics[0].partitions);
    request
}

async fn probe_topic(probe: &mut Probe, name: &'static str) {
    let mut produce = request(-1, batch(1, 9, None));
    produce.topic_data[0].name = topic(name);
    probe.needs("write", TOPIC, 9, &produce).await;
    // The claim to be a replica gives nothing.
    let mut fetch = long_fetch().with_replica_id(BrokerId(1));
    fetch.topics[0].topic = topic(name);
    probe.needs("read", TOPIC, 12, &fetch).await;
    let mut offsets = kafka::ListOffsetsRequest::default();
    add(&mut offsets.topics).name = topic(name);
    add(&mut offsets.topics[0].partitions);
    probe.needs("describe", TOPIC, 7, &offsets).await;
    probe.needs("describe", TOPIC, 12, &metadata(name)).await;

    let mut create = kafka::CreateTopicsRequest::default().with_validate_only(true);
    add(&mut create.topics).name = topic(name);
    probe.needs("create", TOPIC, 7, &create).await;
    let delete = kafka::DeleteTopicsRequest::default().with_topic_names(vec![topic(name)]);
    probe.needs("delete", TOPIC, 5, &delete).await;
    let mut grow = kafka::CreatePartitionsRequest::default();
    add(&mut grow.topics).name = topic(name);
    probe.needs("alter", TOPIC, 3, &grow).await;
    let mut trim = kafka::DeleteRecordsRequest::default();
    add(&mut trim.topics).name = topic(name);
    add(&mut trim.topics[0].partitions);
    probe.needs("delete", TOPIC, 2, &trim).await;

    let mut show = kafka::DescribeConfigsRequest::default();
    add(&mut show.resources).resource_type = 2;
    show.resources[0].resource_name = topic(name).0;
    probe.needs("describe-configs", TOPIC, 4, &show).await;
    let mut alter = kafka::IncrementalAlterConfigsRequest::default();
    add(&mut alter.resources).resource_type = 2;
    alter.resources[0].resource_name = topic(name).0;
    probe.needs("alter-configs", TOPIC, 1, &alter).await;
    let mut replace = kafka::AlterConfigsRequest::default();
    add(&mut replace.resources).resource_type = 2;
    replace.resources[0].resource_name = topic(name).0;
    probe.needs("alter-configs", TOPIC, 2, &replace).await;
    let mut assign = kafka::AlterPartitionReassignmentsRequest::default();
    add(&mut assign.topics).name = topic(name);
    add(&mut assign.topics[0].partitions);
    probe.needs("alter-configs", TOPIC, 0, &assign).await;
    let mut moves = kafka::ListPartitionReassignmentsRequest::default();
    add(moves.topics.insert(Vec::new())).name = topic(name);
    probe.needs("describe", TOPIC, 0, &moves).await;
    let mut producers = kafka::DescribeProducersRequest::default();
    add(&mut producers.topics).name = topic(name);
    add(&mut producers.topics[0].partition_indexes);
    probe.needs("read", TOPIC, 0, &producers).await;

    probe.edit(AddAcl, "allow", "read group:*").await;
    probe.needs("read", TOPIC, 8, &commit(name)).await;
    let names = Some(vec![topic(name)]);
    let join = kafka::ConsumerGroupHeartbeatRequest::default().with_subscribed_topic_names(names);
    probe.needs("describe", TOPIC, 1, &join).await;
    probe.edit(RemoveAcl, "allow", "read group:*").await;
}

/// These requests name the group "".
async fn probe_group(probe: &mut Probe) {
    let find = kafka::FindCoordinatorRequest::default();
    let names = vec![GroupId::default()];
    probe.needs("describe", GROUP, 3, &find).await;
    let join = kafka::JoinGroupRequest::default();
    probe.needs("read", GROUP, 9, &join).await;
    let sync = kafka::SyncGroupRequest::default();
    probe.needs("read", GROUP, 5, &sync).await;
    let heartbeat = kafka::HeartbeatRequest::default();
    probe.needs("read", GROUP, 4, &heartbeat).await;
    let leave = kafka::LeaveGroupRequest::default();
    probe.needs("read", GROUP, 5, &leave).await;
    probe.needs("read", GROUP, 8, &commit("t")).await;
    let commits = kafka::OffsetFetchRequest::default();
    probe.needs("describe", GROUP, 7, &commits).await;
    let forget = kafka::OffsetDeleteRequest::default();
    probe.needs("delete", GROUP, 0, &forget).await;
    let describe = kafka::DescribeGroupsRequest::default().with_groups(names.clone());
    probe.needs("describe", GROUP, 5, &describe).await;
    let heartbeat = kafka::ConsumerGroupHeartbeatRequest::default();
    probe.needs("read", GROUP, 1, &heartbeat).await;
    let describe = kafka::ConsumerGroupDescribeRequest::default().with_group_ids(names.clone());
    probe.needs("describe", GROUP, 1, &describe).await;
    let delete = kafka::DeleteGroupsRequest::default().with_groups_names(names);
    probe.needs("delete", GROUP, 2, &delete).await;
}

/// These requests name the transactional id "".
async fn probe_transactional_id(probe: &mut Probe) {
    let find = kafka::FindCoordinatorRequest::default().with_key_type(1);
    probe.needs("describe", TXN, 3, &find).await;
    let init = kafka::InitProducerIdRequest::default();
    probe.needs("write", TXN, 4, &init).await;
    let mut partitions = kafka::AddPartitionsToTxnRequest::default();
    add(&mut add(&mut partitions.v3_and_below_topics).partitions);
    probe.needs("write", TXN, 3, &partitions).await;
    let group = kafka::AddOffsetsToTxnRequest::default();
    probe.needs("write", TXN, 3, &group).await;
    let mut commit = kafka::TxnOffsetCommitRequest::default();
    add(&mut add(&mut commit.topics).partitions);
    probe.needs("write", TXN, 3, &commit).await;
    let end = kafka::EndTxnRequest::default();
    probe.needs("write", TXN, 3, &end).await;
    let mut describe = kafka::DescribeTransactionsRequest::default();
    add(&mut describe.transactional_ids);
    probe.needs("describe", TXN, 0, &describe).await;
}

async fn probe_cluster(probe: &mut Probe) {
    let init = kafka::InitProducerIdRequest::default().with_transactional_id(None);
    probe.needs("idempotent-write", CLUSTER, 4, &init).await;
    let mut broker = kafka::DescribeConfigsRequest::default();
    add(&mut broker.resources).resource_type = 4;
    probe.needs("describe-configs", CLUSTER, 4, &broker).await;
    let list = kafka::DescribeAclsRequest::default();
    probe.needs("describe", CLUSTER, 3, &list).await;
    let create = kafka::CreateAclsRequest::default().with_creations(vec![Default::default()]);
    probe.needs("alter", CLUSTER, 3, &create).await;
    let delete = kafka::DeleteAclsRequest::default().with_filters(vec![Default::default()]);
    probe.needs("alter", CLUSTER, 3, &delete).await;
    let sizes = kafka::DescribeLogDirsRequest::default();
    probe.needs("describe", CLUSTER, 4, &sizes).await;
    assert!(probe.client.call(1, &sizes).await.results.is_empty());
    let quotas = kafka::DescribeClientQuotasRequest::default();
    probe.needs("describe", CLUSTER, 1, &quotas).await;
    let limit = kafka::AlterClientQuotasRequest::default().with_entries(vec![Default::default()]);
    probe.needs("alter", CLUSTER, 1, &limit).await;
    let users = kafka::DescribeUserScramCredentialsRequest::default();
    probe.needs("describe", CLUSTER, 0, &users).await;
    let mut password = kafka::AlterUserScramCredentialsRequest::default();
    add(&mut password.upsertions);
    probe.needs("alter", CLUSTER, 0, &password).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_learns_exactly_its_rights() {
    let (write, alter, describe) = (1 << 4, 1 << 7, 1 << 8);
    let mut probe = Probe::start().await;
    probe.edit(AddAcl, "allow", "write topic:t").await;
    let both = metadata("t")
        .with_include_topic_authorized_operations(true)
        .with_include_cluster_authorized_operations(true);
    let answer = probe.client.call(10, &both).await;
    assert_eq!(
        answer.topics[0].topic_authorized_operations,
        write | describe
    );
    assert_eq!(answer.cluster_authorized_operations, 0);
    probe.edit(AddAcl, "allow", "alter cluster").await;
    let cluster =
        kafka::DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
    let answer = probe.client.call(1, &cluster).await;
    assert_eq!(answer.cluster_authorized_operations, alter | describe);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_monitor_learns_that_it_cannot_read_commits_from_a_topic() {
    let mut probe = Probe::start().await;
    probe.edit(AddAcl, "allow", "all topic:*").await;
    let mut fetch = long_fetch();
    fetch.topics[0].topic = topic("__consumer_offsets");
    assert_eq!(probe.errors(12, &fetch).await, [TOPIC]);
    let mut produce = request(-1, batch(1, 9, None));
    produce.topic_data[0].name = topic("__consumer_offsets");
    assert_eq!(probe.errors(9, &produce).await, [17]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_request_needs_its_acl_whether_or_not_the_topic_exists() {
    let mut probe = Probe::start().await;
    probe_topic(&mut probe, "t").await;
    probe_topic(&mut probe, "missing").await;
    probe_group(&mut probe).await;
    probe_transactional_id(&mut probe).await;
    probe_cluster(&mut probe).await;
    let free = APIS.iter().map(|api| api.key);
    let free = Vec::from_iter(free.filter(|key| !probe.refused.contains(&(*key as i16))));
    let expected = [
        ApiKey::ListGroups,
        ApiKey::SaslHandshake,
        ApiKey::ApiVersions,
        ApiKey::SaslAuthenticate,
        ApiKey::DescribeCluster,
        ApiKey::ListTransactions,
    ];
    assert_eq!(free, expected, "a new request needs its row in this test");

    let all = kafka::MetadataRequest::default().with_topics(None);
    assert!(probe.client.call(12, &all).await.topics.is_empty());
    probe.edit(AddAcl, "allow", "write topic:*").await;
    assert_eq!(probe.client.call(12, &all).await.topics.len(), 1);
    assert_eq!(probe.errors(12, &metadata("new")).await, [TOPIC]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idempotent_producer_needs_only_write_and_stops_without_it() {
    let mut probe = Probe::start().await;
    probe.edit(AddAcl, "allow", "write topic:t").await;
    let init = kafka::InitProducerIdRequest::default().with_transactional_id(None);
    let own = probe.client.call(4, &init).await.producer_id.0 as u64;
    let stamped = |id, sequence| {
        let mut builder = BatchBuilder::new(Compression::None, Some((ProducerId(id), 0, sequence)));
        builder.push(1, None, None, &[]).unwrap();
        request(-1, builder.build().unwrap())
    };
    assert!(probe.errors(9, &stamped(own, 0)).await.is_empty());
    assert_eq!(probe.errors(9, &stamped(own ^ (1 << 60), 0)).await, [TOPIC]);
    probe.edit(RemoveAcl, "allow", "write topic:t").await;
    let refusal = only(probe.client.call(9, &stamped(own, 1)).await);
    assert_eq!((refusal.error_code, refusal.log_start_offset), (TOPIC, -1));
    assert!(refusal.error_message.unwrap().contains("seam acl"));
    assert_eq!(probe.world.node.end(1), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_fetch_ends_with_its_acl() {
    let mut probe = Probe::start().await;
    probe.edit(AddAcl, "allow", "read topic:t").await;
    probe.client.send(12, &long_fetch()).await;
    probe.world.await_metric("tails", 1).await;
    probe.edit(RemoveAcl, "allow", "read topic:t").await;
    let answer = probe.client.receive::<kafka::FetchRequest>(12).await;
    assert_eq!(answer.responses[0].partitions[0].error_code, TOPIC);
}

/// Makes the topic `t` the log of `group`, and returns a join of that group.
pub async fn join_of_new(world: &World, group: &'static str) -> kafka::JoinGroupRequest {
    let log = TopicView {
        id: TopicId(1),
        name: seamlog_group::log::topic_of(group),
        config: Default::default(),
        ranges: vec![RangeId(7)],
        deleted: false,
        has_grown: false,
    };
    world.publish(MetaItem::Topic(log)).await;
    let mut join = kafka::JoinGroupRequest::default()
        .with_group_id(GroupId(StrBytes::from_static_str(group)))
        .with_protocol_type(StrBytes::from_static_str("any"))
        .with_session_timeout_ms(600_000);
    add(&mut join.protocols).name = StrBytes::from_static_str("any");
    join
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_join_ends_with_its_acl() {
    let mut probe = Probe::start().await;
    probe.edit(AddAcl, "allow", "read group:g").await;
    let join = join_of_new(&probe.world, "g").await;
    assert_eq!(probe.client.call(0, &join).await.error_code, 0);
    // The second member waits for the first, which never joins again.
    let mut second = probe.world.kafka().await;
    second.send(0, &join).await;
    let describe = kafka::DescribeGroupsRequest::default().with_groups(vec![join.group_id]);
    wait_for("the second member", async || {
        probe.client.call(5, &describe).await.groups[0]
            .members
            .len()
            == 2
    })
    .await;
    probe.edit(RemoveAcl, "allow", "read group:g").await;
    assert_eq!(
        second
            .receive::<kafka::JoinGroupRequest>(0)
            .await
            .error_code,
        GROUP
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_list_neither_shows_a_forbidden_group_nor_reads_its_log_again() {
    let mut probe = Probe::start().await;
    probe.edit(AddAcl, "allow", "read group:*").await;
    let join = join_of_new(&probe.world, "a b").await;
    let joined = probe.client.call(0, &join).await;
    let sync = kafka::SyncGroupRequest::default()
        .with_group_id(join.group_id)
        .with_member_id(joined.member_id)
        .with_generation_id(joined.generation_id);
    assert_eq!(probe.client.call(0, &sync).await.error_code, 0);
    let list = kafka::ListGroupsRequest::default();
    assert!(!probe.client.call(4, &list).await.groups.is_empty());
    probe.edit(RemoveAcl, "allow", "read group:*").await;
    let before = probe.world.node.tails_opened();
    for _ in 0..10 {
        assert!(probe.client.call(4, &list).await.groups.is_empty());
    }
    assert!(probe.world.node.tails_opened() < before + 5);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commits_wait_for_the_quota_of_group_logs() {
    let world = World::start(|_| {}).await;
    crate::quotas::set_rates(&world, Some(1), None).await;
    let mut client = world.kafka().await;
    let mut large = commit("t");
    let places = &mut large.topics[0].partitions;
    places[0].committed_metadata = Some(StrBytes::from_string("m".repeat(4_000)));
    *places = vec![places[0].clone(); 128];
    wait_for("a commit that waits", async || {
        client.call(8, &large).await;
        world.metric("waits_for_quota").await > 0
    })
    .await;
}
