//! The append path of simulated router `n`: from producers' pipes through its core to the nodes.

use super::RangeSide;
use crate::world::World;
use crate::world::event::Proc;
use crate::world::net::{Frame, PipeId};
use crate::world::trace::trace;
use bytes::Bytes;
use router_core::RangeForwarder;
use router_core::forwarder::{self, ClientStream, ProducerSeq, UpstreamId};
use seam_wire::RangeId;
use seam_wire::batch::BatchHeader;
use seam_wire::msg::{FromRouter, ToSegd};
use std::collections::BTreeMap;

impl World {
    /// Accepts a producer's stream, and creates the range's core if this is its first producer.
    pub(super) fn open_produce(&mut self, n: u8, pipe: PipeId, range: RangeId) {
        let settings = self.plan.producer;
        let router = self.router(n);
        let client = ClientStream(router.next_client);
        router.next_client += 1;
        router.produce.insert(pipe, (range, client));
        router.clients.insert(client, pipe);
        let is_new = !router.ranges.contains_key(&range);
        router.ranges.entry(range).or_insert_with(|| RangeSide {
            core: RangeForwarder::new(range, settings),
            ups: BTreeMap::new(),
        });
        if is_new {
            self.range_input(n, range, forwarder::Input::ChainChanged);
        }
        let opened = FromRouter::ProduceOpened {
            range,
            max_batch_bytes: 1 << 20,
        };
        self.send_to_client(n, pipe, opened);
    }

    /// Passes the batch that a producer sent on `pipe` to the range's core.
    pub(super) fn client_append(&mut self, n: u8, pipe: PipeId, seq: u64, payload: Bytes) {
        let Some((range, client)) = self.router(n).produce.get(&pipe).copied() else {
            return;
        };
        let header = BatchHeader::parse(&payload).expect("the client built it");
        let producer = header
            .producer
            .map(|(id, epoch, base_sequence)| ProducerSeq {
                id,
                epoch,
                base_sequence,
            });
        let deadline = self
            .clock(Proc::Router(n))
            .after_us(self.plan.load.append_patience_us);
        let append = forwarder::ClientAppend {
            client,
            seq,
            producer,
            payload,
            deadline,
            trace: None,
        };
        self.range_input(n, range, forwarder::Input::Append(append));
    }

    /// Steps the core that forwards the appends of `range`, if the router has one.
    pub(super) fn range_input(&mut self, n: u8, range: RangeId, input: forwarder::Input) {
        self.step_core(
            Proc::Router(n),
            input,
            |world| {
                let router = world.router(n);
                Some((&mut router.ranges.get_mut(&range)?.core, &router.chains))
            },
            |world, effect| world.range_effect(n, range, effect),
        );
    }

    /// Returns the append pipes of a range that has a core.
    pub(super) fn upstreams(&mut self, n: u8, range: RangeId) -> &mut BTreeMap<UpstreamId, PipeId> {
        let side = self.router(n).ranges.get_mut(&range);
        &mut side.expect("a range's core is never removed").ups
    }

    fn range_effect(&mut self, n: u8, range: RangeId, effect: forwarder::Effect) {
        let me = Proc::Router(n);
        if !matches!(effect, forwarder::Effect::Send { .. }) {
            trace!(self, "{me:?} {effect:?}");
        }
        match effect {
            forwarder::Effect::OpenUpstream { up, segment, node } => {
                let pipe = self.dial_segd(n, node, segment, ToSegd::AppendOpen);
                self.router(n).ups.insert(pipe, (range, up));
                self.upstreams(n, range).insert(up, pipe);
            }
            forwarder::Effect::Send {
                up,
                segment,
                seq,
                payload,
                trace: _,
            } => {
                let header = BatchHeader::parse(&payload).map(|it| (it.producer, it.record_count));
                trace!(self, "{me:?} sends {segment} {up:?} {seq}: {header:?}");
                if let Some(pipe) = self.upstreams(n, range).get(&up).copied() {
                    let append = Frame::ToSegd(segment, ToSegd::Append { seq }, payload);
                    self.send(pipe, me, append);
                }
            }
            forwarder::Effect::AckClient {
                client,
                seq,
                base_offset,
            } => {
                self.tell_producer(n, client, FromRouter::AppendAck { seq, base_offset });
            }
            forwarder::Effect::FailClient { client, seq, error } => {
                self.tell_producer(n, client, FromRouter::AppendError { seq, error });
            }
            forwarder::Effect::CloseUpstream { up, segment: _ } => {
                if let Some(pipe) = self.upstreams(n, range).remove(&up) {
                    self.router(n).ups.remove(&pipe);
                    self.close(pipe, me);
                }
            }
        }
    }

    fn tell_producer(&mut self, n: u8, client: ClientStream, msg: FromRouter) {
        if let Some(pipe) = self.router(n).clients.get(&client).copied() {
            self.send_to_client(n, pipe, msg);
        }
    }
}
