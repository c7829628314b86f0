//! The drill of transactions: the load of `loadgen verify --transactions`, under random faults.

use super::client::back_off;
use super::drills::{OPERATOR, cut, head_of};
use crate::host;
use crate::world::clients::retry;
use crate::world::coverage::Situation;
use crate::world::process::Proc;
use crate::world::servers::{crash, draw, pause};
use crate::world::{MS, TOPIC, plan, world};
use loadgen::verify::transactions::{RANGES, TransactionLoad};
use seam_wire::txn::LOG_TOPIC;
use seamlog::{Client, TopicConfig};
use std::time::Duration;

const FAULTS: usize = 6;

pub async fn run(client: Client) {
    let admin = client.admin();
    let usual = retry(|| admin.describe_topic(TOPIC)).await.config;
    // An episode may have left too few replicas to bear a crash.
    if usual.ack_quorum >= usual.replicas {
        return;
    }
    let load = TransactionLoad {
        client: client.clone(),
        topic: "txn".to_owned(),
        seed: plan().seed,
        patience: Duration::from_secs(40),
    };
    let config = TopicConfig {
        ranges: RANGES,
        replicas: usual.replicas,
        ack_quorum: usual.ack_quorum,
        segment_bytes: usual.segment_bytes,
        ..TopicConfig::default()
    };
    while head_of(&load.topic).is_none() {
        let _ = admin.create_topic(&load.topic, config.clone()).await;
        back_off().await;
    }
    let faults = async {
        for _ in 0..FAULTS {
            host::sleep_us(draw(OPERATOR, |rng| rng.between(100 * MS, 700 * MS))).await;
            strike(&client).await;
        }
    };
    let ran = load.beside(faults).await;
    let ((), history) = ran.unwrap_or_else(|error| panic!("liveness: {error:#}"));
    let breaches = history.check();
    assert!(breaches.is_empty(), "T3: {breaches:?}");
    world(|world| world.reached(Situation::TransactionsChecked, true));
}

/// Injects one fault, and returns when it is over.
async fn strike(client: &Client) {
    let sizes = plan().sizes;
    let (kind, for_us, router, victim) = draw(OPERATOR, |rng| {
        let router = Proc::Router(rng.below(sizes.routers.into()) as u8);
        let node = Proc::Segd(rng.below(sizes.segds.into()) as u8);
        let for_us = rng.pick(&[5 * MS, 300 * MS, 1_500 * MS, 6_000 * MS]);
        (rng.below(6), for_us, router, rng.pick(&[router, node]))
    });
    match kind {
        0 => crash(victim, for_us),
        1 => pause(victim, for_us),
        2 => cut(&[victim], &sizes.servers()),
        // The requests arrive, and their answers do not.
        3 => host::cut(router, OPERATOR),
        4 => host::break_connections(victim, |_| true),
        _ => return drop(client.admin().roll_topic(LOG_TOPIC, None).await),
    }
    host::sleep_us(for_us).await;
    host::heal();
}
