//! `seam bucket`: status, flush, adopt.

use crate::global::Global;
use crate::output::{Out, or_dash};
use crate::session;
use crate::units::{count, span};
use anyhow::Result;
use clap::Subcommand;
use seam_ops::bucket::{self, view};
use seam_ops::{Progress, reach::parse_wait};
use seamlog::{BucketHealth, BucketNode};
use serde_json::{Value, json};
use std::time::Duration;

#[derive(Clone, Debug, Subcommand)]
pub enum BucketCommand {
    /// Show what the bucket holds, which nodes reach it, and what a restore would lose now.
    #[command(after_help = "\
Examples:
  seam bucket status
  seam bucket status --json | jq .loss_ms      null if the loss has no bound
See docs/operating/bucket.md.")]
    Status,
    /// Wait until a restore from the bucket would have all that is acknowledged now.
    #[command(after_help = "\
The command rolls the heads of all topics with --bucket on, and those of the groups' logs. It then
waits for their uploads and for the next backup of metad, which comes about once a minute. Writers
go on meanwhile. Topics without a bucket are left out.

Each flush adds a segment to every range, also to an idle one. So do not flush on a schedule: a
topic's --max-age bounds what a restore loses.

Example, before you give up all disks:
  seam bucket flush --timeout 1h")]
    Flush {
        /// How long to wait, such as 1h or forever. The uploads go on afterwards.
        #[arg(long, value_name = "TIME", value_parser = parse_wait, default_value = "10m")]
        timeout: Duration,
    },
    /// Let a restored cluster write to the bucket. Never do this in a drill.
    #[command(after_help = "\
A cluster that was restored or founded again only reads the bucket. After this command it uploads
and deletes, and an older cluster that still runs stops doing so. The command waits until the bucket
keeps a backup of this cluster.

Examples:
  seam bucket adopt
  seam bucket adopt --force      the old cluster is stopped, or the old bucket is gone for good
See docs/operating/restore.md.")]
    Adopt {
        /// Go on although the old cluster has written a backup since the restore, or the bucket
        /// lacks the cluster's backups.
        #[arg(long)]
        force: bool,
        /// How long to wait, such as 1h or forever.
        #[arg(long, value_name = "TIME", value_parser = parse_wait, default_value = "10m")]
        timeout: Duration,
    },
}

impl BucketCommand {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let (admin, progress) = (session::admin(global).await?, Progress::on_stderr());
        let (bucket, done) = match self {
            BucketCommand::Status => return print(&bucket::status(&admin).await?, out),
            BucketCommand::Flush { timeout } => (
                bucket::flush(&admin, timeout, &progress).await?,
                "the bucket has all that topics with a bucket acknowledged before this command",
            ),
            BucketCommand::Adopt { force, timeout } => (
                bucket::adopt(&admin, force, timeout, &progress).await?,
                "this cluster writes to the bucket, and has a backup there",
            ),
        };
        drop(progress);
        let text = format!("{done}\n{}", view::loss(&bucket));
        out.json_or_line(&to_json(&bucket), text)
    }
}

fn to_json(bucket: &BucketHealth) -> Value {
    let mut json = json!(bucket);
    json["loss_ms"] = json!(bucket.loss_ms());
    json
}

fn print(bucket: &BucketHealth, out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json(&to_json(bucket));
    }
    out.line(format!("bucket {}", view::urls(bucket)))?;
    let (total, on, off) = (bucket.total, bucket.topics_on, bucket.topics_off);
    for (label, value) in [
        ("topics", format!("{on} with a bucket, {off} without")),
        ("uploaded", view::amount(total.uploaded)),
        ("offloaded", view::amount(total.offloaded)),
        ("pending", view::amount(total.pending)),
        ("bad objects", view::amount(total.bad)),
        ("backups", backups(bucket)),
    ] {
        out.line(format!("  {label:<12} {value}"))?;
    }
    out.line("")?;
    out.table(
        &["NODE", "URL", "ACCESS"],
        bucket.nodes.iter().map(node_row),
    )?;
    out.line("")?;
    if let Some(why) = &bucket.read_only {
        out.line(format!("READ-ONLY: {why}"))?;
    }
    out.line(view::loss(bucket))
}

fn node_row(node: &BucketNode) -> [String; 3] {
    let access = match (&node.url, &node.failure) {
        (_, Some(why)) => format!("FAILING: {why}"),
        (None, None) => "NONE: set its bucket.url".to_owned(),
        (Some(_), None) => "ok".to_owned(),
    };
    [node.name.clone(), or_dash(node.url.as_ref()), access]
}

fn backups(bucket: &BucketHealth) -> String {
    let Some((oldest, newest)) = bucket.backups.first().zip(bucket.backups.last()) else {
        return "none yet".to_owned();
    };
    let age = |unix_ms| span(Duration::from_millis(bucket.now_ms.saturating_sub(unix_ms)));
    format!(
        "{} of {}; the newest is {} old, and the oldest {}",
        count(bucket.backups.len() as u64, "backup"),
        newest.name.cluster,
        age(newest.name.unix_ms),
        age(oldest.name.unix_ms)
    )
}
