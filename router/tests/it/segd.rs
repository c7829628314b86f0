//! A stand-in for a segd node. It speaks the real protocol over QUIC, keeps its segments in memory
//! and commits each batch at once.

use crate::world::TIMEOUT;
use bytes::Bytes;
use quinn::{Connection, RecvStream, SendStream};
use seamlog_transport::TlsMaterial;
use seamlog_transport::quic::{self, Acceptor, Greeter, QuicConfig};
use seamlog_transport::stream::{FrameReader, FrameWriter};
use seamlog_wire::batch::{BatchHeader, gap, stamped};
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromSegd, TimeHint, ToSegd};
use seamlog_wire::{ErrorCode, Offset, ProducerId, SegmentId, WireError};
use std::collections::BTreeMap;
use tokio::sync::watch;

#[derive(Clone, Default)]
struct FakeSegment {
    /// `None` for a candidate that is not begun.
    start: Option<Offset>,
    /// The offset after the last record; the start while empty, and 0 for a candidate.
    end: Offset,
    /// The batches, each with the offset after its last record.
    batches: Vec<(Offset, Bytes)>,
    /// The successor, once the head has moved on.
    next: Option<SegmentId>,
    /// True once a router has opened an append stream to the segment.
    dialed: bool,
}

#[derive(Default)]
struct FakeState {
    /// The segments by id.
    segments: BTreeMap<u64, FakeSegment>,
    /// The offset of each stored batch, by producer id, epoch and sequence.
    stored: BTreeMap<(ProducerId, i16, i32), Offset>,
    /// While true, the node stores appends and keeps their acks back.
    withholds_acks: bool,
    /// While true, the node knows no producer, and takes only a batch that resumes.
    forgets: bool,
    /// Counts all read streams that were ever opened.
    tails_opened: u64,
    /// The read streams numbered 1 to this, in the order of their opening, send nothing more.
    frozen_tails: u64,
    /// What the reads of each of these segments meet in the bucket.
    troubles: BTreeMap<u64, Trouble>,
    /// Every connection accepted so far, closed ones included.
    connections: Vec<Connection>,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Trouble {
    Hangs,
    Fails,
}

/// A handle to the node. Each change of its state wakes the tasks of all streams.
#[derive(Clone, Default)]
pub struct FakeNode(watch::Sender<FakeState>);

impl FakeNode {
    fn segment(&self, id: u64) -> FakeSegment {
        self.0.borrow().segments[&id].clone()
    }

    fn change(&self, id: u64, change: impl FnOnce(&mut FakeSegment)) {
        self.0
            .send_modify(|state| change(state.segments.entry(id).or_default()));
    }

    /// Opens segment `id` at offset `start`, or makes it a candidate with `None`.
    pub fn add(&self, id: u64, start: Option<u64>) {
        self.change(id, |segment| {
            segment.start = start.map(Offset);
            segment.end = segment.start.unwrap_or_default();
        });
    }

    /// Moves the head from `old` to `next`, and returns the end of `old`, where `next` starts. The
    /// streams of `old` end with `Moved` or `End`.
    pub fn switch(&self, old: u64, next: u64) -> u64 {
        self.change(old, |segment| segment.next = Some(SegmentId(next)));
        self.add(next, Some(self.end(old)));
        self.end(old)
    }

    /// Adds `batch` to segment `id`, as if another router had appended it.
    pub fn store(&self, id: u64, batch: Bytes) {
        self.0
            .send_modify(|state| assert!(state.store(id, batch).is_some()));
    }

    /// Appends a gap entry of `span` offsets to segment `id`.
    pub fn add_gap(&self, id: u64, span: u64) {
        self.change(id, |segment| {
            let entry = gap(segment.end, span).unwrap();
            segment.end.0 += span;
            segment.batches.push((segment.end, entry));
        });
    }

    /// With true the node still stores appends but keeps their acks back. With false it sends them.
    pub fn withhold_acks(&self, withhold: bool) {
        self.0.send_modify(|state| state.withholds_acks = withhold);
    }

    pub fn forget_producers(&self) {
        self.0.send_modify(|state| state.forgets = true);
    }

    /// Returns the offset after the last record of segment `id`.
    pub fn end(&self, id: u64) -> u64 {
        self.segment(id).end.0
    }

    /// Closes all present connections from routers. The node keeps its data and accepts new ones.
    pub fn cut(&self) {
        for connection in &self.0.borrow().connections {
            quic::close(connection, quic::code::SHUTDOWN, "cut by the test");
        }
    }

    /// Counts all tail streams that were ever opened.
    pub fn tails_opened(&self) -> u64 {
        self.0.borrow().tails_opened
    }

    /// Makes the present tail streams fall silent. Later ones work.
    pub fn freeze_tails(&self) {
        self.0
            .send_modify(|state| state.frozen_tails = state.tails_opened);
    }

    /// Sets what the bucket does to the reads of segment `id`. With `None` it works.
    pub fn set_trouble(&self, id: u64, trouble: Option<Trouble>) {
        self.0.send_modify(|state| {
            state.troubles.remove(&id);
            state.troubles.extend(trouble.map(|it| (id, it)));
        });
    }

    fn trouble(&self, id: u64) -> Option<Trouble> {
        self.0.borrow().troubles.get(&id).copied()
    }

    /// Returns true once a router has opened an append stream to segment `id`.
    pub fn was_dialed(&self, id: u64) -> bool {
        self.segment(id).dialed
    }

    /// Starts to accept connections, and returns the address.
    pub fn serve(&self, tls: &TlsMaterial) -> std::net::SocketAddr {
        let tls = &tls.with_greetings();
        let endpoint = quic::endpoint("127.0.0.1:0".parse().unwrap(), tls, &QuicConfig::default());
        let endpoint = endpoint.unwrap();
        let node = self.clone();
        let addr = endpoint.local_addr().unwrap();
        let mut acceptor = Acceptor::new(endpoint, TIMEOUT);
        let greeter = Greeter::new(Default::default(), &acceptor, TIMEOUT);
        tokio::spawn(async move {
            while let Some(accepted) = acceptor.accept().await {
                tokio::spawn(
                    node.clone()
                        .connection(accepted.connection, greeter.clone()),
                );
            }
        });
        addr
    }

    async fn connection(self, connection: Connection, greeter: Greeter) -> anyhow::Result<()> {
        greeter.serve_client(&connection, |_| async {}).await;
        self.0
            .send_modify(|state| state.connections.push(connection.clone()));
        loop {
            tokio::spawn(self.clone().stream(connection.accept_bi().await?));
        }
    }

    async fn stream(self, (send, recv): (SendStream, RecvStream)) -> Option<()> {
        let mut reader = FrameReader::new(recv);
        let writer = &mut FrameWriter::new(send);
        let request = reader.read::<ToSegd>().await.ok()??;
        let id = request.segment.0;
        let segment = self.segment(request.segment.0);
        let last = match request.msg {
            ToSegd::AppendOpen => self.appends(id, reader, writer).await?,
            ToSegd::TailOpen {
                from, until: None, ..
            } => self.tail(id, from, writer).await?,
            ToSegd::Ping => FromSegd::Pong { keeps_up: true },
            ToSegd::Gauge => FromSegd::Gauge {
                gauge: None,
                bytes: None,
            },
            // A hint need only include the records that match.
            ToSegd::FindTime { offsets, .. } => FromSegd::TimeFound {
                hint: Some(TimeHint {
                    largest_ms: i64::MAX,
                    stretch: Some(offsets),
                }),
            },
            ToSegd::Committed => FromSegd::Committed {
                start: segment.start,
                committed: segment.end,
                end: segment.next.map(|_| segment.end),
                open_from: None,
            },
            other => panic!("{other:?} opens no stream"),
        };
        send_message(writer, last).await
    }

    /// Serves an append stream until the head moves, and returns the `Moved` to send.
    async fn appends(
        &self,
        id: u64,
        mut reader: FrameReader,
        writer: &mut FrameWriter,
    ) -> Option<FromSegd> {
        self.change(id, |segment| segment.dialed = true);
        send_message(writer, FromSegd::AppendOpened).await?;
        let mut changed = self.0.subscribe();
        let mut accepted_through = None;
        let mut acks = Vec::new();
        loop {
            if !self.0.borrow().withholds_acks {
                for ack in acks.drain(..) {
                    send_message(writer, ack).await?;
                }
            }
            let segment = self.segment(id);
            if let Some(next) = segment.next {
                return Some(FromSegd::Moved {
                    next,
                    start: segment.end,
                    accepted_through,
                    primary: None,
                });
            }
            let frame = tokio::select! {
                _ = changed.changed() => continue,
                read = reader.read(), if segment.start.is_some() => read.ok()??,
            };
            let (ToSegd::Append { seq } | ToSegd::Resume { seq }) = frame.msg else {
                panic!("{frame:?} on an append stream")
            };
            if self.0.borrow().forgets && frame.msg == (ToSegd::Append { seq }) {
                let error = WireError::out_of_sequence(0);
                acks.push(FromSegd::AppendError { seq, error });
                continue;
            }
            self.0.send_modify(|state| {
                if let Some(base_offset) = state.store(id, frame.payload) {
                    accepted_through = Some(seq);
                    acks.push(FromSegd::AppendAck { seq, base_offset });
                }
            });
        }
    }

    /// Serves a tail stream up to the segment's end, and returns the `End` to send.
    async fn tail(
        &self,
        id: u64,
        from: Option<Offset>,
        writer: &mut FrameWriter,
    ) -> Option<FromSegd> {
        self.0.send_modify(|state| state.tails_opened += 1);
        let number = self.tails_opened();
        let start = self.segment(id).start;
        send_message(writer, FromSegd::TailOpened { start }).await?;
        while self.trouble(id) == Some(Trouble::Hangs) {
            send_message(writer, FromSegd::Waiting).await?;
            tokio::time::sleep(std::time::Duration::from_millis(50)).await;
        }
        if self.trouble(id) == Some(Trouble::Fails) {
            let error = WireError::retry(ErrorCode::Unavailable, "the bucket fails");
            return Some(FromSegd::Error { error });
        }
        let mut changed = self.0.subscribe();
        let mut at = from.unwrap_or_default();
        loop {
            let segment = self.segment(id);
            if number <= self.0.borrow().frozen_tails {
                return std::future::pending().await;
            } else if let Some((next, batch)) = segment.batches.into_iter().find(|b| b.0 > at) {
                at = next;
                let frame = Frame::new(FromSegd::Records { next }).payload(batch);
                writer.write(&frame).await.ok()?;
            } else if let (end, Some(next)) = (segment.end, segment.next) {
                return Some(FromSegd::End { end, next });
            } else {
                changed.changed().await.ok()?;
            }
        }
    }
}

impl FakeState {
    /// Stores a batch unless it is a retry, and returns its offset. `None` if the head has moved.
    fn store(&mut self, id: u64, batch: Bytes) -> Option<Offset> {
        let header = BatchHeader::parse(&batch).unwrap();
        let segment = self.segments.get_mut(&id).filter(|s| s.next.is_none())?;
        if let Some(base) = header.producer.and_then(|key| self.stored.get(&key)) {
            return Some(*base);
        }
        let base = segment.end;
        let batch = stamped(batch, segment.end).unwrap();
        segment.end.0 += u64::from(header.record_count);
        segment.batches.push((segment.end, batch));
        self.stored.extend(header.producer.map(|key| (key, base)));
        Some(base)
    }
}

async fn send_message(writer: &mut FrameWriter, msg: FromSegd) -> Option<()> {
    writer.write(&Frame::new(msg)).await.ok()
}
