//! In-memory connections, and the packets between their two sides. Side 0 dialed, side 1 accepted.

use super::{CURRENT_HOST, OUTBOX, RecvStream, SendStream};
use crate::Principal;
use bytes::Bytes;
use parking_lot::Mutex;
use quinn::{ApplicationClose, ConnectionError, ConnectionStats, VarInt};
use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Poll, Waker};

/// The state that both sides of a connection share.
#[derive(Debug)]
pub struct Link {
    /// The host of each side.
    pub hosts: [usize; 2],
    /// The address that was dialed.
    pub(super) target: SocketAddr,
    /// Who dialed.
    dialer: Principal,
    pub(super) state: Mutex<LinkState>,
}

#[derive(Debug, Default)]
pub(super) struct LinkState {
    pub sides: [Side; 2],
    /// Every stream that was ever opened, by number, with its end at each side.
    pub streams: Vec<[StreamEnd; 2]>,
    /// Whether the dialer has received the answer to its handshake.
    established: bool,
    /// The network has broken the connection, whether or not the sides know it yet.
    severed: bool,
}

/// What one side knows about the connection.
#[derive(Debug, Default)]
pub(super) struct Side {
    /// Why the connection ended; `None` while it is open.
    pub closed: Option<ConnectionError>,
    /// The numbers of the peer's streams that wait to be accepted.
    incoming: VecDeque<usize>,
    /// The tasks that wait for the handshake, a new stream or the end.
    waiting: Vec<Waker>,
    /// The latest arrival time of any packet to this side, in microseconds.
    last_arrival_us: u64,
}

/// What one side knows about one stream.
#[derive(Debug, Default)]
pub(super) struct StreamEnd {
    /// This side opened the stream, or has received something on it.
    known: bool,
    /// The peer opened the stream with `open_bi`.
    is_bi: bool,
    /// The peer's writes that have arrived and are not yet read.
    pub received: VecDeque<Bytes>,
    /// No more data will be read: the peer finished, or this side stopped.
    pub read_closed: bool,
    /// Set when writing has ended: to the peer's stop code, or to `None` if this side finished.
    pub write_closed: Option<Option<VarInt>>,
    /// The task that waits for data.
    pub reader: Option<Waker>,
    /// The task that waits for `write_closed`.
    pub writer: Option<Waker>,
    /// The latest arrival time of a packet to this end, in microseconds.
    last_arrival_us: u64,
}

/// The content of a packet. The numbers name a stream.
#[derive(Clone, Debug)]
pub(super) enum Signal {
    Dial,
    Accept,
    Close(ConnectionError),
    /// The bytes of one write.
    Data(usize, Bytes),
    /// The sender writes no more.
    Finish(usize),
    /// The sender reads no more.
    Stop(usize, VarInt),
}

/// Something that one side of a connection has sent to the other.
#[derive(Clone, Debug)]
pub struct Packet {
    pub link: Arc<Link>,
    /// The receiving side.
    side: usize,
    signal: Signal,
}

impl Link {
    /// Sends `signal` to the side `side`.
    fn send(self: &Arc<Self>, side: usize, signal: Signal) {
        let link = self.clone();
        OUTBOX.with_borrow_mut(|outbox| outbox.push(Packet { link, side, signal }));
    }

    /// Returns whether both sides know that the connection has ended.
    pub fn is_closed(&self) -> bool {
        let sides = &self.state.lock().sides;
        sides.iter().all(|side| side.closed.is_some())
    }

    /// Drops all packets that are in flight or sent later.
    pub fn sever(&self) {
        self.state.lock().severed = true;
    }

    /// Ends the connection at one side, without telling the other.
    pub fn reset(&self, side: usize) {
        self.state.lock().close(side, ConnectionError::Reset);
    }
}

impl LinkState {
    fn close(&mut self, side: usize, why: ConnectionError) {
        self.sides[side].closed.get_or_insert(why);
        self.sides[side].waiting.drain(..).for_each(Waker::wake);
        for ends in &mut self.streams {
            wake(&mut ends[side].reader);
            wake(&mut ends[side].writer);
        }
    }
}

pub(super) fn wake(task: &mut Option<Waker>) {
    task.take().into_iter().for_each(Waker::wake);
}

impl Packet {
    /// Returns the number of the sending host.
    pub fn sender(&self) -> usize {
        self.link.hosts[1 - self.side]
    }

    /// Returns the number of the receiving host.
    pub fn receiver(&self) -> usize {
        self.link.hosts[self.side]
    }

    /// Returns whether this is the first packet of a connection.
    pub fn is_dial(&self) -> bool {
        matches!(self.signal, Signal::Dial)
    }

    /// Returns whether this packet carries a write. A write holds whole frames, unless a
    /// payload has more than 128 KiB.
    pub fn is_data(&self) -> bool {
        matches!(self.signal, Signal::Data(..))
    }

    /// Books and returns an arrival time of at least `earliest_us` that keeps the packet behind the
    /// earlier ones of its stream. A close stays behind all streams.
    pub fn keep_order(&self, earliest_us: u64) -> u64 {
        let LinkState { sides, streams, .. } = &mut *self.link.state.lock();
        let latest = &mut sides[self.side].last_arrival_us;
        *latest = earliest_us.max(*latest);
        let (Signal::Data(id, _) | Signal::Finish(id) | Signal::Stop(id, _)) = self.signal else {
            return *latest;
        };
        let latest = &mut streams[id][self.side].last_arrival_us;
        *latest = earliest_us.max(*latest);
        *latest
    }

    /// Hands the packet to the receiving side and wakes the tasks that wait for it. Drops it if the
    /// connection is severed or closed there. A dial that finds no listener is refused.
    pub fn deliver(self) {
        let state = &mut *self.link.state.lock();
        let side = &mut state.sides[self.side];
        match self.signal {
            _ if state.severed || side.closed.is_some() => {}
            Signal::Dial if super::endpoint::offer(&self.link) => {}
            Signal::Dial => {
                side.closed = Some(ConnectionError::Reset);
                self.link.send(0, Signal::Close(ConnectionError::Reset));
            }
            Signal::Accept => {
                state.established = true;
                side.waiting.drain(..).for_each(Waker::wake);
            }
            Signal::Close(why) => state.close(self.side, why),
            Signal::Stop(id, code) => {
                let end = &mut state.streams[id][self.side];
                end.write_closed.get_or_insert(Some(code));
                wake(&mut end.writer);
            }
            Signal::Data(id, _) | Signal::Finish(id) => {
                let end = &mut state.streams[id][self.side];
                if !std::mem::replace(&mut end.known, true) {
                    side.incoming.push_back(id);
                    side.waiting.drain(..).for_each(Waker::wake);
                }
                match self.signal {
                    Signal::Data(_, bytes) if !end.read_closed => end.received.push_back(bytes),
                    _ => end.read_closed = true,
                }
                wake(&mut end.reader);
            }
        }
    }
}

/// One side of a connection. It closes when its last clone and its last stream are dropped.
#[derive(Clone, Debug)]
pub struct Connection {
    pub(super) link: Arc<Link>,
    /// 0 if this side dialed, 1 if it accepted.
    pub(super) side: usize,
    /// Counts the clones.
    clones: Arc<()>,
}

impl Connection {
    fn new(link: Arc<Link>, side: usize) -> Connection {
        let clones = Arc::default();
        Connection { link, side, clones }
    }

    pub(crate) async fn dial(
        target: SocketAddr,
        dialer: Principal,
    ) -> Result<Self, ConnectionError> {
        let SocketAddr::V4(addr) = target else {
            return Err(ConnectionError::TimedOut);
        };
        let link = Link {
            hosts: [CURRENT_HOST.get(), addr.ip().octets()[3].into()],
            target,
            dialer,
            state: Mutex::default(),
        };
        let dialed = Connection::new(Arc::new(link), 0);
        dialed.send(Signal::Dial);
        dialed.wait(|state| state.established.then_some(())).await?;
        Ok(dialed)
    }

    pub(super) fn accept(link: Arc<Link>) -> Connection {
        link.send(0, Signal::Accept);
        Connection::new(link, 1)
    }

    pub(super) fn send(&self, signal: Signal) {
        self.link.send(1 - self.side, signal);
    }

    /// Waits until `ready` returns a value or the connection ends.
    async fn wait<T>(
        &self,
        ready: impl Fn(&mut LinkState) -> Option<T>,
    ) -> Result<T, ConnectionError> {
        let poll = std::future::poll_fn(|context| {
            let mut state = self.link.state.lock();
            let closed = state.sides[self.side].closed.clone();
            if let Some(outcome) = ready(&mut state).map(Ok).or(closed.map(Err)) {
                return Poll::Ready(outcome);
            }
            state.sides[self.side].waiting.push(context.waker().clone());
            Poll::Pending
        });
        poll.await
    }

    /// Returns the principal of the side that dialed.
    pub fn dialer(&self) -> Principal {
        self.link.dialer.clone()
    }

    pub fn remote_address(&self) -> SocketAddr {
        ([10, 0, 0, self.link.hosts[1 - self.side] as u8], 0).into()
    }

    pub async fn open_uni(&self) -> Result<SendStream, ConnectionError> {
        self.close_reason().map_or(Ok(()), Err)?;
        let mut ends = <[StreamEnd; 2]>::default();
        ends[self.side].known = true;
        let streams = &mut self.link.state.lock().streams;
        streams.push(ends);
        Ok(SendStream(self.clone(), streams.len() - 1))
    }

    pub async fn open_bi(&self) -> Result<(SendStream, RecvStream), ConnectionError> {
        let send = self.open_uni().await?;
        self.link.state.lock().streams[send.1][1 - self.side].is_bi = true;
        let recv = RecvStream(self.clone(), send.1);
        Ok((send, recv))
    }

    /// Returns this side's halves of the one stream of a connection that stands for TCP.
    pub(crate) fn only_stream(&self) -> (SendStream, RecvStream) {
        let streams = &mut self.link.state.lock().streams;
        streams.resize_with(1, Default::default);
        (SendStream(self.clone(), 0), RecvStream(self.clone(), 0))
    }

    async fn accept_stream(&self, is_bi: bool) -> Result<RecvStream, ConnectionError> {
        let id = self.wait(|state| {
            let incoming = &mut state.sides[self.side].incoming;
            let at = incoming
                .iter()
                .position(|id| state.streams[*id][self.side].is_bi == is_bi)?;
            incoming.remove(at)
        });
        Ok(RecvStream(self.clone(), id.await?))
    }

    pub async fn accept_uni(&self) -> Result<RecvStream, ConnectionError> {
        self.accept_stream(false).await
    }

    pub async fn accept_bi(&self) -> Result<(SendStream, RecvStream), ConnectionError> {
        let recv = self.accept_stream(true).await?;
        Ok((SendStream(self.clone(), recv.1), recv))
    }

    pub async fn closed(&self) -> ConnectionError {
        let Err(why) = self.wait(|_| None::<std::convert::Infallible>).await;
        why
    }

    pub fn close_reason(&self) -> Option<ConnectionError> {
        self.link.state.lock().sides[self.side].closed.clone()
    }

    pub fn close(&self, error_code: VarInt, reason: &[u8]) {
        let mut state = self.link.state.lock();
        if state.sides[self.side].closed.is_none() {
            state.close(self.side, ConnectionError::LocallyClosed);
            let reason = Bytes::copy_from_slice(reason);
            let close = ApplicationClose { error_code, reason };
            self.send(Signal::Close(ConnectionError::ApplicationClosed(close)));
        }
    }

    /// Pretends that keep-alives keep arriving. The simulator breaks silent connections itself.
    pub fn stats(&self) -> ConnectionStats {
        let mut stats = ConnectionStats::default();
        stats.udp_rx.datagrams = crate::clock::unix_ms();
        stats.frame_rx.acks = stats.udp_rx.datagrams;
        stats
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if Arc::strong_count(&self.clones) == 1 {
            self.close(crate::quic::code::DONE, b"");
        }
    }
}
