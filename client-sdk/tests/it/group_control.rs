//! What a group's application controls: acks, batches, pauses, seeks, events, and how it ends.

use crate::double::{Cluster, TOPIC, TailFate};
use crate::groups::{fill, progress, take};
use crate::helpers::*;
use futures::{StreamExt, TryStreamExt};
use seamlog::GroupEvent::{Assigned, Record, Revoked, Revoking};
use seamlog::{Client, CommitError, ConsumeError, GroupError, Offset, ReadFrom};
use seamlog::{GroupConsumer, GroupConsumerBuilder, GroupEvent};
use std::assert_matches;
use std::time::Duration;

/// Configures a member whose session outlasts every wait of a test.
fn member(client: &Client) -> GroupConsumerBuilder {
    client
        .consumer(TOPIC)
        .group("g")
        .session_timeout(10 * PATIENCE)
        .release_patience(10 * PATIENCE)
}

async fn join(client: &Client) -> GroupConsumer {
    member(client).build().await.unwrap()
}

/// Starts a cluster with `records` records in each range.
async fn filled(ranges: usize, records: u32) -> (Cluster, Client) {
    let cluster = Cluster::start(ranges, 1).await;
    fill(&cluster, 0, records).await;
    let client = cluster.client();
    (cluster, client)
}

async fn event(consumer: &mut GroupConsumer) -> GroupEvent {
    in_time(consumer.next_event()).await.unwrap().unwrap()
}

async fn await_commit(client: &Client, offset: u64) {
    let reached = async {
        while progress(client).await[0].0 != Some(offset) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    in_time(reached).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unfinished_records_are_not_committed_and_close_names_them() {
    let (_cluster, client) = filled(1, 10).await;
    let mut consumer = join(&client).await;
    let mut records: Vec<_> = in_time(consumer.manual_acks().take(10).try_collect())
        .await
        .unwrap();
    drop(records.remove(7));
    let slow = records.remove(2);
    records.into_iter().rev().for_each(|record| record.ack());
    consumer.commit().await.unwrap();
    assert_eq!(progress(&client).await[0].0, Some(2));
    slow.ack();
    await_commit(&client, 7).await;
    let oldest = vec![(TOPIC.to_owned(), 0, Offset(7))];
    assert_eq!(
        consumer.close().await,
        Err(CommitError::Unfinished { oldest })
    );
    assert_eq!(take(&mut join(&client).await).await, (0, 7));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_without_close_reads_at_once_from_the_unfinished_batch() {
    let (cluster, client) = filled(1, 100).await;
    let config = cluster.config();
    let program = async {
        let mut consumer = join(&Client::new(config).unwrap()).await;
        let first = consumer.next_batch(30).await.unwrap().unwrap();
        consumer.next_batch(30).await.unwrap().unwrap();
        first.len() as u64
    };
    let ended = tokio::task::spawn_blocking(|| own_runtime().block_on(program));
    let finished = in_time(ended).await.unwrap();
    assert!((1..=30).contains(&finished));
    assert_eq!(take(&mut join(&client).await).await, (0, finished));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocking_handler_makes_progress() {
    const SESSION: Duration = Duration::from_secs(3);
    let (cluster, client) = filled(1, 2).await;
    let (config, (unblock, blocked)) = (cluster.config(), std::sync::mpsc::channel::<()>());
    let (started, has_started) = tokio::sync::oneshot::channel();
    let program = async move {
        let member = member(&Client::new(config).unwrap()).session_timeout(SESSION);
        let mut consumer = member.build().await.unwrap();
        take(&mut consumer).await;
        let record = consumer.manual_acks().next().await.unwrap().unwrap();
        record.ack();
        started.send(()).unwrap();
        blocked.recv().unwrap_err();
    };
    let ended = tokio::task::spawn_blocking(|| own_runtime().block_on(program));
    has_started.await.unwrap();
    await_commit(&client, 2).await;
    // Another member would evict the blocked one if its heartbeats stopped.
    let _other = join(&client).await;
    tokio::time::sleep(2 * SESSION).await;
    assert_eq!(
        client.groups().describe("g").await.unwrap().members.len(),
        2
    );
    drop(unblock);
    ended.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn single_ranges_pause_resume_and_seek() {
    let (_cluster, client) = filled(2, 3).await;
    let mut consumer = join(&client).await;
    let (paused, _) = take(&mut consumer).await;
    consumer.pause(TOPIC, paused).unwrap();
    assert!(consumer.pause(TOPIC, 2).is_err());
    for offset in 0..3 {
        assert_eq!(take(&mut consumer).await, (1 - paused, offset));
    }
    consumer.resume(TOPIC, paused).unwrap();
    assert_eq!(take(&mut consumer).await, (paused, 1));
    consumer.commit().await.unwrap();
    assert!(
        consumer
            .seek(TOPIC, paused, ReadFrom::Offset(Offset(4)))
            .await
            .is_err()
    );
    consumer
        .seek(TOPIC, paused, ReadFrom::Earliest)
        .await
        .unwrap();
    assert_eq!(progress(&client).await[paused as usize].0, Some(0));
    assert_eq!(take(&mut consumer).await, (paused, 0));
    consumer.close().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn events_frame_the_records_of_a_range_that_moves() {
    let (_cluster, client) = filled(2, 2).await;
    let mut first = join(&client).await;
    first.pause(TOPIC, 0).unwrap();
    assert_matches!(event(&mut first).await, Assigned { range: 0, .. });
    assert_matches!(event(&mut first).await, Assigned { range: 1, .. });
    first.seek(TOPIC, 1, ReadFrom::Last(1)).await.unwrap();
    let Some(Ok(Record(record))) = in_time(first.manual_acks().next_event()).await else {
        panic!("a seek causes no event")
    };
    let mut second = join(&client).await;
    let old_token = record.fencing_token();
    assert_matches!(event(&mut first).await, Revoking { range: 1, .. });
    record.ack();
    assert_matches!(event(&mut first).await, Revoked { range: 1, .. });
    let Assigned {
        range: 1,
        fencing_token,
        ..
    } = event(&mut second).await
    else {
        panic!("the range has moved")
    };
    assert!(fencing_token > old_token);
    assert_eq!(
        second.assignment().ranges[&(TOPIC.to_owned(), 1)],
        Some(Offset(2))
    );
    assert!(first.seek(TOPIC, 1, ReadFrom::Earliest).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_hears_of_retention_once_even_if_its_program_dies_of_it() {
    let (cluster, client) = filled(1, 1).await;
    fill(&cluster, 1, 2).await;
    cluster.on_tail(|n| {
        if n == 0 {
            TailFate::Trimmed
        } else {
            TailFate::Served
        }
    });
    let builder = member(&client).auto_commit(None).instance("only");
    let mut hung = builder.clone().build().await.unwrap();
    let heard = in_time(hung.next()).await;
    assert_matches!(heard, Some(Err(ConsumeError::Trimmed { .. })));
    let mut restarted = builder.build().await.unwrap();
    assert_eq!(take(&mut restarted).await, (0, 1));
    hung.pause(TOPIC, 0).unwrap();
    let end = in_time(hung.next()).await.unwrap();
    assert_matches!(end, Err(ConsumeError::Group(GroupError::Replaced { .. })));
}

/// Regression: the member kept its ranges for as long as the application kept the consumer, and had
/// committed its bad start.
#[tokio::test(flavor = "multi_thread")]
async fn a_final_read_error_frees_the_ranges() {
    let (_cluster, client) = filled(1, 1).await;
    let mut failed = member(&client)
        .from(ReadFrom::Offset(Offset(5)))
        .build()
        .await
        .unwrap();
    assert!(
        !in_time(failed.next())
            .await
            .unwrap()
            .unwrap_err()
            .is_passing()
    );
    assert_eq!(take(&mut join(&client).await).await, (0, 0));
    assert!(
        failed
            .close()
            .await
            .unwrap_err()
            .to_string()
            .contains("too high")
    );
}

/// Regression: a loop over `try_next` got records that waited for an ack, and committed nothing.
#[tokio::test(flavor = "multi_thread")]
async fn each_way_to_iterate_commits_what_the_application_has_finished() {
    for way in 0..4 {
        let (_cluster, client) = filled(1, 3).await;
        let mut consumer = join(&client).await;
        let mut taken = 0;
        while taken < 3 {
            taken += match way {
                0 => usize::from(consumer.next().await.unwrap().is_ok()),
                1 => consumer.next_batch(3).await.unwrap().unwrap().len(),
                2 => usize::from(matches!(event(&mut consumer).await, Record(_))),
                _ => {
                    let record = consumer.manual_acks().try_next().await;
                    record.unwrap().unwrap().ack();
                    1
                }
            };
        }
        consumer.close().await.unwrap();
        assert_eq!(progress(&client).await[0].0, Some(3), "way {way}");
    }
}

/// The member's connections are its own, so that a blocked application does not stop them.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_keeps_its_ranges_and_its_token_when_its_router_dies() {
    let mut cluster = Cluster::start(1, 2).await;
    fill(&cluster, 0, 3).await;
    let client = Client::new(cluster.hasty_config()).unwrap();
    let mut consumer = join(&client).await;
    take(&mut consumer).await;
    let token = consumer.fencing_token(TOPIC, 0);
    for router in 0..2 {
        cluster.kill(router);
        take(&mut consumer).await;
        consumer.commit().await.unwrap();
        cluster.revive(router).await;
    }
    assert_eq!(consumer.fencing_token(TOPIC, 0), token);
    assert_eq!(consumer.assignment().evictions, 0);
    assert_eq!(progress(&client).await[0].0, Some(3));
}
