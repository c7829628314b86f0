//! Ends compactions: swaps their outputs into the chain in place of the inputs, or records a
//! failure.
//!
//! A compaction is swapped in only if all its compactors (the nodes that run it) report the same
//! result, and each one's inventory has an intact copy of each output. Faulty RAM on one node
//! therefore fails a compaction, but loses no record. If the range has segments in the bucket, the
//! outputs must be uploaded first.

use super::Compaction;
use crate::planner::{Bucket, Context, Copies, Nodes, Outbox};
use crate::state::compaction::RunningCompaction;
use crate::{Command, CompactionFailure, CompactionStep};
use seamlog_wire::bucket::Object;
use seamlog_wire::compaction::{CompactionResult, CompactorState};
use seamlog_wire::copies::{CopyState, Digest};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{NodeId, RangeId, SegmentId};

/// The state keeps this many characters of a compactor's reason.
const MAX_REASON_CHARS: usize = 300;

impl Compaction {
    /// Proposes the swap or the failure of the range's compaction, if either is due.
    pub(super) fn finish_compaction(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        bucket: &Bucket,
        out: &mut Outbox,
        range: RangeId,
    ) {
        let running = &cx.meta.compaction.running[&range];
        let outcome = match cx.meta.compaction_obstacle(range) {
            Some(failure) => Err(failure),
            None => self.agreed_result(cx, nodes, copies, running),
        };
        let outcome = outcome.and_then(|built| match built {
            Some(built) => {
                Ok(objects_of(cx, copies, bucket, range)?.map(|objects| (built, objects)))
            }
            None => Ok(None),
        });
        let compaction = running.order.compaction;
        let uptime_ms = cx.uptime_ms();
        let step = match outcome {
            Ok(None) => return,
            Ok(Some((built, objects))) => CompactionStep::Swap {
                compaction,
                built: built.clone(),
                uptime_ms,
                objects,
            },
            Err(failure) => CompactionStep::Fail {
                compaction,
                failure,
                uptime_ms,
            },
        };
        out.propose(cx, Command::Compact { range, step });
    }

    /// Returns the outputs of the compactions on whose result all compactors agree, with their
    /// digests.
    pub fn built_outputs(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
    ) -> Vec<(SegmentId, Digest)> {
        let mut outputs = Vec::new();
        for compaction in cx.meta.compaction.running.values() {
            if let Ok(Some(built)) = self.agreed_result(cx, nodes, copies, compaction) {
                outputs.extend(
                    compaction
                        .outputs()
                        .zip(built.outputs.iter().map(|it| it.0)),
                );
            }
        }
        outputs
    }

    /// Returns what all compactors have built, or `None` while one of them is still at work.
    fn agreed_result(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        compaction: &RunningCompaction,
    ) -> Result<Option<&CompactionResult>, CompactionFailure> {
        let mut results = Vec::new();
        for &(node, _) in &compaction.compactors {
            let result = self.result_of(cx, nodes, copies, compaction, node);
            results.push(result.map_err(|why| CompactionFailure {
                why: format!("the compactor {node} {why}"),
                node: Some(node),
            })?);
        }
        if traps::active(Trap::OneCompactorDecides) {
            return Ok(results.into_iter().flatten().next());
        }
        if results.contains(&None) {
            return Ok(None);
        }
        let votes = |one| results.iter().filter(|other| **other == one).count();
        let odd = (0..results.len()).min_by_key(|at| votes(results[*at]));
        match odd.filter(|at| votes(results[*at]) < results.len()) {
            None => Ok(results[0]),
            Some(at) => Err(CompactionFailure {
                why: format!(
                    "the result of {} differs from another compactor's, by bad memory or another \
                     release",
                    compaction.compactors[at].0
                ),
                node: Some(compaction.compactors[at].0),
            }),
        }
    }

    /// Returns what `node` has built and still has. An error's text completes a sentence that
    /// starts with "the compactor NODE".
    fn result_of(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        compaction: &RunningCompaction,
        node: NodeId,
    ) -> Result<Option<&CompactionResult>, String> {
        if nodes.is_lost(cx, node) || copies.is_gone(node) {
            return Err("is away, or its disk has failed".to_owned());
        }
        let built = match self.compactor_state(cx, compaction, node) {
            None | Some(CompactorState::Running { .. }) => return Ok(None),
            Some(CompactorState::Failed(why)) => {
                return Err(format!("failed, as {why:.MAX_REASON_CHARS$}"));
            }
            Some(CompactorState::Built(built)) => built,
        };
        if built.outputs.len() != compaction.order.outputs.len() {
            return Err("reports another number of outputs".to_owned());
        }
        for (id, (digest, _)) in compaction.outputs().zip(&built.outputs) {
            match copies.listed(node, id) {
                None => return Ok(None),
                Some(state) if state == CopyState::Closed(*digest) => {}
                Some(_) => return Err(format!("has no sound copy of {id}")),
            }
        }
        Ok(Some(built))
    }
}

/// Returns the objects that the swap of the range's compaction needs, or `None` while they are on
/// their way. Fails if the bucket does, because the compactors must be free for other topics.
fn objects_of(
    cx: Context<'_>,
    copies: &Copies,
    bucket: &Bucket,
    range: RangeId,
) -> Result<Option<Vec<Object>>, CompactionFailure> {
    if cx.meta.ranges[&range].last_uploaded.is_none() || traps::active(Trap::SwapBeforeUpload) {
        return Ok(Some(Vec::new()));
    }
    let compaction = &cx.meta.compaction.running[&range];
    let objects = bucket.objects_of(compaction.outputs());
    let fails = compaction.outputs().any(|id| bucket.upload_fails(id));
    let obstacle = bucket
        .obstacle(cx, copies)
        .or(fails.then_some("the upload keeps failing"));
    match obstacle.filter(|_| objects.is_none()) {
        None => Ok(objects),
        Some(why) => Err(CompactionFailure {
            why: format!("its outputs need objects, and {why}"),
            node: None,
        }),
    }
}
