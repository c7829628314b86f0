//! `seam group`: lists, describes, resets and deletes consumer groups.

use super::position::{POSITION_HELP, Position, parse_position, parse_time};
use crate::consent::Consent;
use crate::global::Global;
use crate::output::{Out, or_dash, printable};
use crate::session;
use anyhow::{Result, ensure};
use clap::Subcommand;
use seam_ops::{activity, reach::Tier};
use seamlog::{GroupInfo, GroupMember, GroupRange, Offset, ResetTo};
use serde_json::json;
use std::collections::BTreeMap;

/// List, describe, reset or delete consumer groups.
#[derive(Clone, Debug, Subcommand)]
#[command(after_help = "\
A group divides a topic's ranges among its members and stores how far they have read. Its first
member creates it: `seam consume TOPIC --group NAME`, or the SDK's `consumer(topic).group(name)`.
The commands also work on the groups of Kafka clients.")]
pub enum GroupCommand {
    /// Show the names of all groups.
    #[command(after_help = "Example:\n  seam group list")]
    List,
    /// Show a group's members, and the owner, committed offset and lag of each range.
    #[command(after_help = "\
Examples:
  seam group describe billing
  seam group describe billing --json | jq '[.topics[].ranges[].lag] | add'     the total lag

A killed member stays in the list until its session times out.")]
    Describe { group: String },
    /// Move a group's committed offsets, backward to read again or forward to skip.
    #[command(after_help = "\
Examples:
  seam group reset billing --topic events --to earliest
  seam group reset billing --topic events --to 2026-11-29T12:00:00Z
  seam group reset billing --topic events --to 5000 --range 0
  seam group reset billing --as-of 2026-11-29T12:00:00Z     repeat the work since then

A time in --to means the first record that arrived then, so a group with a backlog skips records.
--as-of means the offsets that the group had committed then, and only moves it backward. Where the
group had no commit yet, it goes back to the earliest record.

Stop the members that consume the topic first, or use --force. If a member was killed, the command
waits until its session times out.")]
    Reset {
        group: String,
        /// The topic whose offsets are moved. --as-of takes all topics by default.
        #[arg(long, required_unless_present = "as_of")]
        topic: Option<String>,
        /// The new position of the group.
        #[arg(long, value_name = "WHERE", value_parser = parse_position)]
        #[arg(allow_hyphen_values = true, help = format!("The new position: {POSITION_HELP}"))]
        #[arg(required_unless_present = "as_of")]
        to: Option<Position>,
        /// Go back to the offsets that the group had committed at this time: a timestamp
        /// (2026-11-29T12:00:00Z), or a time ago (1h).
        #[arg(long, value_name = "TIME", value_parser = parse_time)]
        #[arg(conflicts_with_all = ["to", "range"])]
        as_of: Option<Position>,
        /// Move only this range; may be repeated. By default, and with --as-of, all ranges move.
        #[arg(long, value_name = "INDEX")]
        range: Vec<u32>,
        /// Reset even while members consume the topic. They continue from the new position.
        #[arg(long)]
        force: bool,
    },
    /// Delete a group and its committed offsets.
    #[command(after_help = "Example:\n  seam group delete billing --yes")]
    Delete {
        group: String,
        /// Delete the group even if it has members. They stop with an error, but Kafka clients
        /// create the group again.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        consent: Consent,
    },
}

impl GroupCommand {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        if let GroupCommand::Delete { group, consent, .. } = &self {
            consent.ask(&format!(
                "delete the group {group} with its committed offsets"
            ))?;
        }
        let client = session::open(global)?;
        let (tier, awaited) = match self {
            GroupCommand::List | GroupCommand::Delete { force: true, .. } => {
                (Tier::Metad, "metad's leader")
            }
            GroupCommand::Describe { .. } => {
                (Tier::Router, "the group's log and the ends of its ranges")
            }
            _ => (
                Tier::Router,
                "the group's log, and for silent members to time out",
            ),
        };
        tier.reach(&client, global.wait).await?;
        activity::set(format!("waiting for {awaited}"));
        let groups = client.groups();
        match self {
            GroupCommand::List => {
                let topics = client.operator().list_topics().await?;
                let topics = Vec::from_iter(topics.into_iter().map(|topic| topic.name));
                let (names, unreadable) = groups.among(topics).await;
                if out.is_json() {
                    out.json(&names)?;
                } else {
                    names
                        .iter()
                        .try_for_each(|name| out.line(printable(name)))?;
                }
                ensure!(
                    unreadable == 0,
                    "the list lacks {}, because the nodes that store the names do not answer; \
                     see `seam status`",
                    crate::units::count(unreadable, "group")
                );
                Ok(())
            }
            GroupCommand::Describe { group } => describe(&groups.describe(&group).await?, out),
            GroupCommand::Reset {
                group,
                topic,
                as_of: Some(time),
                force,
                ..
            } => {
                let before = groups.describe(&group).await?;
                let unix_ms = time.past_ms(&client).await?;
                let lowered = groups.rewind(&group, unix_ms, topic.as_deref(), force);
                show_rewind(&before, &lowered.await?, out)
            }
            GroupCommand::Reset {
                group,
                topic,
                to,
                range,
                force,
                as_of: None,
            } => {
                let (topic, to) = topic.zip(to).expect("clap requires both without --as-of");
                let before = commits_in(&groups.describe(&group).await?, &topic);
                let to = to.resolve(&client).await;
                let moved = groups.reset(&group, &topic, ResetTo(to), &range, force);
                let moved = BTreeMap::from_iter(moved.await?);
                if out.is_json() {
                    return out.json(&json!({
                        "group": group, "topic": topic, "committed": moved, "before": before,
                    }));
                }
                let rows = moved.iter().map(|(range, offset)| {
                    [
                        range.to_string(),
                        offset.to_string(),
                        or_dash(before.get(range)),
                    ]
                });
                out.table(&["RANGE", "COMMITTED", "BEFORE"], rows)
            }
            GroupCommand::Delete { group, force, .. } => {
                groups.delete(&group, force).await?;
                out.json_or_line(&json!({ "deleted": group }), format!("{group} is deleted"))
            }
        }
    }
}

fn commits_in(group: &GroupInfo, topic: &str) -> BTreeMap<u32, Offset> {
    let topic = group.topics.iter().find(|it| it.topic == topic);
    let ranges = topic.into_iter().flat_map(|it| &it.ranges);
    BTreeMap::from_iter(ranges.filter_map(|it| Some((it.range, it.committed?))))
}

fn show_rewind(
    group: &GroupInfo,
    lowered: &BTreeMap<String, BTreeMap<u32, Offset>>,
    out: &mut Out,
) -> Result<()> {
    let (mut topics, mut rows) = (Vec::new(), Vec::new());
    for (topic, committed) in lowered {
        let before = commits_in(group, topic);
        rows.extend(committed.iter().map(|(range, offset)| {
            [
                printable(topic),
                range.to_string(),
                offset.to_string(),
                or_dash(before.get(range)),
            ]
        }));
        topics.push(json!({ "topic": topic, "committed": committed, "before": before }));
    }
    if out.is_json() {
        out.json(&json!({ "group": group.name, "topics": topics }))
    } else if rows.is_empty() {
        out.line("no offset has risen since that time, so nothing has changed")
    } else {
        out.table(&["TOPIC", "RANGE", "COMMITTED", "BEFORE"], rows)
    }
}

fn describe(group: &GroupInfo, out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json(group);
    }
    let name = &group.name;
    let generation = group.generation;
    let kind = group.kafka_protocol_type.as_deref().map(printable);
    let mut kind = kind.map_or_else(String::new, |it| format!(", Kafka clients ({it})"));
    if let Some(assignor) = &group.assignor {
        kind += &format!(", assignor {assignor}");
    }
    out.line(format!("group {name}, generation {generation}{kind}\n"))?;
    let member_row = |member: &GroupMember| {
        let ranges = group.topics.iter().flat_map(|topic| &topic.ranges);
        let owned = ranges.filter(|range| range.owner.as_ref() == Some(&member.id));
        let mut topics = member.topics.clone();
        topics.extend(member.pattern.iter().map(|it| format!("/{it}/")));
        [
            member.id.clone(),
            owned.count().to_string(),
            topics.join(" "),
            crate::units::millis(member.session_timeout_ms),
            member.label.clone(),
        ]
    };
    if group.members.is_empty() {
        out.line("no members")?;
    } else {
        let headings = ["MEMBER", "RANGES", "TOPICS", "SESSION TIMEOUT", "LABEL"];
        out.table(&headings, group.members.iter().map(member_row))?;
    }
    if group.has_pending_offsets {
        let what = transaction_name(group.pending_by.as_deref());
        out.line(format!("a new member waits for the offsets in {what}"))?;
    }
    for topic in &group.topics {
        out.line(format!("\ntopic {}", printable(&topic.topic)))?;
        let rows = topic.ranges.iter().map(range_row);
        out.table(&["  RANGE", "COMMITTED", "END", "LAG", "OWNER"], rows)?;
        for line in topic.ranges.iter().filter_map(wait_line) {
            out.line(line)?;
        }
    }
    Ok(())
}

fn transaction_name(id: Option<&str>) -> String {
    match id {
        Some(id) => format!("the transaction of {}", printable(id)),
        None => {
            "a transaction that this client cannot name; an admin can see `seam txn list`".into()
        }
    }
}

/// Says for which transaction the readers of a range wait, if they do.
fn wait_line(range: &GroupRange) -> Option<String> {
    let index = range.range;
    let offset = range.blocked_at?;
    let what = transaction_name(range.blocked_by.as_deref());
    Some(format!(
        "  range {index}: readers wait at offset {offset} for {what}"
    ))
}

fn range_row(range: &GroupRange) -> [String; 5] {
    let mut owner = or_dash(range.owner.as_ref());
    if let Some(next) = &range.moving_to {
        owner += &format!(", handing over to {next}");
    }
    let ([committed, end], lag) = (
        [range.committed, range.end].map(or_dash),
        or_dash(range.lag),
    );
    [format!("  {}", range.range), committed, end, lag, owner]
}
