//! Follows how far each node's journal reaches. A journal that later ends earlier was rolled back,
//! or its disk lied about a sync.

use super::Nodes;
use crate::planner::{Context, Heartbeat, Outbox};
use crate::{Command, Meta};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Incarnation, NodeId, Tick};
use std::collections::BTreeMap;

/// The journal ends that heartbeats have reported and that the log has not committed yet.
#[derive(Clone, Debug, Default)]
pub(super) struct Journals {
    /// The number of the last journal entry that each incarnation (run of a node) has synced.
    ends: BTreeMap<(NodeId, Incarnation), u64>,
    /// When the leader next commits them, unless a node falls silent first.
    next_commit: Tick,
}

impl Journals {
    /// Returns the highest entry that this incarnation is known to have synced, committed or not. 0
    /// if none, or if it is not the last incarnation of a disk that the state remembers.
    pub fn end(&self, meta: &Meta, node: NodeId, incarnation: Incarnation) -> u64 {
        let disk = meta.disk(node, incarnation);
        let disk = disk.filter(|_| !traps::active(Trap::ShortJournalTrusted));
        let heard = self.ends.get(&(node, incarnation)).copied().unwrap_or(0);
        disk.map_or(0, |disk| disk.journal_end.max(heard))
    }

    /// Notes the heartbeat's journal end. Returns false if it lies below an earlier one.
    pub fn note(&mut self, meta: &Meta, beat: &Heartbeat) -> bool {
        let known = self.end(meta, beat.node, beat.incarnation);
        if beat.journal_end > known {
            self.ends
                .insert((beat.node, beat.incarnation), beat.journal_end);
        }
        beat.journal_end >= known
    }
}

impl Nodes {
    /// Proposes the new journal ends once in `journal_commit_ms`, and as soon as one of their
    /// processes has stopped, because its disk may be restored next.
    pub fn commit_journal_ends(&mut self, cx: Context<'_>, out: &mut Outbox) {
        self.journals.ends.retain(|&(node, incarnation), end| {
            let disk = cx.meta.disk(node, incarnation);
            disk.is_some_and(|disk| disk.journal_end < *end)
        });
        let stopped = |&(node, incarnation): &(NodeId, Incarnation)| {
            cx.meta.incarnation(node) != Some(incarnation) || !self.is_responsive(cx, node)
        };
        let Journals { ends, next_commit } = &self.journals;
        if !ends.is_empty() && (cx.now >= *next_commit || ends.keys().any(stopped)) {
            let ends = ends
                .iter()
                .map(|(&(node, run), &end)| (node, run, end))
                .collect();
            self.journals.next_commit = cx.now.after_ms(cx.timing.journal_commit_ms);
            out.propose(cx, Command::RecordJournals { ends });
        }
    }
}
