//! A site is one node's replica of the old segment, together with its journal queue and its disk.
//!
//! Writes reach the disk in queue order, and a crash keeps any prefix of the queue. In the
//! `unordered` configuration a promise may overtake records.

use crate::layout::{OLD, START};
use crate::message::Records;
use seamlog_wire::msg::{Decision, ReplicaTail, SealEntry};
use seamlog_wire::{Epoch, NodeId, Offset};
use segd_core::fence::Raise;
use segd_core::replica::{Accept, Replica, RestoredState, Stored, WriteRequest};

/// A journal write that is not durable yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum QueuedWrite {
    /// Records below `to`, written in `epoch`, and then `seal` if it is set. With `binds_start`,
    /// also the segment's start.
    Records {
        epoch: Epoch,
        binds_start: bool,
        to: Offset,
        seal: Option<SealEntry>,
    },
    /// The promise to refuse lower epochs.
    Promise(Epoch),
    /// The segment's decided end and successor.
    Decided(Decision),
}

/// The replica's reaction when a journal write becomes durable.
pub enum Completion {
    /// Records written in `epoch` are durable.
    Stored {
        epoch: Epoch,
        /// The ack to send, or `None` if the replica was fenced meanwhile.
        stored: Option<Stored>,
        /// The seal entry, if the primary wrote it and no fence came first.
        valid_vote: Option<SealEntry>,
        /// The seal entry that the replica actually announces to the successor as its vote. A
        /// deliberate bug (trap) can make it differ from `valid_vote`.
        vote: Option<SealEntry>,
    },
    /// A promise is durable. Holds the answer for the agent of that epoch, or `None` if the fence
    /// has risen further.
    Promised(Option<(Epoch, ReplicaTail)>),
    /// The write needs no answer.
    Nothing,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Site {
    /// The real replica's state in memory. A restart rebuilds it from `disk`.
    pub machine: Replica,
    /// All records from `START` on, durable or still queued.
    log: Records,
    /// The queued writes, oldest first.
    pub journal: Vec<QueuedWrite>,
    /// The durable state, which a restart recovers.
    disk: RestoredState,
    /// Whether this site has ever lost its disk.
    pub lost: bool,
    /// The candidates that subscribe to the seal entry, as (primary's node, candidate).
    watchers: Vec<(NodeId, seamlog_wire::SegmentId)>,
}

fn empty_disk() -> RestoredState {
    RestoredState {
        start: None,
        durable_end: Offset(0),
        seal: None,
        promised: Epoch::PRIMARY,
        decision: None,
        tail_known: true,
        testimony: None,
    }
}

impl Site {
    /// Creates an empty site. `watchers` subscribe now, and again after each restart.
    pub fn new(watchers: Vec<(NodeId, seamlog_wire::SegmentId)>) -> Self {
        let mut machine = Replica::new(OLD);
        for (node, segment) in &watchers {
            machine.subscribe(*node, *segment);
        }
        Site {
            machine,
            log: Records::default(),
            journal: Vec::new(),
            disk: empty_disk(),
            lost: false,
            watchers,
        }
    }

    /// Queues what is new in a write. Returns an ack only if nothing is new; it covers what is
    /// durable. Drops a write that the replica refuses or that would leave a hole.
    pub fn write(&mut self, request: WriteRequest, records: Records) -> Option<Stored> {
        match self.machine.accept(request) {
            Accept::Write {
                binds_start,
                from,
                to,
                seal,
            } => {
                let first = request.base.until(from);
                for name in records.slice(first, records.len()).names() {
                    self.log.push(*name);
                }
                let end = START.plus(self.log.len());
                assert_eq!(end, to, "R2: a write has one record per offset");
                self.journal.push(QueuedWrite::Records {
                    epoch: request.epoch,
                    binds_start,
                    to,
                    seal,
                });
                None
            }
            Accept::Known => Some(self.machine.stored()),
            // No answer is needed: missing records stay in the network, and a fenced sender may
            // never learn of the fence.
            Accept::Resend { .. } | Accept::Fenced { .. } | Accept::Ignore => None,
        }
    }

    /// Handles an agent's fence, and queues the promise if `epoch` is the highest so far. Returns
    /// the answer only if that promise is already durable. Ignores a lower epoch, and every fence
    /// after a lost disk.
    pub fn fence(&mut self, epoch: Epoch, agent: NodeId) -> Option<ReplicaTail> {
        match self.machine.fence(epoch, agent)? {
            Raise::Persist => {
                self.journal.push(QueuedWrite::Promise(epoch));
                None
            }
            Raise::Answer => Some(self.machine.tail()),
            Raise::Wait | Raise::Refused(_) => None,
        }
    }

    /// Gives the replica the decision, and queues a journal write if it is new.
    pub fn decide(&mut self, decision: Decision) {
        if self.machine.decide(decision) {
            self.journal.push(QueuedWrite::Decided(decision));
        }
    }

    /// Makes the queued write at index `nth` durable and tells the replica.
    pub fn synced(&mut self, nth: usize) -> Completion {
        let entry = self.journal.remove(nth);
        self.write_out(entry);
        match entry {
            QueuedWrite::Records {
                epoch, to, seal, ..
            } => {
                let stored = self.machine.persisted(epoch, to, seal.is_some());
                let own = epoch == Epoch::PRIMARY && self.machine.epoch() == Epoch::PRIMARY;
                let vote = seal.and_then(|_| self.machine.vote());
                Completion::Stored {
                    epoch,
                    stored,
                    valid_vote: seal.filter(|_| own),
                    vote,
                }
            }
            QueuedWrite::Promise(epoch) => {
                Completion::Promised(self.machine.promised(epoch).map(|(_, tail)| (epoch, tail)))
            }
            QueuedWrite::Decided { .. } => Completion::Nothing,
        }
    }

    fn write_out(&mut self, entry: QueuedWrite) {
        match entry {
            QueuedWrite::Records {
                binds_start,
                to,
                seal,
                ..
            } => {
                if binds_start {
                    self.disk.start = Some(START);
                }
                self.disk.durable_end = self.disk.durable_end.max(to);
                self.disk.seal = self.disk.seal.or(seal);
            }
            QueuedWrite::Promise(epoch) => self.disk.promised = self.disk.promised.max(epoch),
            QueuedWrite::Decided(decision) => self.disk.decision = Some(decision),
        }
    }

    /// Restarts the replica with only the first `kept` queued writes on disk. Returns the vote that
    /// it then sends to its subscribers, if any.
    pub fn restart(&mut self, kept: usize) -> Option<SealEntry> {
        for entry in std::mem::take(&mut self.journal).into_iter().take(kept) {
            self.write_out(entry);
        }
        self.log = self.log.slice(0, START.until(self.disk.durable_end));
        self.restore()
    }

    /// Restarts the replica on an empty disk; it then takes no writes and answers no fences. Always
    /// returns `None`, because no seal entry is left to vote with.
    pub fn lose_disk(&mut self) -> Option<SealEntry> {
        self.journal.clear();
        self.log = Records::default();
        self.disk = empty_disk();
        self.disk.tail_known = false;
        self.lost = true;
        self.restore()
    }

    fn restore(&mut self) -> Option<SealEntry> {
        self.machine = Replica::restored(OLD, self.disk);
        let mut vote = None;
        for (node, segment) in &self.watchers {
            vote = self.machine.subscribe(*node, *segment).or(vote);
        }
        vote
    }

    /// Returns the seal entry on disk, unless the disk also holds a promise to an agent.
    pub fn valid_vote_on_disk(&self) -> Option<SealEntry> {
        self.disk
            .seal
            .filter(|_| self.disk.promised == Epoch::PRIMARY)
    }

    /// Returns the name of the durable record at `offset`.
    pub fn record(&self, offset: Offset) -> Option<u8> {
        if offset < START || offset >= self.disk.durable_end {
            return None;
        }
        self.log.names().get(START.until(offset) as usize).copied()
    }

    /// Returns the durable records in `from..to`.
    pub fn durable(&self, from: Offset, to: Offset) -> Records {
        let to = to.min(self.disk.durable_end);
        self.log.slice(START.until(from), START.until(to))
    }

    /// Returns the offset after the last record on disk, or `START` if there is none.
    pub fn durable_end(&self) -> Offset {
        self.disk.durable_end.max(START)
    }

    pub fn seal_on_disk(&self) -> Option<SealEntry> {
        self.disk.seal
    }
}
