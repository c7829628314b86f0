//! Carries out a node's effects on the simulated disk and network, and shows them to the oracle.

use crate::world::World;
use crate::world::event::{Ask, Proc, What};
use crate::world::links::node_id;
use crate::world::net::Frame;
use crate::world::sometimes::Sometimes;
use crate::world::trace::trace;
use seam_wire::msg::{FromSegd, Peer};
use seam_wire::{Offset, SegmentId};
use segd_core::io::{Durability, Effect, Input, StreamId};

impl World {
    /// Carries out one effect of the node at index `n`.
    pub(super) fn carry_out(&mut self, n: u8, effect: Effect) {
        let me = Proc::Segd(n);
        match effect {
            Effect::Persist {
                token,
                segment,
                writes,
                durability,
            } => {
                trace!(self, "{me:?} persists {token:?} {segment}");
                let segd = self.segd(n);
                segd.shown.entry(segment).or_default();
                if segd.disk.write(token, segment, writes, durability) {
                    self.start_sync(n);
                }
                if durability == Durability::Received {
                    self.at(self.now + 20, me, What::Received);
                }
            }
            Effect::MarkDisk { first } => {
                let (least, most) = (self.plan.disk.sync_min_us, self.plan.disk.sync_max_us);
                let latency = self.dice(me).between(least, most);
                self.at(self.now + latency, me, What::Founded(first));
            }
            Effect::Read {
                token,
                segment,
                from,
                max_bytes,
            } => {
                let disk = &self.segd(n).disk;
                let (base, next, payload) = disk.read(segment, from, None, max_bytes as usize);
                let at = self.now + self.dice(me).between(10, 2_000);
                let done = Input::ReadDone {
                    token,
                    base,
                    next,
                    payload,
                };
                self.at(at, me, What::ReadDone(Box::new(done)));
            }
            Effect::Send {
                to,
                segment,
                msg,
                payload,
                trace: _,
            } => {
                self.check_promises(n, segment, &msg);
                self.send_peer(n, to, segment, msg, payload);
            }
            Effect::Reply {
                stream,
                reply,
                trace: _,
            } => self.reply(n, stream, reply),
            Effect::CloseStream { stream } => {
                if let Some(pipe) = self.segd(n).pipes.remove(&stream) {
                    self.segd(n).appends.remove(&pipe);
                    self.close(pipe, me);
                }
            }
            Effect::Publish {
                segment,
                start,
                committed,
                decision,
                serves,
            } => {
                trace!(
                    self,
                    "{me:?} publishes {segment} {start:?}..{committed} {decision:?} serves {serves}"
                );
                self.oracle.published(segment, start, decision);
                let shown = self.segd(n).shown.entry(segment).or_default();
                shown.start = shown.start.or(start);
                shown.committed = shown
                    .committed
                    .max(if serves { committed } else { Offset(0) });
                shown.decision = shown.decision.or(decision);
                shown.serves = serves;
                self.pump_tails(n, segment);
            }
            // This effect only matters to clients' offset queries, which the simulator does not
            // make.
            Effect::Moving { segment: _ } => {}
            Effect::LogStart { range, start } => {
                let index = self.metad.meta.range(range).expect("ranges stay").index;
                self.oracle.readers.check_log_start(index, start);
            }
            Effect::Forget { segment, log_start } => {
                trace!(
                    self,
                    "{me:?} forgets {segment}, the log starts at {log_start:?}"
                );
                self.stats.trimmed_replicas += u64::from(log_start.is_some());
                let mut tails = self.segd(n).tails.values();
                let read = tails.any(|tail| tail.segment == segment);
                self.reached(Sometimes::TrimUnderReader, read && log_start.is_some());
                let segd = self.segd(n);
                segd.shown.remove(&segment);
                segd.trimmed.extend(log_start.map(|start| (segment, start)));
                if segd.disk.forget(segment) {
                    self.start_sync(n);
                }
                self.pump_tails(n, segment);
            }
            Effect::Fresh { .. } | Effect::Step(_) => {}
            Effect::Report {
                id,
                report,
                trace: _,
            } => {
                trace!(self, "{me:?} reports {report:?}");
                let ask = Ask::Report {
                    node: node_id(n),
                    incarnation: self.incarnation(n),
                    report,
                };
                self.send_report(n, id, ask, 0);
            }
            Effect::Count(counter) => {
                self.stats.count(counter);
                self.see_counter(counter);
                self.look_for_moment(n, counter);
            }
            Effect::Note { segment, error } => trace!(self, "{me:?} notes {segment}: {error}"),
        }
    }

    fn check_promises(&mut self, n: u8, segment: SegmentId, msg: &Peer) {
        match msg {
            Peer::Promised { epoch, tail } => {
                let durable = self.segd(n).disk.promised(segment);
                // An empty replica may have forgotten the start, which the agent knows anyway. The
                // end is not checked for a segment outside the chain.
                let view = self.metad.meta.segment(segment);
                let start = view.and_then(|view| view.state.retained_start());
                let start = start.unwrap_or(Offset(u64::MAX));
                let end = tail.durable_end.max(start);
                self.oracle
                    .promises
                    .promised(n, segment, (*epoch, end), durable);
            }
            Peer::Stored {
                epoch, durable_end, ..
            } => {
                self.oracle
                    .promises
                    .stored(n, segment, *epoch, *durable_end);
            }
            _ => {}
        }
    }

    fn reply(&mut self, n: u8, stream: StreamId, reply: FromSegd) {
        let me = Proc::Segd(n);
        let Some(pipe) = self.segd(n).pipes.get(&stream).copied() else {
            return;
        };
        let segment = self.segd(n).appends[&pipe].1;
        trace!(self, "{me:?} {segment} answers {reply:?}");
        if let FromSegd::AppendAck { base_offset, .. } = &reply {
            self.check_ack(n, segment, *base_offset);
            self.see_ack(n, segment, *base_offset);
        }
        self.send(pipe, me, Frame::FromSegd(reply, bytes::Bytes::new()));
    }
}
