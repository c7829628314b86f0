//! Turns network traffic into events: frames on pipes (ordered streams between two processes),
//! messages on links between segd nodes, and the cuts and breaks of both.

use super::World;
use super::event::{Act, Proc, What};
use super::fault::Fault;
use super::net::{Frame, PipeId, Sent, SentFrame};
use super::sometimes::Sometimes;
use bytes::Bytes;
use seam_wire::msg::Peer;
use seam_wire::{NodeId, SegmentId};

/// Returns the id of the node at index `n`. Indexes start at 0 and ids at 1.
pub fn node_id(n: u8) -> NodeId {
    NodeId(u32::from(n) + 1)
}

/// The inverse of [`node_id`].
pub fn index_of(node: NodeId) -> u8 {
    u8::try_from(node.0 - 1).expect("nodes are few")
}

impl World {
    /// Opens a pipe. If `to` is down, `from` learns after a round trip that the pipe broke.
    pub(super) fn open_pipe(&mut self, from: Proc, to: Proc) -> PipeId {
        let (life, peer_life) = (self.state(from).life, self.state(to).life);
        let pipe = self.net.open([(from, life), (to, peer_life)]);
        if !self.state(to).up {
            self.net.pipes.remove(&pipe);
            let at = self.now + self.net.delay(from, to) * 2;
            self.at(at, from, What::Broken { pipe });
        } else if self.net.is_cut(from, to) || self.net.is_cut(to, from) || self.state(to).paused {
            self.act_at(
                self.now + self.net.plan.idle_us,
                Act::Idle { a: from, b: to },
            );
        }
        pipe
    }

    /// Sends a frame to the other end of `pipe`. Drops the frame if the pipe no longer exists.
    pub(super) fn send(&mut self, pipe: PipeId, from: Proc, frame: Frame) {
        self.stats.messages += 1;
        let Some(flow) = self.net.flow(pipe, from) else {
            return;
        };
        let sent = SentFrame {
            pipe,
            from,
            number: flow.sent,
            frame,
        };
        flow.sent += 1;
        if flow.stalled.is_empty() {
            self.transmit(sent);
        } else {
            flow.stall(sent);
        }
    }

    /// Schedules the arrival of a frame, or stalls it at a cut.
    fn transmit(&mut self, sent: SentFrame) {
        let from = sent.from;
        let (to, life) = self.net.pipes[&sent.pipe].peer(from);
        let delay = (!self.net.is_cut(from, to)).then(|| self.net.delay(from, to));
        let flow = self.net.flow(sent.pipe, from).expect("the pipe exists");
        let Some(delay) = delay else {
            return flow.stall(sent);
        };
        // Frames arrive in order, and never two at the same instant.
        let at = (self.now + delay).max(flow.last_arrival + 1);
        flow.last_arrival = at;
        self.at_life(at, to, life, What::Frame(sent));
    }

    /// Accepts a frame at `to`. Returns `None` if the pipe has broken, or if the frame must wait
    /// for a cut to end or for an earlier frame. A `Fin` removes the pipe.
    pub(super) fn arrived(&mut self, to: Proc, sent: SentFrame) -> Option<Frame> {
        let is_cut = self.net.is_cut(sent.from, to);
        let flow = self.net.flow(sent.pipe, sent.from)?;
        if is_cut || flow.received != sent.number {
            flow.stall(sent);
            return None;
        }
        flow.received += 1;
        if flow.stalled.contains_key(&flow.received) {
            self.act_at(self.now, Act::Release);
        }
        if let Frame::Fin = sent.frame {
            self.net.pipes.remove(&sent.pipe);
        }
        Some(sent.frame)
    }

    /// Closes the pipe after the frames that `from` has already sent.
    pub(super) fn close(&mut self, pipe: PipeId, from: Proc) {
        self.send(pipe, from, Frame::Fin);
    }

    /// Breaks the pipe and loses its frames in flight. Each end notices after its own delay.
    pub(super) fn break_pipe(&mut self, pipe: PipeId) {
        let Some(broken) = self.net.pipes.remove(&pipe) else {
            return;
        };
        let [(a, a_life), (b, b_life)] = broken.ends;
        let later = self.net.delay(a, b);
        self.at_life(self.now + later, a, a_life, What::Broken { pipe });
        let later = self.net.delay(b, a);
        self.at_life(self.now + later, b, b_life, What::Broken { pipe });
    }

    /// Handles an idle timeout: breaks all pipes and links between `a` and `b` if they are still
    /// cut off from each other or one of them is paused.
    pub(super) fn break_idle(&mut self, a: Proc, b: Proc) {
        let silent = self.net.is_cut(a, b)
            || self.net.is_cut(b, a)
            || self.state(a).paused
            || self.state(b).paused;
        if silent {
            for pipe in self.net.pipes_of(a) {
                if self.net.pipes[&pipe].peer(a).0 == b {
                    self.break_pipe(pipe);
                }
            }
            if let (Proc::Segd(a), Proc::Segd(b)) = (a, b) {
                self.disconnect(a, b);
                self.disconnect(b, a);
            }
        }
    }

    /// Sends a message from the node at index `from`. It may be lost, duplicated or break the link.
    pub(super) fn send_peer(
        &mut self,
        from: u8,
        to: NodeId,
        segment: SegmentId,
        msg: Peer,
        payload: Bytes,
    ) {
        let to = index_of(to);
        let (a, b) = (Proc::Segd(from), Proc::Segd(to));
        self.stats.messages += 1;
        if self.net.is_cut(a, b) {
            self.stats.reached.hit(Sometimes::CutHoldsUp);
            return self.disconnect(from, to);
        }
        match self.net.send_peer(self.now, from, to, segment) {
            Sent::Nowhere => {}
            Sent::Lost => self.stats.reached.hit(Sometimes::MessageLost),
            Sent::Broke => self.disconnect(from, to),
            Sent::Arrives { at, again } => {
                let link = self.net.link(from, to).epoch;
                let what = What::Peer {
                    from: node_id(from),
                    link,
                    segment,
                    msg,
                    payload,
                };
                if let Some(again) = again {
                    self.stats.reached.hit(Sometimes::MessageTwice);
                    self.at(again, b, what.clone());
                }
                self.at(at, b, what);
            }
        }
    }

    /// Returns whether a message sent in the link's `epoch` arrives: no break since, and no cut.
    pub(super) fn peer_arrives(&mut self, from: NodeId, to: u8, epoch: u32) -> bool {
        let from = index_of(from);
        let cut = self.net.is_cut(Proc::Segd(from), Proc::Segd(to));
        let link = self.net.link(from, to);
        link.epoch == epoch && !cut
    }

    /// Breaks the link in one direction, loses its messages in flight and schedules a reconnect.
    pub(super) fn disconnect(&mut self, from: u8, to: u8) {
        let link = self.net.link(from, to);
        if !link.up {
            return;
        }
        link.up = false;
        link.epoch += 1;
        let most = self.net.plan.reconnect_us.max(1_000);
        let at = self.now + self.dice(Proc::Segd(from)).between(1_000, most);
        self.act_at(at, Act::Connect { from, to });
    }

    /// Connects the link and tells node `from`. Retries later if `to` is unreachable.
    pub(super) fn connect(&mut self, from: u8, to: u8) {
        let (a, b) = (Proc::Segd(from), Proc::Segd(to));
        if self.net.link(from, to).up || !self.state(a).up {
            return; // A node that is down connects all its links when it starts.
        }
        let ready =
            self.runs(a) && self.runs(b) && !self.net.is_cut(a, b) && !self.net.is_cut(b, a);
        if !ready {
            let at = self.now + self.dice(a).between(5_000, 30_000);
            return self.act_at(at, Act::Connect { from, to });
        }
        self.net.link(from, to).up = true;
        let at = self.now + self.net.delay(b, a);
        self.at(at, a, What::PeerUp(node_id(to)));
    }

    /// Returns (sender, receiver, whether the reverse direction stays open) for each pair of
    /// processes that the cut at `index` of the plan separates.
    fn pairs_of_cut(&self, index: usize) -> Vec<(Proc, Proc, bool)> {
        let Fault::Cut {
            from, to, one_way, ..
        } = &self.plan.faults[index].1
        else {
            unreachable!("fault {index} is not a cut")
        };
        let pairs_of = |&a| to.iter().map(move |&b| (a, b, *one_way));
        let pairs = from.iter().flat_map(pairs_of);
        pairs.filter(|(a, b, _)| a != b).collect()
    }

    /// Starts the cut at `index` of the plan's faults, and schedules its idle timeouts and its end.
    /// Deposes metad's leader if the cut leaves it with a minority.
    pub(super) fn cut(&mut self, index: usize, for_us: u64) {
        for (a, b, one_way) in self.pairs_of_cut(index) {
            self.net.cut(a, b);
            if !one_way {
                self.net.cut(b, a);
            }
            self.act_at(self.now + self.net.plan.idle_us, Act::Idle { a, b });
        }
        self.act_at(self.now + for_us, Act::Uncut(index));
        self.look_at_leader();
    }

    /// Ends the cut at `index` of the plan's faults, and sends on the frames that it stalled.
    pub(super) fn uncut(&mut self, index: usize) {
        for (a, b, one_way) in self.pairs_of_cut(index) {
            self.net.uncut(a, b);
            if !one_way {
                self.net.uncut(b, a);
            }
        }
        self.release_stalled();
    }

    /// Transmits all stalled frames again, in order. Those that are still cut off stall again.
    pub(super) fn release_stalled(&mut self) {
        let flows = self.net.pipes.values_mut().flat_map(|pipe| &mut pipe.flows);
        let stalled = flows.flat_map(|flow| std::mem::take(&mut flow.stalled).into_values());
        for sent in stalled.collect::<Vec<_>>() {
            self.transmit(sent);
        }
    }
}
