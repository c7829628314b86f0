//! Everything that a node does for one segment.
//!
//! ```text
//! Segment
//! ├─ role: Absent
//! │      | Follower(LocalReplica)   stores what a primary or a recovery agent sends
//! │      | Primary(Writer)          has a LocalReplica too, and takes appends
//! └─ recovery: Option<RecoveryRun>  finds the end after the primary has failed
//! ```
//!
//! This file passes each event to the part that handles it. `lifecycle` creates and removes the
//! parts. Handlers that return `Option<()>` return `None` when they drop an event because the part
//! or the data it needs is missing. That is normal for late messages, and callers ignore it.

mod agent;
mod chunk;
mod closed;
mod lifecycle;
mod local_replica;
mod trust;
mod writer;

pub(crate) use chunk::Chunk;
pub use local_replica::RestoredReplica;
pub(crate) use writer::{PendingAppend, Writer};

use crate::fence::Raise;
use crate::io::{Effect, StreamId};
use crate::node::context::Context;
use crate::node::disk::{PendingWrite, ReadPurpose};
use crate::node::timers::Timer;
use crate::node::usage::Usage;
use crate::replica::{Replica, WriteRequest};
use crate::traps::{self, Trap};
use agent::RecoveryRun;
use bytes::Bytes;
use local_replica::LocalReplica;
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::msg::{FromSegd, Peer};
use seamlog_wire::{Epoch, NodeId, SegmentId};

/// A message from another node, or from this node to itself.
#[derive(Debug)]
pub(crate) struct PeerFrame {
    pub from: NodeId,
    /// The segment named in the frame. In a roll, the roll's other segment may handle the message.
    pub segment: SegmentId,
    pub msg: Peer,
    /// The batches of a `Replicate` or `RecoveryData` message; otherwise empty.
    pub payload: Bytes,
}

/// One node's state for one segment.
#[derive(Debug, Default)]
pub(crate) struct Segment {
    pub role: ReplicaRole,
    /// Set while this node is the segment's recovery agent, which it can be in any role.
    recovery: Option<Box<RecoveryRun>>,
}

/// Whether the node holds a replica of the segment, and whether it writes the segment.
#[derive(Debug, Default)]
pub(crate) enum ReplicaRole {
    /// The node has no replica.
    #[default]
    Absent,
    /// The node only stores and serves. A primary becomes this after a restart or after the seal.
    Follower(Box<LocalReplica>),
    /// This process is the segment's primary.
    Primary(Box<Writer>),
}

impl ReplicaRole {
    /// Returns the local replica of a follower or of the primary.
    pub fn replica(&self) -> Option<&LocalReplica> {
        match self {
            Self::Absent => None,
            Self::Follower(replica) => Some(replica),
            Self::Primary(writer) => Some(&writer.replica),
        }
    }

    pub fn replica_mut(&mut self) -> Option<&mut LocalReplica> {
        match self {
            Self::Absent => None,
            Self::Follower(replica) => Some(replica),
            Self::Primary(writer) => Some(&mut writer.replica),
        }
    }

    pub fn writer(&self) -> Option<&Writer> {
        match self {
            Self::Primary(writer) => Some(writer),
            Self::Absent | Self::Follower(_) => None,
        }
    }

    pub fn writer_mut(&mut self) -> Option<&mut Writer> {
        match self {
            Self::Primary(writer) => Some(writer),
            Self::Absent | Self::Follower(_) => None,
        }
    }
}

impl Segment {
    /// Creates a follower from a replica that was read from disk at startup.
    pub fn restored(replica: RestoredReplica) -> Self {
        Segment {
            role: ReplicaRole::Follower(Box::new(replica.into())),
            recovery: None,
        }
    }

    /// Returns true if the node has neither a replica nor a recovery of this segment.
    pub fn is_empty(&self) -> bool {
        self.role.replica().is_none() && self.recovery.is_none()
    }

    /// Returns this segment's part of what the node uses.
    pub fn usage(&self) -> Usage {
        let replica = self.role.replica();
        Usage {
            undecided: replica
                .is_some_and(|it| it.state.decision().is_none())
                .into(),
            ..self.role.writer().map(Writer::usage).unwrap_or_default()
        }
    }

    /// Passes a message to the replica, the primary or the recovery, by its kind and epoch.
    pub fn on_frame(&mut self, frame: PeerFrame, cx: &mut Context<'_>) -> Option<()> {
        let (from, about) = (frame.from, frame.segment);
        let role = &mut self.role;
        let recovery = self.recovery.as_deref_mut();
        match frame.msg {
            Peer::TableRequest { .. } | Peer::Fence { .. }
                if role.replica().is_none() && cx.copies.closed(cx.segment).is_some() =>
            {
                closed::on_request(frame, cx)?
            }

            // Messages to a replica.
            Peer::Open => match role.replica_mut() {
                Some(replica) => replica.on_open(from, cx),
                None => cx.remember_early_open(from),
            },
            Peer::Replicate {
                epoch,
                start,
                base,
                next,
                committed,
                seal,
                table,
            } => {
                let request = WriteRequest {
                    seal,
                    ..WriteRequest::records(epoch, start, base..next)
                };
                let replica = role.replica_mut()?;
                replica.committed = replica.committed.max(committed);
                replica.write(from, request, table, frame.payload, cx);
            }
            Peer::SubscribeSeal { watcher } => {
                let seal = role.replica_mut()?.state.subscribe(from, watcher)?;
                cx.send(from, Peer::SealHeld { seal });
            }
            Peer::TableRequest { .. } => cx.send_about(about, from, role.replica()?.final_table()?),
            Peer::Decided { decision } => self.decide(decision, cx)?,
            Peer::Fence {
                epoch,
                loss_accepted,
            } => self.on_fence(from, epoch, loss_accepted, cx)?,
            Peer::RecoveryFetch { epoch, from: at } => {
                if role.replica()?.state.epoch() == epoch {
                    cx.read(at, ReadPurpose::RecoveryFetch(from));
                }
            }

            // Answers of replicas to the primary or to the recovery agent.
            Peer::Opened => role.writer_mut()?.on_opened(from, cx),
            Peer::Stored {
                epoch: Epoch::PRIMARY,
                durable_end,
                sealed,
            } => {
                let writer = role.writer_mut().filter(|writer| writer.is_writing())?;
                writer.on_stored(from, durable_end, sealed, cx);
                if sealed {
                    self.retire_writer_if_done(cx);
                }
            }
            Peer::Stored {
                epoch, durable_end, ..
            } => {
                let recovery = recovery?.in_epoch(epoch)?;
                recovery.agent.holds(from, durable_end);
                recovery.advance(role.replica(), cx);
            }
            Peer::Resend { epoch, from: at } => match epoch {
                Epoch::PRIMARY => role.writer_mut()?.replicator(from)?.on_resend(at, cx),
                _ => recovery?.read_for_copy(from, at, cx),
            },
            Peer::Fenced { promised } => {
                self.drop_recovery_below(promised, cx);
                self.role.writer_mut()?.replicator(from)?.stop();
            }
            Peer::Promised { epoch, tail } => {
                let recovery = recovery?.in_epoch(epoch)?;
                recovery.on_promised(from, tail, cx);
                recovery.advance(role.replica(), cx);
            }
            Peer::Testified { epoch, tail } => {
                let recovery = recovery?.in_epoch(epoch)?;
                recovery.on_testified(from, tail, cx);
                recovery.advance(role.replica(), cx);
            }
            Peer::CannotAnswer { epoch } => {
                let recovery = recovery?.in_epoch(epoch)?;
                recovery.on_cannot_answer(from, cx);
                recovery.advance(role.replica(), cx);
            }
            Peer::RecoveryData {
                epoch,
                base,
                next,
                table,
                start,
            } => {
                let chunk = Chunk::new(base..next, frame.payload);
                let recovery = recovery?.in_epoch(epoch)?;
                if recovery.agent.decision().is_some() {
                    recovery.on_fetched(start, table, chunk, role.replica_mut()?, cx);
                } else {
                    recovery.on_salvaged(from, table, chunk, cx);
                    recovery.advance(role.replica(), cx);
                }
            }

            // Messages of a roll to the new primary.
            Peer::Ping { nonce } => {
                role.writer()?;
                cx.send(from, Peer::Pong { nonce });
            }
            Peer::Table {
                prior,
                end,
                snapshot,
            } => role.writer_mut()?.on_table(prior, end, &snapshot, cx),
            begin @ Peer::Begin { .. } => role.writer_mut()?.on_begin(from, begin, cx)?,
            Peer::SealHeld { seal } => role.writer_mut()?.on_seal_held(from, about, seal, cx),

            // Answers of the new primary to the old segment.
            Peer::Pong { .. } => role.writer_mut()?.roll.on_pong(about, cx),
            Peer::Begun { .. } => {
                if let Some(recovery) = recovery {
                    recovery.candidate_begun |= recovery.agent.candidate() == about;
                }
                role.writer_mut()?.roll.on_begun(about, cx);
            }
        }
        Some(())
    }

    /// Runs the retry or check that `timer` stands for.
    pub fn on_timer(&mut self, timer: Timer, cx: &mut Context<'_>) -> Option<()> {
        let writer = self.role.writer_mut();
        match timer {
            Timer::Report(id) => cx.send_report(id),
            Timer::Open => writer?.ask_followers_to_open(cx),
            Timer::Ping => writer?.ping_candidates(cx),
            Timer::Begin => writer?.repeat_begin(cx),
            Timer::Subscribe => writer?.subscribe_to_seal(cx),
            Timer::Resend(follower) => writer?.check_follower(follower, cx)?,
            Timer::Roll => cx.settle_later(),
            Timer::Recovery => self.recovery.as_mut()?.retry(self.role.replica(), cx),
            Timer::Retire => {
                cx.close_streams();
                self.retire_writer(cx);
            }
            Timer::Stall => writer?.check_for_stall(cx),
        }
        Some(())
    }

    /// Sends the answers that had to wait until `write` was complete. Then lets the primary or the
    /// recovery continue, and serves reads if a follower now holds the whole decided segment.
    pub fn on_persisted(&mut self, write: PendingWrite, cx: &mut Context<'_>) -> Option<()> {
        let replica = self.role.replica_mut()?;
        match write {
            PendingWrite::Header => {
                replica.on_header_durable(cx);
                self.role.writer_mut()?.on_opened(cx.me, cx);
            }
            PendingWrite::Records(records) => {
                replica.on_records_durable(records, cx);
                self.publish_if_complete(cx);
                let recovery = self.recovery.as_mut()?;
                recovery.on_local_progress(self.role.replica()?, cx);
            }
            PendingWrite::Promise(epoch) => replica.on_promise_durable(epoch, cx),
            PendingWrite::Decision | PendingWrite::IdleMark => {}
        }
        Some(())
    }

    /// Sends batches that were read from the local replica to the node that needs them.
    pub fn on_read(&mut self, why: ReadPurpose, chunk: Chunk, cx: &mut Context<'_>) -> Option<()> {
        let role = &mut self.role;
        let recovery = self.recovery.as_mut();
        match why {
            ReadPurpose::CatchUp(to) => role.writer_mut()?.replicator(to)?.on_read(chunk, cx),
            ReadPurpose::RecoveryFetch(to) => role.replica()?.answer_fetch(to, chunk, cx)?,
            ReadPurpose::RecoveryCopy(to) => recovery?.send_copy(to, chunk, role.replica()?, cx)?,
        }
        Some(())
    }

    /// Answers a router's new append stream. Redirects it if the segment has a successor or was not
    /// chosen. Otherwise the primary accepts it, and any other node sends a retryable error and
    /// closes it.
    pub fn open_stream(&self, stream: StreamId, cx: &mut Context<'_>) {
        let me = cx.me;
        let segment = cx.segment;
        let writer = self.role.writer();
        let switched = writer.and_then(|writer| Some(writer.primary.seal()?.decision()));
        let moved = switched.or(cx.metadata.redirection(segment));
        if writer.is_some() || moved.is_some() {
            return cx.accept_stream(stream, moved);
        }
        let (code, problem) = match cx.view() {
            Some(_) => (ErrorCode::NotPrimary, "is not the primary of"),
            None => (ErrorCode::UnknownSegment, "does not know"),
        };
        let detail = format!("{me} {problem} {segment}; look up the range's head again");
        let error = WireError::retry(code, detail);
        cx.reply(stream, FromSegd::Error { error }, None);
        cx.out.push(Effect::CloseStream { stream });
    }

    /// Handles a recovery agent's request to refuse all writers below `epoch`.
    fn on_fence(
        &mut self,
        agent: NodeId,
        epoch: Epoch,
        loss_accepted: bool,
        cx: &mut Context<'_>,
    ) -> Option<()> {
        let raise = match self.role.replica_mut().filter(|r| r.header_durable) {
            // A missing replica may have been lost, so it must not answer as an empty one.
            None => traps::active(Trap::LostDiskVotes).then_some(Raise::Answer),
            Some(_) if traps::active(Trap::UnfencedRead) => Some(Raise::Answer),
            Some(replica) if loss_accepted => replica.state.fence_accepting_loss(epoch, agent),
            Some(replica) => replica.state.fence(epoch, agent),
        };
        let answer = match self.role.replica() {
            Some(replica) => replica.state.answer(epoch),
            None => Replica::new(cx.segment).answer(epoch),
        };
        match raise {
            None => cx.send(agent, Peer::CannotAnswer { epoch }),
            Some(Raise::Answer) => cx.send(agent, answer),
            Some(Raise::Refused(promised)) => cx.send(agent, Peer::Fenced { promised }),
            Some(Raise::Wait) => {}
            Some(Raise::Persist) => {
                if let Some(writer) = self.role.writer_mut() {
                    writer.on_own_replica_fenced(cx);
                }
                if traps::active(Trap::EpochAfterReply) {
                    cx.send(agent, answer);
                }
                self.role.replica_mut()?.persist_promise(epoch, cx);
            }
        }
        Some(())
    }

    /// Panics if the state of the replica or the primary breaks an invariant.
    pub fn assert_invariants(&self) {
        if let Some(writer) = self.role.writer() {
            writer.assert_invariants();
        }
        if let Some(replica) = self.role.replica() {
            replica.state.assert_invariants();
        }
    }
}
