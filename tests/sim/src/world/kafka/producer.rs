//! A Kafka producer with `acks=all`. It has up to five batches in flight, and repeats each until it
//! has an ack.

use super::client::{KafkaClient, back_off, topic_name};
use crate::host;
use crate::world::clients::wait_until;
use crate::world::coverage::Situation;
use crate::world::oracle::{RecordId, Resend, slowest_us};
use crate::world::process::Proc;
use crate::world::servers::draw;
use crate::world::settle::Stage;
use crate::world::{plan, world};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::produce_response::PartitionProduceResponse;
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest};
use seamlog_wire::batch::{BatchBuilder, Compression};
use seamlog_wire::{Offset, ProducerId};

const VERSION: i16 = 9;
/// Kafka's limit for an idempotent producer.
const MAX_IN_FLIGHT: usize = 5;

pub struct Producer {
    pub client: KafkaClient,
    /// The client's index.
    n: u8,
    pub partition: u32,
    /// `None` without idempotence.
    id: Option<ProducerId>,
    next_sequence: i32,
    next_record: u32,
    /// The batches that have no ack yet, oldest first.
    unacked: Vec<Batch>,
    /// The next attempt leaves the oldest batch out, as if that went to a router that has died.
    loses_oldest: bool,
    /// A router has failed the id's first batch, and so may not let the producer resume.
    has_first_failed: bool,
}

struct Batch {
    records: Vec<RecordId>,
    sequence: i32,
}

/// Runs client `n` through the plan's load and the probes.
pub async fn run(n: u8, is_idempotent: bool) {
    let plan = plan();
    let who = Proc::Client(n);
    let mut producer = Producer {
        client: KafkaClient::new(who),
        n,
        partition: draw(who, |rng| rng.below(plan.topic.ranges.into())) as u32,
        id: None,
        next_sequence: 0,
        next_record: 0,
        unacked: Vec::new(),
        loses_oldest: is_idempotent && super::settings().loses_first_batch,
        has_first_failed: false,
    };
    if is_idempotent {
        producer.take_new_id().await;
    }
    if let Some(warm_up) = plan.load.warm_up {
        host::sleep_us(warm_up.until_us.saturating_sub(host::now_us())).await;
    }
    producer.produce(plan.load.batches as usize).await;
    wait_until(|world| world.stage == Stage::Probing).await;
    let cut = super::settings().long_cut.filter(|_| is_idempotent);
    world(|world| world.busy_producers += u8::from(cut.is_some()));
    producer.produce(plan.load.probe_batches as usize).await;
    if let Some(cut) = cut {
        wait_until(|world| world.busy_producers == 1).await;
        super::long_cut::run(&mut producer, cut).await;
        world(|world| world.busy_producers -= 1);
    }
}

impl Producer {
    async fn produce(&mut self, mut batches: usize) {
        let load = &plan().load;
        let stage = world(|world| world.stage);
        // A producer that the faults have held up drops the rest of its load when they end.
        while batches > 0 && world(|world| world.stage == stage) {
            let count = batches.min(load.in_flight).min(MAX_IN_FLIGHT);
            batches -= count;
            (0..count).for_each(|_| self.add_batch(load.max_records));
            self.attempt().await;
            while !self.unacked.is_empty() {
                back_off().await;
                self.client.forget_leaders();
                self.attempt().await;
            }
            host::sleep_us(load.gap_us * count as u64).await;
        }
        world(|world| world.busy_producers -= 1);
    }

    /// Sends one more batch, and waits for its ack.
    pub async fn produce_one(&mut self) {
        world(|world| world.busy_producers += 1);
        self.produce(1).await;
    }

    fn add_batch(&mut self, max_records: u32) {
        let count = draw(self.client.who, |rng| rng.between(1, max_records.into())) as u32;
        let producer = self.n;
        let numbers = self.next_record..self.next_record + count;
        let records = Vec::from_iter(numbers.map(|record| RecordId { producer, record }));
        for &id in &records {
            let now = host::now_us();
            world(|world| world.oracle.records.sent(id, self.partition, now, false));
        }
        let sequence = self.next_sequence;
        self.unacked.push(Batch { records, sequence });
        self.next_record += count;
        self.next_sequence += count as i32;
    }

    /// Gets a producer id, and numbers the waiting batches from 0.
    async fn take_new_id(&mut self) {
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        self.id = loop {
            let answer = self
                .client
                .call(self.client.any_router(), 4, &request)
                .await;
            match answer.filter(|it| it.error_code == 0) {
                Some(answer) => break Some(ProducerId(answer.producer_id.0 as u64)),
                None => back_off().await,
            }
        };
        (self.next_sequence, self.has_first_failed) = (0, false);
        for batch in &mut self.unacked {
            batch.sequence = self.next_sequence;
            self.next_sequence += batch.records.len() as i32;
        }
    }

    /// Sends all waiting batches on one connection, and keeps those that get no ack.
    async fn attempt(&mut self) {
        let Some(router) = self.client.leader(self.partition).await else {
            return;
        };
        let sent_at = host::now_us();
        let mut is_forgotten = false;
        let lost = usize::from(std::mem::take(&mut self.loses_oldest));
        let overtakes = lost > 0 && self.unacked.len() > lost;
        world(|world| world.reached(Situation::KafkaFirstBatchLost, overtakes));
        for (sent, batch) in self.unacked.iter().enumerate().skip(lost) {
            let request = self.request(batch);
            if self.client.send(router, VERSION, &request).await.is_none() {
                let unanswered = self.unacked[..sent].iter();
                return unanswered.for_each(|it| self.note_resend(it, Resend::Unanswered));
            }
        }
        for batch in self.unacked.split_off(lost) {
            let answer = self.client.receive::<ProduceRequest>(router, VERSION).await;
            let answer = answer
                .as_ref()
                .map(|it| &it.responses[0].partition_responses[0]);
            let outcome = answer.map(|it| (ResponseError::try_from_code(it.error_code), it));
            let why = match outcome {
                Some((None, answer)) => {
                    self.note_ack(router, &batch, Offset(answer.base_offset as u64));
                    continue;
                }
                None => Resend::Unanswered,
                Some((Some(ResponseError::NotEnoughReplicasAfterAppend), _)) => Resend::InDoubt,
                Some((Some(error), _)) if error.is_retriable() => Resend::Refused,
                Some((Some(error), _)) => {
                    self.check_fatal(error);
                    is_forgotten |= self.unacked.is_empty();
                    Resend::Refused
                }
            };
            if let Some(answer) = answer {
                self.has_first_failed |= batch.sequence == 0;
                self.check_failure(answer, why, sent_at);
            }
            self.note_resend(&batch, why);
            self.unacked.push(batch);
        }
        if is_forgotten {
            self.take_new_id().await;
        }
    }

    /// Panics unless an accepted loss explains `error`. The loss can leave a hole in the producer's
    /// sequence. It also drops the producer table, but a forgotten producer must go on.
    fn check_fatal(&self, error: ResponseError) {
        let fits_a_loss = error == ResponseError::OutOfOrderSequenceNumber
            || (error == ResponseError::UnknownProducerId && self.has_first_failed);
        let has_loss = world(|world| world.oracle.readers.has_loss(self.partition));
        assert!(
            self.id.is_some() && has_loss && fits_a_loss,
            "protocol: the producer {:?} gets the fatal error {error:?}",
            self.client.who
        );
    }

    /// Panics if a router makes a producer without idempotence resend a batch that it could have
    /// resent itself. Only the deadline excuses a doubt. A missing quorum also excuses a refusal.
    fn check_failure(&self, answer: &PartitionProduceResponse, why: Resend, sent_at: u64) {
        let message = answer.error_message.as_deref().unwrap_or_default();
        let lacks_quorum = message.contains("lacks its quorum");
        world(|world| world.reached(Situation::KafkaNoQuorum, lacks_quorum));
        let needs_deadline = match why {
            Resend::InDoubt => true,
            Resend::Refused => {
                answer.error_code == ResponseError::NotEnoughReplicas.code() && !lacks_quorum
            }
            Resend::Unanswered => false,
        };
        if needs_deadline && self.id.is_none() {
            let waited_us = host::now_us() - sent_at;
            assert!(
                slowest_us(waited_us) >= plan().load.append_patience_us,
                "outcome: {:?} must resend after {waited_us} us ({why:?}): {message}",
                self.client.who
            );
        }
    }

    fn request(&self, batch: &Batch) -> ProduceRequest {
        let stamp = self.id.map(|id| (id, 0, batch.sequence));
        let mut builder = BatchBuilder::new(Compression::None, stamp);
        // These timestamps lie ahead of the SDK's, and rise out of order.
        let number = i64::from(batch.records[0].record);
        let timestamp_ms = (1 << 42) + number + number * 7 % 10;
        for id in &batch.records {
            let record = plan().record(*id);
            let key = record.key.as_deref();
            let value = record.value.as_deref();
            let pushed = builder.push(timestamp_ms, key, value, &record.headers);
            pushed.expect("the record is small");
        }
        let partition = PartitionProduceData::default()
            .with_index(self.partition as i32)
            .with_records(Some(builder.build().expect("the batch has a record")));
        let topic = TopicProduceData::default()
            .with_name(topic_name())
            .with_partition_data(vec![partition]);
        // Without a timeout the router uses its own, which the plan sets.
        ProduceRequest::default()
            .with_acks(-1)
            .with_topic_data(vec![topic])
    }

    fn note_ack(&self, router: Proc, batch: &Batch, base: Offset) {
        world(|world| {
            let end = world
                .oracle
                .acked_ends
                .entry((router, self.partition))
                .or_default();
            *end = base.plus(batch.records.len() as u64).max(*end);
            for (index, id) in (0..).zip(&batch.records) {
                let offset = base.plus(index);
                world.stats.acks += 1;
                world.oracle.records.acked(host::now_us(), *id, offset);
            }
            world.reached(Situation::KafkaIdempotentAck, self.id.is_some());
            world.reached(Situation::KafkaPlainAck, self.id.is_none());
        });
    }

    fn note_resend(&self, batch: &Batch, why: Resend) {
        world(|world| {
            if self.id.is_some() {
                return world.reached(Situation::KafkaIdempotentResend, why != Resend::Refused);
            }
            if why == Resend::Unanswered {
                world.abandoned_until_us = host::now_us() + world.plan.load.append_patience_us;
            }
            world.reached(Situation::KafkaPlainResend, true);
            world.reached(Situation::KafkaPlainInDoubt, why == Resend::InDoubt);
            for id in &batch.records {
                world.oracle.records.resent_without_idempotence(*id, why);
            }
        });
    }
}
