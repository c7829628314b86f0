//! The read path of simulated router `n`: opens consumers' tails and relays records from nodes.

use super::{Query, RouterTail, Unread};
use crate::world::World;
use crate::world::event::Proc;
use crate::world::net::{Frame, PipeId};
use crate::world::trace::trace;
use router_core::TailRelay;
use router_core::tail::{self};
use seam_wire::error::{ErrorCode, WireError};
use seam_wire::msg::{FromRouter, FromSegd, TailFrom, ToSegd};
use seam_wire::{Offset, RangeId};
use std::collections::{BTreeMap, VecDeque};

impl World {
    /// Opens a consumer's tail on `pipe`. First queries the head's committed end if the tail starts
    /// there, or stops there because `follow` is `false`.
    pub(super) fn place_tail(
        &mut self,
        n: u8,
        pipe: PipeId,
        range: RangeId,
        from: TailFrom,
        follow: bool,
    ) {
        let router = self.router(n);
        let earliest = router.chains.earliest(range);
        let head = router
            .chains
            .head(range)
            .and_then(|head| router.chains.primary(head).map(|node| (head, node)));
        let (Some(earliest), Some((head, node))) = (earliest, head) else {
            let error = WireError::retry(ErrorCode::Unavailable, "the range has no chain yet");
            return self.refuse_client(n, pipe, error);
        };
        let start = match from {
            TailFrom::Earliest => Some(earliest),
            TailFrom::Offset(offset) => Some(offset),
            TailFrom::Latest => None,
        };
        let query = Query {
            client: pipe,
            range,
            from: start,
            follow,
        };
        if let Some(start) = start.filter(|_| follow) {
            self.begin_tail(n, query, start, None);
        } else {
            let pipe = self.dial_segd(n, node, head, ToSegd::Committed);
            self.router(n).queries.insert(pipe, query);
        }
    }

    fn begin_tail(&mut self, n: u8, query: Query, start: Offset, until: Option<Offset>) {
        let (pipe, range) = (query.client, query.range);
        let tail = RouterTail {
            range,
            core: TailRelay::new(range, start, until, 0, self.plan.tail),
            streams: BTreeMap::new(),
            unread: BTreeMap::new(),
        };
        self.send_to_client(n, pipe, FromRouter::TailOpened { range, start });
        self.router(n).tails.insert(pipe, tail);
        self.tail_input(n, pipe, tail::Input::ChainChanged);
    }

    /// Opens the waiting tail if `msg` gives the range's committed end, and refuses it otherwise.
    pub(super) fn on_query(&mut self, n: u8, query: Query, msg: FromSegd) {
        match msg {
            // Only an undecided segment's committed end is the end of the range.
            FromSegd::Committed {
                start: Some(_),
                committed,
                end: None,
            } => {
                let from = query.from.unwrap_or(committed);
                let until = (!query.follow).then_some(committed);
                self.begin_tail(n, query, from, until);
            }
            FromSegd::Error { error } => self.refuse_client(n, query.client, error),
            other => {
                let error =
                    WireError::retry(ErrorCode::Unavailable, format!("no end known: {other:?}"));
                self.refuse_client(n, query.client, error);
            }
        }
    }

    /// Steps the tail of the consumer on pipe `client`, then feeds it any waiting frames.
    pub(super) fn tail_input(&mut self, n: u8, client: PipeId, input: tail::Input) {
        self.step_core(
            Proc::Router(n),
            input,
            |world| {
                let router = world.router(n);
                Some((&mut router.tails.get_mut(&client)?.core, &router.chains))
            },
            |world, effect| world.tail_effect(n, client, effect),
        );
        self.read_tail(n, client);
    }

    fn tail_effect(&mut self, n: u8, client: PipeId, effect: tail::Effect) {
        let me = Proc::Router(n);
        if !self.router(n).tails.contains_key(&client) {
            return; // An earlier effect has ended the tail.
        }
        match effect {
            tail::Effect::Open {
                stream,
                segment,
                node,
                from,
            } => {
                trace!(
                    self,
                    "{me:?} tail {client:?} opens {segment} at {node} from {from:?}"
                );
                let pipe = self.dial_segd(n, node, segment, ToSegd::TailOpen { from, until: None });
                let router = self.router(n);
                router.tail_pipes.insert(pipe, (client, stream));
                let tail = router.tails.get_mut(&client).expect("its effect");
                tail.streams.insert(stream, pipe);
                tail.unread.insert(stream, VecDeque::new());
            }
            tail::Effect::Close { stream } => {
                let router = self.router(n);
                let tail = router.tails.get_mut(&client).expect("its effect");
                tail.unread.remove(&stream);
                if let Some(pipe) = tail.streams.remove(&stream) {
                    router.tail_pipes.remove(&pipe);
                    self.close(pipe, me);
                }
            }
            tail::Effect::Deliver { next, payload } => {
                let records = Frame::FromRouter(FromRouter::Records { next }, payload);
                self.send(client, me, records);
            }
            tail::Effect::AskEnd { segment, node } => {
                let pipe = self.dial_segd(n, node, segment, ToSegd::Committed);
                self.router(n).asks.insert(pipe, (client, segment));
            }
            tail::Effect::Finished { end } => {
                self.send_to_client(n, client, FromRouter::TailEnd { end });
                self.router(n).tails.remove(&client);
                self.close(client, me);
            }
            tail::Effect::Failed { error } => {
                self.router(n).tails.remove(&client);
                self.refuse_client(n, client, error);
            }
        }
    }

    /// Feeds the tail the waiting frames of the streams that it currently reads.
    pub(super) fn read_tail(&mut self, n: u8, client: PipeId) {
        let Some(tail) = self.router(n).tails.get_mut(&client) else {
            return;
        };
        let ready = tail
            .unread
            .iter()
            .find(|(stream, unread)| !unread.is_empty() && tail.core.reads(**stream));
        let Some(stream) = ready.map(|(stream, _)| *stream) else {
            return;
        };
        let next = tail.unread.get_mut(&stream).and_then(VecDeque::pop_front);
        let input = match next.expect("the queue is not empty") {
            Unread::Frame(msg, payload) => tail::Input::FromSegd {
                stream,
                msg,
                payload,
            },
            Unread::Gone => tail::Input::Broken { stream },
        };
        self.tail_input(n, client, input);
    }
}
