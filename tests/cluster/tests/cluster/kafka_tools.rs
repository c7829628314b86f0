//! What a Kafka tool sets at one router, it reads back at once at another.

use crate::rig::kafka::{Connection, Fields};
use crate::rig::{Cluster, TOPIC, assert_contains, until};
use bytes::Buf;
use kafka_protocol::messages::{self as kafka, BrokerId, TopicName};
use kafka_protocol::protocol::{Decodable, Request};
use std::net::SocketAddr;

type Routers = [SocketAddr; 2];

fn call<R: Request>(router: SocketAddr, version: i16, request: &R) -> R::Response {
    let tags = usize::from(R::header_version(version) == 2);
    let mut body = vec![0; tags];
    request.encode(&mut body, version).expect("valid");
    let mut answer = Connection::to(router)
        .send([R::KEY, version], Fields(body))
        .answer();
    answer.advance(tags);
    R::Response::decode(&mut answer, version).expect("valid")
}

/// Adds a default item to `list`, and returns it.
fn add<T: Default>(list: &mut Vec<T>) -> &mut T {
    list.push(T::default());
    list.last_mut().expect("it was added")
}

fn metadata(router: SocketAddr) -> kafka::MetadataResponse {
    call(
        router,
        9,
        &kafka::MetadataRequest::default().with_topics(None),
    )
}

fn own_settings(router: SocketAddr) -> Vec<String> {
    let mut request = kafka::DescribeConfigsRequest::default();
    let it = add(&mut request.resources);
    (it.resource_type, it.resource_name) = (2, TOPIC.into());
    let all = call(router, 4, &request).results.remove(0).configs;
    let own = all.into_iter().filter(|it| it.config_source == 1);
    own.map(|it| format!("{}={}", it.name, it.value.expect("set")))
        .collect()
}

#[test]
fn a_tool_reads_back_what_it_has_set_at_another_router() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 2");
    let routers = cluster.lab.topology().expect("a cluster").kafka_addrs();
    let routers = [routers[0], routers[1]];
    until("two brokers", || {
        routers.iter().all(|it| metadata(*it).brokers.len() == 2)
    });
    settings_read_back(&cluster, routers);
    sizes_include_the_head(&cluster, routers);
    replicas_read_back(routers);
    cluster.seam("acl add --principal User:ANONYMOUS --operation alter --cluster");
    quotas_read_back(&cluster, routers);
    users_read_back(routers);
}

fn settings_read_back(cluster: &Cluster, [one, other]: Routers) {
    let mut create = kafka::CreateTopicsRequest::default();
    let topic = add(&mut create.topics);
    (topic.name, topic.num_partitions, topic.replication_factor) = (TopicName(TOPIC.into()), 1, 3);
    for key in ["flush.ms", "min.insync.replicas"] {
        let it = add(&mut topic.configs);
        (it.name, it.value) = (key.into(), Some("1".into()));
    }
    assert_eq!(call(one, 7, &create).topics[0].error_code, 0);
    assert_eq!(own_settings(other), ["flush.ms=1", "min.insync.replicas=1"]);
    let remarks = ["flush.ms=1 (no effect", "min.insync.replicas=1 (stricter"];
    assert_contains(&cluster.seam("topic describe events"), &remarks);

    for ms in 600_000..600_020 {
        let mut alter = kafka::AlterConfigsRequest::default();
        let it = add(&mut alter.resources);
        (it.resource_type, it.resource_name) = (2, TOPIC.into());
        let it = add(&mut it.configs);
        (it.name, it.value) = ("retention.ms".into(), Some(ms.to_string().into()));
        assert_eq!(call(one, 1, &alter).responses[0].error_code, 0);
        assert_eq!(own_settings(other), [format!("retention.ms={ms}")]);
    }
    cluster.seam("topic alter events --retention-age 1h");
    until("the operator's value", || {
        own_settings(other) == ["retention.ms=3600000"]
    });
}

fn sizes_include_the_head(cluster: &Cluster, routers: Routers) {
    // The head is then nearer to its limit of records than to that of bytes.
    cluster.seam("topic alter events --segment-records 100");
    let write = || cluster.feed("produce events", &"x".repeat(10_000));
    write();
    cluster.seam("roll events");
    write();
    let all = kafka::DescribeLogDirsRequest::default().with_topics(None);
    for router in routers {
        until("the size of both records", || {
            let answer = call(router, 1, &all);
            let mut partitions = answer.results[0].topics[0].partitions.iter();
            partitions.any(|it| (20_000..21_000).contains(&it.partition_size))
        });
    }
}

fn replicas_read_back([one, other]: Routers) {
    for (asked, error, shown) in [(1, 0, 1), (4, 39, 1), (2, 0, 2)] {
        let mut assign = kafka::AlterPartitionReassignmentsRequest::default();
        let topic = add(&mut assign.topics);
        topic.name = TopicName(TOPIC.into());
        add(&mut topic.partitions).replicas = Some((0..asked).map(BrokerId).collect());
        assert_eq!(
            call(one, 1, &assign).responses[0].partitions[0].error_code,
            error
        );
        assert_eq!(
            metadata(other).topics[0].partitions[0].replica_nodes.len(),
            shown
        );
    }
}

fn quotas_read_back(cluster: &Cluster, [one, other]: Routers) {
    cluster.seam("quota set User:ann --consumer-byte-rate 1KiB --ranges 77");
    let mut alter = kafka::AlterClientQuotasRequest::default();
    let entry = add(&mut alter.entries);
    let who = add(&mut entry.entity);
    let op = add(&mut entry.ops);
    (who.entity_type, who.entity_name) = ("user".into(), Some("ann".into()));
    (op.key, op.value) = ("producer_byte_rate".into(), 5_000.0);
    for (only_checks, rates) in [(true, &[1_024][..]), (false, &[1_024, 5_000])] {
        alter.validate_only = only_checks;
        assert_eq!(call(one, 1, &alter).entries[0].error_code, 0);
        let found = call(other, 1, &kafka::DescribeClientQuotasRequest::default());
        let values = &found.entries.expect("allowed")[0].values;
        assert_eq!(
            Vec::from_iter(values.iter().map(|it| it.value as u64)),
            rates
        );
    }
    assert_contains(&cluster.seam("quota list"), &["77"]);
}

fn users_read_back([one, other]: Routers) {
    let users = || {
        call(
            other,
            0,
            &kafka::DescribeUserScramCredentialsRequest::default(),
        )
        .results
    };
    for (iterations, error) in [(5_000, 0), (100, 93)] {
        let mut set = kafka::AlterUserScramCredentialsRequest::default();
        let it = add(&mut set.upsertions);
        (it.name, it.mechanism, it.iterations) = ("ann".into(), 2, iterations);
        (it.salt, it.salted_password) = ("salt".into(), vec![7; 64].into());
        assert_eq!(call(one, 0, &set).results[0].error_code, error);
        let found = users().remove(0).credential_infos.into_iter();
        assert_eq!(
            Vec::from_iter(found.map(|it| (it.mechanism, it.iterations))),
            [(2, 5_000)]
        );
    }
    for (mechanism, error, left) in [(1, 91, 1), (2, 0, 0)] {
        let mut delete = kafka::AlterUserScramCredentialsRequest::default();
        let it = add(&mut delete.deletions);
        (it.name, it.mechanism) = ("ann".into(), mechanism);
        assert_eq!(call(one, 0, &delete).results[0].error_code, error);
        assert_eq!(users().len(), left);
    }
}
