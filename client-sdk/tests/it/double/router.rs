//! A router double that serves in-memory logs and fails as the [`FaultPlan`] says.

use super::{Fate, FaultPlan, FaultPoint, Groups, RangeLog, TOPIC, TailFate};
use bytes::Bytes;
use quinn::{Connection, Endpoint};
use seamlog_transport::quic::{self, Acceptor, Greeter};
use seamlog_transport::stream::{FrameReader, FrameSender, spawn_writer};
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromRouter, TailFrom, ToRouter};
use seamlog_wire::{ErrorCode, Offset, RangeId, WireError};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

#[derive(Clone)]
pub struct RouterDouble {
    /// The logs of [`TOPIC`], by range index.
    pub ranges: Vec<Arc<RangeLog>>,
    /// The faults and counters for [`TOPIC`], which all routers share.
    pub plan: Arc<FaultPlan>,
    pub groups: Arc<Groups>,
}

impl RouterDouble {
    /// Serves connections until `endpoint` is closed.
    pub async fn run(self, endpoint: Endpoint) {
        let mut acceptor = Acceptor::new(endpoint, Duration::from_secs(5));
        let greeter = Greeter::new(Default::default(), &acceptor, Duration::from_secs(5));
        while let Some(accepted) = acceptor.accept().await {
            let greeter = greeter.clone();
            let connection = accepted.connection;
            let serving = self.clone().serve(connection.clone());
            tokio::spawn(async move { greeter.serve_client(&connection, |_| serving).await });
        }
    }

    async fn serve(self, connection: Connection) {
        while let Ok((send, recv)) = connection.accept_bi().await {
            let stream = ServedStream {
                connection: connection.clone(),
                plan: Arc::clone(&self.plan),
                reader: FrameReader::new(recv),
                sender: spawn_writer(send, 64),
            };
            tokio::spawn(stream.serve(self.clone()));
        }
    }

    fn log(&self, topic: &str, index: u32) -> Result<Arc<RangeLog>, WireError> {
        let unaware = &self.plan.unaware;
        let count_down = |left: u32| left.checked_sub(1);
        if topic != TOPIC || unaware.try_update(Relaxed, Relaxed, count_down).is_ok() {
            return Err(WireError::refused(ErrorCode::UnknownTopic, topic));
        }
        let log = self.ranges.get(index as usize).cloned();
        log.ok_or(WireError::refused(ErrorCode::UnknownRange, "no such range"))
    }
}

/// The router's side of one stream. Its methods return `None` when the stream must end.
struct ServedStream {
    /// The stream's connection, which some faults close.
    connection: Connection,
    plan: Arc<FaultPlan>,
    reader: FrameReader,
    sender: FrameSender<FromRouter>,
}

impl ServedStream {
    async fn serve(mut self, router: RouterDouble) -> Option<()> {
        let first = self.reader.read::<ToRouter>().await.ok()??;
        let request = first.msg;
        if request == ToRouter::Group {
            let answer = match router.groups.answer(&first.payload).await {
                Ok(answer) => answer.encode(),
                Err(error) => return self.refuse(error).await,
            };
            let frame = Frame::new(FromRouter::AdminAnswer).payload(Bytes::from(answer));
            return self.sender.send(frame).await.ok();
        }
        if request == ToRouter::Transaction {
            let answer = match self.plan.coordinator.answer(&first.payload).await {
                Ok(answer) => Bytes::from(seamlog_wire::codec::store(&answer)),
                Err(error) => return self.refuse(error).await,
            };
            let frame = Frame::new(FromRouter::AdminAnswer).payload(answer);
            return self.sender.send(frame).await.ok();
        }
        if let ToRouter::FindTopic { topic } = &request {
            self.pass(FaultPoint::Offsets).await?;
            let ranges = match router.groups.has(topic) {
                true => Ok(1),
                false => router.log(topic, 0).map(|_| router.ranges.len() as u32),
            };
            let id = seamlog_wire::TopicId(1);
            return match ranges {
                Ok(ranges) => self.send(FromRouter::TopicFound { id, ranges }).await,
                Err(error) => self.refuse(error).await,
            };
        }
        let (ToRouter::ProduceOpen {
            topic, range_index, ..
        }
        | ToRouter::TailOpen {
            topic, range_index, ..
        }
        | ToRouter::Offsets {
            topic, range_index, ..
        }
        | ToRouter::FindTime {
            topic, range_index, ..
        }) = &request
        else {
            panic!("{request:?} does not open a stream")
        };
        match (router.log(topic, *range_index), request) {
            (Err(error), _) => self.refuse(error).await,
            (Ok(log), ToRouter::ProduceOpen { .. }) => self.produce(&log).await,
            (Ok(log), ToRouter::TailOpen { from, follow, .. }) => {
                self.tail(&log, from, follow).await
            }
            (Ok(log), ToRouter::FindTime { by, target_ms, .. }) => {
                let fate = (self.plan.tail.lock())(self.plan.served.fetch_add(1, Relaxed));
                if let TailFate::NoCopy = fate {
                    let from = Offset(0);
                    let end = Some(*log.end.borrow());
                    let error = WireError::retry(ErrorCode::NoCopy { from, end }, "on purpose");
                    return self.refuse(error).await;
                }
                let offset = log.offset_since(by, target_ms);
                self.send(FromRouter::TimeFound { offset }).await
            }
            (Ok(log), _) => {
                self.pass(FaultPoint::Offsets).await?;
                let offsets = FromRouter::Offsets {
                    range: RangeId(7),
                    earliest: Offset(0),
                    latest: *log.end.borrow(),
                    stable: None,
                };
                self.send(offsets).await
            }
        }
    }

    async fn send(&self, message: FromRouter) -> Option<()> {
        self.sender.send(Frame::new(message)).await.ok()
    }

    async fn refuse(&self, error: WireError) -> Option<()> {
        self.send(FromRouter::Error { error }).await
    }

    /// Fails at `point` if the plan says so.
    async fn pass(&self, point: FaultPoint) -> Option<()> {
        let survives = self.plan.survives(point).await;
        survives.then_some(()).or_else(|| self.close_connection())
    }

    fn close_connection<T>(&self) -> Option<T> {
        quic::close(&self.connection, quic::code::SHUTDOWN, "on purpose");
        None
    }

    async fn produce(mut self, log: &RangeLog) -> Option<()> {
        self.plan.produce_streams.fetch_add(1, Relaxed);
        self.pass(FaultPoint::ProduceOpen).await?;
        let opened = FromRouter::ProduceOpened {
            range: RangeId(7),
            max_batch_bytes: self.plan.max_batch_bytes.load(Relaxed),
        };
        self.send(opened).await?;
        for seq in 0.. {
            let frame = self.reader.read::<ToRouter>().await.ok()??;
            assert_eq!(frame.msg, ToRouter::Append { seq });
            self.pass(FaultPoint::Append).await?;
            let answer = match self.append(log, frame.payload) {
                Some(Ok(base_offset)) => FromRouter::AppendAck { seq, base_offset },
                Some(Err(error)) => FromRouter::AppendError { seq, error },
                None => continue,
            };
            self.send(answer).await?;
        }
        None
    }

    /// Applies the planned fate to `batch`. Here `None` only means that no answer is sent.
    fn append(&self, log: &RangeLog, batch: Bytes) -> Option<Result<Offset, WireError>> {
        let fate = (self.plan.append.lock())(self.plan.appends.fetch_add(1, Relaxed));
        let refused = |code| Some(Err(WireError::refused(code, "on purpose")));
        if batch.len() > self.plan.max_batch_bytes.load(Relaxed) as usize {
            return refused(ErrorCode::BatchTooLarge);
        }
        if matches!(fate, Fate::WrittenAndBroken | Fate::WrittenSilently) {
            let _ = log.append(&batch);
        }
        match fate {
            Fate::Written => Some(log.append(&batch)),
            Fate::Overloaded => Some(Err(WireError::retry(ErrorCode::Overloaded, "on purpose"))),
            Fate::Bad => refused(ErrorCode::BadBatch),
            Fate::Broken | Fate::WrittenAndBroken => self.close_connection(),
            Fate::Ignored | Fate::WrittenSilently => None,
            Fate::Withheld => {
                self.plan.withheld.lock().push(batch);
                None
            }
        }
    }

    async fn tail(self, log: &RangeLog, from: TailFrom, follow: bool) -> Option<()> {
        self.pass(FaultPoint::TailOpen).await?;
        let (range, end, mut ends) = (RangeId(7), *log.end.borrow(), log.end.subscribe());
        let start = match from {
            TailFrom::Earliest => Offset(0),
            TailFrom::Latest => end,
            TailFrom::Offset(offset) => offset,
        };
        if start > end {
            let error = WireError::refused(ErrorCode::OffsetOutOfRange, "beyond the end");
            return self.refuse(error).await;
        }
        self.send(FromRouter::TailOpened { range, start }).await?;
        let mut at = start;
        while follow || at < end {
            tokio::select! {
                _ = ends.wait_for(|end| *end > at) => {}
                _ = self.sender.closed() => return None,
            }
            self.pass(FaultPoint::Tail).await?;
            let (batch, next) = log.batch_at(at);
            let fate = (self.plan.tail.lock())(self.plan.served.fetch_add(1, Relaxed));
            let payloads = match fate {
                TailFate::Served => vec![batch],
                TailFate::Repeated => vec![batch; 2],
                TailFate::Skipped => Vec::new(),
                TailFate::Corrupt => {
                    let mut corrupt = batch.to_vec();
                    *corrupt.last_mut().unwrap() ^= 1;
                    vec![corrupt.into()]
                }
                TailFate::Broken => return self.close_connection(),
                TailFate::Silent => std::future::pending().await,
                TailFate::Trimmed => return self.refuse(WireError::trimmed(at, next)).await,
                TailFate::NoCopy => {
                    let code = ErrorCode::NoCopy {
                        from: at,
                        end: Some(next),
                    };
                    return self.refuse(WireError::retry(code, "on purpose")).await;
                }
                TailFate::Refused => {
                    let error = WireError::retry(ErrorCode::Unavailable, "on purpose");
                    return self.refuse(error).await;
                }
            };
            for payload in payloads {
                let frame = Frame::new(FromRouter::Records { next }).payload(payload);
                self.sender.send(frame).await.ok()?;
            }
            at = next;
        }
        self.send(FromRouter::TailEnd { end }).await
    }
}
