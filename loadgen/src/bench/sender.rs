//! Makes the records of a workload, and gives them to its producers in turn.

use super::Settings;
use super::meter::Acked;
use super::shared::Shared;
use super::topics::{Topic, in_parallel};
use crate::cluster::{ClusterTarget, failed};
use crate::record::{self, HEADER_BYTES};
use crate::{target::TargetError, workload::KeyOrder};
use bytes::Bytes;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use seamlog::{Client, Completion, Producer, Record};
use std::sync::{Arc, atomic::Ordering};

pub struct Sender {
    shared: Arc<Shared>,
    /// Neighbours write to different topics.
    producers: Vec<Producer>,
    /// The number that the first producer writes into its records.
    first_producer: u32,
    payloads: Vec<Bytes>,
    keys: u32,
    key_order: KeyOrder,
    random: SmallRng,
    made: u64,
}

impl Sender {
    /// Opens the producers of all `topics`, and deals them out to the clients.
    pub async fn open(
        target: &ClusterTarget,
        shared: &Arc<Shared>,
        settings: &Settings,
        topics: &[Topic],
        first_producer: u32,
    ) -> Result<Self, TargetError> {
        let workload = &settings.own;
        let count = topics.len() * workload.producers as usize;
        let mut clients = vec![target.client.clone()];
        while clients.len() < count.min(settings.clients) {
            let client = Client::new(target.client.config().clone());
            clients.push(client.map_err(|error| TargetError(error.to_string()))?);
        }
        let open = |(number, client): (usize, &Client)| {
            let topic = number % topics.len();
            let name = &topics[topic].info.name;
            let shared = Arc::clone(shared);
            let builder = target.producer.configure(client.producer(name));
            let builder = builder
                .compression(settings.compression)
                // The loops bound the records in flight, over all producers.
                .max_buffer_bytes(usize::MAX)
                .on_complete(move |outcome| complete(&shared, topic, outcome));
            async move { builder.build().await.map_err(failed("producing to", name)) }
        };
        Ok(Sender {
            shared: Arc::clone(shared),
            producers: in_parallel((0..count).zip(clients.iter().cycle()).map(open)).await?,
            first_producer,
            payloads: settings.payloads.clone(),
            keys: workload.keys,
            key_order: workload.key_order,
            random: SmallRng::seed_from_u64(settings.seed),
            made: 0,
        })
    }

    /// Queues the next record. Fails if the producer refuses it at once, because it is too large.
    pub fn send(&mut self, due_us: u64) -> Result<(), TargetError> {
        let count = self.producers.len() as u64;
        let index = self.made % count;
        let seq = self.made / count;
        let payload = &self.payloads[(self.made % self.payloads.len() as u64) as usize];
        self.made += 1;
        let number = self.first_producer + index as u32;
        let (value, hash) = record::encode(number, seq, due_us, payload);
        let mut record = Record::new(value);
        if self.keys > 0 {
            let key = match self.key_order {
                KeyOrder::Random => self.random.random_range(0..self.keys),
                KeyOrder::RoundRobin => ((seq + index) % u64::from(self.keys)) as u32,
            };
            record = record.key(format!("key-{key}"));
        }
        let hash = record::hash_with_key(hash, record.key.as_deref());
        // The token carries all that the ack needs, so nothing else stores the record.
        let token = ((HEADER_BYTES + payload.len()) as u64) << 32 | u64::from(hash);
        self.shared.in_flight.fetch_add(1, Ordering::Relaxed);
        let due = self.shared.clock.at(due_us);
        let queued = self.producers[index as usize].submit_with_token(record, due, token);
        queued.map_err(|error| TargetError(format!("the producer refuses a record: {error}")))
    }
}

fn complete(shared: &Shared, topic: usize, outcome: Completion) {
    let due_us = shared.clock.reading_at(outcome.due);
    let done_us = shared.clock.reading_at(outcome.done);
    let mut meter = shared.meter.lock();
    match outcome.result {
        Ok(ack) => {
            let acked = Acked {
                range: ack.range,
                offset: ack.offset.0,
                hash: outcome.token as u32,
                bytes: outcome.token >> 32,
                due_us,
                done_us,
            };
            meter.on_ack(topic, &acked);
        }
        Err(error) => {
            let message = format!("appending to topic {}: {error}", meter.topics[topic].name);
            meter.errors.add(message);
            meter.on_failure(due_us, done_us);
        }
    }
    drop(meter);
    shared.in_flight.fetch_sub(1, Ordering::Relaxed);
    shared.answered.notify_one();
}
