//! `seam bucket`: status, verify, flush, adopt, delete-orphans.

use crate::consent::Consent;
use crate::global::Global;
use crate::output::{Out, or_dash};
use crate::session;
use crate::units::{count, span};
use anyhow::{Result, ensure};
use clap::Subcommand;
use seam_ops::bucket::{self, view};
use seam_ops::{Progress, reach::parse_wait};
use seamlog::unstable::{BucketHealth, BucketNode};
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
    /// Check that the bucket has every object that the metadata names. It changes nothing there.
    #[command(after_help = "\
The nodes do the work, at the pace of their other background work. The command fails if an object
is missing, corrupt or refused. metad has a bad object uploaded again if a node has a copy.

Examples:
  seam bucket verify             compares one listing with the metadata
  seam bucket verify --read      also reads every byte, which a cloud store may charge for")]
    Verify {
        /// Also read each object, and check its digest.
        #[arg(long)]
        read: bool,
        /// How long to wait, such as 1h or forever. The verification goes on afterwards.
        #[arg(long, value_name = "TIME", value_parser = parse_wait, default_value = "forever")]
        timeout: Duration,
    },
    /// Delete the objects that the old cluster has uploaded after the restored backup.
    #[command(after_help = "\
No reader gets their records, but the objects may be their only copy. `seam status` names them.
They leave the bucket after a day (metad's bucket.keep_ms).

Example:
  seam bucket delete-orphans --yes")]
    DeleteOrphans {
        #[command(flatten)]
        consent: Consent,
    },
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
A cluster that was restored or bootstrapped again only reads the bucket. After this command it
uploads and deletes, and an older cluster that still runs stops doing so. Without --force the
command first waits until the old cluster's next backup is overdue: about two minutes after its
last. It ends when the bucket keeps a backup of this cluster.

Examples:
  seam bucket adopt
  seam bucket adopt --force      the old cluster is stopped, or the old bucket is gone for good
See docs/operating/restore.md.")]
    Adopt {
        /// Go on at once, also if the old cluster has written a backup since the restore, or the
        /// bucket lacks the cluster's backups.
        #[arg(long)]
        force: bool,
        /// How long to wait, such as 1h or forever.
        #[arg(long, value_name = "TIME", value_parser = parse_wait, default_value = "10m")]
        timeout: Duration,
    },
}

impl BucketCommand {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        if let BucketCommand::DeleteOrphans { consent } = &self {
            consent.ask("delete objects that may be the only copy of their records")?;
        }
        let admin = session::admin(global).await?;
        let progress = Progress::on_stderr();
        let (bucket, done) = match self {
            BucketCommand::Status => return print(&bucket::status(&admin).await?, out),
            BucketCommand::Verify { read, timeout } => {
                let bucket = bucket::verify(&admin, read, timeout, &progress).await?;
                drop(progress);
                return judge(&bucket, out);
            }
            BucketCommand::DeleteOrphans { .. } => {
                admin.delete_orphan_objects().await?;
                let done =
                    "the orphan objects leave the bucket after a day (metad's bucket.keep_ms)";
                (bucket::status(&admin).await?, done)
            }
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

/// Prints the outcome of a verification. Fails if the bucket lacks anything.
fn judge(bucket: &BucketHealth, out: &mut Out) -> Result<()> {
    let done = bucket.verification.clone().unwrap_or_default();
    let total = bucket.total;
    let how = if done.reads { "read" } else { "looked for" };
    let mut lines = vec![format!(
        "the nodes have {how} the objects of {}",
        view::amount(total.uploaded)
    )];
    if bucket.orphans.count > 0 {
        let orphans = count(bucket.orphans.count, "other object");
        lines.push(format!(
            "the bucket also has {orphans} from after the restored backup"
        ));
    }
    let is_sound = total.bad.segments + done.refused == 0;
    let verdict = if done.reads {
        "the bucket agrees with the metadata"
    } else {
        "no object is missing; --read also finds corrupt ones"
    };
    lines.extend(is_sound.then(|| verdict.to_owned()));
    out.json_or_line(&to_json(bucket), lines.join("\n"))?;
    ensure!(
        is_sound,
        "the bucket has lost or corrupted {}, and refuses {}: `seam status` names a topic and the \
         remedy. If you have put objects back, verify with --read",
        count(total.bad.segments, "object"),
        count(done.refused, "object")
    );
    Ok(())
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
        ("orphans", count(bucket.orphans.count, "object")),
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
