//! Finds the disks of members and nodes that are low or full, or fill within three days.

use super::{Finding, FindingCode};
use seamlog::unstable::{HealthState, NodeInfo, NodeStatus, SpaceLevel, Status, TopicBytes};
use seamlog_wire::space::{WARN_WITHIN_S, largest_text};
use seamlog_wire::units::{bytes_rough, span};
use serde::Serialize;
use std::time::Duration;

const REMEDY: &str = "remove other files, add a node, or run `seam topic alter NAME \
                      --retention-bytes SIZE` or `seam topic delete NAME`; nothing needs a restart";

/// A disk that is low or full, or fills within three days.
#[derive(Debug, Serialize)]
pub struct DiskWarning {
    /// The name of the member or node.
    pub name: String,
    level: SpaceLevel,
    free_bytes: u64,
    /// Seconds until the disk is full at the present rate; `None` beyond three days.
    full_in_s: Option<u64>,
    /// Empty for a member.
    largest_topics: Vec<TopicBytes>,
}

/// Returns the warnings for the `members`, and for those `nodes` that are not dead.
pub fn disk_warnings<'a>(
    members: impl IntoIterator<Item = &'a Status>,
    nodes: impl IntoIterator<Item = &'a NodeInfo>,
) -> Vec<DiskWarning> {
    let is_soon = |seconds: &u64| *seconds <= WARN_WITHIN_S;
    let members = members.into_iter().map(|member| DiskWarning {
        name: member.name.clone(),
        level: if member.disk_full {
            SpaceLevel::Full
        } else {
            SpaceLevel::Ok
        },
        free_bytes: member.disk_free_bytes(),
        full_in_s: member.disk_full_in_s.filter(is_soon),
        largest_topics: Vec::new(),
    });
    let nodes = nodes
        .into_iter()
        .filter(|node| node.state != NodeStatus::Dead);
    let nodes = nodes.map(|node| DiskWarning {
        name: node.name.clone(),
        level: node.space.level,
        free_bytes: node.free_bytes,
        full_in_s: node.space.full_in_s.filter(is_soon),
        largest_topics: node.largest_topics.clone(),
    });
    members
        .chain(nodes)
        .filter(|disk| disk.level != SpaceLevel::Ok || disk.full_in_s.is_some())
        .collect()
}

/// Returns a finding for each low or full disk. All other `disks` share one finding.
pub fn disk_findings(disks: &[DiskWarning]) -> Vec<Finding> {
    let (mut filling, short): (Vec<_>, Vec<_>) =
        disks.iter().partition(|disk| disk.level == SpaceLevel::Ok);
    filling.sort_by_key(|disk| disk.full_in_s);
    let mut found = Vec::from_iter(short.into_iter().map(DiskWarning::finding));
    if let Some(soonest) = filling.first() {
        let names = Vec::from_iter(filling.iter().map(|disk| disk.name.clone()));
        let mut finding = soonest.finding();
        if names.len() > 1 {
            finding.summary += &format!("; also filling: {}", names[1..].join(" "));
        }
        found.push(finding.about(names));
    }
    found
}

impl DiskWarning {
    fn finding(&self) -> Finding {
        let new = |code, state| {
            Finding::new(code, self.line(state), REMEDY).about(vec![self.name.clone()])
        };
        match self.level {
            SpaceLevel::Ok => new(FindingCode::DiskFilling, "filling"),
            SpaceLevel::Low => new(FindingCode::DiskLow, "low"),
            SpaceLevel::Full => {
                new(FindingCode::DiskFull, "full").making(HealthState::NeedsOperator, "disk full")
            }
        }
    }

    fn line(&self, state: &str) -> String {
        let mut line = format!(
            "{}: disk {state}, {} free",
            self.name,
            bytes_rough(self.free_bytes)
        );
        if let Some(left) = self.full_in_s.map(Duration::from_secs) {
            line += &format!(", enough for {} at the present rate", span(left));
        }
        line + &largest_text(&self.largest_topics)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summaries(nodes: &[NodeInfo]) -> Vec<String> {
        let found = disk_findings(&disk_warnings([], nodes));
        found.into_iter().map(|it| it.summary).collect()
    }

    #[test]
    fn a_disk_that_fills_within_three_days_is_named_with_its_largest_topics() {
        let nodes = [600, WARN_WITHIN_S + 1].map(|seconds| {
            let mut node = NodeInfo::default();
            node.space.full_in_s = Some(seconds);
            node.largest_topics.push(TopicBytes {
                topic: "big".into(),
                bytes: 1,
            });
            node
        });
        let lines = summaries(&nodes);
        assert!(lines[0].contains("10 min at the present rate (largest topics: big 1"));
        assert_eq!(lines.len(), 1);
    }

    #[test]
    fn filling_disks_share_a_line_behind_the_low_ones() {
        let mut nodes = [("later", 900), ("soon", 600), ("low", 700)].map(|(name, seconds)| {
            let mut node = NodeInfo::default();
            node.space.full_in_s = Some(seconds);
            node.name = name.into();
            node
        });
        nodes[2].space.level = SpaceLevel::Low;
        let lines = summaries(&nodes);
        assert!(lines[0].starts_with("low: disk low"));
        assert!(lines[1].starts_with("soon: ") && lines[1].ends_with("also filling: later"));
        assert_eq!(lines.len(), 2);
    }
}
