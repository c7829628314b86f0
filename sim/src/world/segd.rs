//! A simulated segd process: the real `Node` and a stand-in for its shell. `n` is the node's index.

mod effects;

use super::World;
use super::cores::Core;
use super::disk::Disk;
use super::event::{Act, Ask, Proc, What};
use super::links::{index_of, node_id};
use super::net::{Frame, PipeId};
use super::sectors::{Stop, Unusable};
use super::sometimes::Sometimes;
use super::tails::TailServe;
use super::trace::trace;
use super::watch::Watcher;
use metad_core::Answer;
use seam_wire::batch::BatchHeader;
use seam_wire::msg::{Decision, ToSegd};
use seam_wire::topic::AckMode;
use seam_wire::{Incarnation, Machine, NodeId, Offset, SegmentId};
use segd_core::io::{Input, ReportId, StreamId};
use segd_core::node::Node;
use std::collections::BTreeMap;

/// What the node has published to readers about one segment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shown {
    /// The first offset, or `None` until the segment is begun.
    pub start: Option<Offset>,
    /// The offset after the last record that readers may get from this replica.
    pub committed: Offset,
    pub decision: Option<Decision>,
    /// Whether this replica may serve reads.
    pub serves: bool,
}

/// A request to metad that waits for its answer.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "few calls are under way at once")]
pub enum Call {
    Register,
    Heartbeat,
    /// `ask` is kept for resending, and `tries` counts the resends so far.
    Report {
        id: ReportId,
        ask: Ask,
        tries: u8,
    },
}

#[derive(Default)]
pub struct Segd {
    /// The core, or `None` while the process is down.
    pub node: Option<Node>,
    pub disk: Disk,
    /// The factor by which a fault currently slows the disk's syncs.
    pub slow: Option<u64>,
    /// Whether the disk has failed for good. Only a replacement clears this.
    pub disk_failed: bool,
    /// Whether the journal has stopped after an I/O error. A restart clears this.
    pub journal_failed: bool,
    /// The highest segment id that existed when this node last lost data. The oracle excuses
    /// missing records in segments up to this id.
    pub lost_through: Option<SegmentId>,
    /// A planned crash: (effects to carry out first, microseconds until the restart).
    pub dies_after: Option<(usize, u64)>,
    pub shown: BTreeMap<SegmentId, Shown>,
    /// For each segment that retention deleted here, the range's log start at that time.
    pub trimmed: BTreeMap<SegmentId, Offset>,
    pub tails: BTreeMap<PipeId, TailServe>,
    /// The core's stream id and the segment for each append pipe.
    appends: BTreeMap<PipeId, (StreamId, SegmentId)>,
    /// The pipe of each append stream.
    pipes: BTreeMap<StreamId, PipeId>,
    next_stream: u64,
    /// The unanswered requests to metad, by request id.
    calls: BTreeMap<u64, Call>,
    /// The index of the metad member that this node takes for the leader.
    pub member: u8,
    /// Whether metad has accepted this incarnation's registration.
    pub registered: bool,
    /// The pipe of the heartbeat session, and the index of the member at its other end.
    pub session: Option<(PipeId, u8)>,
    /// The time of the next heartbeat. Heartbeat events before it are stale.
    pub beat_due: u64,
    pub watcher: Watcher,
}

impl Core for Node {
    fn check(&self) {
        self.assert_invariants();
    }
}

impl World {
    pub(super) fn segd(&mut self, n: u8) -> &mut Segd {
        &mut self.segds[usize::from(n)]
    }

    pub(super) fn segd_of(&self, node: NodeId) -> &Segd {
        &self.segds[usize::from(index_of(node))]
    }

    pub(super) fn incarnation(&self, n: u8) -> Incarnation {
        Incarnation(u64::from(self.state(Proc::Segd(n)).life))
    }

    /// Restores the node from its disk, and schedules its registration, its watch and its links.
    pub(super) fn start_segd(&mut self, n: u8) {
        let incarnation = self.incarnation(n);
        let settings = self.plan.segd.clone();
        let segd = self.segd(n);
        let restored = segd.disk.restore();
        let segments: Vec<SegmentId> = restored.iter().map(|replica| replica.spec.id).collect();
        let mark = segd.disk.founded;
        let node = Node::new(node_id(n), incarnation, settings, mark, restored);
        for segment in segments {
            let epoch = node.replica(segment).map(|replica| replica.epoch());
            self.oracle
                .promises
                .restored(n, segment, epoch.unwrap_or_default());
        }
        self.segd(n).node = Some(node);
        let me = Proc::Segd(n);
        self.at(self.now + 1, me, What::Beat);
        self.at(self.now + 1, me, What::Watch);
        for peer in (0..self.plan.sizes.segds).filter(|peer| *peer != n) {
            let at = self.now + self.dice(me).between(1, 2_000);
            self.act_at(at, Act::Connect { from: n, to: peer });
        }
    }

    /// Drops the node's memory, its links and some unsynced writes. Replaces the disk if the
    /// journal cannot recover from it.
    pub(super) fn crash_segd(&mut self, n: u8) {
        self.see_segd_crash(n);
        for peer in (0..self.plan.sizes.segds).filter(|peer| *peer != n) {
            self.disconnect(peer, n);
            let own = self.net.link(n, peer);
            own.up = false;
            own.epoch += 1;
        }
        let unsynced = self.segd(n).disk.unsynced();
        let power_is_off = self.power_is_off;
        let dice = self.dice(Proc::Segd(n));
        let kept = dice.index(unsynced + 1);
        let stop = if dice.percent(50) || power_is_off {
            Stop::PowerCut
        } else {
            Stop::Kill
        };
        let youngest = self.youngest();
        let replicated = self.plan.topic.ack == AckMode::Replicated;
        let segd = self.segd(n);
        if replicated {
            segd.lost_through = Some(youngest); // Acked records may have been unsynced.
        }
        let recovered = segd.disk.crash(stop, kept);
        *segd = Segd {
            disk: std::mem::take(&mut segd.disk),
            slow: segd.slow,
            disk_failed: segd.disk_failed,
            lost_through: segd.lost_through,
            ..Segd::default()
        };
        if let Err(why) = recovered {
            self.stats.reached.hit(match why {
                Unusable::Refused => Sometimes::JournalRefuses,
                Unusable::Truncated => Sometimes::UnvouchedCut,
            });
            self.lose_disk(n);
        }
    }

    /// Ticks the node if its deadline has passed.
    pub(super) fn segd_timer(&mut self, n: u8) {
        let deadline = self.segd(n).node.as_ref().and_then(Node::next_deadline);
        if self.is_due_or_rearm(Proc::Segd(n), deadline) {
            self.segd_input(n, Input::Tick);
        }
    }

    /// Handles the events that only nodes receive: from peers, from the disk and for heartbeats.
    pub(super) fn at_segd(&mut self, n: u8, what: What) {
        let me = Proc::Segd(n);
        match what {
            What::Peer {
                from,
                link,
                segment,
                msg,
                payload,
            } => {
                if self.peer_arrives(from, n, link) {
                    self.see_peer(n, segment, &msg);
                    let bytes = payload.len();
                    trace!(self, "{me:?} <- {from} {segment} {msg:?} +{bytes}");
                    let input = Input::Peer {
                        from,
                        segment,
                        msg,
                        payload,
                        trace: None,
                    };
                    self.segd_input(n, input);
                }
            }
            What::Founded(first) => {
                self.segd(n).disk.founded = Some(first);
                self.segd_input(n, Input::DiskMarked { first });
            }
            What::PeerUp(node) => {
                trace!(self, "{me:?} link to {node} stands");
                self.segd_input(n, Input::PeerUp(node));
            }
            What::JournalFailed => self.journal_fails(n),
            What::Synced { .. } | What::Received
                if self.segd(n).disk_failed || self.segd(n).journal_failed => {}
            What::Synced { entries } => {
                match self.segd(n).disk.sync_done(entries) {
                    Ok(false) => {}
                    Ok(true) => self.start_sync(n),
                    Err(_) => return self.journal_fails(n),
                }
                self.tell_completed(n);
            }
            What::Received => self.tell_completed(n),
            What::ReadDone(input) => self.segd_input(n, *input),
            What::Answer(call, answer) => self.segd_answer(n, call, answer),
            What::TailStep { pipe } => self.step_tail(n, pipe),
            What::Beat => self.beat(n),
            other => unreachable!("{me:?} received {other:?}"),
        }
    }

    /// Steps the node, if it is up, and carries out its effects.
    pub(super) fn segd_input(&mut self, n: u8, input: Input) {
        self.step_core(
            Proc::Segd(n),
            input,
            |world| Some((world.segd(n).node.as_mut()?, &())),
            |world, effect| world.carry_out(n, effect),
        );
    }

    /// Handles a frame from a router or from metad.
    pub(super) fn segd_frame(&mut self, n: u8, pipe: PipeId, frame: Frame) {
        let me = Proc::Segd(n);
        match frame {
            Frame::ToSegd(segment, ToSegd::AppendOpen, _) => {
                let segd = self.segd(n);
                let stream = StreamId(segd.next_stream);
                segd.next_stream += 1;
                segd.appends.insert(pipe, (stream, segment));
                segd.pipes.insert(stream, pipe);
                self.segd_input(n, Input::StreamOpen { stream, segment });
            }
            Frame::ToSegd(_, ToSegd::Append { seq }, batch) => {
                let Some((stream, segment)) = self.segd(n).appends.get(&pipe).copied() else {
                    return;
                };
                trace!(self, "{me:?} {segment} append {seq}");
                let header = BatchHeader::parse(&batch).expect("the client built it");
                let append = Input::Append {
                    stream,
                    seq,
                    header,
                    batch,
                    trace: None,
                };
                self.segd_input(n, append);
            }
            Frame::ToSegd(segment, ToSegd::TailOpen { from, until }, _) => {
                self.serve_tail(n, pipe, segment, from, until)
            }
            Frame::ToSegd(segment, ToSegd::Committed, _) => self.answer_committed(n, pipe, segment),
            Frame::Update(update) => {
                if self.segd(n).watcher.takes(pipe, &update) {
                    trace!(self, "{me:?} sees v{} {:?}", update.version, update.items);
                    self.segd_input(n, Input::Meta(update));
                }
            }
            other => unreachable!("{me:?} received {other:?}"),
        }
    }

    /// Cleans up after a pipe. Opens a new session or watch if the pipe carried one.
    pub(super) fn segd_pipe_gone(&mut self, n: u8, pipe: PipeId) {
        let segd = self.segd(n);
        segd.tails.remove(&pipe);
        if let Some((stream, _)) = segd.appends.remove(&pipe) {
            segd.pipes.remove(&stream);
            self.segd_input(n, Input::StreamClosed { stream });
        }
        self.own_session_gone(n, pipe);
        self.watch_gone(Proc::Segd(n), pipe);
    }

    fn send_report(&mut self, n: u8, id: ReportId, ask: Ask, tries: u8) {
        let request = ask.clone();
        self.segd_call(n, Call::Report { id, ask, tries }, request);
    }

    /// Sends `ask` to the presumed leader, and keeps `call` until the answer or the timeout.
    pub(super) fn segd_call(&mut self, n: u8, call: Call, ask: Ask) {
        let member = self.segd(n).member;
        let id = self.ask(Proc::Segd(n), member, ask);
        self.segd(n).calls.insert(id, call);
    }

    fn segd_answer(&mut self, n: u8, call: u64, answer: Option<Answer>) {
        let metads = self.plan.sizes.metads;
        let leader = self.metad.leader;
        let segd = self.segd(n);
        let Some(call) = segd.calls.remove(&call) else {
            return;
        };
        let missed = matches!(answer, None | Some(Answer::NotLeader));
        if missed {
            // A follower redirects to the leader. After a timeout the node tries the next member.
            let next = (segd.member + 1) % metads;
            segd.member = if answer.is_some() {
                leader.unwrap_or(next)
            } else {
                next
            };
        }
        match (call, answer) {
            (Call::Register, Some(Answer::Registered { next_segment, .. })) => {
                segd.registered = true;
                self.segd_input(n, Input::Registered { next_segment });
                self.beat_at(n, self.now + 1);
            }
            (Call::Heartbeat, Some(Answer::Heartbeat { known })) => segd.registered &= known,
            (Call::Report { id, .. }, Some(Answer::Report { done, why })) => {
                trace!(self, "segd-{} report {id:?} done {done} {why}", n + 1);
                self.segd_input(n, Input::ReportAnswered { id, done });
            }
            (Call::Report { id, ask, tries }, None | Some(Answer::NotLeader)) if tries < metads => {
                self.send_report(n, id, ask, tries + 1);
            }
            (Call::Report { id, .. }, _) => {
                self.segd_input(n, Input::ReportAnswered { id, done: false })
            }
            (Call::Register | Call::Heartbeat, _) => {}
        }
    }
}
