//! This node's replica of a segment. It journals what [`Replica`] accepts, keeps the producer table
//! up to date, and answers only after the journal has completed the write (invariant R1).

use super::Chunk;
use crate::idle::IdleMark;
use crate::io::{Counter, Durability, Effect, Write};
use crate::node::context::Context;
use crate::node::disk::{PendingWrite, RecordsWrite};
use crate::replica::{Accept, Replica, RestoredState, WriteRequest};
use crate::table::ProducerTable;
use crate::traps::{self, Trap};
use bytes::Bytes;
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::meta::SegmentSpec;
use seamlog_wire::msg::{Peer, SealEntry};
use seamlog_wire::table::TableSnapshot;
use seamlog_wire::{Epoch, NodeId, Offset, RangeId, Tick, batch};

/// A replica as the shell read it from disk at startup.
#[derive(Clone, Debug)]
pub struct RestoredReplica {
    pub spec: SegmentSpec,
    /// The replica's offsets, promise, seal entry and decision.
    pub state: RestoredState,
    /// The producer table at the segment's start.
    pub start_table: TableSnapshot,
    /// The producer table at `state.durable_end`.
    pub table: ProducerTable,
    /// The total size of the replica's batches.
    pub bytes: u64,
    /// The highest high watermark that is stored with a batch.
    pub committed: Offset,
}

#[derive(Debug)]
pub(crate) struct LocalReplica {
    /// The range that the replica's header names.
    pub range: RangeId,
    /// The replica's offsets, fence, seal entry and decision.
    pub state: Replica,
    /// Until its header is durable, the replica accepts no writes and makes no promises.
    pub header_durable: bool,
    /// The producer table at the segment's start.
    pub start_table: TableSnapshot,
    /// The producer table after the last batch that was handed to the journal.
    pub table: ProducerTable,
    /// The total size of the batches that were handed to the journal.
    pub bytes: u64,
    /// The highest high watermark that the primary has named. A follower hears it only with the
    /// next batch. No recovery may end the segment below it (invariant R1).
    pub committed: Offset,
    /// How far records must be written before they count as stored, by the topic's ack mode.
    record_durability: Durability,
    idle: IdleMark,
    /// The primary that gets `Opened` when the header becomes durable.
    waiting_primary: Option<NodeId>,
    write_starts: WriteStarts,
}

/// When each kind of journal write began, for trace spans. `None` if no such write is running.
#[derive(Debug, Default)]
struct WriteStarts {
    header: Option<Tick>,
    /// Not set for the primary's own seal entry.
    seal: Option<Tick>,
    promise: Option<Tick>,
}

impl From<RestoredReplica> for LocalReplica {
    fn from(restored: RestoredReplica) -> Self {
        LocalReplica {
            state: Replica::restored(restored.spec.id, restored.state),
            header_durable: true,
            start_table: restored.start_table,
            table: restored.table,
            bytes: restored.bytes,
            committed: restored.committed,
            idle: IdleMark::RESTORED,
            ..LocalReplica::empty(&restored.spec)
        }
    }
}

impl LocalReplica {
    fn empty(spec: &SegmentSpec) -> Self {
        LocalReplica {
            range: spec.range,
            state: Replica::new(spec.id),
            header_durable: false,
            start_table: TableSnapshot::default(),
            table: ProducerTable::default(),
            bytes: 0,
            committed: Offset(0),
            record_durability: spec.config.ack.into(),
            idle: IdleMark::default(),
            waiting_primary: None,
            write_starts: WriteStarts::default(),
        }
    }

    /// Creates an empty replica and starts writing its header. An `Open` that arrived earlier is
    /// answered when the header is durable.
    pub fn create(spec: &SegmentSpec, cx: &mut Context<'_>) -> Self {
        let header = Write::Header { spec: spec.clone() };
        cx.persist(vec![header], PendingWrite::Header, Durability::Synced);
        let mut replica = LocalReplica::empty(spec);
        replica.waiting_primary = cx.take_early_open();
        replica.write_starts.header = Some(cx.now);
        replica
    }

    /// Answers `Opened`, now or when the header is durable. A replica that may have lost records
    /// stays silent: it accepts no writes, so the primary must not count on it.
    pub fn on_open(&mut self, primary: NodeId, cx: &mut Context<'_>) {
        if !self.header_durable {
            self.waiting_primary = Some(primary);
        } else if self.state.tail_known() {
            cx.send(primary, Peer::Opened);
        }
    }

    /// Starts accepting writes, and sends `Opened` if a primary waits for it.
    pub fn on_header_durable(&mut self, cx: &mut Context<'_>) {
        self.header_durable = true;
        if let Some(primary) = self.waiting_primary.take() {
            cx.send(primary, Peer::Opened);
        }
        cx.span_as_new("replica.open", self.write_starts.header.take());
    }

    /// Journals what is new in a write from a primary or recovery agent, which may be on this node.
    /// Otherwise answers `Stored`, `Resend` or `Fenced`, or ignores the write. Logs and drops a
    /// payload that does not match the offsets. The first write must bring `start_table`, the
    /// producer table at the segment's start, or it gets `Resend`.
    pub fn write(
        &mut self,
        sender: NodeId,
        request: WriteRequest,
        start_table: Option<TableSnapshot>,
        payload: Bytes,
        cx: &mut Context<'_>,
    ) {
        let segment = cx.segment;
        let epoch = request.epoch;
        let start = request.start;
        let mut chunk = Chunk::new(request.base..request.next, payload);
        if !self.header_durable {
            return; // The primary sends again after `Opened`.
        }
        if cx.lacks_room_for(sender, epoch) && request.next > self.state.written_end().max(start) {
            return;
        }
        if !chunk.is_consistent() {
            let detail = format!("{sender} sent batches that do not match the message's offsets");
            let error = WireError::refused(ErrorCode::BadBatch, detail);
            return cx.out.push(Effect::Note { segment, error });
        }
        if !self.state.start_written() && start_table.is_none() {
            return cx.send(sender, Peer::Resend { epoch, from: start });
        }
        match self.state.accept(request) {
            Accept::Write {
                binds_start,
                from,
                to,
                seal,
            } => {
                let mut writes = Vec::new();
                if let Some(table) = start_table.filter(|_| binds_start) {
                    self.table = ProducerTable::from_snapshot(&table);
                    self.start_table = table.clone();
                    writes.push(Write::Start { start, table });
                }
                if to > from {
                    chunk.split_to(from); // The replica has these batches already.
                    self.count_batches(&chunk.payload);
                    writes.push(Write::Records {
                        committed: self.committed,
                        base: from,
                        next: to,
                        payload: chunk.payload,
                    });
                }
                if let Some(seal) = seal {
                    self.write_starts.seal = Some(cx.now);
                    writes.push(Write::Seal(seal));
                }
                let pending = RecordsWrite {
                    sender,
                    epoch,
                    end: to,
                    sealed: seal.is_some(),
                };
                self.persist_records(writes, pending, cx);
            }
            Accept::Known => self.send_stored(sender, epoch, cx),
            Accept::Resend { from } => cx.send(sender, Peer::Resend { epoch, from }),
            Accept::Fenced { promised } => {
                cx.count(Counter::WritesFenced);
                cx.send(sender, Peer::Fenced { promised });
            }
            Accept::Ignore => {}
        }
    }

    /// Adds new batches to the producer table and to the replica's size.
    fn count_batches(&mut self, payload: &Bytes) {
        for header in batch::headers(payload).flatten() {
            self.table.apply(&header);
        }
        self.bytes += payload.len() as u64;
    }

    /// Journals the seal entry of the primary on this node, if possible in the same sync as the
    /// last batch. Does nothing if the replica is fenced or has the entry. `start` is the segment's
    /// start.
    pub fn write_own_seal(&mut self, start: Offset, seal: SealEntry, cx: &mut Context<'_>) {
        let mut request = WriteRequest::records(Epoch::PRIMARY, start, seal.end..seal.end);
        request.seal = Some(seal);
        let pending = RecordsWrite {
            sender: cx.me,
            epoch: Epoch::PRIMARY,
            end: seal.end,
            sealed: true,
        };
        if let Accept::Write { seal: Some(_), .. } = self.state.accept(request)
            && !cx.join_last_write(Write::Seal(seal), pending)
        {
            self.persist_records(vec![Write::Seal(seal)], pending, cx);
        }
    }

    fn persist_records(&mut self, writes: Vec<Write>, pending: RecordsWrite, cx: &mut Context<'_>) {
        let durability = match pending.sealed {
            _ if traps::active(Trap::AckBeforeSync) => Durability::Received,
            true => Durability::Synced,
            false => self.idle.write(self.record_durability),
        };
        cx.persist(writes, PendingWrite::Records(pending), durability);
    }

    /// Counts an idle check, and returns whether the caller must journal an idle mark. Only a
    /// replica that knows its end now, and would not after a crash, gets one.
    pub fn check_idle(&mut self) -> bool {
        self.record_durability == Durability::Received
            && self.header_durable
            && self.state.tail_known()
            && self.state.decision().is_none()
            && self.state.tail().seal.is_none()
            && self.idle.check()
    }

    /// Marks the write as durable. Sends `Stored` to its sender and, for a seal entry, `SealHeld`
    /// to the subscribed candidates. Sends neither if the replica was fenced during the write.
    pub fn on_records_durable(&mut self, write: RecordsWrite, cx: &mut Context<'_>) {
        let stored = self.state.persisted(write.epoch, write.end, write.sealed);
        if stored.is_some() {
            self.send_stored(write.sender, write.epoch, cx);
        }
        if write.sealed {
            cx.span_as_old("replica.seal", self.write_starts.seal.take());
            if let Some(seal) = self.state.vote() {
                for (new_primary, _) in self.state.watchers() {
                    cx.send(new_primary, Peer::SealHeld { seal });
                }
            }
        }
    }

    /// Sends `Stored`. It replaces one that is the last effect so far, so that a sync of many
    /// writes costs one message.
    fn send_stored(&self, to: NodeId, epoch: Epoch, cx: &mut Context<'_>) {
        let same = (to, cx.segment, epoch);
        cx.out.pop_if(|last| match *last {
            Effect::Send {
                to,
                segment,
                msg: Peer::Stored { epoch, .. },
                ..
            } => (to, segment, epoch) == same,
            _ => false,
        });
        let stored = self.state.stored();
        let msg = Peer::Stored {
            epoch,
            durable_end: stored.durable_end,
            sealed: stored.sealed,
        };
        cx.send(to, msg);
    }

    /// Journals the promise to refuse writers below `epoch`.
    pub fn persist_promise(&mut self, epoch: Epoch, cx: &mut Context<'_>) {
        self.write_starts.promise = Some(cx.now);
        let writes = vec![Write::Promise(epoch)];
        cx.persist(writes, PendingWrite::Promise(epoch), Durability::Synced);
    }

    /// Answers the recovery agent, unless a higher epoch has arrived meanwhile.
    pub fn on_promise_durable(&mut self, epoch: Epoch, cx: &mut Context<'_>) {
        let since = self.write_starts.promise.take();
        if let Some((agent, _)) = self.state.promised(epoch) {
            cx.span_as_old("replica.promise", since);
            cx.send(agent, self.state.answer(epoch));
        }
    }

    /// Journals the decision that `state` holds.
    pub fn persist_decision(&self, cx: &mut Context<'_>) {
        let writes = Vec::from_iter(self.state.decision().map(Write::Decided));
        cx.persist(writes, PendingWrite::Decision, Durability::Synced);
    }

    /// Returns true if `table` is the producer table at exactly `end`. A replica that never
    /// received its start has no table at all.
    pub fn has_table_at(&self, end: Offset) -> bool {
        self.state.start_written() && self.state.written_end() == end
    }

    /// Returns a `Table` message with the producer table at the segment's end. `None` unless the
    /// replica knows the end and durably holds exactly the records below it.
    pub fn final_table(&self) -> Option<Peer> {
        let by_seal = self.state.tail().seal.map(|seal| seal.decision());
        let end = self.state.decision().or(by_seal)?.end;
        (self.has_table_at(end) && self.state.durable_end() == end).then(|| Peer::Table {
            prior: self.state.id(),
            end,
            snapshot: self.table.snapshot(),
        })
    }

    /// Sends a recovery agent the batches that it asked for. Returns `None` and sends nothing if
    /// the replica has no start.
    pub fn answer_fetch(&self, agent: NodeId, chunk: Chunk, cx: &mut Context<'_>) -> Option<()> {
        let start = self.state.start()?;
        let msg = Peer::RecoveryData {
            epoch: self.state.epoch(),
            base: chunk.base,
            next: chunk.next,
            table: (chunk.base == start).then(|| self.start_table.clone()),
            start,
        };
        cx.send_frame(cx.segment, agent, msg, chunk.payload, None);
        Some(())
    }
}
