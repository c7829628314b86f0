//! Remembers the nodes that run but cannot register, because they know another cluster or history,
//! or were removed. They send no heartbeats, so an operator would take them for dead.

use super::Nodes;
use crate::planner::Context;
use crate::{HistoryMismatch, Refusal, Registration};
use seamlog_wire::{NodeId, Tick};

/// How long a refusal counts. A running node tries again every second.
const REFUSAL_MS: u64 = 5_000;
/// The leader remembers at most this many nodes, because callers choose their ids.
const MAX_REFUSALS: usize = 1024;

#[derive(Debug)]
pub(super) struct RefusedNode {
    name: String,
    why: HistoryMismatch,
    until: Tick,
}

impl Nodes {
    /// Records a refused registration. Ignores an unknown node of another cluster, unless this
    /// cluster has no nodes: then metad may have lost its data.
    pub fn on_refused(&mut self, cx: Context<'_>, node: Registration, why: HistoryMismatch) {
        self.refusals
            .retain(|id, old| *id != node.id && cx.now < old.until);
        let is_stranger = matches!(why, HistoryMismatch::Cluster { .. })
            && cx.meta.node(node.id).is_none()
            && !cx.meta.nodes.is_empty();
        if !is_stranger && self.refusals.len() < MAX_REFUSALS {
            let name = node.name;
            let until = cx.now.after_ms(REFUSAL_MS);
            self.refusals
                .insert(node.id, RefusedNode { name, why, until });
        }
    }

    /// Notes a registration if it comes from the disk of a removed node.
    pub(super) fn note_if_removed(&mut self, cx: Context<'_>, node: &Registration) {
        if cx.meta.check_registration(node) == Err(Refusal::NodeRemoved(node.id)) {
            let caller = (format!("{:.128}", node.name), cx.now.after_ms(REFUSAL_MS));
            self.removed_callers.insert(node.id, caller);
        }
    }

    /// Returns the names of the removed nodes that keep trying to register.
    pub fn removed_but_running(&self, cx: Context<'_>) -> impl Iterator<Item = &str> {
        let callers = self.removed_callers.iter();
        let recent = callers.filter(move |(id, it)| cx.now < it.1 && cx.meta.keeps_out(**id));
        recent.map(|(_, it)| it.0.as_str())
    }

    /// Returns the node's recent refusal, unless another process works under its id.
    pub(super) fn refusal(&self, cx: Context<'_>, id: NodeId) -> Option<&RefusedNode> {
        let refusal = self.refusals.get(&id)?;
        (cx.now < refusal.until && !self.is_reachable(cx, id)).then_some(refusal)
    }

    /// Returns whether the node runs with its records, and has seen metadata that metad lacks.
    pub fn is_ahead(&self, cx: Context<'_>, id: NodeId) -> bool {
        let refusal = self.refusal(cx, id);
        refusal.is_some_and(|it| !matches!(it.why, HistoryMismatch::Cluster { .. }))
    }

    /// Returns for each refused node its name, and a sentence with the cause and the remedy.
    pub fn explain_refusals(&self, cx: Context<'_>) -> Vec<(String, String)> {
        let all = self.refusals.iter();
        all.filter_map(|(id, node)| Some((node.name.clone(), self.explain_refusal(cx, *id)?)))
            .collect()
    }

    /// Returns the cause and the remedy, if the node is refused.
    pub fn explain_refusal(&self, cx: Context<'_>, id: NodeId) -> Option<String> {
        let RefusedNode { name, why, .. } = self.refusal(cx, id)?;
        let what = match why {
            HistoryMismatch::Cluster { .. } => {
                "its disk belongs to another cluster: correct its data_dir or [[metad]]; if metad \
                 has lost its data, see docs/operating/metad-members.md"
            }
            HistoryMismatch::Lineage { .. } | HistoryMismatch::BootstrappedAgain(_) => {
                "it knows another bootstrap of this cluster: stop the members that are left from \
                 before the last `metad --force-new-cluster`"
            }
            HistoryMismatch::Behind { .. } | HistoryMismatch::Diverged { .. } => {
                "it has seen metadata that metad lacks, as after a restore: bring back metad's \
                 newest data, or stop all members and run `metad --force-new-cluster` \
                 (docs/operating/backup.md and metad-members.md)"
            }
        };
        Some(format!("{name} runs, but {what}"))
    }
}
