//! Puts a survey into sentences, which `seam status` and the console both show.

use super::{PeerState, Survey, disk_lines};
use crate::copies_view;
use seam_wire::units::count;
use seamlog::RangeHealth;

/// Most ranges that the text lists among those that heal by themselves. The JSON has all.
const HEALING_RANGES_MAX: usize = 10;
const NO_LEADER: &str = "no leader of metad answers: start a majority of its members, or its etcd, \
                         and check the network; if their data is lost, see \
                         docs/operating/metad-members.md";

impl Survey {
    /// Returns why the cluster has its state, in a few words for each reason.
    pub fn reasons(&self) -> Vec<String> {
        let mut reasons = Vec::from_iter(self.troubles().into_iter().map(|(_, reason)| reason));
        reasons.extend(self.copies.as_ref().map(copies_view::summary));
        reasons.extend(self.unknown.clone());
        reasons
    }

    /// Returns a sentence for each finding, with its remedy if an operator must act.
    pub fn advice(&self) -> Vec<String> {
        let peers = || self.metad.iter().chain(&self.routers);
        let nodes = || self.nodes.iter().flatten();
        let mut lines = Vec::new();
        lines.extend(
            peers().filter_map(|peer| Some(format!("{}: {}", peer.name, peer.error.as_ref()?))),
        );
        lines.extend(self.releases.advice().map(String::from));
        lines.extend(self.access_warnings.iter().cloned());
        lines.extend(self.wrong_clocks.iter().map(ToString::to_string));
        for (label, names) in [
            ("unprotected, with a single copy", &self.unprotected),
            (
                "nodes that have not listed their copies yet",
                &self.unknown_nodes,
            ),
        ] {
            lines.extend((!names.is_empty()).then(|| format!("{label}: {}", names.join(" "))));
        }
        lines.extend(self.losses.iter().map(|loss| format!("LOST: {loss}")));
        lines.extend(disk_lines(&self.disks));
        lines.extend(range_lines(&self.ranges));
        lines.extend(nodes().filter_map(copies_view::node_activity));
        // The copies of a refused node only look lost.
        if !nodes().any(|node| node.refused) {
            lines.extend(self.copies.iter().flat_map(copies_view::remedies));
        }
        lines.extend(self.waits.iter().map(|wait| wait.why.clone()));
        let is_silent = self.unknown.is_some() && !self.is_refused;
        if is_silent && peers().all(|peer| peer.state != PeerState::Leader) {
            lines.push(NO_LEADER.to_owned());
        }
        lines
    }
}

/// Describes all ranges that need an operator, and the first few of the others.
fn range_lines(ranges: &[RangeHealth]) -> Vec<String> {
    let is_urgent = |range: &&RangeHealth| range.stuck.is_some() || range.unreadable > 0;
    let (urgent, healing): (Vec<_>, Vec<_>) = ranges.iter().partition(is_urgent);
    let mut lines = Vec::new();
    for range in urgent.iter().chain(healing.iter().take(HEALING_RANGES_MAX)) {
        let name = format!("{} range {}", range.topic, range.range);
        lines.extend(
            range
                .stuck
                .iter()
                .map(|why| format!("{name}: STUCK: {why}")),
        );
        if range.under_replicated > 0 {
            let segments = count(range.under_replicated, "segment");
            let mut line = format!("{name}: {segments} under-replicated");
            if range.unreadable > 0 {
                line += &format!(", {} UNREADABLE", range.unreadable);
            }
            if !range.missing.is_empty() {
                line += &format!(", lacking on {}", range.missing.join(" "));
            }
            lines.push(line);
        }
    }
    if let more @ 1.. = healing.len().saturating_sub(HEALING_RANGES_MAX) {
        lines.push(format!(
            "and {}; `seam status --json` lists all",
            count(more as u64, "more range")
        ));
    }
    lines
}
