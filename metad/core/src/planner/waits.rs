//! Says why writes or repairs wait, and whether that ends without an operator (ADR 47).
//!
//! Each answer comes from the planner's current state, so no reason outlives its cause. Stuck
//! ranges (those with too few replicas for a recovery) and the findings about sealed segments have
//! their own reports.

use super::{Context, Planner};
use crate::Meta;
use crate::limits::RETURN_WAIT_MS;
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::finding::FindingCode::{self, *};
use seamlog_wire::health::{CheckAnswer, CopyCondition, HealthState, Wait};
use seamlog_wire::meta::{BeginRight, NodeState, NodeView, TopicView};
use seamlog_wire::units::{bytes_rough, count, span};
use seamlog_wire::{NodeId, RangeId, Tick};
use std::collections::BTreeMap;
use std::time::Duration;

/// After this many failed agents or candidates in a row, another one is unlikely to help.
const MAX_FAILURES: usize = 3;
/// Operators get a warning this long before the segments reach their limit.
const SEGMENTS_NOTICE_MS: u64 = 180 * 24 * 3_600_000;

/// Returns a wait that ends by itself. `why` gives the cause, and any remedy after its last colon.
fn passing(code: FindingCode, nodes: Vec<String>, why: String) -> Wait {
    Wait {
        ends_by_itself: true,
        code: code.to_string(),
        remedy: why.rsplit_once(": ").unwrap_or_default().1.to_owned(),
        nodes,
        why,
    }
}

fn lasting(code: FindingCode, nodes: Vec<String>, why: String) -> Wait {
    Wait {
        ends_by_itself: false,
        ..passing(code, nodes, why)
    }
}

fn names(meta: &Meta, ids: &[NodeId]) -> Vec<String> {
    let nodes = ids.iter().filter_map(|id| meta.node(*id));
    nodes.map(|node| node.name.clone()).collect()
}

impl Planner {
    /// Lists what the cluster waits for. Ranges with the same reason share one entry. While metad
    /// lacks what a node has seen, the list has only the refused nodes: no other remedy helps.
    pub fn waits(&self, now: Tick, meta: &Meta) -> Vec<Wait> {
        let cx = self.context(now, meta);
        let refused = |(name, why)| lasting(NodeRefused, vec![name], why);
        let mut waits = Vec::from_iter(self.nodes.explain_refusals(cx).into_iter().map(refused));
        if meta.nodes().any(|node| self.nodes.is_ahead(cx, node.id)) {
            return waits;
        }
        let working = self.working_nodes(cx);
        let mut by_reason = BTreeMap::new();
        for topic in meta.topics() {
            for (index, range) in topic.ranges.iter().enumerate() {
                let own = self.range_waits(cx, &working, *range).into_iter();
                for wait in own.chain([self.compaction_wait(cx, *range)]).flatten() {
                    let first = || (format!("{} range {index}", topic.name), 0u64);
                    by_reason.entry(wait).or_insert_with(first).1 += 1;
                }
            }
        }
        for (mut wait, (first, ranges)) in by_reason {
            wait.why = match ranges - 1 {
                0 => format!("{first}: {}", wait.why),
                more => format!("{first} and {}: {}", count(more, "more range"), wait.why),
            };
            waits.push(wait);
        }
        // While an operator must bring nodes back, the advice to remove them would mislead.
        let any_stuck = meta.ranges.keys().any(|id| self.is_stuck(cx, *id));
        if !any_stuck && waits.iter().all(|wait| wait.ends_by_itself) {
            waits.extend(meta.nodes().filter_map(|node| self.absence_wait(cx, node)));
        }
        waits.extend(
            meta.nodes()
                .filter_map(|node| self.maintenance_wait(cx, node)),
        );
        waits.extend(meta.nodes().filter_map(|node| self.reading_wait(cx, node)));
        for name in self.nodes.removed_but_running(cx) {
            let why = format!(
                "{name} was removed but still runs, and its disk keeps old records, also deleted \
                 ones: stop it and wipe its data folder, or admit it with `seam cluster scale`"
            );
            waits.push(lasting(NodeRemoved, vec![name.to_owned()], why));
        }
        for (user, used) in self.storage.uses().iter().filter(|it| it.1.is_full()) {
            let why = format!(
                "{user} stores {} and may store {}, so its topics take no appends: only whole \
                 segments free space, so delete its records up to a segment's end (see `seam \
                 topic describe {}`, its largest), or run `seam quota set '{user}' --stored-bytes \
                 SIZE`",
                bytes_rough(used.bytes),
                bytes_rough(used.limit),
                used.largest_topic
            );
            waits.push(passing(StorageQuotaFull, Vec::new(), why));
        }
        // The nodes' copies do not depend on the bucket, so their state ignores most of these.
        for (code, nodes, why) in self.bucket.troubles(cx, &self.copies) {
            let needs_operator = !matches!(code, BucketFailing | BucketBehind | ObjectsCorrupt);
            waits.push(if needs_operator { lasting } else { passing }(
                code, nodes, why,
            ));
        }
        waits.extend(size_wait(cx));
        waits
    }

    /// Returns the worse of `state` and what the waits of a topic, or of the cluster, amount to.
    pub(super) fn state_with_waits(
        &self,
        cx: Context<'_>,
        topic: Option<&TopicView>,
        state: HealthState,
    ) -> HealthState {
        if matches!(state, HealthState::Unknown | HealthState::NeedsOperator) {
            return state;
        }
        let ranges = match topic {
            Some(topic) => topic.ranges.clone(),
            None if !self.nodes.explain_refusals(cx).is_empty()
                || self.bucket.needs_operator(cx, &self.copies) =>
            {
                return HealthState::NeedsOperator;
            }
            None => {
                let mut readings = cx.meta.nodes().filter_map(|it| self.reading_wait(cx, it));
                if readings.any(|wait| !wait.ends_by_itself) {
                    return HealthState::NeedsOperator;
                }
                Vec::from_iter(cx.meta.ranges.keys().copied())
            }
        };
        let working = self.working_nodes(cx);
        let waits = ranges
            .iter()
            .flat_map(|id| self.range_waits(cx, &working, *id));
        match waits.flatten().map(|wait| wait.ends_by_itself).min() {
            Some(false) => HealthState::NeedsOperator,
            Some(true) => HealthState::Healing,
            None => state,
        }
    }

    fn working_nodes(&self, cx: Context<'_>) -> Vec<NodeId> {
        let works = |id: &NodeId| !self.nodes.is_lost(cx, *id) && !self.nodes.is_silent(cx, *id);
        cx.meta.nodes.keys().copied().filter(works).collect()
    }

    fn is_stuck(&self, cx: Context<'_>, range: RangeId) -> bool {
        let why = self.recoveries.stuck(cx, &self.nodes, &self.out, range);
        why.is_some()
    }

    /// Returns why the range's writes wait, and why its repairs do. A stuck range says that itself.
    fn range_waits(&self, cx: Context<'_>, working: &[NodeId], id: RangeId) -> [Option<Wait>; 2] {
        if self.is_stuck(cx, id) {
            return [None, None];
        }
        [self.write_wait(cx, id), self.replica_wait(cx, working, id)]
    }

    /// Returns why the range takes no writes, or cannot get the segment that it needs next.
    pub(super) fn write_wait(&self, cx: Context<'_>, range: RangeId) -> Option<Wait> {
        let (nodes, recoveries) = (&self.nodes, &self.recoveries);
        let record = cx.meta.ranges.get(&range)?;
        let config = cx.meta.live_config(range).ok()?;
        // This wait counts as temporary. `replica_wait` reports a permanent lack of nodes.
        let no_place = || {
            let error = nodes.place_first(cx, &self.out, config, &[]).err()?;
            let why = format!("the next segment has no place: {error}");
            Some(passing(NoPlacement, Vec::new(), why))
        };
        let waiting = if let Some(id) = record.head {
            let head = cx.meta.record(id);
            let unserved = nodes.unserved(cx, range);
            if unserved.is_some() || recoveries.needs_recovery(cx, nodes, &self.out, id) {
                let refused = head
                    .replicas
                    .iter()
                    .find_map(|id| nodes.explain_refusal(cx, *id));
                let awaited = names(cx.meta, &head.replicas);
                let replicas = awaited.join(", ");
                return if let Some(why) = refused.or(unserved) {
                    Some(lasting(RangeUnserved, awaited, why))
                } else if recoveries.awaits_replicas(cx, nodes, id) {
                    let time = span(Duration::from_millis(RETURN_WAIT_MS));
                    Some(passing(
                        RecoveryWaiting,
                        awaited,
                        format!(
                            "the cluster was bootstrapped again, and waits up to {time} until all \
                         of {replicas} have registered: start them"
                        ),
                    ))
                } else {
                    let why = format!("recoveries keep failing: check {replicas} and their logs");
                    let fails = recoveries.failed_agents(id) >= MAX_FAILURES;
                    no_place().or(fails.then(|| lasting(RecoveryFailing, awaited, why)))
                };
            }
            if !self.rolls.is_requested(cx, id) {
                return None;
            }
            cx.meta
                .waiting_candidates(&head.candidates, BeginRight::Primary)
        } else {
            cx.meta.waiting_candidates(&record.roots, BeginRight::Root)
        };
        if waiting.iter().any(|id| cx.meta.record(*id).is_ready()) {
            return None;
        }
        no_place().or_else(|| {
            let newest = waiting.last().filter(|_| waiting.len() >= MAX_FAILURES)?;
            let awaited = names(cx.meta, &cx.meta.record(*newest).replicas);
            let replicas = awaited.join(", ");
            Some(lasting(
                RollFailing,
                awaited,
                format!("new segments do not open: check {replicas} and their logs"),
            ))
        })
    }

    /// Returns why the range does not get all the replicas that its topic asks for.
    fn replica_wait(&self, cx: Context<'_>, working: &[NodeId], range: RangeId) -> Option<Wait> {
        let meta = cx.meta;
        let wanted = usize::from(meta.live_config(range).ok()?.replicas);
        if working.len() < wanted {
            let absent = meta.nodes.keys().filter(|id| !working.contains(id));
            let absent = names(meta, &Vec::from_iter(absent.copied()));
            let why = format!(
                "a segment needs {}, and the cluster has {}: bring back {}, or add a node",
                count(wanted as u64, "working node"),
                working.len(),
                absent.join(", ")
            );
            return Some(lasting(TooFewNodes, absent, why));
        }
        let id = meta.ranges[&range].head?;
        if self.copies.working_replicas(cx, &self.rolls, id) < wanted {
            return precaution_wait(meta, working, wanted);
        }
        let primary = meta.record(id).primary();
        let mut replicas = self.copies.replicas(cx, &self.rolls, id).into_iter();
        let (follower, _) = replicas.find(|(node, condition)| {
            *condition == CopyCondition::Lagging
                && self.nodes.silent_peers(cx, primary).contains(node)
        })?;
        let [from, to] = [primary, follower].map(|node| names(meta, &[node]).concat());
        Some(lasting(
            LinkDown,
            vec![to.clone()],
            format!("{to} does not answer {from}: repair the network between them"),
        ))
    }

    /// Returns why the range's compaction is overdue. That puts no record at risk, so it does not
    /// count for the state of the copies.
    fn compaction_wait(&self, cx: Context<'_>, range: RangeId) -> Option<Wait> {
        let why = self.compaction.overdue(cx, range)?;
        let why = format!("compaction is overdue ({why}): remove the cause, and metad tries again");
        Some(passing(CompactionOverdue, Vec::new(), why))
    }

    /// Returns for how long the repairs of an absent node's sealed segments wait for it.
    fn absence_wait(&self, cx: Context<'_>, node: &NodeView) -> Option<Wait> {
        let left_ms = self.copies.patience_left_ms(cx, node.id)?;
        let name = &node.name;
        let time = span(Duration::from_millis(left_ms));
        (cx.meta.holdings.by_node.get(node.id).count > 0).then(|| {
            let why = format!(
                "{name} has at least {time} left to return, and then metad replaces its copies \
                 from any others: `seam nodes remove {name}` ends the wait"
            );
            passing(RepairDelayed, vec![name.clone()], why)
        })
    }

    /// Returns how many copies the node must read and verify before the leader gives up others.
    fn reading_wait(&self, cx: Context<'_>, node: &NodeView) -> Option<Wait> {
        let left = Some(self.copies.to_read(node.id)).filter(|left| left.count > 0)?;
        let why = format!(
            "{} must read {} with {} before metad gives up other copies",
            node.name,
            count(left.count, "segment"),
            bytes_rough(left.bytes)
        );
        Some(if self.copies.is_reading_overdue(cx, node.id) {
            let why = format!(
                "{why}, and is overdue: check its log, its disk and its limits.repair_bytes_per_s"
            );
            lasting(VerificationOverdue, vec![node.name.clone()], why)
        } else {
            passing(Verifying, vec![node.name.clone()], why)
        })
    }

    /// Warns if a node is reserved for maintenance, but a later failure has made it indispensable.
    fn maintenance_wait(&self, cx: Context<'_>, node: &NodeView) -> Option<Wait> {
        let id = node.id;
        let name = &node.name;
        let reserved = cx.meta.reservation(id)?;
        let runs = reserved.incarnation == node.incarnation && self.nodes.is_reachable(cx, id);
        let check = self.check_node(cx.now, cx.meta, id, reserved.purpose);
        (runs && check.answer == CheckAnswer::No).then(|| {
            let why = format!(
                "{name} is reserved, but the cluster needs it now: put off its maintenance, and \
                 run `seam nodes release {name}`"
            );
            passing(ReservedNodeNeeded, vec![name.clone()], why)
        })
    }
}

/// Names the topics with the most segments, if the cluster has half of its limit, or will reach
/// that limit within months.
fn size_wait(cx: Context<'_>) -> Option<Wait> {
    let meta = cx.meta;
    let (all, limit) = (meta.segment_count(), cx.timing.max_segments);
    let left_ms = meta.ms_until_segments(limit);
    if all < limit / 2 && left_ms.is_none_or(|ms| ms > SEGMENTS_NOTICE_MS) {
        return None;
    }
    let mut topics = Vec::from_iter(meta.holdings.by_topic.range(..));
    topics.sort_by_key(|(_, amount)| std::cmp::Reverse(amount.count));
    let largest = topics.iter().take(3);
    let largest = largest.map(|(id, it)| format!("{} has {}", meta.topic_name(*id), it.count));
    let forecast = left_ms.filter(|ms| *ms > 0).map(Duration::from_millis);
    let forecast = forecast.map(|left| format!(", which it will have in about {}", span(left)));
    let first_remedy = if !meta.bucket.is_used {
        ""
    } else if meta.format_level().number < LEVEL_OF_0_4 {
        "run `seam cluster finish-upgrade` so that small segments merge, "
    } else if cx.timing.bucket.merge_factor == 0 {
        "set metad's bucket.merge_factor so that small segments merge, "
    } else {
        ""
    };
    let why = format!(
        "the cluster has {all} segments ({}), and its processes have memory for {limit}{}: \
         {first_remedy}raise --segment-bytes and --max-age, shorten the retention, or give all \
         services more memory and raise metad's limits.segments",
        Vec::from_iter(largest).join(", "),
        forecast.unwrap_or_default()
    );
    Some(passing(ManySegments, Vec::new(), why))
}

/// Returns the drains or reservations that leave fewer than `wanted` of the `working` nodes for a
/// head that lacks a replica. A reservation expires, and a drain does not.
fn precaution_wait(meta: &Meta, working: &[NodeId], wanted: usize) -> Option<Wait> {
    let is_drained = |id: &NodeId| meta.nodes[id].view.state == NodeState::Draining;
    let (drained, others): (Vec<_>, Vec<_>) = working.iter().copied().partition(is_drained);
    let is_reserved = |id: &NodeId| meta.reservation(*id).is_some();
    let reserved = Vec::from_iter(others.iter().copied().filter(is_reserved));
    let lacks = "the open segment lacks a replica";
    if others.len() < wanted {
        let name = &meta.node(*drained.first()?)?.name;
        let why = format!(
            "{lacks} while {name} is draining: add a node, or run `seam nodes undrain {name}`"
        );
        Some(lasting(DrainBlocksReplica, vec![name.clone()], why))
    } else if others.len() - reserved.len() < wanted {
        let name = &meta.node(*reserved.first()?)?.name;
        let why =
            format!("{lacks} while {name} is reserved: wait, or run `seam nodes release {name}`");
        Some(passing(ReservedNodeNeeded, vec![name.clone()], why))
    } else {
        None
    }
}
