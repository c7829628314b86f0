//! Tests how partitions move among members.

use super::*;

const BOTH: [Partition; 2] = [(ORDERS, 0), (ORDERS, 1)];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partition_moves_only_after_its_owner_has_released_it() {
    let mut group = Group::start().await;
    let mut a = group.join(join("a")).await.unwrap();
    assert_eq!((&a.owned[..], a.interval_ms), (&BOTH[..], 5_000));
    let mut b = group.join(join("b")).await.unwrap();
    assert_eq!((b.owned.len(), b.interval_ms), (0, 100));
    let epoch = a.epoch;
    group.beat(&mut a).await.unwrap();
    assert_eq!((&a.owned[..], a.epoch), (&BOTH[..1], epoch));
    // A heartbeat without a list releases nothing.
    let silent = a.heartbeat().with_topic_partitions(None);
    assert_eq!(group.client.call(1, &silent).await.error_code, 0);
    group.beat(&mut b).await.unwrap();
    assert_eq!(b.owned, []);

    group.beat(&mut a).await.unwrap();
    assert!(a.epoch > epoch);
    group.beat(&mut b).await.unwrap();
    assert_eq!((&b.owned[..], b.interval_ms), (&BOTH[1..], 5_000));
    let idle = group.client.call(1, &b.heartbeat()).await;
    assert_eq!((idle.member_epoch, idle.assignment), (b.epoch, None));

    group.leave(&a, -1).await.unwrap();
    group.beat(&mut b).await.unwrap();
    assert_eq!(b.owned, BOTH);
    let late = group.beat(&mut a).await;
    assert_eq!(late, Err(ResponseError::UnknownMemberId));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_whose_answer_was_lost_gets_it_again() {
    let mut group = Group::start().await;
    let first = group.join(join("a")).await.unwrap();
    let mut a = group.join(join("a")).await.unwrap();
    assert_eq!(a, first);
    let mut b = group.join(join("b")).await.unwrap();
    group.beat(&mut a).await.unwrap();
    for member in [&mut a, &mut b] {
        let mut unaware = member.clone();
        group.beat(member).await.unwrap();
        assert!(member.epoch > unaware.epoch);
        group.beat(&mut unaware).await.unwrap();
        assert_eq!(*member, unaware);
    }
    b.epoch += 1;
    let ahead = group.beat(&mut b).await;
    assert_eq!(ahead, Err(ResponseError::FencedMemberEpoch));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn in_version_0_the_router_names_a_new_member() {
    let mut group = Group::start().await;
    let mut member = Member::default();
    member.learn(group.client.call(0, &join("")).await).unwrap();
    group.beat(&mut member).await.unwrap();
    assert_eq!(member.owned, BOTH);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_silent_member_loses_its_partitions() {
    let mut group = Group::start_with(LEVEL_OF_0_4, 500).await;
    let mut a = group.join(join("a")).await.unwrap();
    group.world.await_metric("group_members_removed", 1).await;
    assert_eq!(group.join(join("b")).await.unwrap().owned, BOTH);
    let late = group.beat(&mut a).await;
    assert_eq!(late, Err(ResponseError::UnknownMemberId));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_keeps_a_revoked_partition_is_removed() {
    let mut group = Group::start().await;
    let hasty = join("a").with_rebalance_timeout_ms(50);
    let a = group.join(hasty).await.unwrap();
    let mut b = group.join(join("b")).await.unwrap();
    wait_for("the removal", async || {
        group.beat(&mut a.clone()).await == Err(ResponseError::UnknownMemberId)
    })
    .await;
    group.beat(&mut b).await.unwrap();
    assert_eq!(b.owned, BOTH);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_static_member_returns_to_its_partitions() {
    let mut group = Group::start().await;
    let named = |id| join(id).with_instance_id(Some("worker".into()));
    let (mut a, mut b) = group.pair(named("a")).await;
    let early = group.join(named("c")).await;
    assert_eq!(early, Err(ResponseError::UnreleasedInstanceId));

    let before = b.clone();
    group.leave(&a, -2).await.unwrap();
    group.beat(&mut b).await.unwrap();
    assert_eq!(group.describe().await.unwrap().members[0].member_epoch, -2);
    let c = group.join(named("c")).await.unwrap();
    group.beat(&mut b).await.unwrap();
    assert_eq!((&c.owned, &b), (&a.owned, &before));
    let replaced = group.beat(&mut a).await;
    assert_eq!(replaced, Err(ResponseError::FencedInstanceId));

    group.leave(&c, -2).await.unwrap();
    group.leave(&c, -1).await.unwrap();
    group.beat(&mut b).await.unwrap();
    assert_eq!(b.owned, BOTH);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_range_assignor_gives_a_member_the_same_indices_in_all_topics() {
    let mut group = Group::start().await;
    group.publish_topic(3, "bills", 3).await;
    group.publish_topic(4, "payments", 3).await;
    let joining = |id| {
        join(id)
            .with_subscribed_topic_names(Some(vec![topic("bills"), topic("payments")]))
            .with_server_assignor(Some("range".into()))
    };
    let mut a = group.join(joining("a")).await.unwrap();
    let mut b = group.join(joining("b")).await.unwrap();
    group.settle([&mut a, &mut b]).await;
    assert_eq!(a.owned, [(3, 0), (3, 1), (4, 0), (4, 1)]);
    assert_eq!(b.owned, [(3, 2), (4, 2)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pattern_follows_new_topics_and_partitions_until_it_is_removed() {
    let mut group = Group::start().await;
    // This would match the group's own log too.
    let mut a = group.join(join_matching("a", ".*r.*")).await.unwrap();
    assert_eq!(a.owned, BOTH);
    group.publish_topic(3, "bills", 1).await;
    group.publish_topic(4, "returns", 1).await;
    group.publish_topic(ORDERS, "orders", 3).await;
    group.beat(&mut a).await.unwrap();
    assert_eq!(a.owned, [(ORDERS, 0), (ORDERS, 1), (ORDERS, 2), (4, 0)]);
    let none = a.heartbeat().with_subscribed_topic_regex(Some("".into()));
    a.learn(group.client.call(1, &none).await).unwrap();
    assert_eq!(a.owned, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_or_deleted_topic_moves_no_partition() {
    let mut group = Group::start().await;
    let mut a = group.join(join_matching("a", "bills.*")).await.unwrap();
    let mut b = group.join(join_matching("b", "bills.*")).await.unwrap();
    for (id, name, share) in [(3, "bills-eu", 1), (4, "bills-us", 2)] {
        group.publish_topic(id, name, 2).await;
        for member in [&mut a, &mut b] {
            group.beat(member).await.unwrap();
            assert_eq!(member.owned.len(), share);
        }
    }
    let deleted = TopicView {
        deleted: true,
        ..topic_view(3, "bills-eu", 2)
    };
    group.world.publish(MetaItem::Topic(deleted)).await;
    for member in [&mut a, &mut b] {
        let kept = member.owned[1];
        group.beat(member).await.unwrap();
        assert_eq!(member.owned, [kept]);
    }
    let described = group.describe().await.unwrap();
    let mut targets = described.members.iter().map(|it| &it.target_assignment);
    assert!(targets.all(|it| it.topic_partitions.len() == 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_topics_keep_no_silent_member_alive() {
    let mut group = Group::start_with(LEVEL_OF_0_4, 1_500).await;
    group.join(join_matching("silent", ".*")).await.unwrap();
    let mut id = ORDERS;
    wait_for("the eviction", async || {
        id += 1;
        group.publish_topic(id, &format!("t{id}"), 1).await;
        group.join(join_matching("a", ".*")).await.unwrap();
        let members = group.describe().await.unwrap().members;
        members.iter().all(|it| it.member_id.as_str() == "a")
    })
    .await;
}
