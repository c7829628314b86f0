//! Answers whether a node may be stopped or wiped, or a whole zone or host stopped. If it may, an
//! operator can reserve the node. Later checks count a reserved node as absent, so
//! the first answer stays true whatever other operators ask (invariant H10).

use super::Copies;
use super::ledger::Finding;
use super::survey::{NodeCopy, Survey};
use super::unsealed::unsealed_segments;
use crate::Meta;
use crate::location::Location;
use crate::planner::{Context, Nodes, Rolls};
use seamlog_wire::health::CopyCondition::{self, *};
use seamlog_wire::health::{CheckAnswer, CheckFor, NodeCheck};
use seamlog_wire::meta::SegmentState;
use seamlog_wire::{NodeId, SegmentId};
use std::collections::BTreeSet;

impl Survey<'_> {
    /// Counts the good copies on the unreserved holders for which `stays` is true. Also returns
    /// whether they have all records.
    fn left_on(&self, stays: impl Fn(&NodeCopy<'_>) -> bool) -> (usize, bool) {
        let count = |condition: CopyCondition| {
            let found = self
                .holders
                .iter()
                .filter(|copy| copy.condition == condition);
            found
                .filter(|copy| stays(copy) && !copy.standing.reserved)
                .count()
        };
        let good = count(Confirmed) + count(CatchingUp);
        // A recovery quorum of replicas that still catch up has every acknowledged record.
        let survives = count(Confirmed) > 0 || good >= self.segment.quorum().recovery();
        (good, survives)
    }

    /// Returns whether the segment would lack at most one copy if `node` were wiped. A replica that
    /// was behind at the seal counts only once it has caught up.
    fn bears_wipe_of(&self, node: NodeId) -> bool {
        let is_behind = |copy: &NodeCopy<'_>| {
            copy.condition != Confirmed && self.known.behind_at_seal.contains(&(self.id, copy.node))
        };
        let (good, survives) = self.left_on(|other| other.node != node && !is_behind(other));
        survives && good + 1 >= self.wanted
    }

    /// Returns whether the node may have a replica that it has not listed yet. A node that returns
    /// can open one after its first list, and just before the seal.
    fn may_have_unlisted(&self, copy: &NodeCopy<'_>) -> bool {
        let deadline = self.known.catch_up_deadline(self.cx, self.id);
        deadline.is_some_and(|at| self.cx.now < at) && self.segment.replicas.contains(&copy.node)
    }

    /// Adds a finding for each node, host and zone that the segment cannot do without. A segment
    /// without records forbids nothing, and a topic with a single copy lets any node stop.
    pub(super) fn find_needed_nodes(&self, findings: &mut Vec<Finding>) {
        for copy in self.copies().filter(|_| self.has_records()) {
            let Location { zone, host } = copy.standing.location;
            let mut forbid_if_needed = |finding, stays: &dyn Fn(Location) -> bool| {
                let (_, survives) = self.left_on(|other| stays(other.standing.location));
                let is_needed = copy.is_source() && !survives && self.wanted > 1;
                if is_needed && !findings.contains(&finding) {
                    findings.push(finding);
                }
            };
            forbid_if_needed(Finding::ForbidsZoneStop(zone), &|other| other.zone != zone);
            if let Some(id) = host {
                forbid_if_needed(Finding::ForbidsHostStop(id), &|other| other.host != host);
            }
            let (_, survives) = self.left_on(|other| other.node != copy.node);
            if copy.is_source() && !survives && self.wanted > 1 {
                findings.push(Finding::ForbidsStop(copy.node));
            }
            let may_have_data = copy.is_source() || !copy.standing.is_present();
            if (may_have_data || self.may_have_unlisted(copy)) && !self.bears_wipe_of(copy.node) {
                findings.push(Finding::ForbidsWipe(copy.node));
            }
            // A digest does not help: it may come from a lost copy, while this one is not closed.
            if may_have_data && !survives && self.wanted > 1 {
                findings.push(Finding::NeedsJournal(copy.node));
            }
        }
    }
}

impl Copies {
    /// Answers [`crate::Planner::check_node`].
    pub fn check_node(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        rolls: &Rolls,
        node: NodeId,
        purpose: CheckFor,
    ) -> NodeCheck {
        let finding = match purpose {
            CheckFor::Stop => Finding::ForbidsStop(node),
            CheckFor::Wipe | CheckFor::QuickWipe => Finding::ForbidsWipe(node),
        };
        self.check_absence(cx, nodes, rolls, &[node], purpose, finding)
    }

    /// Checks whether `node` may give up its corrupt journal. It keeps its closed copies, and no
    /// wait would help a topic with a single copy.
    pub fn check_journal(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        rolls: &Rolls,
        node: NodeId,
    ) -> NodeCheck {
        let finding = Finding::NeedsJournal(node);
        self.check_absence(cx, nodes, rolls, &[node], CheckFor::QuickWipe, finding)
    }

    /// Answers [`crate::Planner::check_zone`].
    pub fn check_zone(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        rolls: &Rolls,
        name: &str,
    ) -> Option<NodeCheck> {
        let inside = cx.meta.nodes().filter(|node| node.zone == name);
        let going = Vec::from_iter(inside.map(|node| node.id));
        let finding = Finding::ForbidsZoneStop(self.standing(*going.first()?).location.zone);
        Some(self.check_joint_stop(cx, nodes, rolls, &going, finding, "zone"))
    }

    /// Answers [`crate::Planner::check_host`].
    pub fn check_host(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        rolls: &Rolls,
        name: &str,
    ) -> Result<NodeCheck, &'static str> {
        let ids = cx.meta.nodes.keys().copied();
        let going = Vec::from_iter(ids.filter(|id| nodes.host_name(*id) == Some(name)));
        let Some(host) = going.first().and_then(|id| nodes.host_of(*id)) else {
            // A new leader may not have heard from the host's nodes yet.
            let doubt = self.doubt(cx, nodes, &[], CheckFor::Stop);
            let unknown = doubt.map(|doubt| NodeCheck {
                answer: CheckAnswer::Unknown,
                reasons: vec![doubt],
                unprotected: Vec::new(),
                reserved_ms: None,
                verifying: false,
            });
            return unknown
                .ok_or("no node has named this host; `seam nodes --json` shows the hosts");
        };
        if going.iter().any(|id| nodes.host_of(*id) != Some(host)) {
            return Err(
                "nodes of several zones name this host; give them one zone, or ask for each",
            );
        }
        let finding = Finding::ForbidsHostStop(host);
        Ok(self.check_joint_stop(cx, nodes, rolls, &going, finding, "host"))
    }

    /// Checks the stop of `going`, which are all nodes of one zone or host, as `kind` says.
    fn check_joint_stop(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        rolls: &Rolls,
        going: &[NodeId],
        finding: Finding,
        kind: &str,
    ) -> NodeCheck {
        let mut check = self.check_absence(cx, nodes, rolls, going, CheckFor::Stop, finding);
        // Without a node elsewhere no segment is crowded, so the ledger lacks those that lie here.
        let mut others = self.standings.iter().filter(|(id, _)| !going.contains(id));
        if check.answer != CheckAnswer::Unknown && !others.any(|(_, node)| node.in_service) {
            let why =
                format!("no other {kind} has a node in service: start, undrain or release one");
            check.answer = CheckAnswer::No;
            check.reasons.insert(0, why);
        }
        check
    }

    /// Checks whether the cluster can do without all the nodes `going`. The sealed segments that
    /// cannot have `finding`.
    fn check_absence(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        rolls: &Rolls,
        going: &[NodeId],
        purpose: CheckFor,
        finding: Finding,
    ) -> NodeCheck {
        let topics = going.iter().flat_map(|node| unprotected_on(cx.meta, *node));
        let unprotected = Vec::from_iter(BTreeSet::from_iter(topics));
        let (answer, reasons) = match self.doubt(cx, nodes, going, purpose) {
            Some(doubt) => (CheckAnswer::Unknown, vec![doubt]),
            None => match self.objections(cx, rolls, going, purpose, finding, &unprotected) {
                none if none.is_empty() => (CheckAnswer::Yes, none),
                objections => (CheckAnswer::No, objections),
            },
        };
        NodeCheck {
            answer,
            reasons,
            unprotected,
            reserved_ms: None,
            verifying: false,
        }
    }

    /// Returns why the leader cannot answer yet, if it cannot.
    fn doubt(
        &self,
        cx: Context<'_>,
        nodes: &Nodes,
        going: &[NodeId],
        purpose: CheckFor,
    ) -> Option<String> {
        let unheard = cx.meta.nodes().find(|other| {
            let standing = self.standing(other.id);
            let is_late = standing.is_present() && !nodes.is_prompt(cx, other.id);
            // A late node may hold replicas that it has not listed yet.
            standing.is_unknown()
                || (is_late && (!going.contains(&other.id) || purpose != CheckFor::Stop))
        });
        let what = match unheard {
            Some(other) => format!("cannot tell whether {} serves its copies", other.name),
            None if self.is_counting() => "is counting copies".to_owned(),
            None => return None,
        };
        Some(format!("metad's leader {what}: ask again in a moment"))
    }

    fn objections(
        &self,
        cx: Context<'_>,
        rolls: &Rolls,
        going: &[NodeId],
        purpose: CheckFor,
        finding: Finding,
        unprotected: &[String],
    ) -> Vec<String> {
        let mut reasons = Vec::new();
        let harm = match purpose {
            CheckFor::Stop => "be unreadable",
            CheckFor::Wipe | CheckFor::QuickWipe => "keep too few copies",
        };
        let sealed = self.ledger.total(finding).count;
        if sealed > 0 {
            reasons.push(format!(
                "{sealed} of the sealed segments would {harm}: wait for the repairs and absent \
                 nodes that `seam status` shows"
            ));
        }
        let needs = |id: &SegmentId| self.unsealed_needs(cx, rolls, *id, going, purpose);
        // The report that makes a range's first segment its head may be on its way.
        let unopened = cx.meta.ranges.values().filter(|range| range.head.is_none());
        let firsts = unopened.flat_map(|range| range.roots.iter().copied());
        let firsts = firsts
            .filter(|id| purpose != CheckFor::Stop && cx.meta.record(*id).state.is_unsealed());
        let open = unsealed_segments(cx.meta)
            .chain(firsts)
            .filter(needs)
            .count();
        if open > 0 {
            reasons.push(format!(
                "{open} of the open segments would keep too few replicas: bring their other nodes \
                 back, or move them with `seam nodes drain`"
            ));
        }
        if !reasons.is_empty() {
            let others = cx.meta.nodes().filter(|other| !going.contains(&other.id));
            let reserved = others.filter(|other| self.standing(other.id).reserved);
            reasons.extend(reserved.map(|other| {
                format!(
                    "{} is reserved, and counts as absent until it has restarted",
                    other.name
                )
            }));
        }
        if matches!(finding, Finding::ForbidsWipe(_)) && !unprotected.is_empty() {
            let why = "topics with a single copy would lose records: give them more with \
                       `seam topic alter --replicas`, or move them with `seam nodes remove`";
            reasons.push(why.to_owned());
        }
        reasons
    }

    /// Returns whether an unsealed segment cannot do without the nodes `going`.
    fn unsealed_needs(
        &self,
        cx: Context<'_>,
        rolls: &Rolls,
        id: SegmentId,
        going: &[NodeId],
        purpose: CheckFor,
    ) -> bool {
        let segment = cx.meta.record(id);
        let replicas = self.replicas(cx, rolls, id);
        if replicas.len().max(cx.meta.wanted_copies(segment)) <= 1 {
            return false;
        }
        let own = || replicas.iter().filter(|(node, _)| going.contains(node));
        // A ready candidate may already take records. A planned candidate has none yet, so the
        // check ignores its failed replicas and counts only reserved nodes as absent. But a
        // missing replica may have been wiped, and after a second wipe no recovery could end it.
        let stays = |(other, condition): &&(NodeId, CopyCondition)| {
            let may_be_wiped = purpose != CheckFor::Stop && *condition == Missing;
            let is_good =
                condition.is_good() || (segment.state == SegmentState::Planned && !may_be_wiped);
            !going.contains(other) && is_good && !self.standing(*other).reserved
        };
        let left = replicas.iter().filter(stays).count();
        let loses_quorum = own().any(|(_, it)| it.is_good()) && left < segment.quorum().open();
        let loses_data = purpose != CheckFor::Stop
            && own().any(|(_, it)| *it != Missing)
            && left < (replicas.len() - 1).max(1);
        loses_quorum || loses_data
    }
}

/// Returns the names of the topics with a single copy that have a segment on `node`.
pub(super) fn unprotected_on(meta: &Meta, node: NodeId) -> Vec<String> {
    let topics = meta.topics().filter(|topic| topic.config.replicas == 1);
    let on_node = topics.filter(|topic| {
        let heads = topic.ranges.iter().filter_map(|id| meta.ranges[id].head);
        // A candidate takes records before metad hears of the roll.
        let mut newest = meta.with_descendants(heads.collect()).into_iter();
        meta.holdings.by_node_and_topic.get((node, topic.id)).count > 0
            || newest.any(|id| meta.record(id).state.is_unsealed() && meta.has_replica(id, node))
    });
    on_node.map(|topic| topic.name).collect()
}
