//! What the operator does about copies: wipes and removes nodes, changes the replica count, gives
//! up unreadable records and deletes the topic. `n` is the index of a node.

use super::coverage::Situation;
use super::episodes::track;
use super::files::sealed_offsets;
use super::kafka::{GROUP, GROUP_LOG};
use super::operator::topics;
use super::process::{Proc, id_of};
use super::servers::{crash, draw, replace_disk};
use super::{MS, TOPIC, after, plan, world};
use crate::host;
use seamlog::{Client, ConsumeError, ReadFrom};
use seamlog_wire::health::{CheckAnswer, CheckFor};
use seamlog_wire::loss::LossConsent;
use seamlog_wire::meta::SegmentView;
use seamlog_wire::topic::AlterTopic;
use std::time::Duration;

/// The pause before the operator repeats a request.
const RETRY_US: u64 = 50 * MS;
/// The number of times that the operator tries a request which metad may refuse.
const TRIES: u32 = 20;
/// A reader hears within this time that no node has its records (invariant H12).
const NO_COPY_US: u64 = 10_000 * MS;

/// Starts `work` in the operator's process. The current episode (group of faults) lasts until it
/// returns. Does nothing if the operator has not created the topic yet.
pub fn start<F: Future<Output = ()> + 'static>(work: impl FnOnce(Client) -> F) {
    if let Some(client) = world(|world| world.operator.clone()) {
        host::start(Proc::Client(0), track(work(client)));
    }
}

/// Repeats `request` until it returns `true`, and returns whether it ever did.
async fn try_for_a_while(request: impl AsyncFn() -> bool) -> bool {
    for _ in 0..TRIES {
        if request().await {
            return true;
        }
        host::sleep_us(RETRY_US).await;
    }
    false
}

/// Asks all ranges to roll. Gives up silently after `TRIES` failures.
pub async fn roll(client: Client) {
    for name in topics() {
        try_for_a_while(async || client.operator().roll_topic(name, None).await.is_ok()).await;
    }
}

/// Alters the topic, and does not wait for the copies. Gives up silently after `TRIES` failures.
pub async fn set_replicas(client: Client, replicas: u8, ack_quorum: u8) {
    let patch = AlterTopic {
        replicas: Some(replicas),
        ack_quorum: Some(ack_quorum),
        ..AlterTopic::default()
    };
    try_for_a_while(async || client.operator().alter_topic(TOPIC, patch).await.is_ok()).await;
}

/// Orders the node's removal, and does not wait for it. Gives up silently after `TRIES` failures.
pub async fn remove(client: Client, n: u8) {
    try_for_a_while(async || client.operator().remove_node(id_of(n).0).await.is_ok()).await;
}

/// Reserves the node for a stop. Gives up silently after `TRIES` answers other than yes.
pub async fn reserve(client: Client, n: u8) {
    try_for_a_while(async || {
        let check = client
            .operator()
            .reserve_node(id_of(n).0, CheckFor::Stop)
            .await;
        check.is_ok_and(|check| check.answer == CheckAnswer::Yes)
    })
    .await;
}

/// Restarts a node that metad has just forgotten, in half of the cases with a blank disk.
pub fn rejoin(n: u8) {
    let who = Proc::Segd(n);
    if draw(who, |rng| rng.percent(50)) {
        replace_disk(n, 50 * MS);
    } else {
        crash(who, 50 * MS);
        start(|client| admit(client, n));
    }
}

/// Lets a removed node join with its old disk.
async fn admit(client: Client, n: u8) {
    while world(|world| world.meta.node(id_of(n)).is_none())
        && client
            .operator()
            .drain_node(id_of(n).0, false)
            .await
            .is_err()
    {
        host::sleep_us(RETRY_US).await;
    }
}

/// Two nodes with corrupt journals wait for each other if no other node can take their copies
/// (ADR 24). Only then does the operator restart one without its journal, as its log advises.
pub async fn end_mutual_wait() {
    let nodes = plan().sizes.segds;
    let waits =
        |n: &u8| world(|world| world.node(*n).corrupted && !world.node(*n).process.has_stepped);
    while nodes == plan().topic.replicas {
        host::sleep_us(3_000 * MS).await;
        if let [n, _] = Vec::from_iter((0..nodes).filter(waits))[..] {
            world(|world| {
                world.reached(Situation::JournalsWait, true);
                world.node(n).without_journal = true;
            });
            crash(Proc::Segd(n), MS);
        }
    }
}

/// Asks metad up to `TRIES` times to reserve node `n` for a wipe, and then restarts the node with a
/// blank disk. Wipes nothing without a yes, or if the reservation has already ended.
pub async fn wipe(client: Client, n: u8) {
    let is_reserved = async || {
        let check = client
            .operator()
            .reserve_node(id_of(n).0, CheckFor::Wipe)
            .await;
        let answer = check.map_or(CheckAnswer::Unknown, |check| check.answer);
        world(|world| world.reached(Situation::WipeRefused, answer == CheckAnswer::No));
        answer == CheckAnswer::Yes
    };
    if try_for_a_while(is_reserved).await {
        // The reservation ends if another fault restarts the node first.
        after(0, move || {
            if world(|world| world.check_wipe(id_of(n))) {
                replace_disk(n, 20 * MS);
            }
        });
        host::sleep_us(MS).await;
    }
}

/// Reads a segment whose copies are all harmed, and panics if the reader gets neither the records
/// nor a reason in time. Then starts a task that accepts each loss that metad lists in the range,
/// for the rest of the run. It never gives up records that an absent node may have.
pub async fn rescue(client: Client, view: SegmentView) {
    let range = world(|world| world.range_index(view.spec.range));
    // Until the other faults have ended, the reader may not reach a router.
    let limit_us = plan().heal_at_us.saturating_sub(host::now_us()) + NO_COPY_US;
    let reading =
        tokio::time::timeout(Duration::from_micros(limit_us), read(&client, range, &view));
    assert!(
        reading.await.is_ok(),
        "H12: a reader hears nothing about {}",
        view.spec.id
    );
    tokio::spawn(async move {
        let admin = client.operator();
        loop {
            if let Ok(loss) = admin.sealed_loss(TOPIC, range).await
                && !loss.segments.is_empty()
            {
                world(|world| world.reached(Situation::LastCopyAway, !loss.absent.is_empty()));
                let consent = LossConsent {
                    code: loss.code,
                    also_absent: Vec::new(),
                };
                let _ = admin.accept_sealed_loss(TOPIC, range, consent).await;
            }
            host::sleep_us(2 * RETRY_US).await;
        }
    });
}

/// Reads up to the end of a sealed segment, or until an error says why that is impossible.
async fn read(client: &Client, range: u32, view: &SegmentView) {
    let offsets = sealed_offsets(view).expect("the segment was sealed");
    let builder = || {
        client
            .consumer(TOPIC)
            .range(range)
            .from(ReadFrom::Offset(offsets.start))
    };
    let mut consumer = super::clients::retry(|| builder().follow(true).build()).await;
    loop {
        match consumer.next().await.expect("R6: a tail has no end") {
            Ok(record) if record.offset.plus(1) < offsets.end => {}
            Ok(_) | Err(ConsumeError::Trimmed { .. } | ConsumeError::Lost { .. }) => return,
            Err(ConsumeError::NoCopy { .. }) => {
                return world(|world| world.reached(Situation::NoCopyHeard, true));
            }
            Err(error) => panic!("H12: a reader of {} fails with: {error}", view.spec.id),
        }
    }
}

/// Deletes the topic and the Kafka group in metad. Does not wait for the nodes' files.
pub async fn delete_topic(client: Client) {
    while world(|world| world.meta.topic_named(TOPIC).is_some()) {
        let _ = client.operator().delete_topic(TOPIC).await;
        host::sleep_us(RETRY_US).await;
    }
    while world(|world| world.meta.topic_named(GROUP_LOG).is_some()) {
        let _ = client.groups().delete(GROUP, true).await;
        host::sleep_us(RETRY_US).await;
    }
}
