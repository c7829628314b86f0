//! Injects the drill's faults, one after another.

use super::NAME;
use crate::host;
use crate::world::kafka::drills::{OPERATOR, cut};
use crate::world::process::Proc;
use crate::world::servers::{crash, draw, pause, replace_disk};
use crate::world::{MS, log, plan};
use seamlog::Client;
use seamlog::unstable::{Cleanup, TopicConfig};
use seamlog_wire::txn::LOG_TOPIC;

const FAULTS: usize = 3;

/// Returns when the last fault is over. The drill's topic has the settings `topic`.
pub async fn inject(client: &Client, topic: &TopicConfig) {
    // Only a cluster that no earlier fault has harmed is sure to bear the loss of a disk.
    let mut may_lose_disk = plan().faults.is_empty() && plan().episodes.is_empty();
    // The first commits wait for new topics.
    host::sleep_us(200 * MS).await;
    for _ in 0..FAULTS {
        host::sleep_us(draw(OPERATOR, |rng| rng.between(30 * MS, 300 * MS))).await;
        if topic.cleanup == Cleanup::Compact {
            let _ = client.operator().compact_topic(NAME).await;
        }
        strike(client, &mut may_lose_disk).await;
    }
}

/// Injects one fault of the servers, and returns when it is over.
pub async fn strike(client: &Client, may_lose_disk: &mut bool) {
    let sizes = plan().sizes;
    let (kind, for_us, router, node) = draw(OPERATOR, |rng| {
        let router = Proc::Router(rng.below(sizes.routers.into()) as u8);
        let node = rng.below(sizes.segds.into()) as u8;
        let for_us = rng.pick(&[5 * MS, 100 * MS, 400 * MS, 1_700 * MS]);
        (rng.below(12), for_us, router, node)
    });
    let victim = draw(OPERATOR, |rng| rng.pick(&[router, Proc::Segd(node)]));
    let mut waits_us = for_us;
    match kind {
        0 | 1 => crash(victim, for_us),
        2 | 3 => pause(victim, for_us),
        4 => cut(&[victim], &sizes.servers()),
        // The requests arrive, and their answers do not.
        5 => host::cut(router, OPERATOR),
        // The clients give their requests up, and the router gets them late.
        6 => host::cut(OPERATOR, router),
        7 => (0..sizes.segds).for_each(|n| crash(Proc::Segd(n), for_us)),
        8 => log().depose(50, for_us, 0),
        9 if std::mem::take(may_lose_disk) => replace_disk(node, for_us),
        10 => {
            let _ = client.operator().roll_topic(LOG_TOPIC, None).await;
            waits_us = 0;
        }
        _ => {
            host::break_connections(victim, |_| true);
            waits_us = 0;
        }
    }
    host::sleep_us(waits_us).await;
    host::heal();
}
