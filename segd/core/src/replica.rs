//! The rules for one replica of a segment: which writes it accepts, what is durable, and what it
//! has promised. It tracks offsets only; the caller passes the bytes to the journal.
//!
//! A replica has one start (invariant R3) and one decision (invariant R5). Once fenced, it
//! acknowledges nothing to its old primary (invariant R8).

use crate::fence::{Fence, Raise};
use crate::traps::{self, Trap};
use seamlog_wire::identity::Lineage;
use seamlog_wire::msg::{Decision, Peer, ReplicaTail, SealEntry};
use seamlog_wire::{Epoch, NodeId, Offset, SegmentId};
use std::collections::BTreeSet;
use std::ops::Range;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Replica {
    id: SegmentId,
    /// The one epoch that may write, and whether the promise to it is durable.
    fence: Fence,
    /// The recovery agent that last raised the fence. It is answered when the promise is durable.
    agent: Option<NodeId>,
    /// The segment's first offset, once the replica knows it.
    start: Option<Offset>,
    /// The start was handed to the journal.
    start_written: bool,
    /// The offset after the last record handed to the journal. Without records it is the start, or
    /// 0 while that is unknown.
    written_end: Offset,
    /// The offset after the last record whose journal write is complete. At most `written_end`.
    durable_end: Offset,
    /// The primary's seal entry, once it was handed to the journal.
    seal: Option<SealEntry>,
    seal_durable: bool,
    /// The seal entry became durable before any fence, so it counts at the successor's gate.
    seal_votes: bool,
    /// The segment's final end and successor, once the replica knows them.
    decision: Option<Decision>,
    /// The candidates that subscribed to the seal entry, as (the candidate's primary, the
    /// candidate).
    watchers: BTreeSet<(NodeId, SegmentId)>,
    /// False if the replica may have lost records that it confirmed, for example in a crash before
    /// a sync. Such a replica accepts no writes and serves no tails. It makes no promises either,
    /// unless it has a `testimony`.
    tail_known: bool,
    /// Where a corrupt replica ends, if it still knows that. It has confirmed nothing beyond.
    testimony: Option<ReplicaTail>,
}

/// A request from the writer of `epoch` to store the records `base..next`, and then `seal` if it is
/// set. `start` is the segment's first offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct WriteRequest {
    pub epoch: Epoch,
    pub start: Offset,
    pub base: Offset,
    pub next: Offset,
    pub seal: Option<SealEntry>,
}

impl WriteRequest {
    /// Creates a request without a seal entry.
    pub fn records(epoch: Epoch, start: Offset, offsets: Range<Offset>) -> Self {
        WriteRequest {
            epoch,
            start,
            base: offsets.start,
            next: offsets.end,
            seal: None,
        }
    }
}

/// What the caller must do about a [`WriteRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Accept {
    /// Journal the segment's start if `binds_start`, then the records `from..to`, then `seal` if it
    /// is set. Call [`Replica::persisted`] when the write is complete.
    Write {
        binds_start: bool,
        from: Offset,
        to: Offset,
        seal: Option<SealEntry>,
    },
    /// The request has nothing new. Answer with [`Replica::stored`].
    Known,
    /// Records before the request are missing. Ask the writer to resend, starting at `from`.
    Resend { from: Offset },
    /// The fence is at the higher epoch `promised`. Tell the writer so.
    Fenced { promised: Epoch },
    /// Do not answer. The replica may have lost records, has not been fenced for this epoch yet, or
    /// the request goes past the decided end.
    Ignore,
}

/// What a replica confirms to its writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The offset after the last durable record.
    pub durable_end: Offset,
    /// The seal entry is durable too.
    pub sealed: bool,
}

/// A replica's state as read from disk at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RestoredState {
    /// The segment's first offset, or `None` if the replica never received it.
    pub start: Option<Offset>,
    /// The offset after the last record on disk. Without records it is the start, or 0 if there is
    /// none.
    pub durable_end: Offset,
    pub seal: Option<SealEntry>,
    /// The highest epoch promised to a recovery agent, or [`Epoch::PRIMARY`] if none was.
    pub promised: Epoch,
    pub decision: Option<Decision>,
    /// False if the replica may have confirmed records that are not on disk.
    pub tail_known: bool,
    /// All that the replica can have confirmed, if its corrupt file still shows that. The other
    /// fields describe only the part before the corruption.
    pub testimony: Option<ReplicaTail>,
}

impl RestoredState {
    /// The state of a replica that was created and never written.
    pub const EMPTY: Self = RestoredState {
        start: None,
        durable_end: Offset(0),
        seal: None,
        promised: Epoch::PRIMARY,
        decision: None,
        tail_known: true,
        testimony: None,
    };
}

impl Replica {
    /// Creates an empty replica.
    pub fn new(id: SegmentId) -> Self {
        Self::restored(id, RestoredState::EMPTY)
    }

    /// Creates a replica from its state on disk. Its seal entry counts at the gate only if it was
    /// never fenced.
    pub fn restored(id: SegmentId, state: RestoredState) -> Self {
        let promised = if traps::active(Trap::PromiseForgotten) {
            Epoch::PRIMARY
        } else {
            state.promised
        };
        Replica {
            id,
            fence: Fence::restored(promised),
            agent: None,
            start: state.start,
            start_written: state.start.is_some(),
            written_end: state.durable_end,
            durable_end: state.durable_end,
            seal: state.seal,
            seal_durable: state.seal.is_some(),
            seal_votes: state.seal.is_some() && state.promised == Epoch::PRIMARY,
            decision: state.decision,
            watchers: BTreeSet::new(),
            testimony: state.testimony,
            tail_known: state.tail_known
                || traps::active(Trap::LostDiskVotes)
                || traps::active(Trap::CleanStopBelieved),
        }
    }

    /// Checks a write. If it returns [`Accept::Write`], the replica counts that part as written.
    /// Takes a seal entry only from the primary. Panics on a second start, and on records after the
    /// seal entry.
    pub fn accept(&mut self, write: WriteRequest) -> Accept {
        if !self.tail_known {
            return Accept::Ignore;
        }
        if write.epoch < self.fence.raised() {
            return Accept::Fenced {
                promised: self.fence.raised(),
            };
        }
        let past_end = self.decision.is_some_and(|d| write.next > d.end);
        if past_end || !self.fence.admits(write.epoch) {
            return Accept::Ignore;
        }
        let copies_count = traps::active(Trap::CopiedSealsVote);
        let seal = write
            .seal
            .filter(|_| write.epoch == Epoch::PRIMARY || copies_count);
        self.bind_start(write.start);
        if write.base > self.written_end {
            return Accept::Resend {
                from: self.written_end,
            };
        }
        let binds_start = !self.start_written;
        let seal =
            seal.filter(|seal| self.seal.is_none() && seal.end == write.next.max(self.written_end));
        let from = self.written_end;
        let to = write.next.max(from);
        if to == from && seal.is_none() && !binds_start {
            return Accept::Known;
        }
        assert!(
            self.seal.is_none() || to == from,
            "R5: records after the seal entry: {self:?}"
        );
        self.start_written = true;
        self.written_end = to;
        self.seal = self.seal.or(seal);
        Accept::Write {
            binds_start,
            from,
            to,
            seal,
        }
    }

    fn bind_start(&mut self, start: Offset) {
        if let Some(bound) = self.start {
            assert_eq!(bound, start, "R3: a second start: {self:?}");
            return;
        }
        self.start = Some(start);
        self.written_end = start;
        self.durable_end = start;
    }

    /// Notes that a write from `epoch` is complete: the records below `to`, and the seal entry if
    /// `seal`. Returns the answer for the writer, or `None` if the writer has been fenced since.
    pub fn persisted(&mut self, epoch: Epoch, to: Offset, seal: bool) -> Option<Stored> {
        self.durable_end = self.durable_end.max(to);
        self.assert_invariants();
        if seal {
            self.seal_durable = true;
            self.seal_votes = self.fence.was_never_raised()
                || traps::active(Trap::CopiedSealsVote)
                || traps::active(Trap::FenceNotRechecked);
        }
        self.fence.admits_completion(epoch).then(|| self.stored())
    }

    /// Returns what is durable, without checking the fence.
    pub fn stored(&self) -> Stored {
        Stored {
            durable_end: self.durable_end,
            sealed: self.seal_durable,
        }
    }

    /// Raises the fence for a recovery agent. After [`Raise::Persist`], persist the promise and
    /// call [`Replica::promised`]. Returns `None` if the replica does not know what it has
    /// confirmed.
    pub fn fence(&mut self, epoch: Epoch, agent: NodeId) -> Option<Raise> {
        if !self.knows_end() {
            return None;
        }
        let raise = self.fence.raise(epoch);
        if !matches!(raise, Raise::Refused(_)) {
            self.agent = Some(agent);
        }
        Some(raise)
    }

    /// Like [`Replica::fence`], after an operator accepted a loss. A replica that may have lost
    /// records is trusted again from now on, and answers with what it has.
    pub fn fence_accepting_loss(&mut self, epoch: Epoch, agent: NodeId) -> Option<Raise> {
        (self.tail_known, self.testimony) = (true, None);
        self.fence(epoch, agent)
    }

    /// Notes that the promise for `epoch`, and so every earlier write, is durable. Returns the
    /// agent to answer and the answer, or `None` if the fence has risen further.
    pub fn promised(&mut self, epoch: Epoch) -> Option<(NodeId, ReplicaTail)> {
        self.fence.persisted(epoch);
        let current = self.fence.promised() == epoch && self.fence.admits(epoch);
        let agent = self.agent.filter(|_| current)?;
        Some((agent, self.tail()))
    }

    /// Returns what the replica durably holds. An agent may rely on it only after a durable
    /// promise.
    pub fn tail(&self) -> ReplicaTail {
        // A later lineage does not know the decision, and must not end the segment after it.
        let forgotten = self
            .decision
            .filter(|_| Lineage::inherited(self.id, self.epoch()));
        let as_seal = forgotten.map(|Decision { end, next }| SealEntry {
            end,
            next,
            table_hash: 0,
        });
        let seal = as_seal.or(self.seal.filter(|_| self.seal_durable));
        ReplicaTail {
            start: self.start,
            durable_end: self.durable_end,
            seal,
        }
    }

    /// Subscribes the candidate `watcher`, whose primary is `node`, to the seal entry. Returns the
    /// current [`Replica::vote`].
    pub fn subscribe(&mut self, node: NodeId, watcher: SegmentId) -> Option<SealEntry> {
        self.watchers.insert((node, watcher));
        self.vote()
    }

    /// Returns the seal entry if it became durable before any fence, and so counts at the gate.
    pub fn vote(&self) -> Option<SealEntry> {
        self.seal.filter(|_| self.seal_votes && self.seal_durable)
    }

    /// Returns the subscribed candidates, each after the node of its primary.
    pub fn watchers(&self) -> impl Iterator<Item = (NodeId, SegmentId)> + '_ {
        self.watchers.iter().copied()
    }

    /// Stores the final end and successor. Returns true the first time. Panics if they change.
    pub fn decide(&mut self, decision: Decision) -> bool {
        let before = self.decision.replace(decision);
        assert!(
            before.is_none_or(|before| before == decision),
            "R5: the decision was {before:?} and has changed: {self:?}"
        );
        before.is_none()
    }

    /// Stores metad's decision after an accepted loss, replacing any other, and trusts the
    /// replica's records again. Returns true if the decision changed.
    pub fn overrule(&mut self, decision: Decision) -> bool {
        (self.tail_known, self.testimony) = (true, None);
        self.decision.replace(decision) != Some(decision)
    }

    pub fn decision(&self) -> Option<Decision> {
        self.decision
    }

    /// Returns the start and end of the decided segment if the replica holds all of it, and so may
    /// serve reads. Always `None` if the replica may have lost records.
    pub fn complete(&self) -> Option<(Offset, Offset)> {
        let decision = self.decision?;
        let start = self.start?;
        let holds_all = self.durable_end >= decision.end || traps::active(Trap::IncompleteServes);
        (holds_all && self.tail_known).then_some((start, decision.end))
    }

    /// Takes the start from metad if the sealed segment is empty, so that a replica that was never
    /// written counts as complete. Does nothing if `start != end` or the replica has a start.
    pub fn decided_bounds(&mut self, start: Offset, end: Offset) {
        if self.start.is_none() && start == end {
            self.bind_start(start);
        }
    }

    /// Returns true if the start and its producer table were handed to the journal.
    pub fn start_written(&self) -> bool {
        self.start_written
    }

    pub fn id(&self) -> SegmentId {
        self.id
    }

    pub fn start(&self) -> Option<Offset> {
        self.start
    }

    pub fn durable_end(&self) -> Offset {
        self.durable_end
    }

    pub fn written_end(&self) -> Offset {
        self.written_end
    }

    /// Returns the epoch that may write now, even if its promise is not durable yet.
    pub fn epoch(&self) -> Epoch {
        self.fence.raised()
    }

    /// Takes the replica out of service, because it may have lost records that it confirmed.
    pub fn distrust(&mut self) {
        (self.tail_known, self.testimony) = (false, None);
    }

    /// Takes the replica out of service, because its file is corrupt. It remembers where it ends,
    /// including the writes that the journal has yet to complete.
    pub fn note_corruption(&mut self) {
        if std::mem::take(&mut self.tail_known) {
            self.testimony = Some(ReplicaTail {
                start: self.start,
                durable_end: self.written_end,
                seal: self.seal,
            });
        }
    }

    /// Returns whether the replica knows all that it has confirmed, readable or not.
    pub fn knows_end(&self) -> bool {
        self.tail_known || (self.testimony.is_some() && !traps::active(Trap::CorruptionSilences))
    }

    /// Returns the answer for the agent of `epoch`. The promise must be durable (invariant H5).
    pub fn answer(&self, epoch: Epoch) -> Peer {
        match (self.tail_known, self.testimony) {
            (true, _) => Peer::Promised {
                epoch,
                tail: self.tail(),
            },
            (false, Some(tail)) => Peer::Testified { epoch, tail },
            (false, None) => Peer::CannotAnswer { epoch },
        }
    }

    /// Returns false if the replica may have lost records that it confirmed.
    pub fn tail_known(&self) -> bool {
        self.tail_known
    }

    /// Panics unless `start <= durable_end <= written_end`.
    pub fn assert_invariants(&self) {
        let end = self.durable_end;
        assert!(self.start <= Some(end), "R2: end below start: {self:?}");
        assert!(end <= self.written_end, "R1: durable, unwritten: {self:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{decision, seal};
    use std::assert_matches;

    fn write(epoch: u64, base: u64, next: u64) -> WriteRequest {
        WriteRequest::records(Epoch(epoch), Offset(10), Offset(base)..Offset(next))
    }

    fn sealed(at: u64) -> WriteRequest {
        WriteRequest {
            seal: Some(seal(at, 2)),
            ..write(0, at, at)
        }
    }

    #[test]
    fn takes_records_in_order_and_asks_for_what_is_missing() {
        let mut replica = Replica::new(SegmentId(1));
        assert_eq!(
            replica.accept(write(0, 12, 13)),
            Accept::Resend { from: Offset(10) }
        );
        let journal = |binds_start, from, to| Accept::Write {
            binds_start,
            from: Offset(from),
            to: Offset(to),
            seal: None,
        };
        assert_eq!(replica.accept(write(0, 10, 12)), journal(true, 10, 12));
        let stored = replica.persisted(Epoch(0), Offset(12), false);
        assert_eq!(stored.map(|s| s.durable_end), Some(Offset(12)));
        assert_eq!(replica.accept(write(0, 10, 12)), Accept::Known);
        assert_eq!(replica.accept(write(0, 10, 14)), journal(false, 12, 14));
    }

    #[test]
    fn a_write_that_completes_after_the_fence_is_not_acked_but_counts_in_the_answer() {
        let mut replica = Replica::new(SegmentId(1));
        replica.accept(write(0, 10, 12));
        assert_eq!(replica.fence(Epoch(1), NodeId(3)), Some(Raise::Persist));
        assert_eq!(replica.persisted(Epoch(0), Offset(12), false), None);
        let (agent, tail) = replica.promised(Epoch(1)).expect("answers");
        assert_eq!((agent, tail.durable_end), (NodeId(3), Offset(12)));
        assert_eq!(
            replica.accept(write(0, 12, 13)),
            Accept::Fenced { promised: Epoch(1) }
        );
    }

    #[test]
    fn a_copied_seal_entry_is_not_taken_and_never_votes() {
        let mut replica = Replica::new(SegmentId(1));
        replica.accept(write(0, 10, 11));
        replica.persisted(Epoch(0), Offset(11), false);
        replica.fence(Epoch(1), NodeId(3));
        replica.promised(Epoch(1));
        let mut copy = sealed(11);
        copy.epoch = Epoch(1);
        assert_eq!(replica.accept(copy), Accept::Known);
        assert_eq!(replica.vote(), None);
    }

    #[test]
    fn a_seal_entry_durable_after_the_fence_does_not_vote() {
        let mut replica = Replica::new(SegmentId(1));
        replica.accept(write(0, 10, 11));
        replica.accept(sealed(11));
        replica.fence(Epoch(1), NodeId(3));
        assert_eq!(replica.persisted(Epoch(0), Offset(11), true), None);
        assert_eq!(replica.vote(), None);
        let (_, tail) = replica.promised(Epoch(1)).expect("answers");
        assert!(tail.seal.is_some(), "the agent still sees the entry");
    }

    #[test]
    fn an_empty_first_segment_seals_at_its_start() {
        let mut replica = Replica::new(SegmentId(1));
        let mut request = sealed(0);
        request.start = Offset(0);
        let accepted = replica.accept(request);
        assert_matches!(accepted, Accept::Write { seal: Some(_), .. });
        replica.persisted(Epoch(0), Offset(0), true);
        assert_eq!(replica.subscribe(NodeId(9), SegmentId(2)), request.seal);
        assert!(replica.decide(decision(0, 2)));
        assert_eq!(replica.complete(), Some((Offset(0), Offset(0))));
    }

    #[test]
    fn a_replica_that_never_learnt_its_start_serves_nothing_of_a_segment_that_has_records() {
        let mut replica = Replica::new(SegmentId(1));
        replica.decide(decision(12, 2));
        assert_eq!(replica.complete(), None);
        replica.decided_bounds(Offset(10), Offset(12));
        assert_eq!(replica.complete(), None);
        let mut empty = Replica::new(SegmentId(1));
        empty.decide(decision(12, 2));
        empty.decided_bounds(Offset(12), Offset(12));
        assert_eq!(empty.complete(), Some((Offset(12), Offset(12))));
    }

    #[test]
    fn an_accepted_loss_makes_an_unknown_tail_answer_and_overrules_what_was_decided_here() {
        let mut state = RestoredState {
            start: Some(Offset(10)),
            durable_end: Offset(12),
            tail_known: false,
            ..RestoredState::EMPTY
        };
        let mut replica = Replica::restored(SegmentId(1), state);
        assert_eq!(replica.fence(Epoch(1), NodeId(3)), None);
        assert_eq!(
            replica.fence_accepting_loss(Epoch(1), NodeId(3)),
            Some(Raise::Persist)
        );
        assert_eq!(
            replica.promised(Epoch(1)).expect("answers").1.durable_end,
            Offset(12)
        );

        state.tail_known = true;
        let mut cut_off = Replica::restored(SegmentId(1), state);
        assert!(cut_off.decide(decision(12, 2)));
        assert!(cut_off.overrule(decision(11, 9)) && !cut_off.overrule(decision(11, 9)));
        assert_eq!(cut_off.complete(), Some((Offset(10), Offset(11))));
    }

    #[test]
    fn a_replica_that_lost_its_disk_answers_nobody() {
        let mut state = RestoredState::EMPTY;
        state.tail_known = false;
        let mut replica = Replica::restored(SegmentId(1), state);
        assert_eq!(replica.fence(Epoch(1), NodeId(3)), None);
        assert_eq!(replica.accept(write(0, 10, 11)), Accept::Ignore);
    }
}
