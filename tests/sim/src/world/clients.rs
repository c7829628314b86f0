//! Simulated applications that use the SDK. Producers send numbered records, consumers read them,
//! and both report every result to the oracle.

use super::coverage::Situation;
use super::oracle::RecordId;
use super::process::Proc;
use super::servers::{draw, peers};
use super::settle::Stage;
use super::trace::trace;
use super::{MS, TOPIC, World, operator, plan, world};
use crate::host;
use seamlog::{Client, ClientConfig, ConsumeError, ConsumedRecord, ReadFrom, SendHandle};
use seamlog_wire::{Certainty, Offset};
use std::time::Duration;
use tokio::task::JoinSet;

/// Probe batches may queue behind an earlier overload, so they get a long deadline.
const PROBE_DEADLINE_US: u64 = 30_000 * MS;
/// A slow consumer disconnects after this number of records.
const RECORDS_PER_VISIT: u32 = 16;
/// The intervals between the batches of a warm-up: in its burst, and afterwards.
const BURST_GAP_US: u64 = 6 * MS;
const TRICKLE_GAP_US: u64 = 600 * MS;

/// How far a consumer has read.
#[derive(Clone, Copy, Default)]
pub struct ConsumerProgress {
    /// The index of the consumer's range.
    pub range: u32,
    /// The first offset delivered, or `None` before any delivery.
    pub first: Option<Offset>,
    /// The next offset to deliver, or `None` while the start is unknown.
    pub next: Option<Offset>,
    /// Whether the consumer is doing the final read and has not reached its end.
    pub in_final_read: bool,
}

/// Returns a client of the SDK for the running process `who`.
pub fn connect(who: Proc) -> Client {
    let plan = plan();
    let routers = peers(Proc::Router, plan.sizes.routers);
    let mut config = ClientConfig::new(
        routers,
        peers(Proc::Metad, plan.sizes.metads),
        host::tls(who),
    );
    config.connect_timeout_ms = 300;
    Client::new(config).expect("the settings are valid")
}

/// Runs client `n`. The producers come first, then the consumers. Client 0 is also the operator.
pub async fn run(n: u8) {
    let who = Proc::Client(n);
    let plan = plan();
    let client = connect(who);
    if n == 0 {
        operator::start(client.clone()).await;
    }
    wait_until(|world| !world.ranges().is_empty()).await;
    if let Some(consumer) = n.checked_sub(plan.sizes.producers) {
        return consume(&client, who, consumer).await;
    }
    let load = &plan.load;
    let mut numbers = 0..;
    produce(&client, n, load.batches, load.deadline_us, &mut numbers).await;
    wait_until(|world| world.stage == Stage::Probing).await;
    produce(
        &client,
        n,
        load.probe_batches,
        PROBE_DEADLINE_US,
        &mut numbers,
    )
    .await;
}

pub async fn wait_until(condition: fn(&mut World) -> bool) {
    while !world(condition) {
        host::sleep_us(50 * MS).await;
    }
}

/// Repeats a request until it succeeds. A request that never does fails the run's liveness check.
pub async fn retry<T, F: Future<Output = Result<T, seamlog::Error>>>(request: impl Fn() -> F) -> T {
    loop {
        match request().await {
            Ok(value) => return value,
            Err(error) => world(|world| trace!(world, "a client retries after: {error}")),
        }
        host::sleep_us(20 * MS).await;
    }
}

/// Sends `batches` bursts of records through a new producer, and waits for all outcomes.
async fn produce(
    client: &Client,
    n: u8,
    batches: u32,
    deadline_us: u64,
    numbers: &mut std::ops::RangeFrom<u32>,
) {
    let plan = plan();
    let load = &plan.load;
    let range = u32::from(n) % plan.topic.ranges;
    let builder = client
        .producer(TOPIC)
        .range(range)
        .linger(Duration::ZERO)
        .max_in_flight(load.in_flight)
        .deadline(Duration::from_micros(deadline_us));
    let producer = retry(|| builder.clone().build()).await;
    let mut outcomes = JoinSet::new();
    let mut send = |count| {
        for record in numbers.take(count) {
            let id = RecordId {
                producer: n,
                record,
            };
            world(|world| {
                let now = host::now_us();
                let is_probe = world.stage == Stage::Probing;
                world.oracle.records.sent(id, range, now, is_probe);
            });
            let handle = producer.submit(plan.record(id));
            outcomes.spawn(report_outcome(id, handle));
        }
    };
    let slowdown = load.slowdowns.get(usize::from(n)).map_or(1, |it| *it);
    if let Some(warm_up) = load.warm_up {
        let mut burst = 0..warm_up.batches / slowdown;
        while host::now_us() < warm_up.until_us {
            send(1);
            host::sleep_us(burst.next().map_or(TRICKLE_GAP_US, |_| BURST_GAP_US)).await;
        }
    }
    for _ in 0..batches.div_ceil(slowdown) {
        send(1 + draw(Proc::Client(n), |rng| rng.index(load.max_records as usize)));
        host::sleep_us(load.gap_us * u64::from(slowdown)).await;
    }
    outcomes.join_all().await;
    world(|world| world.busy_producers -= 1);
}

async fn report_outcome(id: RecordId, handle: SendHandle) {
    let outcome = handle.await;
    world(|world| {
        trace!(world, "{id:?}: {outcome:?}");
        let records = &mut world.oracle.records;
        let stats = &mut world.stats;
        match outcome {
            Ok(ack) => {
                stats.acks += 1;
                records.acked(host::now_us(), id, ack.offset);
            }
            Err(error) => {
                let definite = error.certainty == Certainty::Definite;
                stats.failed_appends += 1;
                stats.indeterminate += u64::from(!definite);
                records.failed(id, definite, &error.to_string());
            }
        }
    });
}

/// Follows one range until the final stage, and then reads it once more from the log start.
async fn consume(client: &Client, who: Proc, n: u8) {
    let plan = plan();
    let index = usize::from(n);
    let range = u32::from(n) % plan.topic.ranges;
    world(|world| world.consumers[index].range = range);
    let open = |from, follow| {
        retry(move || {
            let builder = client.consumer(TOPIC).range(range);
            builder.from(from).follow(follow).build()
        })
    };
    let follow = async {
        if n > 0 {
            host::sleep_us(draw(who, |rng| rng.below(470 * MS))).await;
        }
        let mut from = match n % 3 {
            0 => ReadFrom::Earliest,
            1 => ReadFrom::Latest,
            _ => ReadFrom::Offset(Offset(0)),
        };
        let pause_us = plan.load.tail_step_us;
        loop {
            let mut consumer = open(from, true).await;
            for _ in (0..).take_while(|count| pause_us == 0 || *count < RECORDS_PER_VISIT) {
                let item = consumer.next().await.expect("R6: a tail has no end");
                from = world(|world| world.on_consumed(n, item)).map_or(from, ReadFrom::Offset);
            }
            drop(consumer);
            host::sleep_us(pause_us).await;
        }
    };
    tokio::select! {
        biased;
        () = wait_until(|world| world.stage == Stage::FinalRead) => {}
        () = follow => {}
    }
    if world(|world| world.consumers[index].in_final_read) {
        world(|world| world.oracle.readers.restarts(n));
        let mut consumer = open(ReadFrom::Earliest, false).await;
        while let Some(item) = consumer.next().await {
            world(|world| world.on_consumed(n, item));
        }
        world(|world| {
            world.oracle.check_full_read(n, range);
            world.consumers[index].in_final_read = false;
        });
    }
    // The SDK's last resort must not hide a tail that is stuck in a router.
    assert_eq!(
        client.metrics().tails_stuck,
        0,
        "liveness: a tail was stuck"
    );
}

impl World {
    /// Checks what consumer `n` has received, and returns the offset after it. `None` if the
    /// consumer has not moved.
    fn on_consumed(&mut self, n: u8, item: Result<ConsumedRecord, ConsumeError>) -> Option<Offset> {
        trace!(
            self,
            "consumer {n}: {:?}",
            item.as_ref().map(|it| it.offset)
        );
        let next = match item {
            Ok(record) => {
                let header = record.headers.first().map(|it| &it.1);
                let id = RecordId::of(record.value.as_ref(), header);
                let now = host::now_us();
                let offset = record.offset;
                self.stats.deliveries += 1;
                self.consumers[usize::from(n)].first.get_or_insert(offset);
                self.oracle.delivered(now, n, record.range, offset, id);
                offset.plus(1)
            }
            Err(ConsumeError::Trimmed { range, from, start }) => {
                self.reached(Situation::ReaderOvertaken, true);
                self.oracle.readers.missed(n, range, from..start);
                start
            }
            Err(ConsumeError::Lost { range, from, next }) => {
                self.reached(Situation::LossRead, true);
                self.oracle.readers.lost(n, range, from..next);
                next
            }
            Err(ConsumeError::NoCopy { .. }) => return None,
            Err(error) => panic!("R6: consumer {n} failed: {error}"),
        };
        Some(*self.consumers[usize::from(n)].next.insert(next))
    }
}
