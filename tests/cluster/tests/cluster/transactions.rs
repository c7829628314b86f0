//! Readers get all records of a committed transaction and none of an aborted one, whatever rolls or
//! dies meanwhile. No transaction hangs, and an operator finds the one that holds readers back.

use crate::compaction::QUICK_BACKUPS;
use crate::rig::{Cluster, SMALL, TOPIC, Topic, assert_contains, eventually, primary, soon};
use anyhow::Result;
use seamlog::unstable::{Cleanup, TopicConfig};
use seamlog::{
    Certainty, ErrorCode, Isolation, Offset, ReadFrom, Record, Transaction, TransactionalProducer,
};
use std::collections::BTreeMap;
use std::time::Duration;

const ID: &str = "writer";
const GROUP: &str = "readers";

fn with_ranges(ranges: u32) -> TopicConfig {
    TopicConfig {
        ranges,
        ..TopicConfig::default()
    }
}

/// Writes `value` to a range, and waits for its ack.
async fn put(transaction: &mut Transaction<'_>, range: u32, value: &'static str) -> Result<()> {
    let record = Record::new(value).key("key");
    transaction.send_to(TOPIC, range, record).await?.await?;
    Ok(())
}

/// Returns the offset and the value of each record of a range, like `0:a 2:b`.
pub async fn read(topic: &Topic, range: u32, isolation: Isolation) -> String {
    let builder = topic.client.consumer(topic.name).range(range).follow(false);
    let mut consumer = builder.isolation(isolation).build().await.expect("built");
    let mut records = Vec::new();
    while let Some(record) = soon("a record", consumer.next()).await {
        let record = record.expect("no error");
        let value = record.value.expect("a value");
        records.push(format!("{}:{}", record.offset, value.escape_ascii()));
    }
    records.join(" ")
}

/// Waits until no transaction is open or lacks markers, and then reads the committed records.
async fn settled(topic: &Topic, range: u32) -> String {
    let all = topic.client.operator().transactions();
    let is_quiet = async || all.list(false).await.is_ok_and(|it| it.is_empty());
    eventually("all transactions to finish", is_quiet).await;
    read(topic, range, Isolation::Committed).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_wait_for_the_outcome_and_get_only_committed_records() -> Result<()> {
    let cluster = Cluster::up(SMALL);
    let topic = cluster.create(TOPIC, with_ranges(2)).await;
    let plain = topic.client.producer(TOPIC).range(0).build().await?;
    let mut follower = topic.client.consumer(TOPIC).range(0).build().await?;
    let mut producer = topic.client.transactional(ID).build().await?;

    let mut transaction = producer.begin().await?;
    put(&mut transaction, 0, "a").await?;
    put(&mut transaction, 1, "b").await?;
    plain.submit(Record::new("plain")).await?;
    topic.roll().await;
    topic.await_rolls(2).await;
    put(&mut transaction, 0, "c").await?;
    transaction.commit_offsets(GROUP, TOPIC, [(1, Offset(1))]);
    let ends = topic.client.offsets(TOPIC, 0).await?;
    assert_eq!((ends.stable, ends.latest), (Offset(0), Offset(3)));
    assert_eq!(read(&topic, 0, Isolation::Committed).await, "");
    assert_eq!(
        read(&topic, 0, Isolation::Uncommitted).await,
        "0:a 1:plain 2:c"
    );
    transaction.commit().await?;

    let mut transaction = producer.begin().await?;
    put(&mut transaction, 0, "aborted").await?;
    transaction.commit_offsets(GROUP, TOPIC, [(1, Offset(2))]);
    transaction.abort().await?;
    put(&mut producer.begin().await?, 1, "dropped").await?;
    assert_eq!(settled(&topic, 1).await, "0:b");

    let mut transaction = producer.begin().await?;
    put(&mut transaction, 0, "d").await?;
    transaction.commit().await?;
    let expected = "0:a 1:plain 2:c 6:d";
    assert_eq!(settled(&topic, 0).await, expected);
    for offset in [0, 1, 2, 6] {
        let record = soon("a record", follower.next())
            .await
            .expect("it follows")?;
        assert_eq!(record.offset, Offset(offset));
    }

    cluster.stop_and_start().await;
    assert_eq!(settled(&topic, 0).await, expected);
    let offsets = producer.committed_offsets(GROUP, TOPIC).await?;
    assert_eq!(offsets, BTreeMap::from([(1, Offset(1))]));
    cluster.audit().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_successor_an_operator_and_the_timeout_each_end_a_transaction() -> Result<()> {
    let cluster = Cluster::up(SMALL);
    let topic = cluster.create(TOPIC, with_ranges(1)).await;
    let start = || topic.client.transactional(ID);
    let assert_fenced = async |transaction: Transaction<'_>| {
        let error = transaction.commit().await.expect_err("it is aborted");
        let expected = (Some(ErrorCode::ProducerFenced), Certainty::Definite);
        assert_eq!((error.code(), error.certainty()), expected);
    };

    let mut zombie = start().build().await?;
    let mut transaction = zombie.begin().await?;
    put(&mut transaction, 0, "old").await?;
    let mut successor = start().build().await?;
    assert!(put(&mut transaction, 0, "late").await.is_err());
    assert_fenced(transaction).await;

    let mut transaction = successor.begin().await?;
    put(&mut transaction, 0, "stuck").await?;
    cluster.seam("consume events --group waiting");
    let blocked = "range 0: readers wait at offset 2 for the transaction of writer";
    assert_contains(&cluster.seam("group describe waiting"), &[blocked]);
    assert_contains(&cluster.seam("txn list"), &[ID, "open", TOPIC]);
    assert_contains(&cluster.seam("txn describe writer"), &["open", TOPIC]);
    cluster.refuses("txn abort writer", &["--yes"]);
    cluster.seam("txn abort writer --yes");
    cluster.refuses("txn abort writer --yes", &["no open transaction"]);
    cluster.refuses("txn describe nobody", &["no transactional id"]);
    assert_fenced(transaction).await;

    // The router that sees the transaction begin is not the one that must end it.
    let mut slow = start().timeout(Duration::from_secs(10)).build().await?;
    let mut transaction = slow.begin().await?;
    put(&mut transaction, 0, "slow").await?;
    cluster.kill("router-1");
    cluster.restart("router-1").await;
    let mut follower = topic.follow(ReadFrom::Earliest).await;
    topic.write([Record::new("plain")]).await;
    let first = soon("the timeout", follower.next())
        .await
        .expect("it follows")?;
    assert_eq!(first.value.as_deref(), Some(&b"plain"[..]));
    assert_fenced(transaction).await;
    Ok(())
}

/// Moves the count in the group's offset on by one, and writes the old count to both ranges.
async fn count_once(producer: &mut TransactionalProducer, fault: impl Future) -> Result<()> {
    let offsets = producer.committed_offsets(GROUP, TOPIC).await?;
    let count = offsets.get(&0).copied().unwrap_or_default();
    let mut transaction = producer.begin().await?;
    for range in 0..2 {
        transaction
            .send_to(TOPIC, range, Record::new(count.to_string()))
            .await?;
    }
    transaction.commit_offsets(GROUP, TOPIC, [(0, count.plus(1))]);
    Ok(tokio::join!(biased; transaction.commit(), fault).0?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_and_offsets_commit_together_while_nodes_and_routers_die() -> Result<()> {
    let cluster = Cluster::up("--metad 1 --segd 4 --router 2");
    let topic = cluster.create(TOPIC, with_ranges(2)).await;
    let builder = topic
        .client
        .transactional(ID)
        .timeout(Duration::from_secs(600));
    let mut producer = builder.build().await?;
    for round in 0..24 {
        let victim = match round % 8 {
            1 => Some("router-1".to_owned()),
            3 => Some(primary(&topic.head().await)),
            5 => Some("router-2".to_owned()),
            _ => None,
        };
        let fault = async {
            tokio::time::sleep(Duration::from_millis(round)).await;
            match &victim {
                Some(victim) => cluster.kill(victim),
                None => topic.roll().await,
            }
        };
        if let Err(error) = count_once(&mut producer, fault).await {
            println!("round {round}: {error}");
        }
        if let Some(victim) = &victim {
            cluster.restart(victim).await;
            cluster.await_all_live().await;
        }
    }
    let count = producer.committed_offsets(GROUP, TOPIC).await?[&0].0;
    assert!(count >= 12, "only {count} transactions have committed");
    for range in 0..2 {
        let records = settled(&topic, range).await;
        let values = records
            .split(' ')
            .filter_map(|it| it.split_once(':')?.1.parse().ok());
        assert_eq!(Vec::<u64>::from_iter(values), Vec::from_iter(0..count));
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn neither_an_aborted_nor_an_open_value_replaces_a_committed_one() -> Result<()> {
    let cluster = Cluster::up(&format!("{SMALL} {QUICK_BACKUPS}"));
    let config = TopicConfig {
        cleanup: Cleanup::Compact,
        ..TopicConfig::default()
    };
    let topic = cluster.create(TOPIC, config).await;
    let mut producer = topic.client.transactional(ID).build().await?;
    for value in ["old", "kept"] {
        let mut transaction = producer.begin().await?;
        put(&mut transaction, 0, value).await?;
        transaction.commit().await?;
    }
    let mut transaction = producer.begin().await?;
    put(&mut transaction, 0, "aborted").await?;
    transaction.abort().await?;

    let mut transaction = producer.begin().await?;
    put(&mut transaction, 0, "open").await?;
    cluster.seam("topic compact events --no-wait");
    let clean = |range: &seamlog::unstable::RangeInfo| range.compaction.as_ref().map(|it| it.clean);
    topic
        .await_range("a swap", |it| clean(it) == Some(Offset(6)))
        .await;
    assert_eq!(read(&topic, 0, Isolation::Committed).await, "2:kept");
    assert_eq!(
        read(&topic, 0, Isolation::Uncommitted).await,
        "2:kept 6:open"
    );

    transaction.commit().await?;
    assert_eq!(settled(&topic, 0).await, "2:kept 6:open");
    assert_contains(&cluster.seam("topic compact events"), &["below offset 8"]);
    assert_eq!(settled(&topic, 0).await, "6:open");
    cluster.audit().await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_outlasts_transactions_that_are_larger_than_its_lookahead() -> Result<()> {
    let cluster = Cluster::up(SMALL);
    let topic = cluster.create(TOPIC, with_ranges(1)).await;
    let mut follower = topic.follow(ReadFrom::Earliest).await;
    let mut producer = topic.client.transactional(ID).build().await?;
    for byte in [0, 1] {
        let mut transaction = producer.begin().await?;
        for _ in 0..100 {
            transaction
                .send(TOPIC, Record::new(vec![byte; 100_000]))
                .await?
                .await?;
        }
        match byte {
            0 => transaction.abort().await?,
            _ => transaction.commit().await?,
        }
    }
    for offset in 101..201 {
        let record = soon("a record", follower.next())
            .await
            .expect("it follows")?;
        assert_eq!(
            (record.offset.0, record.value.expect("a value")[0]),
            (offset, 1)
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_application_uses_only_its_own_transactional_ids_and_topics() -> Result<()> {
    let cluster = Cluster::up(SMALL);
    let topic = cluster.create(TOPIC, with_ranges(1)).await;
    cluster.create("secret", with_ranges(1)).await;
    let mut other = topic.client.transactional("other").build().await?;
    let mut open = other.begin().await?;
    open.send("secret", Record::new("s")).await?.await?;
    cluster.refuses("consume seam.txn", &["seam.txn"]);

    cluster.seam("access issue shop --produce events --transactional-id shop-*");
    cluster.seam("access enforce --yes");
    let settings = seamlog::ClientConfig::load(cluster.scratch().join("shop/client.toml"))?;
    let shop = seamlog::Client::new(settings)?;
    let refused = |error: seamlog::Error| error.code() == Some(ErrorCode::NotAuthorized);
    assert!(
        shop.transactional("other")
            .build()
            .await
            .is_err_and(refused)
    );
    assert!(
        shop.operator()
            .transactions()
            .abort("other", 0)
            .await
            .is_err_and(refused)
    );
    assert_eq!(shop.operator().transactions().list(true).await?, []);

    let mut producer = shop.transactional("shop-1").build().await?;
    let mut transaction = producer.begin().await?;
    put(&mut transaction, 0, "a").await?;
    transaction.commit_offsets(GROUP, TOPIC, [(0, Offset(0))]);
    assert!(transaction.commit().await.is_err_and(refused));
    let mut transaction = producer.begin().await?;
    assert!(transaction.send("secret", Record::new("s")).await.is_err());
    assert!(transaction.commit().await.is_err(), "a call has failed");
    let mut transaction = producer.begin().await?;
    put(&mut transaction, 0, "b").await?;
    transaction.commit().await?;
    open.commit().await?;
    assert_eq!(settled(&topic, 0).await, "2:b");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_offsets_of_a_group_with_members_fail_the_commit() -> Result<()> {
    let cluster = Cluster::up(SMALL);
    let topic = cluster.create(TOPIC, with_ranges(1)).await;
    let mut producer = topic.client.transactional(ID).build().await?;
    let mut commit = async |value, offset| {
        let mut transaction = producer.begin().await?;
        put(&mut transaction, 0, value).await?;
        transaction.commit_offsets(GROUP, TOPIC, [(0, Offset(offset))]);
        anyhow::Ok(transaction.commit().await?)
    };
    commit("a", 0).await?;
    assert_eq!(settled(&topic, 0).await, "0:a");
    let member = topic.client.consumer(TOPIC).group(GROUP).build().await?;
    let error = commit("b", 1).await.expect_err("the group has a member");
    assert_contains(&format!("{error:#}"), &["has members"]);
    member.close().await?;
    commit("c", 2).await?;
    assert_eq!(settled(&topic, 0).await, "0:a 4:c");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_admin_deletes_the_log_of_transactions_and_readers_go_on() -> Result<()> {
    let cluster = Cluster::up(SMALL);
    let topic = cluster.create(TOPIC, with_ranges(1)).await;
    let builder = topic
        .client
        .transactional(ID)
        .timeout(Duration::from_secs(3_600));
    let mut forgotten = builder.clone().build().await?;
    let mut hanging = forgotten.begin().await?;
    put(&mut hanging, 0, "hanging").await?;
    cluster.seam("topic delete seam.txn --yes");

    // No reader looks at the range meanwhile.
    let is_aborted = async || cluster.metric("router", "hanging_transaction_aborts", "") > 0.0;
    eventually("the abort of the hanging transaction", is_aborted).await;
    let mut follower = topic.follow(ReadFrom::Earliest).await;
    topic.write([Record::new("plain")]).await;
    let first = soon("a record", follower.next()).await;
    assert_eq!(
        first.expect("it follows")?.value.as_deref(),
        Some(&b"plain"[..])
    );
    assert!(hanging.commit().await.is_err());
    let mut producer = builder.build().await?;
    let mut transaction = producer.begin().await?;
    put(&mut transaction, 0, "new").await?;
    transaction.commit().await?;
    assert!(settled(&topic, 0).await.ends_with(":plain 3:new"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_command_stops_at_an_open_transaction_and_a_group_commits_past_markers() -> Result<()> {
    let cluster = Cluster::up(SMALL);
    let topic = cluster.create(TOPIC, with_ranges(1)).await;
    let mut producer = topic.client.transactional(ID).build().await?;
    let mut transaction = producer.begin().await?;
    put(&mut transaction, 0, "committed").await?;
    transaction.commit().await?;
    let mut transaction = producer.begin().await?;
    put(&mut transaction, 0, "aborted").await?;
    transaction.abort().await?;
    let mut open = producer.begin().await?;
    put(&mut open, 0, "open").await?;

    assert_eq!(cluster.seam("consume events").trim(), "committed");
    let all = cluster.seam("consume events --uncommitted");
    assert_eq!(
        Vec::from_iter(all.lines()),
        ["committed", "aborted", "open"]
    );
    assert_eq!(
        cluster.seam("consume events --group readers").trim(),
        "committed"
    );
    let group = topic.client.groups().describe(GROUP).await?;
    assert_eq!(group.topics[0].ranges[0].committed, Some(Offset(4)));

    // A start behind the open transaction is valid.
    let late = topic
        .client
        .consumer(TOPIC)
        .from(ReadFrom::Offset(Offset(5)));
    let mut late = late.group("late").build().await?;
    topic.write([Record::new("plain")]).await;
    let first = soon("a record", late.next()).await;
    assert_eq!(first.expect("it follows")?.offset, Offset(5));
    open.commit().await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_participant_raises_the_ack_quorum_of_the_log_above_a_majority() -> Result<()> {
    let cluster = Cluster::up("--metad 1 --segd 4 --router 1");
    let strict = TopicConfig {
        replicas: 4,
        ack_quorum: 4,
        ..TopicConfig::default()
    };
    let topic = cluster.create(TOPIC, strict).await;
    let mut producer = topic.client.transactional(ID).build().await?;
    put(&mut producer.begin().await?, 0, "a").await?;
    let admin = topic.client.operator();
    let has_majority = async || {
        let log = admin.describe_topic("seam.txn").await;
        log.is_ok_and(|it| (it.config.replicas, it.config.ack_quorum) == (4, 3))
    };
    eventually("more copies of the log", has_majority).await;
    Ok(())
}
