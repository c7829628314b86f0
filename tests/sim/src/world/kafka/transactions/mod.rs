//! The drill of transactions: the load and the checks of `loadgen verify --transactions`, under
//! random faults. A Kafka `writer` and a Kafka `reader` join the SDK's clients on the same ranges.

pub(in crate::world) mod faults;
mod reader;
mod writer;

use super::client::back_off;
use super::drills::{Drill, head_of};
use crate::world::clients::retry;
use crate::world::coverage::Situation;
use crate::world::plan::{FaultMode, Plan};
use crate::world::rng::Rng;
use crate::world::{TOPIC, plan, world};
use loadgen_history::transactions::Fate;
use loadgen_transactions::{RANGES, TransactionLoad};
use parking_lot::Mutex;
use reader::Reader;
use seamlog::Client;
use seamlog::unstable::{Cleanup, TopicConfig};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::timeout;

const NAME: &str = "txn";
/// The time limit for each wait after the last fault.
const PATIENCE: Duration = Duration::from_secs(40);

/// Derives a plan that has only this drill.
pub fn draw(seed: u64) -> Plan {
    let mut plan = Plan::draw_without_kafka(seed, FaultMode::None);
    let rng = &mut Rng::new(seed, 101);
    super::plan::draw(&mut plan, FaultMode::None, rng);
    (plan.topic.replicas, plan.topic.ack_quorum) = (3, 2);
    (plan.sizes.segds, plan.sizes.routers) = (rng.pick(&[4, 5]), rng.pick(&[2, 2, 3]));
    (plan.sizes.producers, plan.sizes.consumers) = (1, 0);
    (plan.sizes.kafka_producers, plan.sizes.kafka_members) = (0, 0);
    (plan.topic.ranges, plan.load.batches, plan.heal_at_us) = (1, 0, 0);
    plan.load.rolls_by_hand = 0;
    let limits = &mut plan.segd_limits;
    limits.insert("meta_backup_ms".to_owned(), 700);
    let kafka = plan.kafka.as_mut().expect("it was just drawn");
    (kafka.drill, kafka.only_drill) = (Some(Drill::Transactions), true);
    plan
}

pub async fn run(client: Client) {
    let admin = client.operator();
    let usual = retry(|| admin.describe_topic(TOPIC)).await.config;
    // An episode may have left too few replicas to bear a crash.
    if usual.ack_quorum >= usual.replicas {
        return;
    }
    let rng = &mut Rng::new(plan().seed, 102);
    let config = TopicConfig {
        ranges: RANGES,
        replicas: usual.replicas,
        ack_quorum: usual.ack_quorum,
        bucket: usual.bucket,
        local_age_ms: usual.local_age_ms,
        // Only short segments get old enough for a merge within the drill.
        segment_records: rng.pick(if plan().merges() {
            &[4, 8, 20]
        } else {
            &[20, 60, 1_000]
        }),
        cleanup: rng.pick(&[Cleanup::Delete, Cleanup::Delete, Cleanup::Compact]),
        ..TopicConfig::default()
    };
    while head_of(NAME).is_none() {
        let _ = admin.create_topic(NAME, config.clone()).await;
        back_off().await;
    }
    let load = TransactionLoad {
        client: client.clone(),
        topic: NAME.to_owned(),
        seed: plan().seed,
        pause: Duration::from_millis(rng.pick(&[20, 80, 80, 150])),
        patience: PATIENCE,
    };
    let history = Mutex::default();
    let is_ending = Cell::new(false);
    let strikes = async {
        faults::inject(&client, &config).await;
        is_ending.set(true);
    };
    let others = async { tokio::join!(biased; strikes, writer::run(&load, &history, &is_ending)) };
    let mut reader = Reader::new();
    let ran = tokio::select! {
        biased;
        ran = load.beside(&history, others) => ran,
        never = reader.follow() => match never {},
    };

    let mut history = history.into_inner();
    ran.unwrap_or_else(|error| panic!("liveness: {error:#}"));
    let reading = timeout(PATIENCE, reader.finish()).await;
    let reading = reading.expect("T4: a Kafka reader does not reach the end");
    history.readings.push(reading);
    let breaches = history.check();
    assert!(breaches.is_empty(), "T3: {breaches:?}");
    world(|world| {
        let range = world.meta.topic_named(NAME).expect("it exists").ranges[0];
        let is_compacted = world.meta.clean_offset(range).0 > 0;
        world.reached(Situation::TransactionsChecked, true);
        world.reached(Situation::TransactionsCompacted, is_compacted);
        let is_unsure = history.count(Fate::Unknown) > 0;
        world.reached(Situation::CommitUnanswered, is_unsure);
    });
}
