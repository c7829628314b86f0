//! Has the other holders read their copies before the leader lets a node be wiped. An inventory
//! shows only the corruption that its node has noticed.
//!
//! An operator polls the leader with a check: may this node be wiped? The verification starts when
//! the check would first say yes, and is good for one such answer. It ends early if the polling
//! stops. A new session or leader starts it again.

use super::Copies;
use crate::planner::{Context, Nodes, Rolls, SessionId};
use seamlog_wire::copies::{CopyOrder, CopyState};
use seamlog_wire::health::{CheckAnswer, CheckFor, NodeCheck};
use seamlog_wire::{NodeId, SegmentId, Tick};
use std::collections::BTreeMap;

/// A verification outlives the last check by this time, plus the time that it had run by then. So a
/// long one survives the repair of what it found, and a short one does not go stale.
const LINGER_MS: u64 = 5_000;
/// The leader looks at no more than this many segments for one order.
pub(super) const ORDER_SEGMENTS: usize = 4096;
/// An order takes no further segment once it has this size.
pub(super) const ORDER_BYTES: u64 = 256 << 20;

/// The progress of the verification that precedes the wipe of one node.
#[derive(Clone, Debug)]
pub(super) struct Verification {
    began_at: Tick,
    expires_at: Tick,
    /// The segments from this id on were created after the verification began, and are not read.
    end: SegmentId,
    /// For each session, the segment id below which the node has received all its orders to read.
    ordered_below: BTreeMap<SessionId, SegmentId>,
    /// The size of the sealed copies in all orders so far.
    ordered_bytes: u64,
}

impl Copies {
    /// Starts or continues the verification for a wipe of `node`, and describes its progress.
    /// Returns `None` once when all is read; the inventories then show what was found.
    fn verify_for(&mut self, cx: Context<'_>, node: NodeId) -> Option<String> {
        let known = self.verifications.remove(&node);
        let mut run = known
            .filter(|run| cx.now < run.expires_at)
            .unwrap_or(Verification {
                began_at: cx.now,
                expires_at: cx.now,
                end: cx.meta.next_segment(),
                ordered_below: BTreeMap::new(),
                ordered_bytes: 0,
            });
        let mut others = cx.meta.nodes().filter(|other| other.id != node);
        let reader = others.find(|other| {
            self.present_inventory(other.id).is_some_and(|listed| {
                let reads_for_wipe = listed.verifying && listed.reading_for_evidence.is_empty();
                reads_for_wipe || run.ordered_below.get(&listed.session) != Some(&run.end)
            })
        })?;
        let name = &reader.name;
        let mib = run.ordered_bytes >> 20;
        run.expires_at = cx
            .now
            .after_ms(LINGER_MS)
            .after_us(cx.now.since(run.began_at));
        self.verifications.insert(node, run);
        Some(format!(
            "the other holders, such as {name}, read their copies ({mib} MiB so far)"
        ))
    }

    /// Returns the next copies for `reader` to read, if it has listed all its copies and finished
    /// the last order.
    pub(super) fn due_verification(
        &mut self,
        cx: Context<'_>,
        reader: NodeId,
    ) -> Option<CopyOrder> {
        let runs = &mut self.verifications;
        runs.retain(|_, run| cx.now < run.expires_at);
        let listed = self.inventories.get_mut(&reader)?;
        if listed.verifying || !listed.complete {
            return None;
        }
        let (wiped, run) = runs.iter_mut().find(|(wiped, run)| {
            **wiped != reader && run.ordered_below.get(&listed.session) != Some(&run.end)
        })?;
        let below = run.ordered_below.entry(listed.session).or_default();
        let from = std::mem::replace(below, run.end);
        let mut ids = Vec::new();
        let mut bytes = 0;
        for (seen, (&id, segment)) in cx.meta.segments.range(from..run.end).enumerate() {
            if seen == ORDER_SEGMENTS || bytes >= ORDER_BYTES {
                *below = id;
                break;
            }
            let loses_copy =
                segment.holders().contains(wiped) || self.spares.contains_key(&(id, *wiped));
            if loses_copy && listed.copies.get(id) != CopyState::Absent {
                ids.push(id);
                bytes = segment.bytes.saturating_add(bytes);
            }
        }
        run.ordered_bytes = run.ordered_bytes.saturating_add(bytes);
        listed.verifying = !ids.is_empty();
        listed.verifying.then_some(CopyOrder::Verify(ids))
    }

    /// Answers whether `node` may be stopped or wiped. Before a yes to a wipe, it has the other
    /// holders read their copies, and answers `Unknown` meanwhile.
    pub fn check_and_verify(
        &mut self,
        cx: Context<'_>,
        nodes: &Nodes,
        rolls: &Rolls,
        node: NodeId,
        purpose: CheckFor,
    ) -> NodeCheck {
        let mut check = self.check_node(cx, nodes, rolls, node, purpose);
        if (purpose, check.answer) == (CheckFor::Wipe, CheckAnswer::Yes)
            && let Some(progress) = self.verify_for(cx, node)
        {
            (check.answer, check.verifying) = (CheckAnswer::Unknown, true);
            check.reasons.push(progress);
        }
        check
    }
}
