//! The task that sends the batches of one range: the shell around a [`RangeProducer`].

use super::ProducerShared;
use super::completion::{Completion, OutcomeReceiver, task_died, task_is_gone};
use super::diagnosis::Diagnosis;
use super::hold::Gate;
use super::traces::{self, ProduceSpans};
use crate::clock::micros;
use crate::connection::{DialNumber, Handover, RouterConnection, RouterConnector, RouterStream};
use crate::record::Ack;
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, OptionFuture};
use seamlog_sdk_core::SendError;
use seamlog_sdk_core::producer::{Effect, Input, ProduceStreamId, RangeProducer};
use seamlog_transport::runner::Runner;
use seamlog_transport::stream::{self, FrameReader, FrameSender, StreamError, WriterLimits};
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromRouter, ToRouter};
use seamlog_wire::{ErrorCode, Machine, Offset, RangeId, Tick, WireError};
use std::sync::Arc;
use std::time::Instant;

/// How many further answers the loop handles before it looks for new batches again.
const ANSWER_BURST: usize = 64;
/// How long a router may call the range unavailable before the loop tries another.
const UNAVAILABLE_PATIENCE_US: u64 = 4_000_000;
/// These limits are never reached, because `max_in_flight` bounds the stream's send queue.
const SEND_QUEUE: WriterLimits = WriterLimits {
    frames: 64,
    bytes: 1 << 30,
};

/// A stream with the router's first message, or the reason why it did not open.
type OpenResult = Result<(FromRouter, RouterStream), WireError>;
/// The next frame of a stream. `Ok(None)` means that the router has ended the stream.
type ReadResult = Result<Option<Frame<FromRouter>>, StreamError>;

/// A produce stream that the router has accepted.
struct ProduceStream {
    /// The machine's id for the stream.
    id: ProduceStreamId,
    router: Arc<RouterConnection>,
    /// The range's cluster-wide id, as the router announced it. Each append frame carries it.
    range: RangeId,
    reader: FrameReader,
    sender: FrameSender<ToRouter>,
    /// The send times and trace spans of the unanswered appends.
    spans: ProduceSpans,
    /// When the router first called the range unavailable since its last ack.
    unavailable_since: Option<Tick>,
}

pub(super) struct ProducerLoop {
    shared: Arc<ProducerShared>,
    /// The index of the range in its topic.
    range: u32,
    /// The machine, which decides on sends, retries and outcomes.
    runner: Runner<RangeProducer<OutcomeReceiver>>,
    /// The bytes of the producer's buffer that the batches in the machine take.
    pending_bytes: usize,
    /// The number of records in those batches.
    pending_records: usize,
    /// The running attempt to open a stream. It also yields the connection that it used, if any.
    opening: Option<BoxFuture<'static, (ProduceStreamId, OpenResult, Option<DialNumber>)>>,
    /// `None` until a router accepts a stream, and again after the stream fails.
    stream: Option<ProduceStream>,
    /// Moves the last opened stream to another router when the connection moves. It runs only while
    /// there is a `stream`.
    handover: Option<Handover>,
    /// The stream that waits at the new router until the machine has left `stream`.
    successor: Option<(FromRouter, RouterStream)>,
    /// The connection of the last stream, which the loop avoids after a failure.
    last_connection: Option<DialNumber>,
    /// The trace of a roll, while the loop handles an answer that names one.
    met_roll: Option<seamlog_wire::TraceContext>,
}

impl ProducerLoop {
    pub fn new(
        shared: Arc<ProducerShared>,
        range: u32,
        machine: RangeProducer<OutcomeReceiver>,
    ) -> Self {
        ProducerLoop {
            runner: Runner::new(machine, shared.settings.client.inner.clock),
            shared,
            range,
            pending_bytes: 0,
            pending_records: 0,
            opening: None,
            stream: None,
            handover: None,
            successor: None,
            last_connection: None,
            met_roll: None,
        }
    }

    /// Runs until the range's inbox is closed and every record has its outcome. Opens a stream at
    /// once, unless the settings fix another range: then the first batch opens it.
    pub async fn run(mut self) {
        let wake = Arc::clone(&self.shared.inboxes[self.range as usize].wake);
        if self.shared.settings.range.is_none_or(|it| it == self.range) {
            self.step(Input::Connect);
        }
        while self.feed_batches() {
            let handover = self
                .stream
                .as_ref()
                .map(|it| it.id)
                .zip(self.handover.as_mut());
            let request = || open_request(&self.shared, self.range);
            tokio::select! {
                Some((stream, successor)) = async {
                    let (stream, handover) = handover?;
                    Some((stream, handover.successor(request).await))
                } => {
                    self.successor = Some(successor);
                    self.step(Input::Leave { stream });
                }
                Some(answer) = read(&mut self.stream) => self.on_answers(answer),
                Some((id, result, used)) = OptionFuture::from(self.opening.as_mut()) => {
                    self.opening = None;
                    self.last_connection = used.or(self.last_connection);
                    self.on_opened(id, result);
                }
                () = wake.notified() => {}
                () = self.runner.alarm.rings() => self.step(Input::Tick),
            }
        }
    }

    /// Moves ready batches from the inbox into the machine. Returns false when the loop can end.
    fn feed_batches(&mut self) -> bool {
        let now = self.shared.settings.client.inner.clock.now();
        // The alarm would delay an immediate retry by a millisecond.
        let deadline = self.runner.machine.next_deadline();
        if deadline.is_some_and(|due| due <= now) {
            self.step(Input::Tick);
        }
        loop {
            let inbox = &self.shared.inboxes[self.range as usize];
            let (mut queue, machine) = (inbox.queue.lock(), &self.runner.machine);
            let gathers_until = queue.records.gathers_until(now, machine.unanswered());
            let is_open = matches!(queue.gate, Gate::Open);
            // With `stop_on_failure` the machine must see each failure, so it expires all batches.
            let expires_here = !self.shared.settings.stop_on_failure || !is_open;
            if let Some((failed, error)) = queue.take_failed(now) {
                drop(queue);
                self.complete(failed.waiters, failed.cost, Err(error));
            } else if expires_here && let Some(expired) = queue.records.take_expired(now) {
                drop(queue);
                let detail = "the record expired behind older batches; the cluster is slow or down";
                let error = SendError::retry(ErrorCode::DeadlineExceeded, detail);
                self.complete(expired.waiters, expired.cost, Err(error));
            } else if is_open
                && machine.room() > 0
                && gathers_until.is_none()
                && let Some(batch) = queue.records.take(now)
            {
                drop(queue);
                self.pending_bytes += batch.cost;
                self.pending_records += batch.waiters.len();
                self.step(Input::Batch(batch));
            } else {
                let oldest = machine.first_order().unwrap_or(queue.records.first_order());
                if queue.trouble.is_some() != machine.last_failure.is_some() {
                    inbox.diagnosis.forget();
                }
                queue.trouble.clone_from(&machine.last_failure);
                let is_done = queue.closed && queue.records.is_empty() && machine.is_idle();
                self.runner.alarm.ring_by(queue.records.next_deadline());
                self.runner.alarm.ring_by(gathers_until);
                drop(queue);
                // Notify only while a flush waits.
                let has_waiters = || inbox.completed_below.receiver_count() > 0;
                let update = |below: &mut u64| std::mem::replace(below, oldest) != oldest;
                inbox
                    .completed_below
                    .send_if_modified(|below| update(below) && has_waiters());
                return !is_done;
            }
        }
    }

    fn diagnosis(&self) -> &Diagnosis {
        &self.shared.inboxes[self.range as usize].diagnosis
    }

    /// Steps the machine and carries out its effects.
    fn step(&mut self, input: Input<OutcomeReceiver>) {
        if matches!(input, Input::Broken { .. } | Input::Refused { .. }) {
            self.shared.counters().stream_failures.add(1);
        }
        let stalls = self.runner.machine.stalls_total;
        self.runner.step(input, &());
        if self.runner.machine.stalls_total != stalls {
            self.shared.counters().stream_failures.add(1);
            let super::ProducerBuilder { client, topic, .. } = &self.shared.settings;
            self.diagnosis().refresh(client, topic, self.range);
        }
        while let Some(effect) = self.runner.next_effect() {
            match effect {
                Effect::Open { stream, elsewhere } => self.open(stream, elsewhere),
                Effect::Send { seq, payload, .. } => self.send(seq, payload),
                Effect::Close { .. } => (self.stream, self.opening) = (None, None),
                Effect::Done {
                    waiters,
                    cost,
                    result,
                } => {
                    self.pending_bytes -= cost;
                    self.pending_records -= waiters.len();
                    self.complete(waiters, cost, result);
                }
            }
        }
    }

    fn open(&mut self, id: ProduceStreamId, elsewhere: bool) {
        self.stream = None;
        if let Some(successor) = self.successor.take() {
            let used = Some(successor.1.router.dial);
            self.opening = Some(Box::pin(std::future::ready((id, Ok(successor), used))));
            return;
        }
        let avoid = self.last_connection.filter(|_| elsewhere);
        let connector = self.connector().clone();
        let request = open_request(&self.shared, self.range);
        self.opening = Some(Box::pin(async move {
            let mut used = None;
            let result = connector.open_stream(request, avoid, &mut used).await;
            (id, result, used)
        }));
    }

    fn connector(&self) -> &Arc<RouterConnector> {
        let connector = self.shared.settings.client.connector();
        connector.expect("the builder checked for routers")
    }

    fn on_opened(&mut self, id: ProduceStreamId, result: OpenResult) {
        match result.and_then(|(first, stream)| self.accept(id, first, stream)) {
            Ok(()) => self.step(Input::Opened { stream: id }),
            Err(error) => {
                let topic = &self.shared.settings.topic;
                tracing::debug!(%topic, range = self.range, %error, "cannot open a produce stream");
                self.step(Input::Refused { stream: id, error });
            }
        }
    }

    /// Makes `new` the current stream, if its first message `msg` confirms the opening.
    fn accept(
        &mut self,
        id: ProduceStreamId,
        msg: FromRouter,
        new: RouterStream,
    ) -> Result<(), WireError> {
        let FromRouter::ProduceOpened {
            range,
            max_batch_bytes,
        } = msg
        else {
            return Err(new.unexpected(&msg));
        };
        self.handover = Some(Handover::of(self.connector(), &new));
        self.stream = Some(ProduceStream {
            id,
            router: new.router,
            range,
            reader: new.reader,
            sender: stream::spawn_writer_with(new.writer.into_inner(), SEND_QUEUE),
            spans: ProduceSpans::default(),
            unavailable_since: None,
        });
        let mut queue = self.shared.inboxes[self.range as usize].queue.lock();
        queue.records.set_quota(None);
        queue.records.limit_batch_bytes(max_batch_bytes as usize);
        Ok(())
    }

    fn send(&mut self, seq: u64, payload: Bytes) {
        // If an earlier send has just broken the stream, the machine resends this batch anyway.
        let Some(open) = &mut self.stream else { return };
        self.shared.counters().batches_sent.add(1);
        self.shared.counters().bytes_sent.add(payload.len() as u64);
        let records = self.runner.machine.waiters_of(seq);
        let trace = open
            .spans
            .on_send(seq, &self.shared.settings, self.range, records);
        let frame = Frame::new(ToRouter::Append { seq }).range(open.range);
        if let Err(error) = open.sender.try_send(frame.payload(payload).trace(trace)) {
            self.on_broken(&error.to_string());
        }
    }

    /// Frees `cost` bytes of the buffer and reports a batch's outcome for each of its records.
    fn complete(
        &self,
        waiters: Vec<OutcomeReceiver>,
        cost: usize,
        result: Result<Offset, SendError>,
    ) {
        let done = Instant::now();
        let range = self.range;
        let settings = &self.shared.settings;
        self.shared.free(cost);
        let result = result.map_err(|error| self.diagnosis().explain(error, &settings.topic));
        match &result {
            Ok(_) => self
                .shared
                .counters()
                .records_acked
                .add(waiters.len() as u64),
            Err(error) => self.shared.count_failed(waiters.len(), error),
        }
        for (mut waiter, index) in waiters.into_iter().zip(0..) {
            let offset = result.clone().map(|base| base.plus(index));
            let result = offset.map(|offset| Ack { range, offset });
            if let OutcomeReceiver::Traced(traced) = waiter {
                let span;
                (waiter, span) = *traced;
                traces::end_record(span, &result, self.met_roll);
            }
            match (waiter, &settings.on_complete) {
                (OutcomeReceiver::Traced(_), _) => unreachable!("a record has one span"),
                // The application may have dropped its handle.
                (OutcomeReceiver::Handle(handle), _) => drop(handle.send(result)),
                (OutcomeReceiver::Callback { token, due }, Some(callback)) => {
                    callback(Completion {
                        token,
                        due,
                        done,
                        result,
                    })
                }
                (OutcomeReceiver::Callback { .. }, None) => {
                    unreachable!("submit_with_token requires a callback")
                }
            }
        }
    }

    /// Handles `first` and the answers that have already arrived after it.
    fn on_answers(&mut self, first: ReadResult) {
        self.on_answer(first);
        for _ in 0..ANSWER_BURST {
            match read(&mut self.stream).now_or_never().flatten() {
                Some(answer) => self.on_answer(answer),
                None => return,
            }
        }
    }

    fn on_answer(&mut self, answer: ReadResult) {
        let frame = match answer {
            Ok(Some(frame)) => frame,
            Ok(None) => return self.on_broken("the router ended the stream"),
            Err(error) => return self.on_broken(&error.to_string()),
        };
        let open = self.stream.as_mut().expect("the frame came from it");
        let stream = open.id;
        self.met_roll = frame.trace;
        match frame.msg {
            FromRouter::AppendAck { seq, base_offset } => {
                open.unavailable_since = None;
                if let Some(waited) = open.spans.on_answer(seq, frame.trace) {
                    self.shared.counters().batches_acked.add(1);
                    self.shared.counters().ack_wait_us.add(micros(waited));
                }
                self.step(Input::Ack {
                    stream,
                    seq,
                    base_offset,
                });
            }
            FromRouter::AppendError { seq, error } => {
                open.spans.on_answer(seq, frame.trace);
                let why = (error.code == ErrorCode::Unavailable).then(|| error.detail.clone());
                self.step(Input::Failed { stream, seq, error });
                if let Some(why) = why {
                    self.on_unavailable(&why);
                }
            }
            FromRouter::Throttled {
                waited_ms,
                bytes_per_s,
            } => self.on_throttled(waited_ms.into(), bytes_per_s),
            FromRouter::Error { error } => {
                self.stream = None;
                self.step(Input::Refused { stream, error });
            }
            other => self.on_broken(&format!("unexpected message {other:?}")),
        }
        self.met_roll = None;
    }

    /// Treats lasting refusals like silence: asks metad for the reason, and leaves the router,
    /// whose view of the nodes may be out of date.
    fn on_unavailable(&mut self, why: &str) {
        let Some(open) = &mut self.stream else { return };
        let now = self.shared.settings.client.inner.clock.now();
        if now.since(*open.unavailable_since.get_or_insert(now)) >= UNAVAILABLE_PATIENCE_US {
            let super::ProducerBuilder { client, topic, .. } = &self.shared.settings;
            self.diagnosis().refresh(client, topic, self.range);
            self.on_broken(why);
        }
    }

    fn on_throttled(&mut self, waited_ms: u64, bytes_per_s: Option<u64>) {
        let waited_us = waited_ms * 1_000;
        let mut queue = self.shared.inboxes[self.range as usize].queue.lock();
        queue.records.set_quota(bytes_per_s);
        queue.records.postpone(waited_us);
        drop(queue);
        self.shared.counters().throttled_ms.add(waited_ms);
        if waited_ms > 0 {
            *self.shared.throttled_at.lock() = Some(tokio::time::Instant::now());
            self.step(Input::Throttled { waited_us });
        }
    }

    fn on_broken(&mut self, detail: &str) {
        let open = self.stream.take().expect("only an open stream breaks");
        let stream = open.id;
        let detail = format!("{}: {detail}", open.router.name);
        let topic = &self.shared.settings.topic;
        tracing::debug!(%topic, range = self.range, detail, "produce stream broke");
        self.step(Input::Broken { stream, detail });
    }
}

/// Releases everyone who waits for this range. Records are left only if the application's callback
/// has panicked or the runtime has shut down; dropping their waiters fails their handles.
impl Drop for ProducerLoop {
    fn drop(&mut self) {
        let inbox = &self.shared.inboxes[self.range as usize];
        let mut queue = inbox.queue.lock();
        if !queue.closed {
            queue.gate = Gate::Failed(task_is_gone());
        }
        drop(queue);
        inbox.close();
        let left = std::iter::from_fn(|| inbox.queue.lock().records.take(Tick(0)));
        for batch in left {
            self.shared.free(batch.cost);
            self.pending_records += batch.waiters.len();
        }
        if self.pending_records > 0 {
            self.shared.count_failed(self.pending_records, &task_died());
        }
        self.shared.free(self.pending_bytes);
        inbox.completed_below.send_replace(u64::MAX);
    }
}

fn open_request(shared: &ProducerShared, range_index: u32) -> ToRouter {
    ToRouter::ProduceOpen {
        topic: shared.settings.topic.clone(),
        topic_id: Some(shared.topic_id),
        range_index,
        transactional_id: shared.settings.transactional.clone().map(|(id, _)| id),
    }
}

/// Reads the next frame, or returns `None` at once if there is no stream. Cancel safe.
async fn read(stream: &mut Option<ProduceStream>) -> Option<ReadResult> {
    Some(stream.as_mut()?.reader.read().await)
}
