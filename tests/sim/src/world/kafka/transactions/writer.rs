//! A transactional Kafka producer. It repeats each request until it has a final answer, on a new
//! connection if it has had none. After any refusal it starts a new instance.
//!
//! Like librdkafka, it may abort while a connection stalls. The requests on that connection arrive
//! during a later transaction, or never.

use super::{NAME, PATIENCE};
use crate::host;
use crate::world::coverage::Situation;
use crate::world::kafka::client::{KafkaClient, Stalled, back_off};
use crate::world::kafka::drills::OPERATOR;
use crate::world::process::Proc;
use crate::world::servers::draw;
use crate::world::world;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, EndTxnRequest, GroupId,
    InitProducerIdRequest, OffsetFetchRequest, ProduceRequest, ProducerId, TransactionalId,
    TxnOffsetCommitRequest,
};
use kafka_protocol::protocol::{Request, StrBytes};
use loadgen_history::transactions::{Attempt, AttemptId, Fate, TransactionHistory};
use loadgen_transactions::{RANGES, TransactionLoad, WRITERS, part};
use parking_lot::Mutex;
use seamlog_wire::batch::{BatchBuilder, Compression, in_transaction};
use std::cell::Cell;
use std::fmt::Debug;

/// Which router a request goes to.
#[derive(Clone, Copy)]
enum To {
    Coordinator,
    Group,
    Leader(u32),
}

/// What gets stuck on an instance's connections. A late `Add` and a late batch of one instance
/// together can tear a transaction (ADR 110).
#[derive(Clone, Copy)]
enum Stall {
    /// A batch, whose sequence the producer then uses again.
    Batch,
    /// An `Add`, and an abort that does not wait for its answer.
    AbortBehindAdd,
}

/// A final error.
struct Refused {
    /// An earlier try of the request may have applied.
    is_unsure: bool,
}

struct Writer<'a> {
    client: KafkaClient,
    /// The transactional id, and the name of the group.
    name: StrBytes,
    history: &'a Mutex<TransactionHistory>,
    /// The routers of the id and of the group, if the writer knows them.
    coordinators: [Option<Proc>; 2],
    id: ProducerId,
    epoch: i16,
    sequences: [i32; RANGES as usize],
    stall: Stall,
    stalled: Option<Stalled>,
    /// The stalled connection has the present transaction's abort, which may count at any time.
    is_aborting: bool,
}

/// Runs transactions until one that began after `is_ending` has committed.
pub async fn run(
    load: &TransactionLoad,
    history: &Mutex<TransactionHistory>,
    is_ending: &Cell<bool>,
) {
    let mut writer = Writer {
        client: KafkaClient::for_topic(OPERATOR, NAME),
        name: load.name_of(WRITERS).into(),
        history,
        coordinators: [None; 2],
        id: ProducerId(-1),
        epoch: -1,
        sequences: [0; RANGES as usize],
        stall: Stall::Batch,
        stalled: None,
        is_aborting: false,
    };
    let mut is_started = false;
    let mut deadline_us = None;
    for number in 1.. {
        tokio::time::sleep(load.pause).await;
        let now_us = host::now_us();
        if is_ending.get() {
            let deadline_us = *deadline_us.get_or_insert(now_us + PATIENCE.as_micros() as u64);
            assert!(now_us < deadline_us, "T4: a Kafka writer cannot commit");
        }
        if !is_started {
            writer.start().await;
        }
        let ended = writer.attempt((WRITERS, number)).await;
        is_started = ended.is_ok();
        if matches!(ended, Ok(Fate::Committed)) && deadline_us.is_some() {
            return;
        }
    }
}

impl Writer<'_> {
    /// Returns the answer whose `code` is 0.
    async fn ask<R>(
        &mut self,
        (to, version): (To, i16),
        request: R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, Refused>
    where
        R: Request<Response: Debug> + Debug,
    {
        use ResponseError::{
            ConcurrentTransactions, CoordinatorLoadInProgress, InvalidTxnState, UnknownProducerId,
        };
        let mut is_unsure = false;
        if draw(OPERATOR, |rng| rng.percent(25)) {
            self.release().await;
        }
        loop {
            let answer = match self.find(to).await {
                Some(router) => self.client.call(router, version, &request).await,
                None => None,
            };
            match answer.map(|it| (ResponseError::try_from_code(code(&it)), it)) {
                Some((None, answer)) => return Ok(answer),
                Some((Some(CoordinatorLoadInProgress), _)) => {
                    world(|world| world.reached(Situation::AskedTwice, true));
                }
                Some((Some(UnknownProducerId), _)) => {
                    world(|world| world.reached(Situation::ReusedSequenceRefused, true));
                    return Err(Refused { is_unsure });
                }
                Some((Some(InvalidTxnState), _))
                    if !matches!(to, To::Coordinator) && !self.is_aborting =>
                {
                    panic!("T5: a router refuses a write that its transaction has added")
                }
                Some((Some(error), _))
                    if error != ConcurrentTransactions && !error.is_retriable() =>
                {
                    return Err(Refused { is_unsure });
                }
                Some(_) | None => {
                    (is_unsure, self.coordinators) = (true, [None; 2]);
                    self.client.forget_leaders();
                }
            }
            back_off().await;
        }
    }

    async fn release(&mut self) {
        if let Some(stalled) = &mut self.stalled {
            stalled.release().await;
        }
    }

    /// Leaves requests about `partition`, which the transaction has added, on a stalled connection.
    async fn stall(&mut self, partition: u32, record: seamlog::Record) -> Option<()> {
        let to = match self.stall {
            Stall::Batch => To::Leader(partition),
            Stall::AbortBehindAdd => To::Coordinator,
        };
        let router = self.find(to).await?;
        let mut stalled = self.client.stall(router)?;
        match self.stall {
            Stall::Batch => stalled.push(9, &self.produce_request(partition, record)),
            Stall::AbortBehindAdd => {
                stalled.push(3, &self.add_request(partition));
                stalled.push(3, &self.end_request(false));
                self.is_aborting = true;
            }
        }
        self.stalled = Some(stalled);
        Some(())
    }

    async fn find(&mut self, to: To) -> Option<Proc> {
        let key_type = match to {
            To::Leader(partition) => return self.client.leader(partition).await,
            To::Group => 0,
            To::Coordinator => 1,
        };
        if self.coordinators[key_type].is_none() {
            let router = self.client.any_router();
            let name = self.name.as_str();
            let found = self.client.coordinator_of(router, key_type as i8, name);
            self.coordinators[key_type] = found.await;
        }
        self.coordinators[key_type]
    }

    async fn start(&mut self) {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(self.name.clone())))
            .with_transaction_timeout_ms(draw(OPERATOR, |rng| rng.pick(&[500, 60_000])));
        let answer = self
            .ask((To::Coordinator, 4), request, |it| it.error_code)
            .await;
        let answer = answer.ok().expect("protocol: a new instance is refused");
        (self.id, self.epoch) = (answer.producer_id, answer.producer_epoch);
        self.sequences = [0; RANGES as usize];
        self.stall = draw(OPERATOR, |rng| {
            rng.pick(&[Stall::Batch, Stall::AbortBehindAdd])
        });
    }

    async fn attempt(&mut self, id: AttemptId) -> Result<Fate, Refused> {
        let (parts, commits) = draw(OPERATOR, |rng| (rng.between(1, 3) as u32, rng.percent(75)));
        let history = self.history;
        let note = |fate| {
            history.lock().attempts.insert(id, Attempt { parts, fate });
            fate
        };
        note(Fate::Aborted);
        self.is_aborting = false;
        for index in 0..parts {
            let (partition, record) = part(id, index, !commits);
            if index < RANGES {
                self.add_partition(partition).await?;
            }
            if !commits && index + 1 == parts && draw(OPERATOR, |rng| rng.percent(70)) {
                self.stall(partition, record).await;
            } else {
                self.produce(partition, record).await?;
            }
        }
        self.commit_offset(id.1).await?;
        let request = self.end_request(commits);
        let ended = self
            .ask((To::Coordinator, 3), request, |it| it.error_code)
            .await;
        let fate = note(match ended {
            Ok(_) if commits => Fate::Committed,
            Err(Refused { is_unsure: true }) if commits => Fate::Unknown,
            Ok(_) | Err(_) => Fate::Aborted,
        });
        ended?;
        if draw(OPERATOR, |rng| rng.percent(30)) {
            let offset = self.stable_offset().await?;
            history.lock().offsets.insert(id, offset);
        }
        Ok(fate)
    }

    fn end_request(&self, commits: bool) -> EndTxnRequest {
        EndTxnRequest::default()
            .with_transactional_id(TransactionalId(self.name.clone()))
            .with_producer_id(self.id)
            .with_producer_epoch(self.epoch)
            .with_committed(commits)
    }

    fn add_request(&self, partition: u32) -> AddPartitionsToTxnRequest {
        let topic = AddPartitionsToTxnTopic::default()
            .with_name(self.client.topic.clone())
            .with_partitions(vec![partition as i32]);
        AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(TransactionalId(self.name.clone()))
            .with_v3_and_below_producer_id(self.id)
            .with_v3_and_below_producer_epoch(self.epoch)
            .with_v3_and_below_topics(vec![topic])
    }

    async fn add_partition(&mut self, partition: u32) -> Result<(), Refused> {
        let request = self.add_request(partition);
        let added = self.ask((To::Coordinator, 3), request, |it| {
            it.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        });
        added.await.map(drop)
    }

    fn produce_request(&self, partition: u32, record: seamlog::Record) -> ProduceRequest {
        let id = self.id.0 as u64;
        let sequence = self.sequences[partition as usize];
        let stamp = (seamlog_wire::ProducerId(id), self.epoch, sequence);
        let mut builder = BatchBuilder::new(Compression::None, Some(stamp));
        let pushed = builder.push(0, record.key.as_deref(), record.value.as_deref(), &[]);
        let batch = pushed.and_then(|_| builder.build()).expect("it is small");
        let data = PartitionProduceData::default()
            .with_index(partition as i32)
            .with_records(Some(in_transaction(batch)));
        let topic = TopicProduceData::default().with_name(self.client.topic.clone());
        ProduceRequest::default()
            .with_transactional_id(Some(TransactionalId(self.name.clone())))
            .with_acks(-1)
            .with_topic_data(vec![topic.with_partition_data(vec![data])])
    }

    async fn produce(&mut self, partition: u32, record: seamlog::Record) -> Result<(), Refused> {
        let request = self.produce_request(partition, record);
        self.sequences[partition as usize] += 1;
        let written = self.ask((To::Leader(partition), 9), request, |it| {
            it.responses[0].partition_responses[0].error_code
        });
        written.await.map(drop)
    }

    async fn commit_offset(&mut self, offset: u64) -> Result<(), Refused> {
        let id = TransactionalId(self.name.clone());
        let group = GroupId(self.name.clone());
        let request = AddOffsetsToTxnRequest::default()
            .with_transactional_id(id.clone())
            .with_producer_id(self.id)
            .with_producer_epoch(self.epoch)
            .with_group_id(group.clone());
        self.ask((To::Coordinator, 3), request, |it| it.error_code)
            .await?;
        let partition =
            TxnOffsetCommitRequestPartition::default().with_committed_offset(offset as i64);
        let topic = TxnOffsetCommitRequestTopic::default().with_name(self.client.topic.clone());
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(id)
            .with_producer_id(self.id)
            .with_producer_epoch(self.epoch)
            .with_group_id(group)
            .with_topics(vec![topic.with_partitions(vec![partition])]);
        let sent = self.ask((To::Group, 3), request, |it| {
            it.topics[0].partitions[0].error_code
        });
        sent.await.map(drop)
    }

    async fn stable_offset(&mut self) -> Result<Option<u64>, Refused> {
        let topic = OffsetFetchRequestTopic::default().with_name(self.client.topic.clone());
        let request = OffsetFetchRequest::default()
            .with_group_id(GroupId(self.name.clone()))
            .with_require_stable(true)
            .with_topics(Some(vec![topic.with_partition_indexes(vec![0])]));
        let found = self.ask((To::Group, 7), request, |it| {
            it.topics[0].partitions[0].error_code
        });
        Ok(found.await?.topics[0].partitions[0]
            .committed_offset
            .try_into()
            .ok())
    }
}
