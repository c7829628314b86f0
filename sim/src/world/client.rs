//! A simulated application that sends numbered records through the SDK's real producer core and
//! reports each outcome to the oracle. `n` is the producer's index.

use super::World;
use super::cores::Core;
use super::event::{Ask, Proc, What};
use super::net::{Frame, PipeId};
use super::oracle::Value;
use super::plan::Plan;
use super::trace::trace;
use bytes::Bytes;
use client_core::SendError;
use client_core::accumulate::ClosedBatch;
use client_core::producer::{Effect, Input, ProduceStreamId, ProducerSettings, RangeProducer};
use metad_core::Answer;
use seam_wire::admin::AdminChange;
use seam_wire::batch::{BatchBuilder, Compression};
use seam_wire::msg::{FromRouter, ToRouter};
use seam_wire::{Certainty, Offset, ProducerId};
use std::collections::VecDeque;

/// The name of the only topic in a run.
pub const TOPIC: &str = "t";
/// Probe batches may queue behind an earlier overload, so they get a long deadline.
const PROBE_DEADLINE_US: u64 = 30_000_000;

/// An application that writes to one range.
pub struct Producer {
    /// Each record's waiter is the record's number.
    core: RangeProducer<u32>,
    pub range_index: u32,
    /// Batches that wait for room in the core's window.
    backlog: VecDeque<ClosedBatch<u32>>,
    /// The number of the next record, from 0.
    next_record: u32,
    /// The number of batches created so far.
    batches: u32,
    /// The total number of batches to create.
    pub quota: u32,
    /// Whether new batches are probes: sent after the faults ended, and required to succeed.
    probes_begun: bool,
    /// The index of the router in use.
    router: u8,
    /// The open stream to the router, with the core's id for it.
    pipe: Option<(PipeId, ProduceStreamId)>,
    /// The id of the pending request that creates the topic.
    admin: Option<u64>,
}

impl Core for RangeProducer<u32> {
    fn check(&self) {
        self.assert_invariants();
    }
}

impl Producer {
    pub fn new(n: u8, plan: &Plan) -> Self {
        let settings = ProducerSettings {
            max_in_flight: plan.load.in_flight,
            retry_min_us: 5_000,
            retry_max_us: 100_000,
            stall_us: 300_000,
            open_us: 300_000,
            unknown_patience_us: 60_000_000,
        };
        Producer {
            core: RangeProducer::new(ProducerId(u64::from(n) + 1000), settings),
            range_index: u32::from(n) % plan.topic.ranges,
            backlog: VecDeque::new(),
            next_record: 0,
            batches: 0,
            quota: plan.load.batches,
            probes_begun: false,
            router: n % plan.sizes.routers,
            pipe: None,
            admin: None,
        }
    }

    /// Returns whether all batches have been sent and have an outcome.
    pub fn is_done(&self) -> bool {
        self.batches >= self.quota && self.backlog.is_empty() && self.core.is_idle()
    }
}

impl World {
    fn producer(&mut self, n: u8) -> &mut Producer {
        &mut self.producers[usize::from(n)]
    }

    /// Schedules the producer's first action, late enough for the nodes to have registered.
    pub(super) fn start_producer(&mut self, n: u8) {
        self.at(self.now + 120_000, Proc::Client(n), What::Load);
    }

    /// Makes every producer send its probe batches, all of which must succeed.
    pub(super) fn begin_probes(&mut self) {
        for n in 0..self.plan.sizes.producers {
            let more = self.plan.load.probe_batches;
            let producer = self.producer(n);
            producer.quota = producer.batches + more;
            producer.probes_begun = true;
            self.at(self.now + 1, Proc::Client(n), What::Load);
        }
    }

    /// Sends one batch and schedules the next. While the topic does not exist, producer 0 asks
    /// metad to create it and the others wait.
    pub(super) fn load(&mut self, n: u8) {
        if n == 0 && self.metad.meta.topic_named(TOPIC).is_none() {
            let request = AdminChange::CreateTopic {
                name: TOPIC.to_owned(),
                config: self.plan.topic.clone(),
            };
            let member = self.metad.leader.unwrap_or(0);
            let call = self.ask(Proc::Client(0), member, Ask::Admin(request));
            self.producer(0).admin = Some(call);
            return self.at(self.now + 100_000, Proc::Client(0), What::Load);
        }
        if self.metad.meta.topic_named(TOPIC).is_none() {
            return self.at(self.now + 50_000, Proc::Client(n), What::Load);
        }
        self.next_batch(n);
        let gap_us = self.plan.load.gap_us;
        let producer = self.producer(n);
        if producer.batches < producer.quota {
            self.at(self.now + gap_us, Proc::Client(n), What::Load);
        }
    }

    /// Writes metad's answer to the trace, if it answers the request to create the topic.
    pub(super) fn admin_answer(&mut self, n: u8, call: u64, answer: Option<Answer>) {
        if self.producer(n).admin == Some(call) {
            trace!(self, "topic: {answer:?}");
            self.producer(n).admin = None;
        }
    }

    fn next_batch(&mut self, n: u8) {
        let me = Proc::Client(n);
        let plan = &self.plan.load;
        let (max_records, value_bytes, deadline_us) =
            (plan.max_records, plan.value_bytes, plan.deadline_us);
        let count = u32::try_from(self.dice(me).between(1, u64::from(max_records))).expect("small");
        let now = self.now;
        let deadline_us = if self.producer(n).probes_begun {
            PROBE_DEADLINE_US
        } else {
            deadline_us
        };
        let deadline = self.clock(me).after_us(deadline_us);
        let producer = &mut self.producers[usize::from(n)];
        if producer.batches >= producer.quota {
            return;
        }
        producer.batches += 1;
        let waiters: Vec<u32> = (producer.next_record..producer.next_record + count).collect();
        producer.next_record += count;
        let mut builder = BatchBuilder::new(Compression::None, None);
        for record in &waiters {
            let value = Value {
                producer: n,
                record: *record,
            };
            builder
                .push(0, None, Some(&value.encode(value_bytes)), &[])
                .expect("within the limits");
            let (range, is_probe) = (producer.range_index, producer.probes_begun);
            self.oracle.records.sent(value, range, now, is_probe);
        }
        producer.backlog.push_back(ClosedBatch {
            order: u64::from(producer.batches - 1),
            builder,
            cost: waiters.len(),
            waiters,
            deadline,
        });
        self.feed(n);
    }

    fn feed(&mut self, n: u8) {
        while self.producer(n).core.room() > 0 {
            let Some(batch) = self.producer(n).backlog.pop_front() else {
                return;
            };
            self.producer_input(n, Input::Batch(batch));
        }
    }

    /// Steps the producer's core, and refills its window if a batch has finished.
    pub(super) fn producer_input(&mut self, n: u8, input: Input<u32>) {
        let mut has_room = false;
        self.step_core(
            Proc::Client(n),
            input,
            |world| Some((&mut world.producer(n).core, &())),
            |world, effect| {
                has_room |= matches!(effect, Effect::Done { .. });
                world.producer_effect(n, effect);
            },
        );
        if has_room {
            self.feed(n);
        }
    }

    fn producer_effect(&mut self, n: u8, effect: Effect<u32>) {
        let me = Proc::Client(n);
        match effect {
            Effect::Open { stream, elsewhere } => {
                let routers = self.plan.sizes.routers;
                let producer = self.producer(n);
                if elsewhere {
                    producer.router = (producer.router + 1) % routers;
                }
                let (router, range_index) = (producer.router, producer.range_index);
                let pipe = self.open_pipe(me, Proc::Router(router));
                self.producer(n).pipe = Some((pipe, stream));
                let open = ToRouter::ProduceOpen {
                    topic: TOPIC.to_owned(),
                    range_index,
                };
                self.send(pipe, me, Frame::ToRouter(open, Bytes::new()));
            }
            Effect::Send {
                stream,
                seq,
                payload,
            } => {
                if let Some((pipe, _)) = self.producer(n).pipe.filter(|(_, of)| *of == stream) {
                    self.send(pipe, me, Frame::ToRouter(ToRouter::Append { seq }, payload));
                }
            }
            Effect::Close { stream } => {
                if let Some((pipe, _)) = self.producer(n).pipe.take_if(|(_, of)| *of == stream) {
                    self.close(pipe, me);
                }
            }
            Effect::Done {
                waiters, result, ..
            } => {
                for (index, record) in (0..).zip(waiters) {
                    self.record_done(n, record, result.as_ref().map(|base| base.plus(index)));
                }
            }
        }
    }

    fn record_done(&mut self, producer: u8, record: u32, result: Result<Offset, &SendError>) {
        let (me, value) = (Proc::Client(producer), Value { producer, record });
        match result {
            Ok(offset) => {
                trace!(self, "{me:?} {record} acked at {offset}");
                self.stats.acks += 1;
                self.oracle.records.acked(self.now, value, offset);
            }
            Err(error) => {
                trace!(self, "{me:?} {record} failed: {error}");
                let (definite, why) = (error.certainty == Certainty::Definite, error.to_string());
                self.stats.failed_appends += 1;
                self.stats.indeterminate += u64::from(!definite);
                self.oracle.records.failed(value, definite, &why);
            }
        }
    }

    /// Passes a router's message to the core, unless the producer has left that pipe.
    pub(super) fn producer_frame(&mut self, n: u8, pipe: PipeId, msg: FromRouter) {
        let Some((_, stream)) = self.producer(n).pipe.filter(|(of, _)| *of == pipe) else {
            return;
        };
        let input = match msg {
            FromRouter::ProduceOpened { .. } => Input::Opened { stream },
            FromRouter::AppendAck { seq, base_offset } => Input::Ack {
                stream,
                seq,
                base_offset,
            },
            FromRouter::AppendError { seq, error } => {
                trace!(self, "client-{} seq {seq}: {error}", n + 1);
                Input::Failed { stream, seq, error }
            }
            FromRouter::Error { error } => {
                trace!(self, "client-{} refused: {error}", n + 1);
                self.producer(n).pipe = None;
                Input::Refused { stream, error }
            }
            other => unreachable!("a producer received {other:?}"),
        };
        self.producer_input(n, input);
    }

    /// Tells the core that its stream broke, if `pipe` carried that stream.
    pub(super) fn producer_pipe_gone(&mut self, n: u8, pipe: PipeId) {
        if let Some((_, stream)) = self.producer(n).pipe.take_if(|(of, _)| *of == pipe) {
            let detail = "the stream broke".to_owned();
            self.producer_input(n, Input::Broken { stream, detail });
        }
    }
}
