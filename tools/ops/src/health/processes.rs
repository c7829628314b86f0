//! The findings about members, routers and nodes.

use super::{Finding, PeerState, PeerStatus, Survey};
use crate::copies_view::node_activity;
use seamlog::unstable::HealthState::{Healing, Healthy, NeedsOperator};
use seamlog::unstable::{CutFrom, NodeInfo, NodeStatus, RouterCut};
use seamlog_wire::finding::FindingCode::{self, *};
use seamlog_wire::units::count;
use std::collections::BTreeSet;

impl Survey {
    pub(super) fn process_findings(&self) -> Vec<Finding> {
        let mut found = Vec::new();
        let members = Vec::from_iter(self.metad.iter().map(|peer| peer.name.clone()));
        for member in &self.metad {
            let lacks_others = member.state == PeerState::NoLeader && self.unknown.is_some();
            let needs = lacks_others.then(|| members.clone());
            found.extend(
                of_peer(member, MemberDown).map(|it| it.needing(needs.unwrap_or_default())),
            );
        }
        found.extend(self.routers.iter().filter_map(|it| of_peer(it, RouterDown)));
        let by_router = self.router_cuts.chunk_by(|a, b| a.router == b.router);
        found.extend(by_router.map(of_cuts));
        found.extend(self.bulk_finding());
        match &self.unknown {
            Some(why) if self.is_refused => {
                let remedy = "use a client with that permission; see docs/operating/access.md";
                found.push(Finding::new(NotAuthorized, why.clone(), remedy));
            }
            Some(_) => {
                let remedy = "start a majority of its members, or its etcd, and check the network; \
                              if their data is lost, see docs/operating/metad-members.md";
                let summary = "no leader of metad answers".to_owned();
                found.push(Finding::new(NoLeader, summary, remedy).needing(members));
            }
            None => {}
        }
        // Members that all lost their disks bootstrap an empty cluster, which the nodes refuse.
        if self.nodes.as_ref().is_some_and(Vec::is_empty) {
            let summary = "no node has registered";
            let remedy = "start them; if metad lost its data, see docs/operating/metad-members.md";
            let finding = Finding::new(NoNodes, summary.to_owned(), remedy);
            found.push(finding.making(NeedsOperator, summary));
        }
        let nodes = self.nodes.as_deref().unwrap_or_default();
        found.extend(of_dead_nodes(nodes));
        found.extend(nodes.iter().filter_map(of_node));
        for name in &self.unreached_nodes {
            let summary = format!("no node reaches the address of {name}");
            let finding = Finding::new(NodeUnreachable, summary, "correct its `advertise`");
            let finding = finding.about(vec![name.clone()]);
            found.push(finding.making(NeedsOperator, "no node reaches its address"));
        }
        found
    }

    /// Names the nodes whose TCP port a router does not reach. During an upgrade a node may have no
    /// such port yet, so only those of the router's release count.
    fn bulk_finding(&self) -> Option<Finding> {
        let (mut routers, mut nodes) = (BTreeSet::new(), BTreeSet::new());
        for RouterCut { router, from } in &self.bulk_cuts {
            if let CutFrom::Node(node) = from
                && self.releases.version(node) == self.releases.version(router)
            {
                routers.insert(router.clone());
                nodes.insert(node.clone());
            }
        }
        let [routers, nodes] = [routers, nodes].map(Vec::from_iter);
        let summary = format!(
            "the TCP port of {} is closed to {}, so catch-up reads cost more and slow the writers",
            nodes.join(", "),
            routers.join(", ")
        );
        let remedy = "let routers and nodes reach each node's `listen` port by TCP too";
        (!nodes.is_empty()).then(|| Finding::new(BulkUnreachable, summary, remedy).about(nodes))
    }
}

/// `down` is the code for a process that does not answer.
fn of_peer(peer: &PeerStatus, down: FindingCode) -> Option<Finding> {
    let behind = |what| {
        (
            MemberBehind,
            Healing,
            what,
            "wait; if it lasts, see its log",
        )
    };
    let (code, state, what, remedy) = match peer.state {
        PeerState::Leader | PeerState::Follower | PeerState::Answers => return None,
        PeerState::NoAnswer => {
            let remedy = "start it, or check its log and the network";
            (down, NeedsOperator, "does not answer", remedy)
        }
        PeerState::Lagging => behind("lacks committed metadata"),
        PeerState::Learner | PeerState::Joining => behind("has no vote yet"),
        PeerState::NoLeader => behind("reaches no majority with a leader"),
    };
    let summary = match &peer.error {
        Some(error) => format!("{} {what}: {error}", peer.name),
        None => format!("{} {what}", peer.name),
    };
    let finding = Finding::new(code, summary, remedy).about(vec![peer.name.clone()]);
    Some(finding.making(state, &peer.state.to_string()))
}

/// Names the processes that one router does not reach. The failure of such a node counts as the
/// cause.
fn of_cuts(cuts: &[RouterCut]) -> Finding {
    let unreached = Vec::from_iter(cuts.iter().map(|cut| match &cut.from {
        CutFrom::Metad => "metad".to_owned(),
        CutFrom::Node(name) | CutFrom::Router(name) => name.clone(),
    }));
    let router = cuts[0].router.clone();
    let summary = format!("{router} does not reach {}", unreached.join(", "));
    let remedy = "repair the network between them, or stop the router";
    let finding = Finding::new(RouterCutOff, summary, remedy).about(vec![router]);
    finding.needing(unreached).making(NeedsOperator, "cut off")
}

/// All dead nodes share a finding, because they share their consequences.
fn of_dead_nodes(nodes: &[NodeInfo]) -> Option<Finding> {
    let is_dead = |node: &&NodeInfo| node.state == NodeStatus::Dead && !node.refused;
    let dead = nodes.iter().filter(is_dead);
    let names = Vec::from_iter(dead.clone().map(|node| node.name.clone()));
    let held = count(dead.map(|node| node.copies.held).sum(), "sealed segment");
    let (summary, remedy) = match &names[..] {
        [] => return None,
        [name] => (
            format!("{name} is dead and holds {held}"),
            format!(
                "start it, or see its log. If it is gone for good, add a node and run \
                 `seam nodes remove {name}`"
            ),
        ),
        _ => (
            format!("{} are dead", names.join(", ")),
            "start them, or see their logs. For each that is gone for good, add a node and run \
             `seam nodes remove NAME`"
                .to_owned(),
        ),
    };
    // The state of the copies says whether the cluster misses these nodes.
    let finding = Finding::new(NodeDead, summary, &remedy).about(names);
    Some(finding.making(Healthy, "dead"))
}

/// Returns the finding about one node. Skips a node that cannot register (`refused`), because metad
/// reports that itself, with the reason.
fn of_node(node: &NodeInfo) -> Option<Finding> {
    let name = &node.name;
    let new =
        |code, summary, remedy: &str| Finding::new(code, summary, remedy).about(vec![name.clone()]);
    if node.refused || (node.state == NodeStatus::Dead && !node.leaving) {
        return None;
    }
    Some(if node.disk_failed && !node.leaving {
        let remedy = "repair or replace it; the node returns once its disk works";
        new(DiskFailed, format!("the disk of {name} has failed"), remedy)
            .making(NeedsOperator, "disk failed")
    } else if node.state == NodeStatus::Silent {
        let remedy = "check the node, and its network path to metad";
        new(NodeSilent, format!("{name} sends no heartbeats"), remedy).making(Healing, "silent")
    } else if node.leaving {
        let remedy = format!("wait, or cancel with `seam nodes undrain {name}`");
        new(NodeLeaving, node_activity(node)?, &remedy)
    } else {
        new(NodeFilling, node_activity(node)?, "wait").needing(vec![name.clone()])
    })
}
