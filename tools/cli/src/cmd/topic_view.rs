//! Prints topics as text. With `--json`, each function prints the whole [`TopicInfo`] instead.

use crate::output::{Out, or_dash};
use crate::units;
use anyhow::Result;
use seam_ops::{bucket, copies_view};
use seamlog::Offsets;
use seamlog::unstable::{
    CompactionInfo, HealthState, RangeInfo, SegmentInfo, TopicConfig, TopicInfo,
};
use seamlog_wire::topic::{BUCKET_ROLL_AGE_MS, SettingUnit, kafka};
use std::collections::BTreeMap;
use std::time::Duration;

/// Prints a table with one row for each topic.
pub fn list(topics: &[TopicInfo], out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json_with_new_keys(&topics);
    }
    let row = |topic: &TopicInfo| {
        let config = &topic.config;
        let heads = topic.ranges.iter().filter_map(RangeInfo::head);
        vec![
            topic.name.clone(),
            config.ranges.to_string(),
            format!("{} of {}", config.ack_quorum, config.replicas),
            config.ack.to_string(),
            units::bytes_rough(config.segment_bytes),
            config.anticipation.to_string(),
            config.placement.to_string(),
            config.cleanup.to_string(),
            config.bucket.to_string(),
            (topic.copies.sealed + heads.count() as u64).to_string(),
            copies_cell(topic).to_owned(),
        ]
    };
    let headings = [
        "TOPIC",
        "RANGES",
        "ACK",
        "MODE",
        "SEGMENT",
        "ANTICIPATION",
        "PLACEMENT",
        "CLEANUP",
        "BUCKET",
        "SEGMENTS",
        "COPIES",
    ];
    out.table(&headings, topics.iter().map(row))
}

fn copies_cell(topic: &TopicInfo) -> &'static str {
    let lacking = topic.copies.under_replicated + topic.copies.open_under_replicated;
    match topic.copies.state {
        HealthState::Healthy if topic.config.replicas == 1 => "unprotected",
        HealthState::Healthy => "complete",
        HealthState::Healing if lacking == 0 && topic.copies.crowded > 0 => "crowded",
        HealthState::Healing => "under-replicated",
        HealthState::NeedsOperator => "needs an operator",
        HealthState::Unknown => "unknown",
    }
}

/// Prints a topic's settings, the state of its copies, and the segments of each range. `ends` has
/// those ranges whose heads have answered.
pub fn describe(topic: &TopicInfo, ends: &BTreeMap<u32, Offsets>, out: &mut Out) -> Result<()> {
    settings(topic, out)?;
    if out.is_json() {
        return Ok(());
    }
    for range in &topic.ranges {
        let RangeInfo { index, start, .. } = range;
        let sealed = units::bytes_rough(range.sealed_bytes) + " in sealed segments";
        let ends = ends.get(index);
        let end = ends.map_or("an unknown end".to_owned(), |it| it.latest.to_string());
        out.line(format!(
            "\nrange {index}, from offset {start} to {end}, {sealed}"
        ))?;
        if let Some(ends) = ends.filter(|it| it.stable < it.latest) {
            let offset = ends.stable;
            out.line(format!(
                "  an open transaction holds readers at offset {offset}"
            ))?;
        }
        if range.truncated {
            out.line("the topic has too many segments to list; these are the newest")?;
        }
        if let Some(why) = &range.stuck {
            out.line(format!("  STUCK: {why}"))?;
        } else if let Some(why) = &range.unserved {
            out.line(format!("  NOT SERVED: {why}"))?;
        }
        let lines = |state| compaction_lines(state, topic.config.is_compacted());
        for line in range.compaction.iter().flat_map(lines) {
            out.line(format!("  {line}"))?;
        }
        if let Some(merge) = &range.merge {
            out.line(format!("  {merge}"))?;
        }
        // Markers of transactions, compaction and gaps leave fewer records than offsets.
        let headings = [
            "  SEGMENT",
            "STATE",
            "START",
            "END",
            "OFFSETS",
            "BYTES",
            "NODES, PRIMARY FIRST WHILE OPEN",
        ];
        out.table(
            &headings,
            range.segments.iter().map(|it| segment_row(it, ends)),
        )?;
    }
    out.line(format!("\n{}", copies_view::summary(&topic.copies)))?;
    if let Some(totals) = &topic.bucket {
        out.line(bucket::view::totals(totals))?;
    }
    copies_view::remedies(&topic.copies).try_for_each(|remedy| out.line(remedy))
}

/// Prints a topic's name and settings.
pub fn settings(topic: &TopicInfo, out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json_with_new_keys(topic);
    }
    out.line(format!("topic {}", topic.name))?;
    for setting in TopicConfig::SETTINGS {
        let value = match (setting.value)(&topic.config) {
            0 if setting.flag == "max-age" && topic.config.uploads() => {
                units::millis(BUCKET_ROLL_AGE_MS) + ", because of the bucket"
            }
            0 if setting.zero_is_unlimited() => "no limit".to_owned(),
            bytes if matches!(setting.unit, SettingUnit::Bytes) => units::bytes_rough(bytes),
            value => setting.unit.format(value),
        };
        let is_ignored = setting.flag.starts_with("retention-")
            && (setting.value)(&topic.config) > 0
            && !topic.config.cleanup.applies_retention();
        let remark = is_ignored.then_some(" (no effect without --cleanup compact-delete)");
        let label = setting.flag.replace('-', " ");
        out.line(format!(
            "  {label:<19} {value}{}",
            remark.unwrap_or_default()
        ))?;
    }
    if !topic.config.kafka.is_empty() {
        out.line("set by Kafka's clients")?;
    }
    for (key, value) in topic.config.kafka.iter() {
        let remark = kafka::remark(&topic.config, key).map(|it| format!(" ({it})"));
        out.line(format!("  {key}={value}{}", remark.unwrap_or_default()))?;
    }
    if topic.config.cleanup.needs_keys() && !topic.config.is_compacted() {
        let command = format!("seam topic alter {} --min-compaction-lag 0", topic.name);
        out.line(format!(
            "this topic keeps its history: `{command}` starts its compaction"
        ))?;
    }
    if topic.config.uploads() {
        let lost = match topic.config.roll_age_ms() {
            seamlog_wire::units::FOREVER_MS.. => "the whole head".to_owned(),
            ms => format!("about the last {}", units::span(Duration::from_millis(ms))),
        };
        out.line(format!(
            "a restore from the bucket loses {lost}; --max-age changes that"
        ))?;
    }
    if topic.config.replicas == 1 {
        out.line("unprotected: each record has a single copy, and is lost with its disk")?;
    }
    Ok(())
}

fn compaction_lines(state: &CompactionInfo, is_compacted: bool) -> impl Iterator<Item = String> {
    let running = state
        .running
        .map(|it| format!(", and a compaction is at {it} %"));
    let running = running.unwrap_or_default();
    let replaced = (state.replaced_bytes > 0).then(|| units::bytes_rough(state.replaced_bytes));
    let lines = [
        Some(if is_compacted {
            format!("compacted below offset {}{running}", state.clean)
        } else {
            format!("deleted records are still on the disks{running}")
        }),
        state
            .awaits_marker
            .then(|| "a transaction was open there at the last compaction".to_owned()),
        state
            .waits
            .as_ref()
            .map(|why| format!("the next compaction waits: {why}")),
        state
            .failure
            .as_ref()
            .map(|why| format!("the last compaction FAILED: {why}")),
        replaced.map(|size| {
            format!("{size} in replaced segments stay on the disks while a backup may need them")
        }),
    ];
    lines.into_iter().flatten()
}

/// The open segment gets its end from `ends`, which may be a little newer than the segments.
fn segment_row(segment: &SegmentInfo, ends: Option<&Offsets>) -> [String; 7] {
    let so_far = segment
        .start
        .zip(ends)
        .map(|(start, it)| it.latest.max(start));
    let end = segment.end.or(so_far);
    let offsets = segment.start.zip(end);
    let warning = match &segment.copies {
        copies if copies.unreadable => ", UNREADABLE",
        copies if copies.under_replicated => ", under-replicated",
        _ if segment.is_merged => ", merged",
        _ => "",
    };
    [
        format!("  {}", segment.id),
        format!("{}{warning}", segment.state),
        or_dash(segment.start),
        or_dash(end),
        or_dash(offsets.map(|(start, end)| start.until(end))),
        or_dash(segment.end.map(|_| units::bytes_rough(segment.bytes))),
        bucket::view::place(segment),
    ]
}

#[test]
fn segments_keep_their_json_keys() {
    let mut range = RangeInfo::default();
    range.segments.push(SegmentInfo {
        end: Some(seamlog::Offset(9)),
        next: Some(5),
        replicas: vec![3, 1],
        ..SegmentInfo::default()
    });
    let mut topic = TopicInfo::default();
    topic.ranges.push(range);
    let json = serde_json::json!(topic);
    assert_eq!(json["config"]["ack"], "durable");
    let segment = &json["ranges"][0]["segments"][0];
    assert_eq!(segment["replicas"], serde_json::json!([3, 1]));
    assert!(segment["end"] == 9 && segment["next"] == 5 && segment["prior"].is_null());
}
