//! The drill of workers: members of the SDK copy a topic in transactions, while they, the routers
//! and the nodes fail. Each input must have one output, in the order of its range.

use super::sdk::survive;
use super::settings;
use crate::host;
use crate::world::clients::{connect, retry};
use crate::world::coverage::Situation;
use crate::world::kafka::client::back_off;
use crate::world::kafka::drills::{OPERATOR, cut, head_of};
use crate::world::kafka::transactions::faults::strike;
use crate::world::process::Proc;
use crate::world::servers::{crash, draw, pause};
use crate::world::{MS, TOPIC, plan, world};
use seamlog::unstable::TopicConfig;
use seamlog::{Client, Isolation, ReadFrom, Record, TransactionalConsumer, TransactionalProducer};
use std::cell::Cell;
use std::time::Duration;

const GROUP: &str = "workers";
const INPUTS: &str = "inputs";
const OUTPUTS: &str = "outputs";
const RANGES: u32 = 3;
const FAULTS: usize = 3;
const INPUT_GAP_US: u64 = 40 * MS;
/// The last input of each range.
const END: &str = "end";

fn workers() -> Vec<Proc> {
    let sizes = plan().sizes;
    Vec::from_iter((sizes.sdk_clients()..sizes.clients()).map(Proc::Client))
}

pub async fn run(client: Client) {
    let admin = client.operator();
    let usual = retry(|| admin.describe_topic(TOPIC)).await.config;
    // An episode may have left too few replicas to bear a crash.
    if usual.ack_quorum >= usual.replicas {
        return;
    }
    for (name, ranges) in [(INPUTS, RANGES), (OUTPUTS, 1)] {
        let config = TopicConfig {
            ranges,
            replicas: usual.replicas,
            ack_quorum: usual.ack_quorum,
            ..TopicConfig::default()
        };
        while head_of(name).is_none() {
            let _ = admin.create_topic(name, config.clone()).await;
            back_off().await;
        }
    }
    for who in workers() {
        host::start(who, work(who));
    }
    let is_ending = Cell::new(false);
    let faults = async {
        for _ in 0..FAULTS {
            host::sleep_us(draw(OPERATOR, |rng| rng.between(200 * MS, 500 * MS))).await;
            strike_worker();
            strike(&client, &mut false).await;
        }
        is_ending.set(true);
    };
    tokio::join!(biased; faults, feed(&client, &is_ending), check_outputs(&client));
    world(|world| world.reached(Situation::WorkersChecked, true));
}

fn strike_worker() {
    let (session_us, workers) = (settings().session_us(), workers());
    let (kind, who, for_us) = draw(OPERATOR, |rng| {
        let for_us = rng.between(0, 2 * session_us);
        (rng.below(4), rng.pick(&workers), for_us)
    });
    match kind {
        0 => crash(who, for_us),
        1 | 2 => pause(who, for_us),
        _ => cut(&[who], &plan().sizes.servers()),
    }
}

async fn feed(client: &Client, is_ending: &Cell<bool>) {
    let mut producers = Vec::new();
    for range in 0..RANGES {
        producers.push(retry(|| client.producer(INPUTS).range(range).build()).await);
    }
    for producer in producers.iter().cycle().take_while(|_| !is_ending.get()) {
        drop(producer.submit(Record::new("")));
        host::sleep_us(INPUT_GAP_US).await;
    }
    for producer in producers {
        while producer.submit(Record::new(END)).await.is_err() {
            back_off().await;
        }
    }
}

async fn check_outputs(client: &Client) {
    let builder = client.consumer(OUTPUTS).from(ReadFrom::Earliest);
    let builder = builder.isolation(Isolation::Committed);
    let mut outputs = retry(|| builder.clone().build()).await;
    let mut due = [0; RANGES as usize];
    let mut has_ended = [false; RANGES as usize];
    while has_ended.contains(&false) {
        let Some(output) = survive(outputs.next().await) else {
            continue;
        };
        let read = serde_json::from_slice(&output.value.unwrap_or_default());
        let (range, offset, is_end): (usize, u64, bool) = read.expect("a worker has written it");
        let due = std::mem::replace(&mut due[range], offset + 1);
        assert!(
            offset == due,
            "once: range {range} has the output of {offset} where that of {due} is due"
        );
        has_ended[range] |= is_end;
    }
}

/// Runs a worker in the process `who`, for ever.
pub async fn work(who: Proc) {
    let client = connect(who);
    let session = Duration::from_millis(settings().session_ms);
    let member = client.consumer(INPUTS).group(GROUP);
    let member = member
        .session_timeout(session)
        .release_patience(session / 2);
    let mut member = retry(|| member.clone().build_transactional()).await;
    loop {
        let producer = || {
            client
                .transactional(format!("{who:?}"))
                .timeout(3 * session)
        };
        let mut producer = retry(|| producer().build()).await;
        while copy_batch(who, &mut member, &mut producer).await {}
    }
}

/// Returns whether the producer can go on.
async fn copy_batch(
    who: Proc,
    member: &mut TransactionalConsumer,
    producer: &mut TransactionalProducer,
) -> bool {
    let Some(batch) = survive(member.next_batch(8).await) else {
        return true;
    };
    let Ok((mut transaction, inputs)) = producer.begin_with(batch).await else {
        return false;
    };
    for input in inputs {
        let is_end = input.value.is_some_and(|it| it == END);
        let output = serde_json::json!([input.range, input.offset.0, is_end]);
        let sent = transaction.send(OUTPUTS, Record::new(output.to_string()));
        if sent.await.is_err() {
            return true;
        }
    }
    // A few transactions outlast a hand-over.
    let most_us = match draw(who, |rng| rng.percent(5)) {
        true => settings().session_us(),
        false => 30 * MS,
    };
    host::sleep_us(draw(who, |rng| rng.below(most_us))).await;
    // The others are dropped, and abort in the background.
    if draw(who, |rng| rng.percent(90)) {
        let has_failed = transaction.commit().await.is_err();
        world(|world| world.reached(Situation::WorkerCommitFails, has_failed));
    }
    true
}
