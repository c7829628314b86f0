//! A simulated application that reads through the SDK's real tail core and reports each delivery to
//! the oracle. `n` is the consumer's index.

use super::World;
use super::client::TOPIC;
use super::cores::Core;
use super::event::{Proc, What};
use super::net::{Frame, PipeId};
use super::oracle::Value;
use super::plan::Plan;
use super::sometimes::Sometimes;
use super::trace::trace;
use bytes::Bytes;
use client_core::tail::{Tail, TailEffect, TailInput, TailSettings};
use seam_wire::Offset;
use seam_wire::batch::{self, BatchHeader};
use seam_wire::msg::{FromRouter, TailFrom, ToRouter};

/// An application that reads one range.
pub struct Consumer {
    core: Tail,
    /// The position at which the consumer asked to start.
    from: TailFrom,
    /// The first offset delivered, or `None` before any delivery.
    pub first: Option<Offset>,
    pub range_index: u32,
    /// Whether this is the final read, which stops at the end that the range had when it opened.
    pub is_full_read: bool,
    /// Whether the final read has reached that end.
    pub finished: bool,
    /// The index of the router in use.
    router: u8,
    /// The open stream to the router.
    pipe: Option<PipeId>,
    /// The batch that the core is processing. The core itself sees only its offsets.
    payload: Bytes,
}

impl Core for Tail {}

fn settings() -> TailSettings {
    TailSettings {
        retry_min_us: 5_000,
        retry_max_us: 100_000,
        unknown_patience_us: 60_000_000,
        ..TailSettings::default()
    }
}

impl Consumer {
    /// Creates consumer `n`. The index determines its range, its router and where it starts.
    pub fn new(n: u8, plan: &Plan) -> Self {
        let from = match n % 3 {
            0 => TailFrom::Earliest,
            1 => TailFrom::Latest,
            _ => TailFrom::Offset(Offset(0)),
        };
        let range_index = u32::from(n) % plan.topic.ranges;
        Consumer::reading(from, range_index, n % plan.sizes.routers)
    }

    fn reading(from: TailFrom, range_index: u32, router: u8) -> Self {
        Consumer {
            core: Tail::new(from, settings()),
            from,
            first: None,
            range_index,
            is_full_read: false,
            finished: false,
            router,
            pipe: None,
            payload: Bytes::new(),
        }
    }

    /// Returns whether the consumer has an open stream to the router with this index.
    pub fn is_at(&self, router: u8) -> bool {
        self.pipe.is_some() && self.router == router
    }

    /// Returns the next offset to deliver, or `None` while the start is unknown.
    pub fn next_offset(&self) -> Option<Offset> {
        self.core.next_offset()
    }
}

impl World {
    fn consumer(&mut self, n: u8) -> &mut Consumer {
        &mut self.consumers[usize::from(n)]
    }

    fn consumer_proc(&self, n: u8) -> Proc {
        Proc::Client(self.plan.sizes.producers + n)
    }

    /// Schedules the moment at which the consumer opens its tail.
    pub(super) fn start_consumer(&mut self, n: u8) {
        let me = self.consumer_proc(n);
        let delay = match n {
            0 => 130_000,
            _ => self.dice(me).between(130_000, 600_000),
        };
        self.at(self.now + delay, me, What::Load);
    }

    /// Replaces consumer `n` by one that reads the range once, from the log start to the end.
    pub(super) fn begin_full_read(&mut self, n: u8, range_index: u32) {
        let me = self.consumer_proc(n);
        if let Some(pipe) = self.consumer(n).pipe.take() {
            self.close(pipe, me);
        }
        *self.consumer(n) = Consumer::reading(TailFrom::Earliest, range_index, 0);
        self.consumer(n).is_full_read = true;
        self.at(self.now + 1, me, What::Load);
    }

    /// Steps the consumer's core and carries out its effects.
    pub(super) fn consumer_input(&mut self, n: u8, input: TailInput) {
        let mut asks_for_end = false;
        self.step_core(
            self.consumer_proc(n),
            input,
            |world| Some((&mut world.consumer(n).core, &())),
            |world, effect| {
                asks_for_end |= matches!(effect, TailEffect::AskEnd);
                world.consumer_effect(n, effect);
            },
        );
        // The query always fails here, so that it cannot hide a stuck tail in the router.
        if asks_for_end {
            self.consumer_input(n, TailInput::EndKnown { end: None });
        }
    }

    fn consumer_effect(&mut self, n: u8, effect: TailEffect) {
        let me = self.consumer_proc(n);
        match effect {
            TailEffect::AskEnd => {}
            TailEffect::Open { from, elsewhere } => {
                if let Some(pipe) = self.consumer(n).pipe.take() {
                    self.close(pipe, me);
                }
                let routers = self.plan.sizes.routers;
                let consumer = self.consumer(n);
                if elsewhere {
                    consumer.router = (consumer.router + 1) % routers;
                }
                let (router, range_index, follow) = (
                    consumer.router,
                    consumer.range_index,
                    !consumer.is_full_read,
                );
                let pipe = self.open_pipe(me, Proc::Router(router));
                self.consumer(n).pipe = Some(pipe);
                let open = ToRouter::TailOpen {
                    topic: TOPIC.to_owned(),
                    range_index,
                    from,
                    follow,
                };
                self.send(pipe, me, Frame::ToRouter(open, Bytes::new()));
            }
            TailEffect::Deliver { first, next } => self.deliver(n, first, next),
            TailEffect::Trimmed { from, start } => {
                trace!(self, "consumer {n} misses {from} to {start}");
                self.stats.reached.hit(Sometimes::Missed);
                let range = self.consumer(n).range_index;
                self.oracle.readers.missed(n, range, from..start);
            }
            TailEffect::Finish => self.consumer(n).finished = true,
            TailEffect::Fail(failure) => {
                let from = self.consumer(n).from;
                panic!("R6: {me:?}, reading from {from:?}, failed: {failure:?}")
            }
        }
    }

    fn deliver(&mut self, n: u8, first: Offset, next: Offset) {
        let now = self.now;
        let consumer = &mut self.consumers[usize::from(n)];
        consumer.first.get_or_insert(first);
        let (range, payload) = (consumer.range_index, consumer.payload.clone());
        let header = BatchHeader::parse(&payload).expect("what was delivered is a whole batch");
        if header.gap.is_some() {
            trace!(self, "consumer {n} is told that {first} to {next} is lost");
            self.stats.reached.hit(Sometimes::LossRead);
            let gap = header.base_offset..next;
            return self.oracle.readers.lost(n, range, first, gap);
        }
        for record in batch::records(&payload).expect("what was delivered is a whole batch") {
            if record.offset >= first && record.offset < next {
                let value = Value::decode(record.value.as_deref().unwrap_or_default());
                self.stats.deliveries += 1;
                self.oracle.delivered(now, n, range, record.offset, value);
            }
        }
    }

    /// Passes a router's message to the core, unless the consumer has left that pipe.
    pub(super) fn consumer_frame(&mut self, n: u8, pipe: PipeId, msg: FromRouter, payload: Bytes) {
        if self.consumer(n).pipe != Some(pipe) {
            return;
        }
        match msg {
            FromRouter::TailOpened { start, .. } => {
                self.consumer_input(n, TailInput::Opened { start })
            }
            FromRouter::Records { .. } => {
                for batch in batch::split(payload) {
                    let batch = batch.expect("whole batches");
                    let header = BatchHeader::parse(&batch).expect("split parsed it");
                    self.consumer(n).payload = batch;
                    let (base, next) = (header.base_offset, header.next_offset());
                    self.consumer_input(n, TailInput::Batch { base, next });
                }
            }
            FromRouter::TailEnd { end } => self.consumer_input(n, TailInput::Ended { end }),
            FromRouter::Error { error } => {
                trace!(self, "consumer {n}: {error}");
                self.consumer(n).pipe = None;
                self.consumer_input(n, TailInput::Refused { error });
            }
            other => unreachable!("a consumer received {other:?}"),
        }
    }

    /// Tells the core that its stream broke, if `pipe` carried that stream.
    pub(super) fn consumer_pipe_gone(&mut self, n: u8, pipe: PipeId) {
        if self.consumer(n).pipe.take_if(|own| *own == pipe).is_some() {
            let detail = "the stream broke".to_owned();
            self.consumer_input(n, TailInput::Broken { detail });
        }
    }
}
