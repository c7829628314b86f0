//! A range whose end cannot be recovered reports that it is stuck and discards nothing by itself.
//! After an operator accepts the loss, the range continues after a gap entry. Nodes that return
//! later change nothing.

use crate::rig::{Cluster, SMALL, Topic, assert_contains, primary, soon, until};
use seamlog::unstable::{AckMode, TopicConfig};
use seamlog::{ConsumeError, Offset, ReadFrom, Record};
use std::{collections::BTreeSet, ops::Range};

/// The number of records written before each loss.
const RECORDS: u64 = 100;
/// The number of offsets that a gap entry skips.
const GAP: u64 = 1 << 40;

/// Writes each number as a record. Returns the offset of the last.
async fn write(topic: &Topic, numbers: Range<u64>) -> u64 {
    let records = numbers.map(|n| Record::new(n.to_string()));
    soon("the acks", topic.write(records)).await
}

/// Reads to the end. Returns the numbers, and the start and end of each reported gap.
async fn read(topic: &Topic, from: ReadFrom) -> (Vec<u64>, Vec<(u64, u64)>) {
    let mut consumer = topic.read_to_end(from).await;
    let (mut numbers, mut gaps) = (Vec::new(), Vec::new());
    while let Some(record) = soon("the next record", consumer.next()).await {
        match record.map(|record| record.value.expect("a value")) {
            Ok(value) => numbers.push(String::from_utf8_lossy(&value).parse().expect("a number")),
            Err(ConsumeError::Lost {
                range: 0,
                from,
                next,
            }) => gaps.push((from.0, next.0)),
            Err(other) => panic!("{other}"),
        }
    }
    (numbers, gaps)
}

/// Waits until the range is stuck, and returns the reason.
async fn await_stuck(topic: &Topic) -> String {
    let range = topic.await_range("a stuck range", |range| range.stuck.is_some());
    range.await.stuck.expect("stuck")
}

/// Waits until the range is stuck for a reason that contains `text`, with no node down.
async fn await_reason(topic: &Topic, text: &str) {
    let matches = |why: &String| why.contains(text) && !why.contains("down");
    topic
        .await_range(text, |range| range.stuck.iter().any(matches))
        .await;
}

fn accept_command(topic: &str, segment: u64) -> String {
    format!("range accept-loss {topic} --range 0 --i-accept-the-loss-of {segment}")
}

/// Accepts the loss as an operator would, writes one record, and returns its offset.
async fn accept_loss(cluster: &Cluster, topic: &Topic) -> u64 {
    let name = topic.name;
    let segment = topic.head().await.id;
    let described = cluster.seam(&format!("topic describe {name}"));
    assert_contains(&described, &["STUCK", "accept-loss"]);
    // Without the confirmation, or with the wrong segment, the command changes nothing.
    let flag = format!("--i-accept-the-loss-of {segment}");
    cluster.refuses(&format!("range accept-loss {name} --range 0"), &[&flag]);
    await_stuck(topic).await;
    cluster.refuses(
        &accept_command(name, segment + 1),
        &["nothing was given up"],
    );
    cluster.seam(&accept_command(name, segment));
    write(topic, RECORDS..RECORDS + 1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_range_that_no_answer_can_decide_goes_on_when_an_operator_accepts_the_loss() {
    let cluster = Cluster::up("");
    for topic in [
        two_of_three_disks_are_lost(&cluster).await,
        the_only_replica_returns_too_late(&cluster).await,
        all_replicas_crash_without_syncs(&cluster).await,
    ] {
        assert_eq!(topic.range().await.stuck, None);
        write(&topic, 0..10).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_producer_says_why_its_range_is_stuck() {
    let cluster = Cluster::up(SMALL);
    let topic = cluster.create("stuck", TopicConfig::default()).await;
    write(&topic, 0..1).await;
    let head = topic.head().await;
    // The follower dies first, so that no recovery can move the primary.
    for index in [1, 0] {
        cluster.kill(&format!("segd-{}", head.replicas[index]));
    }
    await_stuck(&topic).await;
    let producer = topic
        .client
        .producer(topic.name)
        .build()
        .await
        .expect("a producer");
    producer.submit(Record::new("waits"));
    until("metad's reason", || {
        producer
            .trouble()
            .is_some_and(|why| why.contains("cannot be decided"))
    });
}

async fn two_of_three_disks_are_lost(cluster: &Cluster) -> Topic {
    let topic = cluster.create("two-disks", TopicConfig::default()).await;
    write(&topic, 0..RECORDS).await;
    let head = topic.head().await;
    assert_eq!(topic.range().await.stuck, None);
    let too_early = accept_command(topic.name, head.id);
    cluster.refuses(&too_early, &["nothing has to be given up"]);

    // metad is paused, or it would recover the range between the two kills.
    let victims = [0, 1].map(|index| format!("segd-{}", head.replicas[index]));
    cluster.pause("metad");
    for node in &victims {
        cluster.kill(node);
        std::fs::remove_dir_all(cluster.lab.data_dir(node)).expect("removed");
    }
    cluster.resume("metad");
    for node in &victims {
        cluster.restart(node).await;
    }
    await_reason(&topic, "lost its copy").await;

    // The records of the third replica survive. New records come after the gap.
    let next = accept_loss(cluster, &topic).await;
    let kept = next - GAP;
    assert!(kept <= RECORDS, "{kept}");
    let expected = ((0..kept).chain([RECORDS]).collect(), vec![(kept, next)]);
    assert_eq!(read(&topic, ReadFrom::Earliest).await, expected);
    let inside_gap = ReadFrom::Offset(Offset(kept + 7));
    assert_eq!(read(&topic, inside_gap).await, (vec![RECORDS], expected.1));
    let printed = cluster.seam("consume two-disks --from earliest");
    assert_eq!(printed.lines().count() as u64, kept + 1);
    topic
}

async fn the_only_replica_returns_too_late(cluster: &Cluster) -> Topic {
    let config = TopicConfig {
        replicas: 1,
        ack_quorum: 1,
        ..TopicConfig::default()
    };
    let topic = cluster.create("single", config).await;
    write(&topic, 0..RECORDS).await;
    let node = primary(&topic.head().await);
    cluster.kill(&node);
    assert_contains(&await_stuck(&topic).await, &[&node, "down"]);
    assert_eq!(accept_loss(cluster, &topic).await, GAP);

    cluster.restart(&node).await;
    cluster.await_all_live().await;
    let last = write(&topic, RECORDS + 1..2 * RECORDS).await;
    assert_eq!(last, GAP + RECORDS - 1);
    let expected = ((RECORDS..2 * RECORDS).collect(), vec![(0, GAP)]);
    assert_eq!(read(&topic, ReadFrom::Earliest).await, expected);
    topic
}

/// The replicas still have their files, but none can prove that its copy is complete.
async fn all_replicas_crash_without_syncs(cluster: &Cluster) -> Topic {
    let config = TopicConfig {
        ack: AckMode::Replicated,
        ..TopicConfig::default()
    };
    let topic = cluster.create("unsynced", config).await;
    write(&topic, 0..RECORDS).await;
    cluster.kill("all");
    cluster.restart("all").await;
    await_reason(&topic, "the end of it").await;

    let next = accept_loss(cluster, &topic).await;
    let (numbers, gaps) = read(&topic, ReadFrom::Earliest).await;
    assert_eq!(gaps, [(next - GAP, next)]);
    let kept = BTreeSet::from_iter(&numbers);
    assert!(kept.contains(&0) && kept.contains(&RECORDS), "{numbers:?}");
    assert_eq!(kept.len(), numbers.len(), "duplicates in {numbers:?}");
    topic
}
