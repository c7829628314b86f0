//! A simulated operator who uses the SDK's admin API: creates the topic, asks for rolls, drains
//! nodes, adds ranges, deletes records, finishes an upgrade and accepts losses (ADR 13). Requests
//! may fail, as the cluster is under faults.

use super::coverage::Situation;
use super::fault::Fault;
use super::kafka::{GROUP_LOG, progress};
use super::rng::Rng;
use super::settle::Stage;
use super::trace::trace;
use super::{MS, TOPIC, bucket, compaction, plan, world};
use crate::host;
use seamlog::{Client, Offset};
use std::collections::BTreeMap;

/// The operator's minimum wait before accepting a loss after the faults have ended, so that live
/// nodes can rejoin first.
const HEALED_PATIENCE_US: u64 = 3_000 * MS;

/// Creates the topic, and starts tasks for the operator's later actions.
pub async fn start(client: Client) {
    let plan = plan();
    let mut config = plan.topic.clone();
    if plan.reshape_every_us.is_some() {
        config.ranges = 1;
    }
    if plan.upgrade_at_us.is_some() {
        config = compaction::before_upgrade(config);
    }
    plan.bucket.iter().for_each(|it| it.apply_to(&mut config));
    while world(|world| world.ranges().is_empty()) {
        host::sleep_us(120 * MS).await;
        let _ = client.operator().create_topic(TOPIC, config.clone()).await;
    }
    world(|world| world.operator = Some(client.clone()));
    let mut rng = Rng::new(plan.seed, 4);
    let log_rolls = (0..plan.kafka.map_or(0, |it| it.log_rolls)).map(|_| GROUP_LOG);
    let first_us = plan.load.warm_up.map_or(200 * MS, |it| it.faults_us);
    for topic in (0..plan.load.rolls_by_hand).map(|_| TOPIC).chain(log_rolls) {
        let client = client.clone();
        let at = rng.between(first_us, plan.heal_at_us);
        tokio::spawn(async move {
            sleep_until(at).await;
            client.operator().roll_topic(topic, None).await
        });
    }
    for (at, fault) in &plan.faults {
        if let Fault::Drain { node, for_us } = *fault {
            let during = *at..plan.heal_at_us.min(at + for_us);
            tokio::spawn(drain(client.clone(), u32::from(node) + 1, during));
        }
    }
    if let Some(at) = plan.upgrade_at_us {
        tokio::spawn(finish_upgrade(client.clone(), at));
    }
    if let Some(interval_us) = plan.reshape_every_us {
        tokio::spawn(add_ranges(client.clone(), interval_us));
        tokio::spawn(delete_records(client.clone(), interval_us));
    }
    if let Some(settings) = &plan.bucket {
        bucket::operator::start(&client, settings);
    }
    if plan.kafka.is_some() {
        tokio::spawn(progress::audit(client.clone()));
    }
    if let Some(patience_us) = plan.operator_us {
        for name in topics() {
            tokio::spawn(accept_losses(client.clone(), name, patience_us));
        }
    }
}

/// Returns the names of the topic and, if the plan has Kafka clients, of their group's log.
pub fn topics() -> impl Iterator<Item = &'static str> {
    std::iter::once(TOPIC).chain(plan().kafka.map(|_| GROUP_LOG))
}

async fn sleep_until(at: u64) {
    host::sleep_us(at.saturating_sub(host::now_us())).await;
}

async fn finish_upgrade(client: Client, at: u64) {
    sleep_until(at).await;
    while client.operator().finish_upgrade().await.is_err() {
        host::sleep_us(200 * MS).await;
    }
    world(|world| world.reached(Situation::LevelRises, true));
    if plan().compaction.is_some() {
        compaction::start_after_upgrade(&client).await;
    }
}

/// The clients of a range that does not exist yet wait for it.
async fn add_ranges(client: Client, interval_us: u64) {
    let ranges = plan().topic.ranges;
    for total in 2..=ranges {
        host::sleep_us(interval_us).await;
        while client.operator().add_ranges(TOPIC, total).await.is_err() {
            host::sleep_us(200 * MS).await;
        }
    }
}

async fn delete_records(client: Client, interval_us: u64) {
    let mut range = 0;
    while world(|world| world.stage == Stage::Faults) {
        host::sleep_us(interval_us).await;
        range = (range + 1) % world(|world| world.ranges().len().max(1) as u32);
        if let Ok(ends) = client.offsets(TOPIC, range).await {
            let before = Offset(ends.earliest.0.midpoint(ends.latest.0));
            let _ = client.operator().delete_records(TOPIC, range, before).await;
        }
    }
}

async fn drain(client: Client, node: u32, during: std::ops::Range<u64>) {
    sleep_until(during.start).await;
    let _ = client.operator().drain_node(node, true).await;
    sleep_until(during.end).await;
    // The request above may take effect late, and a dead node comes back still drained.
    loop {
        if world(|world| world.is_draining(seamlog_wire::NodeId(node))) {
            let _ = client.operator().drain_node(node, false).await;
        }
        host::sleep_us(200 * MS).await;
    }
}

/// Accepts the loss of each head of the topic `name` that has been stuck for `patience_us`.
async fn accept_losses(client: Client, name: &str, mut patience_us: u64) {
    let admin = client.operator();
    let mut stuck_since = BTreeMap::new();
    loop {
        host::sleep_us(50 * MS).await;
        if world(|world| world.stage != Stage::Faults) {
            patience_us = patience_us.max(HEALED_PATIENCE_US);
        }
        let topic = admin.describe_topic(name).await;
        for range in topic.map(|topic| topic.ranges).unwrap_or_default() {
            let Some(head) = range.head() else { continue };
            let now = host::now_us();
            if range.stuck.is_none() {
                stuck_since.remove(&head.id);
            } else if now - *stuck_since.entry(head.id).or_insert(now) >= patience_us {
                world(|world| trace!(world, "the operator accepts the loss of seg-{}", head.id));
                let _ = admin.accept_loss(name, range.index, head.id).await;
            }
        }
    }
}
