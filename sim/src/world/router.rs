//! A simulated router process around the real router cores. A restart loses all its state. `n` is
//! the router's index.

mod appends;
mod tails;

use super::World;
use super::cores::Core;
use super::event::{Proc, What};
use super::links::index_of;
use super::net::{Frame, PipeId};
use super::watch::Watcher;
use bytes::Bytes;
use router_core::forwarder::{self, ClientStream, UpstreamId};
use router_core::tail::{self, TailStream};
use router_core::{Chains, RangeForwarder, TailRelay};
use seam_wire::error::{ErrorCode, WireError};
use seam_wire::msg::{FromRouter, FromSegd, ToRouter, ToSegd};
use seam_wire::{Machine, NodeId, Offset, RangeId, SegmentId};
use std::collections::{BTreeMap, VecDeque};

/// The forwarding of appends for one range.
struct RangeSide {
    core: RangeForwarder,
    /// The pipe of each append stream to a node.
    ups: BTreeMap<UpstreamId, PipeId>,
}

/// The tail of one consumer.
struct RouterTail {
    range: RangeId,
    core: TailRelay,
    /// The pipe of each read stream to a node.
    streams: BTreeMap<TailStream, PipeId>,
    /// What has arrived on each stream while the core was not reading it.
    unread: BTreeMap<TailStream, VecDeque<Unread>>,
}

enum Unread {
    Frame(FromSegd, Bytes),
    /// The node closed the stream.
    Gone,
}

/// A consumer's request for a tail, waiting for the head's committed end.
#[derive(Clone, Copy)]
struct Query {
    /// The consumer's pipe.
    client: PipeId,
    range: RangeId,
    /// The offset to start at. `None` means the committed end.
    from: Option<Offset>,
    /// Whether the tail continues past the committed end.
    follow: bool,
}

#[derive(Default)]
pub struct Router {
    /// The router's copy of the metadata.
    chains: Chains,
    pub watcher: Watcher,
    ranges: BTreeMap<RangeId, RangeSide>,
    /// The range and the core's stream id for each producer's pipe.
    produce: BTreeMap<PipeId, (RangeId, ClientStream)>,
    /// The reverse of `produce`.
    clients: BTreeMap<ClientStream, PipeId>,
    next_client: u64,
    /// The range and the core's stream id for each append pipe to a node.
    ups: BTreeMap<PipeId, (RangeId, UpstreamId)>,
    /// The tails, by the consumer's pipe.
    tails: BTreeMap<PipeId, RouterTail>,
    /// Maps each read pipe to a node to the consumer's pipe and the core's stream id.
    tail_pipes: BTreeMap<PipeId, (PipeId, TailStream)>,
    /// The tails that are not open yet, by the pipe of their query to a node.
    queries: BTreeMap<PipeId, Query>,
    /// Maps the pipe of each end query from a silent tail to the consumer's pipe and the segment.
    asks: BTreeMap<PipeId, (PipeId, SegmentId)>,
}

impl Core for RangeForwarder {
    fn check(&self) {
        self.assert_invariants();
    }
}

impl Core for TailRelay {}

impl World {
    fn router(&mut self, n: u8) -> &mut Router {
        &mut self.routers[usize::from(n)]
    }

    /// Starts the router with empty state and schedules its metadata watch.
    pub(super) fn start_router(&mut self, n: u8) {
        *self.router(n) = Router::default();
        self.at(self.now + 1, Proc::Router(n), What::Watch);
    }

    /// Discards the router's state.
    pub(super) fn crash_router(&mut self, n: u8) {
        self.see_router_crash(n);
        *self.router(n) = Router::default();
    }

    /// Sets the router's timer to the earliest deadline of its cores.
    pub(super) fn rewake_router(&mut self, n: u8) {
        let router = self.router(n);
        let ranges = router.ranges.values().map(|side| side.core.next_deadline());
        let tails = router.tails.values().map(|tail| tail.core.next_deadline());
        let deadline = ranges.chain(tails).flatten().min();
        self.wake_at(Proc::Router(n), deadline);
    }

    /// Ticks each core whose deadline has passed.
    pub(super) fn router_timer(&mut self, n: u8) {
        let clock = self.clock(Proc::Router(n));
        let router = self.router(n);
        let due = |deadline: Option<seam_wire::Tick>| deadline.is_some_and(|at| at <= clock);
        let ranges = keys_where(&router.ranges, |side| due(side.core.next_deadline()));
        let tails = keys_where(&router.tails, |tail| due(tail.core.next_deadline()));
        for range in ranges {
            self.range_input(n, range, forwarder::Input::Tick);
        }
        for pipe in tails {
            self.tail_input(n, pipe, tail::Input::Tick);
        }
    }

    /// Handles a frame from a client, a node or metad.
    pub(super) fn router_frame(&mut self, n: u8, pipe: PipeId, frame: Frame) {
        match frame {
            Frame::Update(update) => self.router_update(n, pipe, update),
            Frame::ToRouter(ToRouter::ProduceOpen { topic, range_index }, _) => {
                match self.router(n).chains.resolve(&topic, range_index) {
                    Ok(range) => self.open_produce(n, pipe, range),
                    Err(error) => self.refuse_client(n, pipe, error),
                }
            }
            Frame::ToRouter(ToRouter::Append { seq }, payload) => {
                self.client_append(n, pipe, seq, payload)
            }
            Frame::ToRouter(
                ToRouter::TailOpen {
                    topic,
                    range_index,
                    from,
                    follow,
                },
                _,
            ) => match self.router(n).chains.resolve(&topic, range_index) {
                Ok(range) => self.place_tail(n, pipe, range, from, follow),
                Err(error) => self.refuse_client(n, pipe, error),
            },
            Frame::FromSegd(msg, payload) => self.router_from_segd(n, pipe, msg, payload),
            other => unreachable!("a router received {other:?}"),
        }
    }

    fn router_update(&mut self, n: u8, pipe: PipeId, update: seam_wire::meta::MetaUpdate) {
        let router = self.router(n);
        if !router.watcher.takes(pipe, &update) {
            return;
        }
        let changes = router.chains.apply(update);
        let touched = |range: &RangeId| changes.nodes || changes.ranges.contains(range);
        let ranges: Vec<RangeId> = router.ranges.keys().copied().filter(touched).collect();
        let tails = keys_where(&router.tails, |tail| touched(&tail.range));
        for range in ranges {
            self.range_input(n, range, forwarder::Input::ChainChanged);
        }
        for pipe in tails {
            self.tail_input(n, pipe, tail::Input::ChainChanged);
        }
    }

    fn refuse_client(&mut self, n: u8, pipe: PipeId, error: WireError) {
        self.send_to_client(n, pipe, FromRouter::Error { error });
        self.close(pipe, Proc::Router(n));
    }

    fn send_to_client(&mut self, n: u8, pipe: PipeId, msg: FromRouter) {
        self.send(pipe, Proc::Router(n), Frame::FromRouter(msg, Bytes::new()));
    }

    fn dial_segd(&mut self, n: u8, node: NodeId, segment: SegmentId, first: ToSegd) -> PipeId {
        let me = Proc::Router(n);
        let pipe = self.open_pipe(me, Proc::Segd(index_of(node)));
        self.send(pipe, me, Frame::ToSegd(segment, first, Bytes::new()));
        pipe
    }

    fn router_from_segd(&mut self, n: u8, pipe: PipeId, msg: FromSegd, payload: Bytes) {
        let router = self.router(n);
        if let Some((range, up)) = router.ups.get(&pipe).copied() {
            self.range_input(n, range, forwarder::Input::FromSegd { up, msg });
        } else if let Some((client, stream)) = router.tail_pipes.get(&pipe).copied() {
            if let Some(unread) = router
                .tails
                .get_mut(&client)
                .and_then(|tail| tail.unread.get_mut(&stream))
            {
                unread.push_back(Unread::Frame(msg, payload));
            }
            self.read_tail(n, client);
        } else if let Some(query) = router.queries.remove(&pipe) {
            self.on_query(n, query, msg);
        } else if let Some((client, segment)) = router.asks.remove(&pipe) {
            let bounds = match msg {
                FromSegd::Committed { committed, end, .. } => Some((committed, end)),
                _ => None,
            };
            self.tail_input(n, client, tail::Input::Committed { segment, bounds });
        }
    }

    /// Cleans up after a pipe and tells the core that used it. `broke` is `false` for an orderly
    /// close, after which a tail still reads the frames that have arrived.
    pub(super) fn router_pipe_gone(&mut self, n: u8, pipe: PipeId, broke: bool) {
        let me = Proc::Router(n);
        let router = self.router(n);
        if let Some((range, up)) = router.ups.remove(&pipe) {
            self.upstreams(n, range).remove(&up);
            self.range_input(n, range, forwarder::Input::UpstreamBroken { up });
        } else if let Some((client, stream)) = router.tail_pipes.remove(&pipe) {
            let Some(tail) = router.tails.get_mut(&client) else {
                return;
            };
            tail.streams.remove(&stream);
            if broke {
                tail.unread.remove(&stream);
                self.tail_input(n, client, tail::Input::Broken { stream });
            } else {
                tail.unread
                    .entry(stream)
                    .or_default()
                    .push_back(Unread::Gone);
                self.read_tail(n, client);
            }
        } else if let Some(query) = router.queries.remove(&pipe) {
            let error = WireError::retry(ErrorCode::Unavailable, "the head did not answer");
            self.refuse_client(n, query.client, error);
        } else if let Some((client, segment)) = router.asks.remove(&pipe) {
            let bounds = None;
            self.tail_input(n, client, tail::Input::Committed { segment, bounds });
        } else if let Some((range, client)) = router.produce.remove(&pipe) {
            router.clients.remove(&client);
            self.range_input(n, range, forwarder::Input::ClientGone { client });
        } else if let Some(tail) = router.tails.remove(&pipe) {
            for up in tail.streams.into_values() {
                self.router(n).tail_pipes.remove(&up);
                self.close(up, me);
            }
        }
        self.watch_gone(me, pipe);
    }
}

fn keys_where<K: Copy, V>(map: &BTreeMap<K, V>, matches: impl Fn(&V) -> bool) -> Vec<K> {
    let entries = map.iter().filter(|(_, value)| matches(value));
    entries.map(|(key, _)| *key).collect()
}
