//! Consumer groups: the sharing of ranges, commits, redelivery, and resets by an operator.

use crate::double::{Cluster, TOPIC, TailFate};
use crate::helpers::*;
use seamlog::{CommitError, GroupAdminError, GroupConsumer, Offset, ReadFrom, Record, ResetTo};
use seamlog_wire::ErrorCode;
use std::assert_matches;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

const RANGES: u32 = 4;

/// Writes the numbered records `from..to` to each range.
pub async fn fill(cluster: &Cluster, from: u32, to: u32) {
    for range in 0..cluster.ranges.len() as u32 {
        let producer = start_producer(cluster.producer().range(range)).await;
        for n in from..to {
            drop(producer.send(Record::new(number(n))).await.unwrap());
        }
        producer.close().await.unwrap();
    }
}

/// Returns the range index and the offset of the next record.
pub async fn take(consumer: &mut GroupConsumer) -> (u32, u64) {
    let record = in_time(consumer.next()).await.unwrap().unwrap();
    assert_eq!(record.value.unwrap(), number(record.offset.0 as u32));
    (record.range, record.offset.0)
}

/// Takes records until it has `count` different ones.
async fn take_distinct(consumer: &mut GroupConsumer, count: u32) -> BTreeSet<(u32, u64)> {
    let mut seen = BTreeSet::new();
    while seen.len() < count as usize {
        seen.insert(take(consumer).await);
    }
    seen
}

/// Returns the committed offset and the lag of each range of the group "g".
pub async fn progress(client: &seamlog::Client) -> Vec<(Option<u64>, Option<u64>)> {
    let group = client.groups().describe("g").await.unwrap();
    let ranges = group.topics.iter().flat_map(|topic| &topic.ranges);
    ranges
        .map(|range| (range.committed.map(|it| it.0), range.lag))
        .collect()
}

/// Polls each consumer briefly, and adds any record's range index and offset to `taken`.
async fn poll_all(consumers: &mut [GroupConsumer], taken: &mut Vec<(u32, u64)>) {
    for consumer in consumers {
        taken.extend(tokio::time::timeout(Duration::from_millis(5), take(consumer)).await);
    }
}

/// Polls until no hand-over is pending and the consumers' range counts, largest first, are
/// `counts`.
async fn settle(consumers: &mut [GroupConsumer], counts: &[usize], taken: &mut Vec<(u32, u64)>) {
    let reached = async {
        loop {
            poll_all(consumers, taken).await;
            let mut has: Vec<usize> = consumers
                .iter()
                .map(|it| it.assignment().ranges.len())
                .collect();
            has.sort_unstable_by(|a, b| b.cmp(a));
            if has == counts && consumers.iter().all(|it| it.assignment().waiting == 0) {
                return;
            }
        }
    };
    in_time(reached).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_resumes_at_the_committed_offsets() {
    let cluster = Cluster::start(RANGES as usize, 2).await;
    fill(&cluster, 0, 50).await;
    let client = cluster.client();
    let mut consumer = client.consumer(TOPIC).group("g").build().await.unwrap();
    let mut seen = BTreeSet::new();
    for _ in 0..90 {
        assert!(seen.insert(take(&mut consumer).await));
    }
    consumer.close().await.unwrap();
    let mut consumer = client.consumer(TOPIC).group("g").build().await.unwrap();
    for _ in 90..200 {
        let record = take(&mut consumer).await;
        assert!(seen.insert(record), "{record:?} was committed");
    }
    assert_eq!(seen.len(), 200);
    consumer.commit().await.unwrap();
    let group = client.groups().describe("g").await.unwrap();
    assert_eq!(group.members.len(), 1);
    assert_eq!(progress(&client).await, [(Some(50), Some(0)); 4]);
    client.groups().list().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_and_a_range_moves_without_a_repeat() {
    let cluster = Cluster::start(RANGES as usize, 1).await;
    fill(&cluster, 0, 400).await;
    let client = cluster.client();
    let build = async || client.consumer(TOPIC).group("g").build().await.unwrap();
    let mut taken = Vec::new();
    let mut consumers = vec![build().await];
    settle(&mut consumers, &[4], &mut taken).await;
    consumers.push(build().await);
    settle(&mut consumers, &[2, 2], &mut taken).await;
    let has = |it: &GroupConsumer| BTreeSet::from_iter(it.assignment().ranges.into_keys());
    let before = [has(&consumers[0]), has(&consumers[1])];
    consumers.push(build().await);
    settle(&mut consumers, &[2, 1, 1], &mut taken).await;
    // One of the first two gives up a range, and no other range moves.
    assert!((0..2).all(|n| has(&consumers[n]).is_subset(&before[n])));
    // One leaves: the others take its share.
    consumers.remove(1).close().await.unwrap();
    settle(&mut consumers, &[2, 2], &mut taken).await;
    let rest = async {
        while taken.len() < 400 * RANGES as usize {
            poll_all(&mut consumers, &mut taken).await;
        }
    };
    in_time(rest).await;
    let once: BTreeSet<_> = taken.iter().collect();
    assert_eq!(once.len(), taken.len(), "a hand-over repeated records");
}

#[tokio::test(flavor = "multi_thread")]
async fn uncommitted_records_are_redelivered_and_their_old_owner_cannot_commit() {
    let cluster = Cluster::start(2, 1).await;
    fill(&cluster, 0, 10).await;
    let builder = cluster
        .client()
        .consumer(TOPIC)
        .group("g")
        .auto_commit(None);
    let builder = builder.release_patience(Duration::from_millis(50));
    let mut slow = builder.clone().build().await.unwrap();
    take_distinct(&mut slow, 20).await;
    let mut new_owner = builder.build().await.unwrap();
    assert_eq!(take(&mut new_owner).await, (1, 0));
    assert!(new_owner.fencing_token(TOPIC, 1).unwrap() > slow.fencing_token(TOPIC, 1).unwrap());
    assert_eq!(
        slow.commit().await,
        Err(CommitError::Fenced {
            ranges: vec![(TOPIC.to_owned(), 1)]
        })
    );
    assert_eq!(slow.commit().await, Ok(()));
    assert_eq!(
        progress(&cluster.client()).await,
        [(Some(10), Some(0)), (Some(0), Some(10))]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_without_an_answer_is_in_doubt_and_can_be_repeated() {
    let cluster = Cluster::start(1, 1).await;
    fill(&cluster, 0, 1).await;
    let builder = cluster
        .client()
        .consumer(TOPIC)
        .group("g")
        .auto_commit(None);
    let builder = builder.commit_timeout(Duration::from_millis(300));
    let mut consumer = builder.session_timeout(PATIENCE).build().await.unwrap();
    take(&mut consumer).await;
    cluster.groups.refuse(ErrorCode::Unavailable, u32::MAX);
    let result = in_time(consumer.commit()).await;
    assert!(
        matches!(result, Err(CommitError::Unknown { .. })),
        "{result:?}"
    );
    cluster.groups.refuse(ErrorCode::Unavailable, 0);
    in_time(async { while consumer.commit().await.is_err() {} }).await;
    assert_eq!(progress(&cluster.client()).await, [(Some(1), Some(0))]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_members_start_offsets_are_committed() {
    let cluster = Cluster::start(RANGES as usize, 1).await;
    fill(&cluster, 0, 10).await;
    let client = cluster.client();
    let group = || client.consumer(TOPIC).group("g").from(ReadFrom::Latest);
    let mut first = group().build().await.unwrap();
    let pinned = async {
        while progress(&client).await != [(Some(10), Some(0)); 4] {
            let _ = tokio::time::timeout(Duration::from_millis(20), first.next()).await;
        }
    };
    in_time(pinned).await;
    drop(first);
    fill(&cluster, 10, 12).await;
    let mut second = group().build().await.unwrap();
    let seen = take_distinct(&mut second, 2 * RANGES).await;
    assert!(seen.iter().all(|(_, offset)| *offset >= 10));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reset_needs_an_idle_group_or_force() {
    let cluster = Cluster::start(RANGES as usize, 1).await;
    fill(&cluster, 0, 10).await;
    let client = cluster.client();
    let groups = cluster.client().groups();
    assert_matches!(
        groups.describe("g").await,
        Err(GroupAdminError::Unknown { .. })
    );
    let builder = client.consumer(TOPIC).group("g").label("me");
    let mut consumer = builder.build().await.unwrap();
    take_distinct(&mut consumer, 10 * RANGES).await;
    consumer.commit().await.unwrap();
    let to = ResetTo(ReadFrom::Offset(Offset(4)));
    let refused = groups.reset("g", TOPIC, to, &[], false).await;
    assert!(
        matches!(&refused, Err(GroupAdminError::InUse { members, .. }) if members == &["me"]),
        "{refused:?}"
    );
    // After a forced reset the running member continues from the new offset.
    groups.reset("g", TOPIC, to, &[1], true).await.unwrap();
    for offset in 4..10 {
        assert_eq!(take(&mut consumer).await, (1, offset));
    }
    consumer.close().await.unwrap();
    let reset = |to| groups.reset("g", TOPIC, ResetTo(to), &[], false);
    let beyond = reset(ReadFrom::Offset(Offset(11))).await;
    assert!(
        matches!(beyond, Err(GroupAdminError::OutOfRange { .. })),
        "{beyond:?}"
    );
    let moved = reset(ReadFrom::Earliest).await.unwrap();
    assert_eq!(Vec::from_iter(moved.into_values()), [Offset(0); 4]);
    let mut again = client.consumer(TOPIC).group("g").build().await.unwrap();
    take_distinct(&mut again, 10 * RANGES).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reserved_names_and_invalid_group_settings_are_refused() {
    let cluster = Cluster::start(1, 1).await;
    let client = cluster.client();
    let create = client
        .operator()
        .create_topic("seam.group.mine", seamlog::unstable::TopicConfig::default())
        .await;
    let delete = client.operator().delete_topic("seam.group.mine").await;
    let produce = client.producer("seam.group.mine").build().await;
    for error in [
        create.unwrap_err(),
        delete.unwrap_err(),
        produce.unwrap_err(),
    ] {
        assert!(
            error.to_string().contains("belong to Seamlog itself"),
            "{error}"
        );
    }
    let bad_name = client.consumer(TOPIC).group("no spaces");
    let error = bad_name.build().await.unwrap_err();
    assert!(error.to_string().contains("a-z"), "{error}");
    let unnamed = client.consumer(TOPIC).group("g").instance("");
    let error = unnamed.build().await.unwrap_err();
    assert!(error.to_string().contains("its own name"), "{error}");
    let with_range = client.consumer(TOPIC).range(0).group("g");
    let error = with_range.build().await.unwrap_err();
    assert!(error.to_string().contains("leave out range"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn describe_hides_the_offsets_of_a_topic_that_was_recreated() {
    let cluster = Cluster::start(RANGES as usize, 1).await;
    fill(&cluster, 0, 10).await;
    let client = cluster.client();
    let mut consumer = client.consumer(TOPIC).group("g").build().await.unwrap();
    for _ in 0..10 * RANGES {
        take(&mut consumer).await;
    }
    consumer.close().await.unwrap();
    assert_eq!(progress(&client).await, [(Some(10), Some(0)); 4]);
    cluster.plan.topic_id.store(70, Ordering::Relaxed);
    assert_eq!(progress(&client).await, [(None, Some(10)); 4]);
}

/// The records, the batch that a search probes, or the group's log have no copy for a while.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_hears_once_of_a_missing_copy_and_skips_nothing() {
    use seamlog::ConsumeError::{Group, NoCopy};
    let earliest = ReadFrom::Earliest;
    let by_time = ReadFrom::ArrivalTime(0);
    for (from, in_log) in [(earliest, false), (by_time, false), (earliest, true)] {
        let cluster = Cluster::start(1, 1).await;
        let producer = start_producer(cluster.producer()).await;
        drop(producer.send(Record::new(number(0))).await.unwrap());
        producer.close().await.unwrap();
        if in_log {
            let (from, end) = (Offset(0), None);
            cluster.groups.refuse(ErrorCode::NoCopy { from, end }, 5);
        } else {
            cluster.on_tail(|n| match n {
                0..5 => TailFate::NoCopy,
                _ => TailFate::Served,
            });
        }
        let builder = cluster.client().consumer(TOPIC).group("g").from(from);
        let mut consumer = builder.build().await.unwrap();
        let first = in_time(consumer.next()).await;
        match first {
            Some(Err(Group(seamlog::GroupError::NoCopy { .. }))) => assert!(in_log),
            Some(Err(NoCopy { range: 0, .. })) => assert!(!in_log),
            other => panic!("{other:?}"),
        }
        assert_eq!(take(&mut consumer).await, (0, 0));
    }
}

/// Regression: the member ended at the error that only says what it waits for.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_waits_for_those_of_the_last_release() {
    use seamlog::{ConsumeError, GroupError};
    use seamlog_group::entry::Action;
    let cluster = Cluster::start(1, 1).await;
    fill(&cluster, 0, 1).await;
    let join = Action::Join {
        label: "old".into(),
        is_instance: false,
        session_timeout_ms: 10_000,
        topics: vec![cluster.groups.topic.clone()],
    };
    cluster.groups.append_old("seam.group.g", join);
    let builder = cluster.client().consumer(TOPIC).group("g");
    let mut consumer = builder.build().await.unwrap();
    let wait = in_time(consumer.next()).await.unwrap().unwrap_err();
    let group = "g".to_owned();
    assert_eq!(wait, ConsumeError::Group(GroupError::OldMembers { group }));
    cluster.groups.append_old("seam.group.g", Action::Leave);
    assert_eq!(take(&mut consumer).await, (0, 0));
}

/// Regression: the member left before it had joined, and the next one skipped records.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_closes_at_once_commits_the_end_at_which_it_starts() {
    let cluster = Cluster::start(1, 1).await;
    fill(&cluster, 0, 3).await;
    let client = cluster.client();
    for n in 0..20 {
        let group = format!("g{n}");
        let builder = client.consumer(TOPIC).group(&group).from(ReadFrom::Latest);
        builder.build().await.unwrap().close().await.unwrap();
        let topics = client.groups().describe(&group).await.unwrap().topics;
        assert_eq!(topics[0].ranges[0].committed, Some(Offset(3)));
    }
}
