//! The findings about topics, ranges and copies. metad's leader has made them all.

use super::{Finding, Survey};
use crate::copies_view::{self, UNREADABLE_REMEDY, abridged};
use seamlog::unstable::HealthState::NeedsOperator;
use seamlog::unstable::{RangeHealth, Wait};
use seamlog_wire::finding::FindingCode::*;
use seamlog_wire::units::count;
use std::collections::{BTreeMap, BTreeSet};

impl Survey {
    pub(super) fn record_findings(&self) -> Vec<Finding> {
        let nodes = || self.nodes.iter().flatten();
        let all_nodes = Vec::from_iter(nodes().map(|node| node.name.clone()));
        let mut found = Vec::from_iter(self.waits.iter().map(|wait| of_wait(wait, &all_nodes)));
        found.extend(self.ranges.iter().filter_map(of_stuck_range));
        for loss in &self.losses {
            let remedy = "read docs/operating/disks.md, and run `seam nodes orphans --acknowledge`";
            let finding = Finding::new(RecordsLost, format!("LOST: {loss}"), remedy);
            found.push(finding.making(NeedsOperator, "records are LOST"));
        }
        found.extend(self.of_lacking_copies(
            |range| range.under_replicated,
            &Finding::new(
                UnderReplicated,
                "under-replicated".to_owned(),
                "wait for the repair",
            ),
        ));
        // A refused node runs but cannot register with metad, so its copies only look lost.
        if let Some(copies) = self.copies.filter(|_| !nodes().any(|node| node.refused)) {
            found.extend(self.of_lacking_copies(
                |range| range.unreadable,
                &Finding::new(
                    SegmentsUnreadable,
                    "UNREADABLE".to_owned(),
                    UNREADABLE_REMEDY,
                ),
            ));
            for finding in copies_view::obstacles(&copies) {
                let needs = (finding.code == RepairBlocked).then(|| all_nodes.clone());
                found.push(finding.needing(needs.unwrap_or_default()));
            }
            if let moving @ 1.. = copies.crowded.saturating_sub(copies.crowded_without_room) {
                let summary = count(moving, "segment") + " crowded into too few zones or hosts";
                found.push(Finding::new(SegmentsCrowded, summary, "wait"));
            }
        }
        for (code, label, names, remedy) in [
            (
                SingleCopy,
                "unprotected, with a single copy",
                &self.unprotected,
                "if the records matter, run `seam topic alter NAME --replicas 3`",
            ),
            (
                ZoneIndispensable,
                "the loss of one zone can stop these topics",
                &self.zone_dependent,
                "add nodes in another zone; until then, ask `seam nodes check --zone NAME` first",
            ),
            (
                InventoryPending,
                "nodes that have not listed their copies yet",
                &self.unknown_nodes,
                "wait",
            ),
        ] {
            if !names.is_empty() {
                let summary = format!("{label}: {}", abridged(names.clone()));
                let needs = (code == InventoryPending).then(|| names.clone());
                let finding = Finding::new(code, summary, remedy).about(names.clone());
                found.push(finding.needing(needs.unwrap_or_default()));
            }
        }
        found
    }

    /// Returns a finding like `kind` for each set of nodes on which some ranges lack `segments`.
    fn of_lacking_copies(&self, segments: fn(&RangeHealth) -> u64, kind: &Finding) -> Vec<Finding> {
        let mut by_nodes = BTreeMap::<_, Vec<_>>::new();
        let mut found = Vec::new();
        for range in self.ranges.iter().filter(|range| segments(range) > 0) {
            by_nodes.entry(&range.missing).or_default().push(range);
        }
        for (nodes, ranges) in by_nodes {
            let names = abridged(ranges.iter().copied().map(name_of).collect());
            let number = count(ranges.iter().copied().map(segments).sum(), "segment");
            let mut summary = format!("{names}: {number} {}", kind.summary);
            if !nodes.is_empty() {
                summary += &format!(", lacking on {}", nodes.join(" "));
            }
            let topics = BTreeSet::from_iter(ranges.iter().map(|range| range.topic.clone()));
            let finding = Finding::new(kind.code, summary, &kind.remedy);
            found.push(finding.about(Vec::from_iter(topics)).needing(nodes.clone()));
        }
        found
    }
}

fn name_of(range: &RangeHealth) -> String {
    format!("{} range {}", range.topic, range.range)
}

fn of_stuck_range(range: &RangeHealth) -> Option<Finding> {
    let why = range.stuck.as_deref()?;
    let (cause, remedy) = why
        .split_once("; ")
        .unwrap_or((why, "see docs/operating/data-loss.md"));
    let summary = format!("{}: STUCK: {cause}", name_of(range));
    let finding = Finding::new(RangeStuck, summary, remedy).about(vec![range.topic.clone()]);
    Some(finding.needing(range.missing.clone()))
}

fn of_wait(wait: &Wait, all_nodes: &[String]) -> Finding {
    let code = wait.code.parse().unwrap_or(Waiting);
    let (summary, remedy) = match wait.why.strip_suffix(&format!(": {}", wait.remedy)) {
        Some(cause) => (cause, &*wait.remedy),
        None if wait.ends_by_itself => (&*wait.why, "wait"),
        None => (&*wait.why, "do what this finding says"),
    };
    let finding = Finding::new(code, summary.to_owned(), remedy).about(wait.nodes.clone());
    if code == NodeRefused {
        finding.making(NeedsOperator, "refused")
    } else if code == BucketSuperseded {
        finding.making(NeedsOperator, "another cluster has replaced this one")
    } else if code == ObjectsRefused {
        finding.making(NeedsOperator, "the store refuses objects")
    } else if code == NoPlacement {
        finding.needing(all_nodes.to_vec())
    } else if code == BucketFailing {
        // These nodes run, so the finding must not count as a consequence of a node's failure.
        finding
    } else {
        finding.needing(wait.nodes.clone())
    }
}
