//! An application with a member of the SDK. It tells the oracle what it gets, and `observe` tells
//! it what the member says to its routers.

use super::plan::Style;
use super::{process, settings, until_it_leaves};
use crate::host;
use crate::world::clients::retry;
use crate::world::kafka::GROUP;
use crate::world::process::Proc;
use crate::world::servers::draw;
use crate::world::{MS, TOPIC, world};
use futures::StreamExt;
use seamlog::{Client, CommitError, ConsumeError, ConsumedRecord, GroupConsumer};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::timeout;

const COMMIT_INTERVAL: Duration = Duration::from_millis(150);

/// Runs one member until it leaves.
pub async fn run(who: Proc, client: &Client, style: Style) {
    let session = Duration::from_millis(settings().session_ms);
    let builder = (client.consumer(TOPIC).group(GROUP))
        .label(format!("{who:?}"))
        .session_timeout(session)
        .release_patience(session / 2)
        .commit_timeout(2 * session)
        .auto_commit((style != Style::ManualCommit).then_some(COMMIT_INTERVAL));
    let mut consumer = retry(|| builder.clone().build()).await;
    let consume = async {
        match style {
            Style::AutoCommit => take_one_by_one(who, &mut consumer).await,
            Style::ManualCommit => commit_batches(who, &mut consumer).await,
            Style::ManualAcks => ack_out_of_order(who, &mut consumer).await,
        }
    };
    tokio::select! {
        biased;
        () = until_it_leaves(who) => {}
        never = consume => match never {},
    }
    // A member that is dropped leaves in the background, beside its successor.
    if draw(who, |rng| rng.percent(50)) {
        let _ = consumer.close().await;
    }
}

/// Returns `None` after an error that the member survives.
pub fn survive<T>(item: Option<Result<T, ConsumeError>>) -> Option<T> {
    match item.expect("only a final error ends a member") {
        Ok(taken) => Some(taken),
        Err(error) if error.is_passing() => None,
        Err(error) => panic!("liveness: a member stops: {error}"),
    }
}

fn report(who: Proc, record: &ConsumedRecord, token: Option<u64>) {
    let token = token.expect("G1: a record has no fencing token");
    // The upper half names the group's log, which stays the same here.
    let term = token & u64::from(u32::MAX);
    let offsets = record.offset..record.offset.plus(1);
    world(|world| world.see_member_deliver(who, record.range, term, offsets));
}

async fn take_one_by_one(who: Proc, consumer: &mut GroupConsumer) -> Infallible {
    loop {
        if let Some(record) = survive(consumer.next().await) {
            report(who, &record, consumer.fencing_token(TOPIC, record.range));
            process(who).await;
        }
    }
}

async fn commit_batches(who: Proc, consumer: &mut GroupConsumer) -> Infallible {
    let mut uncommitted = BTreeMap::new();
    loop {
        let batch = timeout(COMMIT_INTERVAL, consumer.next_batch(8)).await;
        if let Some(batch) = batch.ok().and_then(survive) {
            for record in batch {
                report(who, &record, consumer.fencing_token(TOPIC, record.range));
                uncommitted.insert(record.range, record.offset.plus(1));
            }
            process(who).await;
            if draw(who, |rng| rng.percent(70)) {
                continue;
            }
        }
        match consumer.commit().await {
            Ok(()) => {
                for (range, next) in std::mem::take(&mut uncommitted) {
                    world(|world| world.oracle.members.check_promised(range, next));
                }
            }
            Err(CommitError::Fenced { .. }) => uncommitted.clear(),
            Err(CommitError::Unknown { .. }) => {}
            Err(error) => panic!("liveness: a member cannot commit: {error}"),
        }
    }
}

async fn ack_out_of_order(who: Proc, consumer: &mut GroupConsumer) -> Infallible {
    let mut records = consumer.manual_acks();
    loop {
        if let Some(record) = survive(records.next().await) {
            report(who, &record, Some(record.fencing_token()));
            let delay_us = draw(who, |rng| rng.below(40 * MS));
            tokio::spawn(async move {
                host::sleep_us(delay_us).await;
                process(who).await;
                record.ack();
            });
        }
    }
}
