//! What Metadata tells Kafka clients while topics are created and rolled, and routers come and go.

use crate::rig::kafka::{Connection, Fields, take_text};
use crate::rig::{Cluster, array, number, until};
use bytes::{Buf, Bytes};
use std::collections::BTreeSet;
use std::net::SocketAddr;

const METADATA: i16 = 3;
const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const LEADER_NOT_AVAILABLE: i16 = 5;
const INVALID_TOPIC: i16 = 17;

#[derive(Debug, PartialEq)]
struct Metadata {
    /// The id and the address of each broker.
    brokers: Vec<(i32, String)>,
    topics: Vec<Topic>,
}

/// For each partition in an answer: the number of its replicas, and of those in sync.
type Counts = Vec<[usize; 2]>;

#[derive(Debug, PartialEq)]
struct Topic {
    error: i16,
    name: String,
    is_internal: bool,
    leaders: Vec<i32>,
}

/// Sends Metadata in version 0, 1 or 4. Only version 4 forbids the creation of topics.
fn ask(router: SocketAddr, version: i16, names: Option<&[&str]>) -> Metadata {
    ask_with_counts(router, version, names).0
}

fn ask_with_counts(router: SocketAddr, version: i16, names: Option<&[&str]>) -> (Metadata, Counts) {
    let mut request = Fields::default().int(names.map_or(-1, |names| names.len() as i32));
    for name in names.unwrap_or_default() {
        request = request.text(name);
    }
    if version == 4 {
        request = request.raw(&[0]);
    }
    let mut sent = Connection::to(router).send([METADATA, version], request);
    parse(&mut sent.answer(), version)
}

fn parse(rest: &mut Bytes, version: i16) -> (Metadata, Counts) {
    let _throttle_ms = (version == 4).then(|| rest.get_i32());
    let brokers = list(rest, |rest| {
        let id = rest.get_i32();
        let host = take_text(rest);
        let port = rest.get_i32();
        let _rack = (version > 0).then(|| take_text(rest));
        (id, format!("{host}:{port}"))
    });
    let _cluster = (version == 4).then(|| take_text(rest));
    if version > 0 {
        assert_eq!(rest.get_i32(), brokers[0].0, "the controller is listed");
    }
    let mut counts = Vec::new();
    let topics = list(rest, |rest| Topic {
        error: rest.get_i16(),
        name: take_text(rest),
        is_internal: version > 0 && rest.get_u8() == 1,
        leaders: list(rest, |rest| {
            let error = rest.get_i16();
            let _index = rest.get_i32();
            let leader = rest.get_i32();
            let (replicas, in_sync) = (list(rest, Bytes::get_i32), list(rest, Bytes::get_i32));
            let expected = in_sync
                .first()
                .map_or((LEADER_NOT_AVAILABLE, -1), |id| (0, *id));
            assert_eq!((error, leader), expected);
            assert!(replicas.starts_with(&in_sync));
            counts.push([BTreeSet::from_iter(replicas).len(), in_sync.len()]);
            leader
        }),
    });
    (Metadata { brokers, topics }, counts)
}

fn list<T>(rest: &mut Bytes, mut item: impl FnMut(&mut Bytes) -> T) -> Vec<T> {
    (0..rest.get_i32()).map(|_| item(rest)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leaders_change_only_with_the_live_routers() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 2");
    let routers = cluster.lab.topology().expect("a cluster").kafka_addrs();
    assert_eq!(cluster.json("dev status")["kafka"], routers[0].to_string());
    topics_are_listed_and_created(routers[0]);

    let view = |index: usize| ask(routers[index], 1, None);
    until("one view", || view(0) == view(1));
    let both = view(0);
    for router in &routers {
        assert!(both.brokers.iter().any(|one| one.1 == router.to_string()));
    }
    until("a roll", || cluster.run("roll events", "").status.success());
    assert_eq!(view(0), both);

    cluster.pause("metad");
    cluster.kill("router-2");
    until("one broker", || view(0).brokers.len() == 1);
    let alone = ask(routers[0], 4, Some(&["events"]));
    assert_eq!(alone.topics[0].leaders, [alone.brokers[0].0; 4]);
    cluster.resume("metad");
    cluster.restart("router-2").await;
    until("the old leaders", || view(0) == both && view(1) == both);

    cluster.refuses("routers remove router-9", &["not registered"]);
    cluster.seam("routers remove router-2");
    until("a new id", || view(0).brokers.iter().any(|one| one.0 == 3));
    assert_eq!(number(&cluster.json("routers")[1]["id"]), 3);
    // Regression: the removed router's last check-in kept it in the list for 2.5 s.
    cluster.seam("dev scale router=1");
    assert_eq!(array(&cluster.json("routers")).len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_replicas_in_sync_follow_the_copies_until_the_partition_is_dead() {
    let cluster = Cluster::up("--metad 1 --segd 3 --router 1");
    let router = cluster.lab.topology().expect("a cluster").kafka_addrs()[0];
    cluster.seam("topic create events --ranges 1 --replicas 3");
    let shows = |in_sync| ask_with_counts(router, 4, Some(&["events"])).1 == [[3, in_sync]];
    until("a roll", || cluster.run("roll events", "").status.success());
    until("three in sync", || shows(3));
    cluster.kill("segd-1");
    until("two in sync", || shows(2));
    cluster.kill("segd-2");
    cluster.kill("segd-3");
    until("a dead partition", || shows(0));
    cluster.restart("segd").await;
    until("three in sync again", || shows(3));
}

fn topics_are_listed_and_created(router: SocketAddr) {
    let topic = |version, name: &str| ask(router, version, Some(&[name])).topics.remove(0);
    assert_eq!(topic(4, "unwanted").error, UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(topic(1, "bad name").error, INVALID_TOPIC);
    assert_eq!(topic(1, "seam.group.billing").error, INVALID_TOPIC);
    until("a new topic", || topic(1, "events").leaders.len() == 4);

    let names = |version, asked: Option<&[&str]>| {
        Vec::from_iter(
            ask(router, version, asked)
                .topics
                .into_iter()
                .map(|one| one.name),
        )
    };
    assert_eq!(names(1, None), ["events"]);
    assert_eq!(names(0, Some(&[])), ["events"]);
    assert!(names(1, Some(&[])).is_empty());
    assert_eq!(names(1, Some(&["events", "events"])), ["events"]);
    until("the internal topic", || {
        topic(4, "__consumer_offsets").is_internal
    });
}
