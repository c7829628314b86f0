//! Lays a sample out as the lines of `seam top`.

use crate::cmd::nodes::{is_plainly_live, load_cells, state_text};
use crate::output::{columns, or_dash};
use crate::units::{bytes_rough, span};
use seam_ops::copies_view;
use seam_ops::sample::{GroupSample, Sample, TopicSample};
use seamlog::unstable::{HealthState, NodeInfo, NodeStatus, RouterLoad};
use std::{cmp::Reverse, time::Duration};

/// Returns a summary and the tables of topics, groups, nodes and routers. The longest tables lose
/// their least urgent rows until all fits into `height` lines, but each keeps one.
pub fn lines(sample: &Sample, height: usize) -> Vec<String> {
    let mut lines = vec![copies_view::summary(&sample.health.copies)];
    lines.extend(
        sample
            .trouble
            .iter()
            .map(|why| format!("figures are missing: {why}")),
    );
    let mut topics = Vec::from_iter(&sample.topics);
    topics.sort_by_key(|it| {
        Reverse((
            it.copies.state == HealthState::NeedsOperator,
            it.records_per_s.map(|rate| rate as u64),
        ))
    });
    let mut nodes = Vec::from_iter(&sample.health.nodes);
    nodes.sort_by_key(|node| {
        let has_room = node.load.is_none_or(|it| !it.saturated);
        (is_plainly_live(node), has_room, Reverse(used_percent(node)))
    });
    let mut routers = Vec::from_iter(&sample.health.routers);
    routers.sort_by_key(|router| Reverse(router.bytes_per_s()));

    let all = [
        topics.len(),
        sample.groups.len(),
        nodes.len(),
        routers.len(),
    ];
    let mut shown = all.map(|rows| rows.min(height));
    let room = height.saturating_sub(lines.len());
    // A table also has an empty line, its headings, and perhaps a line that counts the rest.
    let needs = |(&shown, all): (&usize, usize)| shown + 2 * all.min(1) + usize::from(shown < all);
    while shown.iter().zip(all).map(needs).sum::<usize>() > room
        && let Some(longest @ 2..) = shown.iter_mut().max()
    {
        *longest -= 1;
    }
    let tables = [
        columns(
            &[
                "TOPIC",
                "RANGES",
                "RECORDS/S",
                "SEALED",
                "ROLLS",
                "LAST ROLL",
                "COPIES",
            ],
            topics[..shown[0]]
                .iter()
                .map(|topic| topic_row(topic, sample.unix_ms)),
        ),
        columns(
            &["GROUP", "TOPIC", "MEMBERS", "LAG"],
            sample.groups[..shown[1]].iter().map(group_row),
        ),
        columns(
            &[
                "NODE",
                "STATE",
                "LOAD",
                "BUSY",
                "DISK USED",
                "FREE",
                "FULL IN",
                "TO REPAIR",
            ],
            nodes[..shown[2]].iter().copied().map(node_row),
        ),
        columns(
            &["ROUTER", "ZONE", "WRITES", "READS", "BUSY CONNECTIONS"],
            routers[..shown[3]].iter().copied().map(router_row),
        ),
    ];
    for (table, all) in tables.into_iter().zip(all).filter(|(_, all)| *all > 0) {
        let more = all + 1 - table.len();
        lines.push(String::new());
        lines.extend(table);
        lines.extend((more > 0).then(|| format!("and {more} more")));
    }
    lines
}

fn seconds(seconds: u64) -> String {
    span(Duration::from_secs(seconds.max(1)))
}

fn topic_row(topic: &TopicSample, now_ms: i64) -> [String; 7] {
    let ago = |ms| seconds(now_ms.unsigned_abs().saturating_sub(ms) / 1_000) + " ago";
    let lacking = topic.copies.under_replicated + topic.copies.open_under_replicated;
    [
        topic.name.clone(),
        topic.ranges.to_string(),
        or_dash(topic.records_per_s.map(f64::ceil)),
        bytes_rough(topic.sealed_bytes),
        topic.rolls.to_string(),
        or_dash(topic.rolled_unix_ms.map(ago)),
        match topic.copies.state {
            HealthState::Healthy => "complete".to_owned(),
            HealthState::Healing => format!("{lacking} under-replicated"),
            HealthState::NeedsOperator => "NEEDS AN OPERATOR".to_owned(),
            HealthState::Unknown => "-".to_owned(),
        },
    ]
}

fn group_row(of: &GroupSample) -> [String; 4] {
    [
        of.group.clone(),
        or_dash(of.topic.as_ref()),
        or_dash(of.members),
        or_dash(of.lag),
    ]
}

fn router_row(router: &RouterLoad) -> [String; 5] {
    [
        router.name.clone(),
        router.zone.clone(),
        bytes_rough(router.write_bytes_per_s) + "/s",
        bytes_rough(router.read_bytes_per_s) + "/s",
        router.busy_connections.to_string(),
    ]
}

fn used_percent(node: &NodeInfo) -> Option<u64> {
    let free = node
        .free_bytes
        .saturating_mul(100)
        .checked_div(node.space.total_bytes)?;
    Some(100 - free.min(100))
}

fn node_row(node: &NodeInfo) -> [String; 8] {
    let [load, busy] = load_cells(node);
    let used =
        used_percent(node).filter(|_| !matches!(node.state, NodeStatus::Dead | NodeStatus::Silent));
    let bar = |percent| format!("{:.<10} {percent}%", "#".repeat(percent as usize / 10));
    let time = node
        .copies
        .seconds_left
        .map(|left| format!(", {}", seconds(left)));
    [
        node.name.clone(),
        state_text(node),
        load,
        busy,
        or_dash(used.map(bar)),
        or_dash(used.map(|_| bytes_rough(node.free_bytes))),
        or_dash(node.space.full_in_s.map(seconds)),
        bytes_rough(node.copies.bytes_left) + &time.unwrap_or_default(),
    ]
}

#[test]
fn a_thousand_topics_leave_room_for_the_nodes_and_show_the_busiest() {
    let mut sample = Sample::default();
    sample.health.nodes.resize(3, NodeInfo::default());
    sample.topics.extend((0..1_000).map(|rate| TopicSample {
        name: format!("t{rate}"),
        records_per_s: Some(rate.into()),
        ..TopicSample::default()
    }));
    let screen = lines(&sample, 24);
    assert_eq!(
        (screen.len(), &screen[3][..4], &*screen[18]),
        (24, "t999", "and 985 more")
    );
    assert_eq!(lines(&sample, usize::MAX).len(), 1_008);
    assert!(lines(&sample, 0).len() < 10);
}
