//! The node's disk as the core sees it: unfinished reads and writes.

use super::context::Context;
use super::{Node, Outbox};
use crate::io::{Durability, Effect, Token, Write};
use seamlog_wire::{Epoch, NodeId, Offset, SegmentId};
use std::collections::{BTreeMap, VecDeque};

/// What an unfinished journal write contains. The segment gets it back when the write completes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PendingWrite {
    /// The header of a new replica.
    Header,
    Records(RecordsWrite),
    /// The promise to refuse writers below this epoch.
    Promise(Epoch),
    /// The segment's decided end and successor. Nothing waits for this write.
    Decision,
    /// An idle replica's promise to sync its next write before confirming it. Nothing waits for it.
    IdleMark,
}

/// A write of a segment's start, records or seal entry, or several of them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RecordsWrite {
    /// The primary or recovery agent that waits for `Stored`.
    pub sender: NodeId,
    /// The sender's epoch.
    pub epoch: Epoch,
    /// The offset after the replica's last record, including this write.
    pub end: Offset,
    /// The write includes the seal entry.
    pub sealed: bool,
}

/// Why batches are read from the local replica, and which node they go to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReadPurpose {
    /// The primary catches up a follower that needs batches which are no longer in memory.
    CatchUp(NodeId),
    /// The recovery agent on the given node fetches from this replica.
    RecoveryFetch(NodeId),
    /// The recovery agent on this node fills up the given node's replica.
    RecoveryCopy(NodeId),
}

/// The reads and journal writes that the shell has not completed yet.
#[derive(Debug, Default)]
pub(super) struct DiskQueue {
    /// The number of the latest read or write; 0 before the first.
    last_token: u64,
    /// Oldest first, which is also the order of completion.
    writes: VecDeque<(Token, SegmentId, PendingWrite)>,
    /// The running reads, each with the segment that asked for it.
    pub reads: BTreeMap<Token, (SegmentId, ReadPurpose)>,
    /// The reads for followers that have not started yet, oldest first.
    pub catch_ups: VecDeque<(SegmentId, Offset, NodeId)>,
}

impl DiskQueue {
    fn next_token(&mut self) -> Token {
        self.last_token += 1;
        Token(self.last_token)
    }

    /// Removes and returns the oldest write if its token is at most `completed`.
    pub fn pop_write_through(&mut self, completed: Token) -> Option<(SegmentId, PendingWrite)> {
        let &(_, segment, write) = self.writes.front().filter(|write| write.0 <= completed)?;
        self.writes.pop_front();
        Some((segment, write))
    }
}

impl Node {
    /// Journals the idle marks that are due. A full disk keeps its room for rolls and recoveries.
    pub(super) fn check_idle(&mut self, out: &mut Outbox) {
        if self.now < self.next_idle_check || self.verdict.is_none() || self.metadata.room.is_full {
            return;
        }
        self.next_idle_check = self.now.after_us(self.settings.idle_us);
        let all = self.segments.iter_mut();
        let idle = all.filter_map(|(id, it)| it.role.replica_mut()?.check_idle().then_some(*id));
        for id in Vec::from_iter(idle) {
            self.visit(id, out, |_, cx| {
                let mark = vec![Write::IDLE_MARK];
                cx.persist(mark, PendingWrite::IdleMark, Durability::Received);
            });
        }
    }
}

impl Context<'_> {
    /// Returns whether no other disk of this node can have had a replica of this segment. Otherwise
    /// a new replica would tell a recovery "empty", and acknowledged records could be cut off.
    /// False before metad has accepted this disk, and once a later process of this node has
    /// registered.
    pub fn no_other_disk_had_it(&self) -> bool {
        let replaced = self.metadata.incarnations.get(&self.me) > Some(&self.incarnation);
        self.verdict
            .is_some_and(|verdict| self.segment >= verdict.create_from)
            && !replaced
    }

    /// Appends `writes` to the journal. `Segment::on_persisted` gets `pending` when they complete.
    pub fn persist(&mut self, writes: Vec<Write>, pending: PendingWrite, durability: Durability) {
        let token = self.queues.disk.next_token();
        let segment = self.segment;
        self.queues.disk.writes.push_back((token, segment, pending));
        self.out.push(Effect::Persist {
            token,
            segment,
            writes,
            durability,
        });
    }

    /// Adds `write` to the node's latest journal write and makes that `Synced`, so that one sync
    /// covers both. `pending` replaces that write's description. Returns false and does nothing
    /// unless that write is still in the outbox and holds records of the same segment, sender and
    /// epoch.
    pub fn join_last_write(&mut self, write: Write, pending: RecordsWrite) -> bool {
        let latest_write = |effect: &&mut Effect| matches!(effect, Effect::Persist { .. });
        if let Some((last, segment, PendingWrite::Records(earlier))) =
            self.queues.disk.writes.back_mut()
            && *segment == self.segment
            && (earlier.sender, earlier.epoch) == (pending.sender, pending.epoch)
            && earlier.end <= pending.end
            && let Some(Effect::Persist {
                token,
                writes,
                durability,
                ..
            }) = self.out.iter_mut().rfind(latest_write)
            && token == last
        {
            writes.push(write);
            *durability = Durability::Synced;
            *earlier = pending;
            return true;
        }
        false
    }

    /// Like [`Context::read`], for a follower that is behind. The read waits for its turn, because
    /// a node that returns may be behind in thousands of segments.
    pub fn read_for_follower(&mut self, from: Offset, follower: NodeId) {
        self.queues
            .disk
            .catch_ups
            .push_back((self.segment, from, follower));
    }

    /// Reads one chunk of this segment, starting at `from`. `Segment::on_read` gets the result.
    pub fn read(&mut self, from: Offset, purpose: ReadPurpose) {
        let token = self.queues.disk.next_token();
        let segment = self.segment;
        self.queues.disk.reads.insert(token, (segment, purpose));
        self.out.push(Effect::Read {
            token,
            segment,
            from,
            max_bytes: self.settings.chunk_bytes,
        });
    }
}
