//! Tests native reads of segments that only the bucket has.

use crate::client::{TestStream, batch};
use crate::quotas::set_rates;
use crate::segd::Trouble;
use crate::world::World;
use seamlog_wire::bucket::Object;
use seamlog_wire::meta::{MetaItem, SegmentState};
use seamlog_wire::msg::{FromRouter, TailFrom};
use seamlog_wire::{ErrorCode, NodeId, Offset, SegmentId};

/// Tells the router that segment `id`, with its two records, has an object.
pub async fn upload(world: &World, id: u64, is_offloaded: bool) {
    let start = Offset(2 * id - 2);
    let end = Offset(2 * id);
    let next = SegmentId(id + 1);
    let mut view = World::view(id, SegmentState::Sealed { start, end, next }, NodeId(1));
    view.object = Some(Box::new(Object {
        version: 0,
        tag: 1,
        bytes: 200,
        footer_at: 100,
        largest_ms: 1,
        is_bad: false,
    }));
    view.holders.retain(|_| !is_offloaded);
    world.publish(MetaItem::from(view)).await;
}

/// Starts a router whose segments 1 to 3 are sealed, with two records each.
pub async fn sealed_world() -> World {
    let world = World::start(|_| {}).await;
    for id in 1..=3 {
        world.node.store(id, batch(2, 10, None));
        let end = world.node.switch(id, id + 1);
        world.record_roll(id, end - 2..end).await;
    }
    world
}

/// Returns the next message that is neither a notice nor a sign of life.
async fn news(tail: &mut TestStream) -> FromRouter {
    loop {
        let frame = tail.next().await;
        match frame.msg {
            FromRouter::Throttled { .. } => {}
            FromRouter::Records { .. } if frame.payload.is_empty() => {}
            other => return other,
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tail_shows_that_it_lives_until_the_bucket_delivers_or_fails() {
    for trouble in [None, Some(Trouble::Fails)] {
        let world = sealed_world().await;
        upload(&world, 1, true).await;
        world.node.set_trouble(1, Some(Trouble::Hangs));
        let tail = world.tail(TailFrom::Earliest, false).await;
        let mut tail = tail.expect_start(0).await;
        // Eight signs of life take longer than a tail with an end would otherwise wait.
        for _ in 0..8 {
            let frame = tail.next().await;
            assert_eq!(frame.msg, FromRouter::Records { next: Offset(0) });
        }
        world.node.set_trouble(1, trouble);
        match (news(&mut tail).await, trouble) {
            (FromRouter::Records { next }, None) => assert_eq!(next, Offset(2)),
            (FromRouter::Error { error }, Some(_)) => {
                assert!(matches!(error.code, ErrorCode::NoCopy { .. }), "{error}");
                assert!(error.retryable && error.detail.contains("from the bucket"));
            }
            (other, _) => panic!("{other:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tail_pays_for_a_block_before_a_node_asks_the_bucket() {
    let world = sealed_world().await;
    upload(&world, 1, true).await;
    upload(&world, 2, false).await;
    // All records together cost less than a second of this rate, and a block costs a minute.
    set_rates(&world, None, Some(4_000)).await;
    let first_of = async |from: u64| {
        let tail = world.tail(TailFrom::Offset(Offset(from)), true).await;
        news(&mut tail.expect_start(from).await).await
    };
    for from in [2, 2, 0] {
        let next = Offset(from + 2);
        assert_eq!(first_of(from).await, FromRouter::Records { next });
    }
    world.await_metric("tails", 0).await;
    world.await_metric("feeds", 0).await;
    let mut waiting = world.follower().await;
    let is_wait = |msg| matches!(msg, FromRouter::Throttled { waited_ms: 1.., .. });
    while !is_wait(waiting.next().await.msg) {}
    assert_eq!(world.metric("feeds").await, 0);
    set_rates(&world, None, None).await;
    let next = Offset(2);
    assert_eq!(news(&mut waiting).await, FromRouter::Records { next });
}
