//! Tests that the router decides native requests by the policy, also on open streams.

use crate::client::{TestStream, batch};
use crate::world::{World, wait_for};
use bytes::Bytes;
use quinn::Connection;
use seamlog_group::entry::GroupEntry;
use seamlog_transport::quic::QuicConfig;
use seamlog_wire::batch::{BatchBuilder, Compression};
use seamlog_wire::gauges::RangeSpan;
use seamlog_wire::meta::{MetaItem, TopicView};
use seamlog_wire::msg::{FromRouter, TailFrom, TimeKind, ToRouter};
use seamlog_wire::policy::{Acl, Mode, PolicyChange};
use seamlog_wire::{ErrorCode, ProducerId, RangeId, TopicId};
use std::assert_matches;

/// The principal of `World::client`.
const CALLER: &str = "User:CN=caller";

fn acl(what: &str) -> Acl {
    format!("allow {CALLER} {what}").parse().unwrap()
}

async fn change(world: &World, change: PolicyChange) {
    world.publish(MetaItem::Policy(change)).await;
}

async fn enforcing(allowed: &[&str]) -> World {
    let world = World::start(|_| {}).await;
    change(&world, PolicyChange::SetMode(Mode::Enforce)).await;
    for what in allowed {
        change(&world, PolicyChange::AddAcl(acl(what))).await;
    }
    world
}

async fn dial_as(world: &World, name: &str) -> Connection {
    world.dial(name, &QuicConfig::default()).await
}

/// Reads a final refusal, and returns its text.
async fn expect_refusal(mut stream: TestStream) -> String {
    let error = stream.expect_error().await;
    assert!(
        error.code == ErrorCode::NotAuthorized && !error.retryable,
        "{error}"
    );
    error.detail
}

/// Builds a batch with one record, under a producer id of `principal`.
fn batch_of(principal: &str, value: &[u8]) -> Bytes {
    let stamp = (ProducerId::of_principal(principal, 5), 0, 0);
    let mut builder = BatchBuilder::new(Compression::None, Some(stamp));
    builder.push(1, None, Some(value), &[]).unwrap();
    builder.build().unwrap()
}

/// Returns each request that the router decides itself.
fn requests(topic: &str) -> [ToRouter; 7] {
    let topic_id = None;
    let range_index = 0;
    [
        ToRouter::ProduceOpen {
            topic: topic.into(),
            topic_id,
            range_index,
            transactional_id: None,
        },
        ToRouter::TailOpen {
            topic: topic.into(),
            topic_id,
            range_index,
            from: TailFrom::Earliest,
            follow: true,
            isolation: Default::default(),
        },
        ToRouter::Offsets {
            topic: topic.into(),
            topic_id,
            range_index,
        },
        ToRouter::FindTopic {
            topic: topic.into(),
        },
        ToRouter::FindTime {
            topic: topic.into(),
            topic_id,
            range_index,
            by: TimeKind::Record,
            target_ms: 0,
        },
        ToRouter::HeadGauges { span: span(topic) },
        ToRouter::AckLatency { span: span(topic) },
    ]
}

fn span(topic: &str) -> RangeSpan {
    RangeSpan {
        topic: topic.into(),
        first: 0,
        count: 1,
    }
}

/// A new request does not compile without its row here.
fn operation_of(request: &ToRouter) -> &'static str {
    match request {
        ToRouter::ProduceOpen { .. } | ToRouter::Append { .. } => "write",
        ToRouter::TailOpen { .. } => "read",
        ToRouter::Offsets { .. }
        | ToRouter::FindTopic { .. }
        | ToRouter::FindTime { .. }
        | ToRouter::HeadGauges { .. }
        | ToRouter::AckLatency { .. } => "describe",
        ToRouter::Loads | ToRouter::Login { .. } | ToRouter::WhoAmI => {
            unreachable!("it needs no ACL")
        }
        ToRouter::Group | ToRouter::Transaction => unreachable!("its payload names the operation"),
        ToRouter::Admin { .. } | ToRouter::MetadStatus { .. } => unreachable!("metad decides"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_a_acl_each_request_is_refused_whether_or_not_its_topic_exists() {
    let world = enforcing(&[]).await;
    for (real, missing) in requests("t").into_iter().zip(requests("missing")) {
        let remedy = format!("{CALLER} --operation {} --topic t", operation_of(&real));
        let real = expect_refusal(TestStream::open(&world.client, real).await).await;
        let missing = expect_refusal(TestStream::open(&world.client, missing).await).await;
        assert!(real.contains(&remedy), "{real}");
        assert_eq!(missing.replace("missing", "t"), real);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_tail_of_a_shared_feed_needs_its_own_acl_and_ends_with_it() {
    let world = enforcing(&["read topic:t"]).await;
    let idle = world.follower().await;
    let other = dial_as(&world, "other").await;
    expect_refusal(TestStream::tail(&other, TailFrom::Earliest, true).await).await;

    let allowed = "allow User:CN=other read topic:t".parse().unwrap();
    change(&world, PolicyChange::AddAcl(allowed)).await;
    let staying = TestStream::tail(&other, TailFrom::Earliest, true).await;
    let mut staying = staying.expect_start(0).await;
    change(&world, PolicyChange::RemoveAcl(acl("read topic:t"))).await;
    expect_refusal(idle).await;
    world.node.store(1, batch(3, 10, None));
    staying.expect_records(0..3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_revoked_producer_gets_the_acks_of_forwarded_appends_and_then_the_refusal() {
    let world = enforcing(&["write topic:t"]).await;
    let (mut busy, idle) = (world.producer().await, world.producer().await);
    world.node.withhold_acks(true);
    busy.append(0, batch(1, 10, None)).await;
    wait_for("the append", async || world.node.end(1) == 1).await;
    change(&world, PolicyChange::RemoveAcl(acl("write topic:t"))).await;
    expect_refusal(idle).await;
    world.node.withhold_acks(false);
    assert_eq!(busy.expect_ack().await, (0, 0));
    expect_refusal(busy).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_producer_needs_only_write_and_borrows_an_id_only_in_warn() {
    let world = enforcing(&["write topic:t"]).await;
    let mut producer = world.producer().await;
    let forged = batch_of("User:CN=rival", b"forged");
    assert_eq!(producer.commit(0, batch_of(CALLER, b"own")).await, 0);
    change(&world, PolicyChange::SetMode(Mode::Warn)).await;
    assert_eq!(producer.commit(1, forged.clone()).await, 1);
    change(&world, PolicyChange::SetMode(Mode::Enforce)).await;
    producer.append(2, forged).await;
    let error = producer.expect_append_error(2).await;
    assert_eq!(error.code, ErrorCode::NotAuthorized);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_groups_log_needs_a_acl_for_the_group_and_takes_no_stray_record() {
    let world = enforcing(&["all topic:*"]).await;
    let log = "seam.group.g";
    let renamed = TopicView {
        id: TopicId(1),
        name: log.to_owned(),
        config: Default::default(),
        ranges: vec![RangeId(7)],
        deleted: false,
        has_grown: false,
    };
    world.publish(MetaItem::Topic(renamed)).await;
    expect_refusal(world.open_produce(log, 0).await).await;

    change(&world, PolicyChange::AddAcl(acl("read group:g"))).await;
    let mut member = world.open_produce(log, 0).await;
    assert_matches!(member.next().await.msg, FromRouter::ProduceOpened { .. });
    member.append(0, batch_of(CALLER, b"hello")).await;
    assert_eq!(
        member.expect_append_error(0).await.code,
        ErrorCode::BadBatch
    );
    let entry = GroupEntry::Forget { topics: Vec::new() }.encode();
    assert_eq!(member.commit(1, batch_of(CALLER, &entry)).await, 0);
}
