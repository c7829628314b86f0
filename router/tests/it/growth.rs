//! Tests that a consumer of release 0.1.0 cannot miss added ranges in silence.

use crate::world::World;
use seam_wire::TopicId;
use seam_wire::meta::{MetaItem, TopicAdditions};

/// The test's client does not greet, like that release.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_readers_of_a_grown_topic_are_told_to_update() {
    let world = World::start(|_| {}).await;
    let running = world.follower().await;
    let additions = TopicAdditions {
        topic: TopicId(1),
        max_record_bytes: 1 << 20,
        cleanup: Default::default(),
        has_grown: true,
    };
    world.publish(MetaItem::Additions(additions)).await;
    for mut tail in [running, world.follower().await] {
        let error = tail.expect_error().await;
        assert!(!error.retryable && error.detail.contains("update"));
    }
}
