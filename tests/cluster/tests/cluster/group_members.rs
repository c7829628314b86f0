//! What the SDK's members do that needs real routers: several topics, and transactions.

use crate::rig::{Cluster, SMALL, eventually, soon};
use anyhow::Result;
use seamlog::unstable::TopicConfig;
use seamlog::{Client, ErrorCode, InputBatch, Offset, ReadFrom, Record};
use seamlog::{TransactionalConsumer, TransactionalProducer};
use std::collections::BTreeSet;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_read_several_topics_and_commit_in_transactions() -> Result<()> {
    let cluster = Cluster::up(SMALL);
    let client = cluster.client();
    for name in ["left", "right", "output"] {
        let topic = cluster.create(name, TopicConfig::default()).await;
        topic.write(["a", "b"].map(Record::new)).await;
    }
    members_may_read_different_topics(&client).await?;
    a_member_starts_at_the_end_that_it_saw_during_build(&cluster).await?;
    a_batch_comes_again_unless_it_has_committed(&client).await?;
    a_member_that_lost_its_range_commits_nothing(&client).await?;
    a_commit_does_not_create_its_deleted_group_again(&client).await
}

async fn committed(client: &Client, group: &str) -> Vec<Option<Offset>> {
    let group = client.groups().describe(group).await.expect("a group");
    Vec::from_iter(group.topics.iter().map(|it| it.ranges[0].committed))
}

async fn members_may_read_different_topics(client: &Client) -> Result<()> {
    let both = client.consumer("left").group("mixed").and_topic("right");
    let mut both = both.build().await?;
    let mut seen = BTreeSet::new();
    while seen.len() < 4 {
        let record = soon("a record", both.next()).await.expect("no end")?;
        assert!(seen.insert((record.topic, record.offset)));
    }
    both.commit().await?;
    assert_eq!(committed(client, "mixed").await, [Some(Offset(2)); 2]);
    let one = client.consumer("right").group("mixed").build().await?;
    let has_only = |member: &seamlog::GroupConsumer, topic: &str| {
        Vec::from_iter(member.assignment().ranges.into_keys()) == [(topic.to_owned(), 0)]
    };
    let has_moved = async || has_only(&both, "left") && has_only(&one, "right");
    eventually("the hand-over", has_moved).await;
    Ok(())
}

async fn a_member_starts_at_the_end_that_it_saw_during_build(cluster: &Cluster) -> Result<()> {
    cluster.seam("topic create late");
    cluster.feed("produce late", "old\n");
    let builder = cluster.client().consumer("late").group("late");
    let mut member = builder.from(ReadFrom::Latest).build().await?;
    cluster.feed("produce late", "new\n");
    let record = soon("a record", member.next()).await.expect("no end")?;
    assert_eq!(record.value.expect("a value"), "new");
    Ok(())
}

async fn batch(member: &mut TransactionalConsumer) -> InputBatch<'_> {
    let next = soon("a batch", member.next_batch(1)).await;
    next.expect("no end").expect("no error")
}

/// Commits the next record, and returns its topic and offset.
async fn commit_next(
    member: &mut TransactionalConsumer,
    producer: &mut TransactionalProducer,
) -> Result<(String, u64)> {
    let (transaction, records) = producer.begin_with(batch(member).await).await?;
    transaction.commit().await?;
    Ok((records[0].topic.to_string(), records[0].offset.0))
}

async fn a_batch_comes_again_unless_it_has_committed(client: &Client) -> Result<()> {
    let builder = client.consumer("left").group("once").and_topic("right");
    let mut member = builder.build_transactional().await?;
    let mut producer = client.transactional("once").build().await?;
    let mut seen = BTreeSet::new();
    for _ in 0..4 {
        drop(batch(&mut member).await);
        drop(producer.begin_with(batch(&mut member).await).await?);
        let (mut aborted, _) = producer.begin_with(batch(&mut member).await).await?;
        aborted.send("output", Record::new("aborted")).await?;
        aborted.abort().await?;
        assert!(seen.insert(commit_next(&mut member, &mut producer).await?));
    }
    member.close().await?;
    let has_all = async || committed(client, "once").await == [Some(Offset(2)); 2];
    eventually("the markers", has_all).await;
    Ok(())
}

async fn a_member_that_lost_its_range_commits_nothing(client: &Client) -> Result<()> {
    let builder = client.consumer("left").group("zombie");
    let mut slow = builder.clone().instance("a").build_transactional().await?;
    let mut its_producer = client.transactional("slow").build().await?;
    let (mut late, _) = its_producer.begin_with(batch(&mut slow).await).await?;
    late.send("output", Record::new("late")).await?;

    let mut successor = builder.instance("a").build_transactional().await?;
    let mut producer = client.transactional("successor").build().await?;
    assert_eq!(commit_next(&mut successor, &mut producer).await?.1, 0);
    let refused = late.commit().await.expect_err("the range has moved");
    assert_eq!(refused.code(), Some(ErrorCode::TransactionState));
    assert_eq!(commit_next(&mut successor, &mut producer).await?.1, 1);
    Ok(())
}

async fn a_commit_does_not_create_its_deleted_group_again(client: &Client) -> Result<()> {
    let builder = client.consumer("left").group("doomed");
    let mut member = builder.build_transactional().await?;
    let mut producer = client.transactional("doomed").build().await?;
    let (transaction, _) = producer.begin_with(batch(&mut member).await).await?;
    client.groups().delete("doomed", true).await?;
    let refused = transaction.commit().await.expect_err("the group is gone");
    assert_eq!(refused.code(), Some(ErrorCode::TransactionState));
    assert!(!client.groups().list().await?.contains(&"doomed".into()));
    Ok(())
}
