//! Reads one range: the shell around a [`Tail`]. It has no task and runs only while the consumer is
//! polled, so an idle consumer buffers no more than its flow-control windows.

use super::pausing_clock::PausingClock;
use super::topic::TopicSource;
use super::{BatchCursor, ConsumedBatch};
use crate::clock::micros;
use crate::connection::{DialNumber, Handover, RouterStream};
use crate::query::ATTEMPT_TIMEOUT;
use bytes::Bytes;
use seamlog_sdk_core::tail::{Tail, TailEffect, TailFailure, TailInput, TailSettings};
use seamlog_transport::runner::Runner;
use seamlog_transport::telemetry::OpenSpan;
use seamlog_wire::batch::{self, BatchError, BatchHeader, DecodedRecord, EntryKind};
use seamlog_wire::msg::{FromRouter, TailFrom, ToRouter};
use seamlog_wire::{Machine, Offset, TraceContext, WireError};
use std::collections::VecDeque;
use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The time limit for opening a stream, dialing included, if the consumer follows the range (waits
/// for new records at its end).
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// A consumer that does not follow always expects a frame. It leaves a router that is silent for
/// `request_timeout_ms / ATTEMPTS`, or for `MAX_SILENCE` if that is shorter.
const ATTEMPTS: u32 = 4;
const MAX_SILENCE: Duration = Duration::from_secs(4);

/// What a [`RangeReader`] found next. Reading continues after each event.
pub(super) enum ReadEvent {
    /// A stream has opened, and this offset is the next to deliver.
    Opened(Offset),
    /// The next batch, with its checksum verified.
    Chunk(BatchCursor),
    /// Retention deleted the unread records `from..start`.
    Trimmed { from: Offset, start: Offset },
    /// A gap entry: an operator accepted the loss of the offsets `from..next`.
    Lost { from: Offset, next: Offset },
    /// The offsets from here up to `next` are compacted, aborted, or a marker.
    Skipped { next: Offset },
    /// No node serves the next record, and the reader keeps trying.
    NoCopy(WireError),
}

pub(super) struct RangeReader {
    source: Arc<TopicSource>,
    /// The index of the range in its topic.
    range: u32,
    /// The machine's time. Unless the consumer follows, it stops while nobody polls.
    clock: PausingClock,
    /// The machine, which decides what to deliver and when to reopen the stream.
    runner: Runner<Tail>,
    /// `Some` exactly while the machine considers its stream open.
    stream: Option<RouterStream>,
    /// Moves the last opened stream to another router when the connection moves. `None` unless the
    /// consumer follows: a new stream would end at a later offset.
    handover: Option<Handover>,
    /// The batches of the last frame that the machine has not seen yet.
    batches: VecDeque<Bytes>,
    /// If the last frame is the first from a new segment: the roll's trace and the frame's arrival.
    /// The next delivery takes them to record a span.
    roll: Option<(TraceContext, Instant)>,
    /// The batch that the machine saw last, until it is delivered: its header, its bytes, and its
    /// records if they are decoded.
    offered: Option<(BatchHeader, Bytes, Vec<DecodedRecord>)>,
    /// The connection of the last stream, which the reader avoids after a failure.
    last_connection: Option<DialNumber>,
    /// How long a router may take to open a stream or to send a frame. `None` if the consumer
    /// follows.
    silence_limit: Option<Duration>,
}

impl RangeReader {
    /// Creates a reader that starts at `from`. The first [`Self::next`] opens the stream.
    pub fn new(source: Arc<TopicSource>, range: u32, from: TailFrom) -> Self {
        let give_up = (!source.follow).then_some(source.request_timeout);
        let silence_limit = give_up.map(|limit| (limit / ATTEMPTS).min(MAX_SILENCE));
        let settings = TailSettings {
            give_up_us: give_up.map(micros),
            ..TailSettings::default()
        };
        let mut runner = Runner::new(Tail::new(from, settings), source.clock);
        runner.step_at(source.clock.now(), TailInput::Start, &());
        RangeReader {
            clock: PausingClock::new(source.clock, silence_limit),
            source,
            range,
            runner,
            stream: None,
            handover: None,
            batches: VecDeque::new(),
            roll: None,
            offered: None,
            last_connection: None,
            silence_limit,
        }
    }

    /// Waits for the next event, and reopens failed streams meanwhile. Returns `None` at the end of
    /// a range that is not followed. Do not call it again after the end, an error or a
    /// cancellation.
    pub async fn next(&mut self) -> Result<Option<ReadEvent>, TailFailure> {
        loop {
            let input = match self.runner.next_effect() {
                None => self.next_input().await,
                Some(TailEffect::Open { from, elsewhere }) => self.open(from, elsewhere).await,
                Some(TailEffect::AskEnd) => self.ask_end().await,
                Some(TailEffect::Deliver { first, .. }) => return Ok(Some(self.deliver(first))),
                Some(TailEffect::Trimmed { from, start }) => {
                    return Ok(Some(ReadEvent::Trimmed { from, start }));
                }
                Some(TailEffect::NoCopy(error)) => return Ok(Some(ReadEvent::NoCopy(error))),
                Some(TailEffect::Finish) => return Ok(None),
                Some(TailEffect::Fail(failure)) => return Err(failure),
            };
            let has_opened = matches!(input, TailInput::Opened { .. });
            self.step(input);
            if has_opened && let Some(next) = self.runner.machine.next_offset() {
                return Ok(Some(ReadEvent::Opened(next)));
            }
        }
    }

    fn step(&mut self, input: TailInput) {
        let topic = &self.source.topic;
        let range = self.range;
        match &input {
            TailInput::Broken { detail } => tracing::debug!(%topic, range, detail, "tail broke"),
            TailInput::Corrupt { detail } => tracing::warn!(%topic, range, detail, "corrupt batch"),
            TailInput::Refused { error } => tracing::debug!(%topic, range, %error, "tail refused"),
            _ => {}
        }
        if matches!(input, TailInput::Broken { .. } | TailInput::Refused { .. }) {
            self.source.counters.stream_failures.add(1);
        }
        let stuck_before = self.runner.machine.stuck_total;
        self.runner.step_at(self.clock.now(), input, &());
        if self.runner.machine.stuck_total != stuck_before {
            self.source.counters.tails_stuck.add(1);
            let next = self.runner.machine.next_offset();
            tracing::warn!(%topic, range, ?next, "leaving a router that withholds records");
        }
        if !self.runner.machine.is_open() {
            self.stream = None;
            self.batches.clear();
        }
    }

    /// Waits for the next batch, stream event or deadline.
    async fn next_input(&mut self) -> TailInput {
        let deadline = self.runner.machine.next_deadline();
        loop {
            if let Some(bytes) = self.batches.pop_front() {
                return self.offer(bytes).unwrap_or_else(|why| self.corrupt(&why));
            }
            let Some(stream) = &mut self.stream else {
                self.clock.sleep_until(deadline).await;
                return TailInput::Tick;
            };
            let limit_us = self.silence_limit.map(micros);
            let overdue = limit_us.map(|us| self.clock.now().after_us(us));
            let next = self.runner.machine.next_offset();
            let moved = async {
                let from = TailFrom::Offset(next?);
                let request = || open_request(&self.source, self.range, from);
                Some(self.handover.as_mut()?.successor(request).await)
            };
            let read = tokio::select! {
                biased;
                // The machine drops the records that the old stream has delivered meanwhile.
                Some((FromRouter::TailOpened { .. }, successor)) = moved => {
                    self.last_connection = Some(successor.router.dial);
                    self.use_stream(successor);
                    continue;
                }
                read = stream.reader.read::<FromRouter>() => read,
                () = self.clock.sleep_until(deadline.into_iter().chain(overdue).min()) => {
                    if overdue.is_some_and(|overdue| overdue <= self.clock.now()) {
                        return self.broken("the router has more to send but is silent");
                    }
                    return TailInput::Tick;
                }
            };
            let frame = match read {
                Ok(Some(frame)) => frame,
                Ok(None) => return self.broken("the router ended the tail"),
                Err(error) => {
                    let error = self.source.connector.stream_error(&stream.router, &error);
                    return TailInput::Refused { error };
                }
            };
            self.roll = frame.trace.map(|trace| (trace, Instant::now()));
            match frame.msg {
                // The router reads ahead for the outcome of a transaction, or waits for the bucket.
                FromRouter::Records { .. } if frame.payload.is_empty() => {
                    return TailInput::Throttled;
                }
                FromRouter::Records { next } => match split_batches(frame.payload, next) {
                    Ok(batches) => self.batches = batches,
                    Err(why) => return self.corrupt(&*why),
                },
                FromRouter::Throttled { waited_ms, .. } => {
                    self.source.counters.throttled_ms.add(waited_ms.into());
                    return TailInput::Throttled;
                }
                FromRouter::TailEnd { end } => return TailInput::Ended { end },
                FromRouter::Error { error } => return TailInput::Refused { error },
                other => return self.broken(&format!("unexpected message {other:?}")),
            }
        }
    }

    /// Verifies a batch, decodes it if the consumer wants records, and keeps it for `deliver`.
    fn offer(&mut self, bytes: Bytes) -> Result<TailInput, BatchError> {
        let header = BatchHeader::parse(&bytes)?;
        let base = header.base_offset;
        let next = header.next_offset();
        let records = if self.source.decode && header.kind == EntryKind::Records {
            batch::records(&bytes)?
        } else {
            batch::verify_crc(&bytes)?;
            Vec::new()
        };
        self.offered = Some((header, bytes, records));
        Ok(TailInput::Batch { base, next })
    }

    fn deliver(&mut self, first: Offset) -> ReadEvent {
        let (header, bytes, records) = self.offered.take().expect("a batch was offered");
        let from = header.base_offset;
        let next = header.next_offset();
        match header.kind {
            EntryKind::Records => {}
            EntryKind::Gap => return ReadEvent::Lost { from, next },
            EntryKind::Empty | EntryKind::Marker(_) => return ReadEvent::Skipped { next },
        }
        if let Some((roll, arrived)) = self.roll.take()
            && let Some(mut span) = OpenSpan::child("consumer.first_delivery", &roll, arrived)
        {
            span.attribute("offset", first.to_string());
            span.end();
        }
        let count = first.until(next).min(header.record_count.into());
        self.source.counters.records_received.add(count);
        self.source.counters.bytes_received.add(bytes.len() as u64);
        let batch = ConsumedBatch {
            topic: Arc::clone(&self.source.topic),
            range: self.range,
            first,
            next,
            bytes,
        };
        ReadEvent::Chunk(BatchCursor::new(batch, records))
    }

    /// Makes one short attempt. If it fails, the machine asks again later.
    async fn ask_end(&mut self) -> TailInput {
        let mut query = self.source.query(self.range, ATTEMPT_TIMEOUT);
        query.unknown_patience = Duration::ZERO;
        let found = query.run(&self.source.connector).await;
        let end = found.ok().map(|(_, ends)| self.source.end_of(ends));
        TailInput::EndKnown { end }
    }

    async fn open(&mut self, from: TailFrom, elsewhere: bool) -> TailInput {
        let avoid = self.last_connection.filter(|_| elsewhere);
        let request = open_request(&self.source, self.range, from);
        let limit = self.silence_limit.unwrap_or(OPEN_TIMEOUT);
        let connector = &self.source.connector;
        let now = self.clock.now();
        let opened = tokio::select! {
            biased;
            opened = connector.open_stream(request, avoid, &mut self.last_connection) => opened,
            () = self.clock.sleep_until(Some(now.after_us(micros(limit)))) => {
                return self.broken(&format!("the tail did not open within {limit:?}"));
            }
        };
        let error = match opened {
            Ok((FromRouter::TailOpened { start, .. }, stream)) => {
                self.use_stream(stream);
                return TailInput::Opened { start };
            }
            Ok((other, stream)) => stream.unexpected(&other),
            Err(error) => error,
        };
        TailInput::Refused { error }
    }

    fn use_stream(&mut self, stream: RouterStream) {
        let handover = || Handover::of(&self.source.connector, &stream);
        self.handover = self.source.follow.then(handover);
        self.stream = Some(stream);
    }

    fn broken(&self, why: &str) -> TailInput {
        let detail = format!("{}: {why}", self.router_name());
        TailInput::Broken { detail }
    }

    fn corrupt(&self, why: &dyn Error) -> TailInput {
        let detail = format!("from {}: {why}", self.router_name());
        TailInput::Corrupt { detail }
    }

    fn router_name(&self) -> &str {
        self.stream.as_ref().map_or("router", |it| &it.router.name)
    }
}

fn open_request(source: &TopicSource, range_index: u32, from: TailFrom) -> ToRouter {
    ToRouter::TailOpen {
        topic: source.topic.to_string(),
        topic_id: Some(source.found.id),
        range_index,
        from,
        follow: source.follow,
        isolation: source.isolation,
    }
}

/// Splits a frame's payload into batches, and checks that they end at the offset `next`.
fn split_batches(payload: Bytes, next: Offset) -> Result<VecDeque<Bytes>, Box<dyn Error>> {
    let batches: VecDeque<Bytes> = batch::split(payload).collect::<Result<_, _>>()?;
    if let Some(last) = batches.back() {
        let end = BatchHeader::parse(last)?.next_offset();
        if end != next {
            return Err(format!("the batches end at {end}, but the frame says {next}").into());
        }
    }
    Ok(batches)
}
