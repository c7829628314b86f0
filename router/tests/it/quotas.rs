//! Tests byte rates.

use crate::client::{TestStream, batch};
use crate::world::World;
use kafka_protocol::messages::{ApiVersionsRequest, ProduceRequest};
use seamlog_wire::batch::{BatchBuilder, Compression};
use seamlog_wire::meta::MetaItem;
use seamlog_wire::msg::FromRouter;
use seamlog_wire::policy::{EVERYBODY, PolicyChange, Quota};
use std::assert_matches;

pub async fn set_rates(world: &World, write: Option<u64>, read: Option<u64>) {
    let quota = Quota {
        producer_byte_rate: write,
        consumer_byte_rate: read,
        ..Quota::default()
    };
    let principal = EVERYBODY.to_owned();
    let change = PolicyChange::SetQuota { principal, quota };
    world.publish(MetaItem::Policy(change)).await;
}

/// Reads the next message, and returns `None` if it is a notice.
async fn news(stream: &mut TestStream) -> Option<FromRouter> {
    let frame = stream.next().await;
    match frame.msg {
        FromRouter::Throttled { .. } => None,
        other => Some(other),
    }
}

async fn after_notices(stream: &mut TestStream) -> FromRouter {
    loop {
        if let Some(msg) = news(stream).await {
            return msg;
        }
    }
}

async fn expect_wait(stream: &mut TestStream) {
    for _ in 0..4 {
        assert_eq!(news(stream).await, None);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_bomb_counts_in_full_and_delays_the_principals_other_streams() {
    let world = World::start(|_| {}).await;
    crate::batches::configure(&world, 1_000, Default::default()).await;
    let (mut first, mut second) = (world.producer().await, world.producer().await);
    set_rates(&world, Some(20_000), None).await;
    let mut bomb = BatchBuilder::new(Compression::Lz4, None);
    bomb.push(1, None, Some(&vec![0; 1_000_000]), &[]).unwrap();
    first.append(0, bomb.build().unwrap()).await;
    let answer = after_notices(&mut first).await;
    assert_matches!(answer, FromRouter::AppendError { seq: 0, .. });

    second.append(0, batch(1, 9, None)).await;
    expect_wait(&mut second).await;
    set_rates(&world, None, None).await;
    let answer = after_notices(&mut second).await;
    assert_matches!(answer, FromRouter::AppendAck { seq: 0, .. });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tail_over_its_rate_waits_and_misses_nothing() {
    let world = World::start(|_| {}).await;
    set_rates(&world, None, Some(1)).await;
    let mut tail = world.follower().await;
    let mut producer = world.producer().await;
    let until = |next| FromRouter::Records {
        next: seamlog_wire::Offset(next),
    };
    producer.commit(0, batch(1, 1_000, None)).await;
    assert_eq!(after_notices(&mut tail).await, until(1));
    producer.commit(1, batch(1, 1_000, None)).await;
    expect_wait(&mut tail).await;
    set_rates(&world, None, None).await;
    assert_eq!(after_notices(&mut tail).await, until(2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_without_records_wait_in_both_protocols() {
    let world = World::start(|limits| limits.request_bytes_per_s = 1).await;
    set_rates(&world, Some(1), None).await;
    let (mut writer, mut asker) = (world.kafka().await, world.kafka().await);
    let empty = ProduceRequest::default().with_acks(1);
    let query = ApiVersionsRequest::default();
    // The two protocols have two principals, and the first request of each passes.
    asker.call(0, &query).await;
    let _first = world.producer().await;
    tokio::join!(
        writer.call(7, &empty),
        asker.call(0, &query),
        world.producer(),
        async {
            world.await_metric("waits_for_quota", 3).await;
            set_rates(&world, None, None).await;
        }
    );
}

/// Regression: a client that only opened and closed tails made nodes read for free.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tail_that_leaves_before_its_first_records_delays_the_next_request() {
    // Four streams pass at once at this rate.
    let world = World::start(|limits| limits.request_bytes_per_s = 3_000).await;
    set_rates(&world, None, Some(1)).await;
    let mut producer = world.producer().await;
    producer.commit(0, batch(1, 1_000, None)).await;
    let mut served = world.follower().await;
    after_notices(&mut served).await;
    let mut waiting = world.follower().await;
    expect_wait(&mut waiting).await;
    drop(waiting);
    world.await_metric("tails", 1).await;
    tokio::join!(world.producer(), async {
        world.await_metric("waits_for_quota", 2).await;
        set_rates(&world, None, None).await;
    });
}
