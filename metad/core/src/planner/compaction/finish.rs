//! Ends passes, by a swap or by a failure.
//!
//! A pass is swapped in only if all its builders report the same result, and each lists a sound
//! copy of each output. One node's bad memory therefore costs a pass, and no record. In a range
//! with objects, the outputs must be uploaded too.

use super::Compaction;
use crate::planner::{Bucket, Context, Copies, Nodes, Outbox};
use crate::state::compaction::Pass;
use crate::{Command, CompactionStep, PassFailure};
use seamlog_wire::bucket::Object;
use seamlog_wire::compaction::{BuildState, Built};
use seamlog_wire::copies::{CopyState, Digest};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{NodeId, RangeId, SegmentId};

/// The state keeps this many characters of a builder's reason.
const MAX_REASON_CHARS: usize = 300;

impl Compaction {
    /// Proposes the swap or the failure of the range's pass, if either is due.
    pub(super) fn finish_pass(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        bucket: &Bucket,
        out: &mut Outbox,
        range: RangeId,
    ) {
        let running = &cx.meta.compaction.passes[&range];
        let outcome = match cx.meta.pass_obstacle(range) {
            Some(failure) => Err(failure),
            None => self.agreed_result(cx, nodes, copies, running),
        };
        let outcome = outcome.and_then(|built| match built {
            Some(built) => {
                Ok(objects_of(cx, copies, bucket, range)?.map(|objects| (built, objects)))
            }
            None => Ok(None),
        });
        let (pass, uptime_ms) = (running.order.pass, cx.uptime_ms());
        let step = match outcome {
            Ok(None) => return,
            Ok(Some((built, objects))) => CompactionStep::Swap {
                pass,
                built: built.clone(),
                uptime_ms,
                objects,
            },
            Err(failure) => CompactionStep::Fail {
                pass,
                failure,
                uptime_ms,
            },
        };
        out.propose(cx, Command::Compact { range, step });
    }

    /// Returns the outputs of the passes on whose result all builders agree, with their digests.
    pub fn built_outputs(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
    ) -> Vec<(SegmentId, Digest)> {
        let mut outputs = Vec::new();
        for pass in cx.meta.compaction.passes.values() {
            if let Ok(Some(built)) = self.agreed_result(cx, nodes, copies, pass) {
                outputs.extend(pass.outputs().zip(built.outputs.iter().map(|it| it.0)));
            }
        }
        outputs
    }

    /// Returns what all builders have built, or `None` while one of them is still at work.
    fn agreed_result(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        pass: &Pass,
    ) -> Result<Option<&Built>, PassFailure> {
        let mut results = Vec::new();
        for &(node, _) in &pass.builders {
            let result = self.result_of(cx, nodes, copies, pass, node);
            results.push(result.map_err(|why| PassFailure {
                why: format!("the builder {node} {why}"),
                node: Some(node),
            })?);
        }
        if traps::active(Trap::OneBuilderDecides) {
            return Ok(results.into_iter().flatten().next());
        }
        if results.contains(&None) {
            return Ok(None);
        }
        let votes = |one| results.iter().filter(|other| **other == one).count();
        let odd = (0..results.len()).min_by_key(|at| votes(results[*at]));
        match odd.filter(|at| votes(results[*at]) < results.len()) {
            None => Ok(results[0]),
            Some(at) => Err(PassFailure {
                why: format!(
                    "the result of {} differs from another builder's, by bad memory or another \
                     release",
                    pass.builders[at].0
                ),
                node: Some(pass.builders[at].0),
            }),
        }
    }

    /// Returns what `node` has built and still has. An error continues "the builder NODE".
    fn result_of(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        copies: &Copies,
        pass: &Pass,
        node: NodeId,
    ) -> Result<Option<&Built>, String> {
        if nodes.is_lost(cx, node) || copies.is_gone(node) {
            return Err("is away, or its disk has failed".to_owned());
        }
        let built = match self.build_state(cx, pass, node) {
            None | Some(BuildState::Running { .. }) => return Ok(None),
            Some(BuildState::Failed(why)) => {
                return Err(format!("failed, as {why:.MAX_REASON_CHARS$}"));
            }
            Some(BuildState::Built(built)) => built,
        };
        if built.outputs.len() != pass.order.outputs.len() {
            return Err("reports another number of outputs".to_owned());
        }
        for (id, (digest, _)) in pass.outputs().zip(&built.outputs) {
            match copies.listed(node, id) {
                None => return Ok(None),
                Some(state) if state == CopyState::Closed(*digest) => {}
                Some(_) => return Err(format!("has no sound copy of {id}")),
            }
        }
        Ok(Some(built))
    }
}

/// Returns the objects that the swap of the range's pass needs, or `None` while they are on their
/// way. Fails if the bucket does, because the builders must be free for other topics.
fn objects_of(
    cx: Context<'_>,
    copies: &Copies,
    bucket: &Bucket,
    range: RangeId,
) -> Result<Option<Vec<Object>>, PassFailure> {
    if cx.meta.ranges[&range].last_uploaded.is_none() || traps::active(Trap::SwapBeforeUpload) {
        return Ok(Some(Vec::new()));
    }
    let pass = &cx.meta.compaction.passes[&range];
    let objects = bucket.objects_of(pass.outputs());
    let fails = pass.outputs().any(|id| bucket.upload_fails(id));
    let obstacle = bucket
        .obstacle(cx, copies)
        .or(fails.then_some("the upload keeps failing"));
    match obstacle.filter(|_| objects.is_none()) {
        None => Ok(objects),
        Some(why) => Err(PassFailure {
            why: format!("its outputs need objects, and {why}"),
            node: None,
        }),
    }
}
