//! Puts the state of copies into words, for the `seam` command and for the console. A holder
//! is a node that should have a copy of a segment. It is *away* while it does not work. Copies are
//! *disputed* if they differ, and metad cannot tell which is right.

use crate::health::{Finding, FindingCode};
use seamlog::unstable::{CopyCondition, CopyHealth, HealthState, HolderInfo, NodeInfo, NodeStatus};
use seamlog_wire::NodeId;
use seamlog_wire::units::{bytes_rough, count, span};
use std::time::Duration;

/// The most names that a sentence lists.
const LISTED_MAX: usize = 10;
pub(crate) const UNREADABLE_REMEDY: &str = "bring back absent nodes or disks, or the files or \
    objects that the nodes' logs name. Only if those are gone for good, see \
    `seam range accept-loss --help`";

/// Joins the first few `items`, and counts the others.
pub(crate) fn abridged(items: Vec<String>) -> String {
    match items.len().saturating_sub(LISTED_MAX) {
        0 => items.join(", "),
        more => format!("{} and {more} more", items[..LISTED_MAX].join(", ")),
    }
}

/// Returns the counts in one line, such as `9 sealed segments, 2 under-replicated (2 away); …`.
pub fn summary(copies: &CopyHealth) -> String {
    let causes = counted(&[
        (copies.missing, "missing"),
        (copies.corrupt, "corrupt"),
        (copies.away, "away"),
        (copies.disputed, "disputed"),
    ]);
    let lacking = counted(&[
        (
            copies.under_replicated,
            &format!("under-replicated ({causes})"),
        ),
        (copies.unreadable, "UNREADABLE"),
    ]);
    let sealed = count(copies.sealed, "sealed segment");
    let mut parts = vec![match copies.state {
        HealthState::Unknown => format!("{sealed}, whose copies metad is still counting"),
        _ if copies.sealed == 0 => "no sealed segments".to_owned(),
        _ if lacking.is_empty() => format!("{sealed}, fully replicated"),
        _ => format!("{sealed}, {lacking}"),
    }];
    if let open @ 1.. = copies.open_under_replicated {
        parts.push(count(open, "open segment") + " under-replicated");
    }
    if copies.crowded > 0 {
        parts.push(count(copies.crowded, "segment") + " crowded into too few zones or hosts");
    }
    if copies.moving > 0 {
        parts.push(format!("{} moving to other nodes", copies.moving));
    }
    if copies.bytes_left > 0 {
        let wait = (copies.away > 0).then_some(", plus any wait for absent nodes");
        parts.push(work_left(copies.bytes_left, copies.seconds_left) + wait.unwrap_or_default());
    }
    parts.join("; ")
}

/// Joins the numbers that are not 0, each with its label.
fn counted(counts: &[(u64, &str)]) -> String {
    let present = counts.iter().filter(|(number, _)| *number > 0);
    Vec::from_iter(present.map(|(number, label)| format!("{number} {label}"))).join(", ")
}

fn work_left(bytes: u64, seconds: Option<u64>) -> String {
    let time = seconds.map(|seconds| span(Duration::from_secs(seconds.max(1))));
    let time = time.map(|time| format!(", about {time}"));
    format!("{} to copy{}", bytes_rough(bytes), time.unwrap_or_default())
}

/// Returns one line with a remedy for each of these kinds of segments that exists: unreadable, with
/// differing copies, without a node or disk space for another copy, or with a failing repair.
pub fn remedies(copies: &CopyHealth) -> impl Iterator<Item = String> {
    let unreadable = (copies.unreadable > 0).then(|| {
        let segments = count(copies.unreadable, "segment");
        format!("{segments} with records that no live node can read: {UNREADABLE_REMEDY}")
    });
    unreadable
        .into_iter()
        .chain(obstacles(copies).map(|it| it.sentence()))
}

/// Returns what keeps readable segments from getting their copies.
pub(crate) fn obstacles(copies: &CopyHealth) -> impl Iterator<Item = Finding> {
    let all = [
        (
            copies.disputed,
            FindingCode::CopiesDiffer,
            "whose copies differ, so metad deletes none of them",
            "bring the absent nodes back, or delete the wrong file",
        ),
        (
            copies.blocked,
            FindingCode::RepairBlocked,
            "without a node for another copy",
            "bring a node back, add one, or end a reservation with `seam nodes release`",
        ),
        (
            copies.crowded_without_room,
            FindingCode::ZoneFull,
            "without room in another zone or host",
            "free space on the nodes there, or add one",
        ),
        (
            copies.failing,
            FindingCode::RepairFailing,
            "whose repair keeps failing",
            "the log of the node that lacks the copy says why",
        ),
    ];
    let present = all.into_iter().filter(|(segments, ..)| *segments > 0);
    present.map(|(segments, code, text, remedy)| {
        Finding::new(
            code,
            format!("{} {text}", count(segments, "segment")),
            remedy,
        )
    })
}

/// Describes the first that applies: the node is being removed, cannot register with this metad, is
/// dead, has a failed disk, or lacks copies or open segments. `None` if nothing does.
pub fn node_activity(node: &NodeInfo) -> Option<String> {
    let (name, copies) = (&node.name, &node.copies);
    let held = count(copies.held, "sealed segment");
    Some(if node.leaving {
        format!(
            "removing {name}: {held} with {} to move",
            bytes_rough(copies.held_bytes)
        )
    } else if node.refused {
        format!("{name} runs and holds {held}, but cannot register with this metad")
    } else if node.state == NodeStatus::Dead {
        format!(
            "{name} is dead and holds {held}: start it, or see its log. If it is gone for good, \
             add a node and run `seam nodes remove {name}`"
        )
    } else if node.disk_failed {
        format!("the disk of {name} has failed: repair or replace it")
    } else if copies.to_repair > 0 {
        let left = work_left(copies.bytes_left, copies.seconds_left);
        let pace = bytes_rough(copies.repair_bytes_per_s);
        format!(
            "filling {name} at up to {pace}/s: {} of {held}, {left}",
            copies.to_repair
        )
    } else if copies.open_lacking > 0 {
        format!(
            "{name} lacks {}, until a roll",
            count(copies.open_lacking, "open segment")
        )
    } else {
        return None;
    })
}

/// Returns the holder's name, followed by the condition of its copy unless that is confirmed.
pub fn holder(holder: &HolderInfo) -> String {
    let condition = match holder.condition {
        CopyCondition::Confirmed => "",
        CopyCondition::CatchingUp => " (catching up)",
        CopyCondition::Missing => " (missing)",
        CopyCondition::Corrupt => " (corrupt)",
        CopyCondition::Disputed => " (disputed)",
        CopyCondition::Away => " (away)",
        CopyCondition::Lagging => " (lagging)",
        CopyCondition::Unknown => " (unknown)",
    };
    format!("{}{condition}", NodeId(holder.node))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_says_why_how_much_and_how_long() {
        let mut copies = CopyHealth {
            sealed: 900,
            ..CopyHealth::default()
        };
        assert!(summary(&copies).ends_with("still counting"));
        copies.state = HealthState::Healthy;
        assert_eq!(summary(&copies), "900 sealed segments, fully replicated");
        copies.state = HealthState::Healing;
        (copies.under_replicated, copies.missing, copies.away) = (5, 3, 2);
        (copies.bytes_left, copies.seconds_left) = (6 << 30, Some(192));
        let expected = "900 sealed segments, 5 under-replicated (3 missing, 2 away); \
                        6 GiB to copy, about 3 min, plus any wait for absent nodes";
        assert_eq!(summary(&copies), expected);
        assert_eq!(remedies(&copies).count(), 0);
        copies.unreadable = 1;
        assert!(summary(&copies).contains("1 UNREADABLE"));
        assert!(remedies(&copies).any(|line| line.contains("accept-loss")));
    }
}
