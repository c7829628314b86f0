//! How a replica becomes a closed copy, and what a closed copy answers.
//!
//! Only metad's view closes a replica, because an accepted loss can still overrule the primary's
//! decision. The replica works as before until the shell has closed its file, and is dropped then.
//!
//! A closed copy is the complete, synced file of a sealed segment, with a footer. A result of
//! `Option<()>` only allows early returns, unless its comment says more.

use super::{PeerFrame, ReplicaRole, RestoredReplica, Segment};
use crate::io::{ClosedCopy, Effect, StoredCopy};
use crate::node::context::Context;
use crate::replica::RestoredState;
use crate::table::ProducerTable;
use seamlog_wire::copies::CopyState;
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::meta::SegmentState;
use seamlog_wire::msg::{Decision, Peer};
use seamlog_wire::table::TableSnapshot;

/// The most requests that wait for one footer. The senders of further ones ask again.
const MAX_WAITING: usize = 16;

impl Segment {
    /// Returns the state of the replica in memory: `Corrupt` if it may have lost records that it
    /// confirmed, `Absent` if there is none, and otherwise `Open`.
    pub fn replica_state(&self) -> CopyState {
        match self.role.replica() {
            Some(replica) if replica.state.tail_known() => CopyState::Open,
            Some(_) => CopyState::Corrupt,
            None => CopyState::Absent,
        }
    }

    /// Makes the next inventory list what the node has of this segment.
    pub fn list_copy(&self, cx: &mut Context<'_>) {
        let segment = cx.segment;
        let state = cx.copies.state(segment, self.replica_state());
        cx.out.push(Effect::CopyState { segment, state });
    }

    /// Asks the shell once to close a sound replica that holds all that metad has sealed.
    pub(super) fn close_if_sealed(&self, cx: &mut Context<'_>) -> Option<()> {
        let view = cx.view()?;
        let replica = self.role.replica()?;
        let SegmentState::Sealed { start, end, next } = view.state else {
            return None;
        };
        if replica.state.complete() == Some((start, end))
            && !cx.copies.stored.contains_key(&cx.segment)
            && cx.copies.closing.insert(cx.segment)
        {
            cx.out.push(Effect::Close {
                spec: Box::new(view.spec.clone()),
                start,
                decision: Decision { end, next },
                table: replica.has_table_at(end).then(|| replica.table.snapshot()),
            });
        }
        Some(())
    }

    /// Records that the shell has closed or repaired the copy, or found corruption in it, and lists
    /// the copy again. A closed copy goes on serving tails despite corruption. A corrupt follower
    /// goes out of service.
    pub fn on_copy_changed(&mut self, copy: StoredCopy, cx: &mut Context<'_>) {
        cx.copies.closing.remove(&cx.segment);
        cx.copies.stored.insert(cx.segment, copy);
        if !copy.corrupt {
            self.on_view(cx);
        } else if copy.closed.is_some() {
            self.serve_closed_copy(cx);
        } else if let ReplicaRole::Follower(replica) = &mut self.role {
            // A primary goes on until metad, which sees the corruption, has rolled the segment.
            replica.state.note_corruption();
        }
        self.list_copy(cx);
    }

    /// Drops the replica of a sealed segment whose copy is closed, and lets tails read the copy.
    /// A copy with other bounds than metad's counts as corrupt and serves nobody (invariant H7).
    /// Nor does one with a wrong digest. Returns `None` if the segment is not sealed or the copy
    /// not closed.
    pub(super) fn serve_closed_copy(&mut self, cx: &mut Context<'_>) -> Option<()> {
        let segment = cx.segment;
        let view = cx.view()?;
        let closed = cx.copies.closed(cx.segment)?;
        let SegmentState::Sealed { start, end, next } = view.state else {
            return None;
        };
        if std::mem::take(self).role.writer().is_some() {
            cx.close_streams();
        }
        cx.cancel_timers();
        let found = (closed.range, closed.start, closed.decision.end);
        let expected = (view.spec.range, start, end);
        let is_wrong = cx.copies.wrong.get(&segment) == Some(&closed.digest);
        let serves = found == expected && !is_wrong;
        cx.out.push(Effect::Publish {
            segment,
            start: Some(start),
            committed: end,
            decision: serves.then_some(Decision { end, next }),
            open_from: None,
            serves,
        });
        if found != expected
            && !std::mem::replace(&mut cx.copies.stored.get_mut(&segment)?.corrupt, true)
        {
            let detail = format!(
                "the closed copy has the range, start and end {found:?}, but metad has \
                 {expected:?}; a repair will set the file aside"
            );
            let error = WireError::refused(ErrorCode::OffsetOutOfRange, detail);
            cx.out.push(Effect::Note { segment, error });
            self.list_copy(cx);
        }
        Some(())
    }

    /// Answers the requests that waited for the footer of the closed copy. `table` is the producer
    /// table at its end; without it, table requests get no answer. `bytes` is the size of its
    /// batches. A waiting `Fence` makes a replica of the copy, if metad still shows the segment as
    /// unsealed.
    pub fn on_footer(
        &mut self,
        table: Option<TableSnapshot>,
        bytes: u64,
        cx: &mut Context<'_>,
    ) -> Option<()> {
        let frames = cx.copies.waiting.remove(&cx.segment)?;
        let closed = cx.copies.closed(cx.segment)?;
        for frame in frames {
            if let Peer::Fence { .. } = frame.msg {
                self.reopen(closed, &table.clone().unwrap_or_default(), bytes, cx)?;
                self.on_frame(frame, cx);
            } else if let Some(snapshot) = table.clone() {
                let prior = cx.segment;
                let end = closed.decision.end;
                cx.send_about(
                    frame.segment,
                    frame.from,
                    Peer::Table {
                        prior,
                        end,
                        snapshot,
                    },
                );
            }
        }
        Some(())
    }

    /// Makes a replica of the closed copy, for the recovery of an accepted loss. metad orders one
    /// if it was bootstrapped again from a state in which the segment was open. The file stays
    /// closed.
    fn reopen(
        &mut self,
        closed: ClosedCopy,
        table: &TableSnapshot,
        bytes: u64,
        cx: &Context<'_>,
    ) -> Option<()> {
        let view = cx.view().filter(|view| view.state.is_unsealed())?;
        if self.role.replica().is_none() {
            let replica = RestoredReplica {
                spec: view.spec.clone(),
                state: RestoredState {
                    start: Some(closed.start),
                    durable_end: closed.decision.end,
                    decision: Some(closed.decision),
                    ..RestoredState::EMPTY
                },
                start_table: TableSnapshot::default(),
                table: ProducerTable::from_snapshot(table),
                committed: closed.start,
                bytes,
            };
            self.role = ReplicaRole::Follower(Box::new(replica.into()));
        }
        Some(())
    }
}

/// Handles a `TableRequest` or a `Fence` for a closed copy without a replica in memory. A table
/// request waits for the footer, and so does the fence of an accepted loss while the segment is
/// unsealed. Any other fence gets metad's decision, or no answer if there is none or a loss was
/// accepted.
pub(super) fn on_request(frame: PeerFrame, cx: &mut Context<'_>) -> Option<()> {
    if let Peer::Fence { loss_accepted, .. } = frame.msg {
        let view = cx.view()?;
        if !(loss_accepted && view.state.is_unsealed()) {
            // The agent is late. Only its own view may tell it of an accepted loss, which can
            // overrule the decision that its replica has.
            let decision = view.state.decision().filter(|_| !view.lost())?;
            cx.send(frame.from, Peer::Decided { decision });
            return Some(());
        }
    }
    let segment = cx.segment;
    let waiting = cx.copies.waiting.entry(segment).or_default();
    if waiting.is_empty() {
        cx.out.push(Effect::ReadFooter { segment });
    }
    if waiting.len() < MAX_WAITING {
        waiting.push(frame);
    }
    Some(())
}
