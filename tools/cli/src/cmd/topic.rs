//! `seam topic`: create, list, describe, alter, defaults, add-ranges, compact,
//! delete-records, delete.

use super::topic_args::{AlterFlags, CreateFlags};
use super::{topic_compact, topic_defaults, topic_view};
use crate::consent::Consent;
use crate::global::Global;
use crate::output::Out;
use crate::session;
use anyhow::{Result, ensure};
use clap::Subcommand;
use seam_ops::activity;
use seamlog::Offset;
use seamlog::unstable::{AlterTopic, BucketMode, Cleanup, Operator, TopicConfig};
use serde_json::json;

const STAYS_IN_BUCKET: &str =
    "\nthe deleted records stay in the bucket for a day more (metad's bucket.keep_ms)";

#[derive(Clone, Debug, Subcommand)]
pub enum TopicCommand {
    /// Create a topic. It gets the cluster's defaults for the settings that you leave out.
    #[command(after_help = "\
Examples:
  seam topic create events
  seam topic create events --segment-bytes 64MiB --max-age 10m --ranges 4
  seam topic create logs --retention-bytes 10GiB --retention-age 7d
  seam topic create clicks --bucket on --local-age 1d      the disks keep only the last day
  seam topic create slow --anticipation off       prepare no segment ahead, for comparison")]
    Create {
        /// The name: 1 to 249 of the characters a-z A-Z 0-9 . _ -, not beginning with `.`, `-` or
        /// `seam.`
        topic: String,
        #[command(flatten)]
        settings: CreateFlags,
    },
    /// Show all topics.
    #[command(after_help = "Examples:\n  seam topic list\n  seam topic list --all")]
    List {
        /// Include Seamlog's internal topics, such as `seam.group.NAME`, a consumer group's log.
        #[arg(long)]
        all: bool,
    },
    /// Show a topic's settings, and where the segments of each range are.
    #[command(after_help = "\
Examples:
  seam topic describe events
  seam topic describe events --json | jq '.ranges[].segments[].copies'")]
    Describe { topic: String },
    /// Change settings. Retention, compaction and replicas apply at once, the rest from the next
    /// segment on.
    #[command(after_help = "\
Examples:
  seam topic alter events --segment-bytes 256MiB --max-age 0
  seam topic alter events --retention-bytes 1GiB --yes
  seam topic alter events --bucket on      old segments too; `seam bucket status` shows the progress
  seam topic alter events --replicas 5     old segments too; `seam status` shows the progress")]
    Alter {
        topic: String,
        #[command(flatten)]
        settings: AlterFlags,
        #[command(flatten)]
        consent: Consent,
    },
    /// Show or change the cluster's defaults for new topics. That changes no existing topic.
    #[command(after_help = "\
Examples:
  seam topic defaults
  seam topic defaults --retention-age 7d --ranges 4
  seam topic defaults --reset retention-age      back to the built-in value
Kafka's tools see them as the defaults of all brokers. See docs/guides/topics.md.")]
    Defaults(topic_defaults::Defaults),
    /// Add ranges to a topic. Most keys then belong to another range, and it cannot be undone.
    #[command(after_help = "Example:\n  seam topic add-ranges events --total 8 --yes")]
    AddRanges {
        topic: String,
        /// The number of ranges that the topic has afterwards: at most 1024.
        #[arg(long, value_name = "N")]
        total: u32,
        #[command(flatten)]
        consent: Consent,
    },
    /// Compact a topic up to its present end, so that only the last record of each key stays.
    #[command(after_help = "\
Examples:
  seam topic create users --cleanup compact
  seam topic compact users
Compaction also runs by itself. See docs/guides/compaction.md.")]
    Compact {
        topic: String,
        /// Return as soon as metad has recorded the request.
        #[arg(long)]
        no_wait: bool,
    },
    /// Delete the oldest records of a range.
    #[command(after_help = "\
Records in the bucket stay there for a day more.

Example:
  seam topic delete-records events --range 0 --before 1000 --yes")]
    DeleteRecords {
        topic: String,
        /// The index of the range, from 0.
        #[arg(long, value_name = "INDEX")]
        range: u32,
        /// The first offset that stays: at most the end of the range.
        #[arg(long, value_name = "OFFSET")]
        before: u64,
        #[command(flatten)]
        consent: Consent,
    },
    /// Delete a topic and all its records.
    #[command(after_help = "\
Records in the bucket stay there for a day more.

Example:
  seam topic delete events --yes")]
    Delete {
        topic: String,
        #[command(flatten)]
        consent: Consent,
    },
}

impl TopicCommand {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = || session::admin(global);
        match self {
            TopicCommand::Create { topic, settings } => {
                let config = settings.new_topic()?;
                let options = settings.options()?;
                seamlog_wire::topic::validate_user_name(&topic)?;
                let limits = [options.retention_bytes, options.retention_ms];
                require_used_retention(options.cleanup.unwrap_or_default(), limits)?;
                let admin = admin().await?;
                activity::set("waiting for metad's leader, and for nodes to open the ranges");
                let info = admin.create_topic(&topic, config).await?;
                if options.local_age_ms.is_some() {
                    warn_of_unused_local_age(&info.config);
                }
                topic_view::settings(&info, out)
            }
            TopicCommand::Defaults(defaults) => defaults.run(global, out).await,
            TopicCommand::List { all } => {
                let mut topics = admin().await?.list_topics().await?;
                topics.retain(|topic| all || !seamlog::unstable::is_internal(&topic.name));
                topic_view::list(&topics, out)
            }
            TopicCommand::Describe { topic } => {
                let client = session::open_metad(global).await?;
                let info = client.operator().describe_topic(&topic).await?;
                let ranges = (0..info.config.ranges).filter(|_| !out.is_json());
                let ends = seam_ops::ends::of(&client, &topic, ranges).await;
                topic_view::describe(&info, &ends, out)
            }
            TopicCommand::Alter {
                topic,
                settings,
                consent,
            } => {
                let changes = settings.changes()?;
                let admin = admin().await?;
                let now = admin.describe_topic(&topic).await?.config;
                let limits = [changes.retention_bytes, changes.retention_ms];
                require_used_retention(changes.applied_to(&now).cleanup, limits)?;
                if let Some(what) = deleted_by(&changes, &now) {
                    consent.ask(&format!("delete {what} from {topic}"))?;
                }
                let info = admin.alter_topic(&topic, changes).await?;
                if changes.local_age_ms.is_some() {
                    warn_of_unused_local_age(&info.config);
                }
                topic_view::settings(&info, out)?;
                let moves = changes.bucket.is_some() || changes.local_age_ms.is_some();
                if moves && info.bucket.is_some() && !out.is_json() {
                    let command = format!("seam topic describe {topic}");
                    out.line(format!(
                        "old segments follow in the background: see `{command}`"
                    ))?;
                } else if changes.replicas.is_some() && !out.is_json() {
                    out.line("old segments follow in the background: see `seam status`")?;
                }
                Ok(())
            }
            TopicCommand::AddRanges {
                topic,
                total,
                consent,
            } => {
                consent.ask(&format!("send most keys of {topic} to other ranges"))?;
                let info = admin().await?.add_ranges(&topic, total).await?;
                if info.config.cleanup.needs_keys() {
                    eprintln!(
                        "seam: a key that has moved keeps its last record in its old range; \
                         only a tombstone with `seam produce --range` deletes it there"
                    );
                }
                topic_view::settings(&info, out)
            }
            TopicCommand::Compact { topic, no_wait } => {
                topic_compact::run(&admin().await?, &topic, no_wait, out).await
            }
            TopicCommand::DeleteRecords {
                topic,
                range,
                before,
                consent,
            } => {
                let place = format!("range {range} of {topic}");
                consent.ask(&format!("delete the records below {before} from {place}"))?;
                let admin = admin().await?;
                activity::set("waiting for the range's primary and for metad's leader");
                let start = admin.delete_records(&topic, range, Offset(before)).await?;
                let json = json!({ "topic": topic, "range": range, "start": start });
                let note = bucket_note(&admin, &topic).await;
                let text = format!(
                    "{place} starts at offset {start}\n\
                     only whole segments free space: `seam topic describe {topic}` shows where \
                     each ends{note}"
                );
                out.json_or_line(&json, text)
            }
            TopicCommand::Delete { topic, consent } => {
                consent.ask(&if topic == seamlog_wire::txn::LOG_TOPIC {
                    "forget all transactions, which can tear those that are committing".to_owned()
                } else {
                    format!("delete {topic} with all its records")
                })?;
                let admin = admin().await?;
                let text = format!("{topic} is deleted{}", bucket_note(&admin, &topic).await);
                admin.delete_topic(&topic).await?;
                out.json_or_line(&json!({ "deleted": topic }), text)
            }
        }
    }
}

/// Refuses the retention `limits` that a command sets if a topic with this `cleanup` ignores them.
fn require_used_retention(cleanup: Cleanup, limits: [Option<u64>; 2]) -> Result<()> {
    ensure!(
        cleanup.applies_retention() || limits.iter().flatten().all(|limit| *limit == 0),
        "a topic with --cleanup compact ignores its retention: add --cleanup compact-delete, or \
         leave the retention out"
    );
    Ok(())
}

fn warn_of_unused_local_age(config: &TopicConfig) {
    if config.bucket == BucketMode::Off {
        eprintln!("seam: --local-age has no effect until the topic has --bucket on");
    }
}

/// Returns a further line for a deletion, if the topic has a bucket. A failure to find that out
/// must not fail the deletion.
async fn bucket_note(admin: &Operator, topic: &str) -> &'static str {
    match admin.describe_topic(topic).await {
        Ok(info) if info.bucket.is_some() => STAYS_IN_BUCKET,
        Ok(_) | Err(_) => "",
    }
}

/// Says what a topic with the settings `now` loses by `changes`, if anything.
fn deleted_by(changes: &AlterTopic, now: &TopicConfig) -> Option<&'static str> {
    // A limit of 0 is none.
    let lowers = |new: Option<u64>, old| new.is_some_and(|new| new > 0 && (old == 0 || new < old));
    if lowers(changes.expire_ms, now.expire_ms) {
        return Some("everything, once nobody writes,");
    }
    let retention = |config: &TopicConfig| {
        if config.cleanup.applies_retention() {
            (config.retention_bytes, config.retention_ms)
        } else {
            (0, 0)
        }
    };
    let new = retention(&changes.applied_to(now));
    let old = retention(now);
    if lowers(Some(new.0), old.0) || lowers(Some(new.1), old.1) {
        return Some("the records beyond the new retention");
    }
    let new = changes.applied_to(now);
    let lag = |it: &TopicConfig| it.is_compacted().then_some(it.min_compaction_lag_ms);
    if lag(&new).is_some_and(|new| lag(now).is_none_or(|old| new < old)) {
        return Some("the older records of each key");
    }
    (changes.replicas? < now.replicas).then_some("copies of all records")
}

#[test]
fn a_retention_that_compaction_would_ignore_is_refused() {
    for (cleanup, limits, is_taken) in [
        (Cleanup::Compact, [None, Some(1)], false),
        (Cleanup::Compact, [Some(1), Some(0)], false),
        (Cleanup::Compact, [Some(0), None], true),
        (Cleanup::CompactDelete, [Some(1), Some(1)], true),
    ] {
        let outcome = require_used_retention(cleanup, limits);
        assert_eq!(outcome.is_ok(), is_taken, "{cleanup:?} with {limits:?}");
    }
}
