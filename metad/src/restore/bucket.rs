//! `metad --force-new-cluster --from-file`: restores the metadata from a backup in the bucket, and
//! tells the operator what has come back (ADR 104). That starts a new lineage: a history of the
//! cluster that nodes cannot mistake for the old one.

use anyhow::{Context, Result, ensure};
use metad_core::{Meta, Restored};
use seamlog_wire::bucket::FetchedBackup;
use seamlog_wire::identity::Lineage;
use seamlog_wire::topic::GROUP_PREFIX;
use seamlog_wire::units::count;
use seamlog_wire::{backup, codec};
use std::path::Path;

/// A line of the report names at most this many topics. Groups have no such limit, because the
/// operator must reset each.
const MAX_NAMES: usize = 10;
/// The suggested `seam group reset --as-of` goes back this much further than the restore point,
/// because metad dates a seal when it records it, which is after the segment's last append.
const REWIND_MARGIN_MS: u64 = 60_000;

/// Returns the lineage and its first snapshot. Fails unless the member's `own` state is blank.
pub fn new_lineage(own: &Meta, path: &Path) -> Result<(Lineage, Vec<u8>)> {
    ensure!(
        own.history_point().is_none(),
        "this member has a log: if you want to replace it with the bucket's backup, empty its data \
         folder first; nothing was changed"
    );
    let shown = path.display();
    let file = std::fs::read(path).with_context(|| format!("cannot read {shown}"))?;
    let fetched = codec::load(&file).with_context(|| {
        format!("{shown} is not what `segd --fetch-backup` writes: fetch the backup again")
    })?;
    let (lineage, meta, restored) = restore_from_bucket(&fetched, rand::random())?;
    println!("{}", describe(&fetched, &restored));
    super::warn_of_old_policy(&meta);
    println!(
        "The cluster will only read the bucket. Unless this is a drill, run `seam bucket adopt` \
         before your applications start."
    );
    Ok((lineage, meta.snapshot()))
}

/// Bootstraps the state in `fetched` again, in a lineage with this `tag`. The new lineage gets a
/// higher number than all lineages in the bucket.
pub fn restore_from_bucket(fetched: &FetchedBackup, tag: u64) -> Result<(Lineage, Meta, Restored)> {
    let snapshot = backup::snapshot_of(&fetched.backup);
    let mut meta = Meta::restore(snapshot.context("the backup is corrupt: fetch it again")?)?;
    let name = &fetched.name;
    let found = meta
        .history_point()
        .map(|it| (it.cluster, it.lineage, it.version));
    ensure!(
        found == Some((name.cluster, name.lineage, name.version)),
        "the backup has another state than its name says: fetch an older one with --before"
    );
    let number = fetched.newest.lineage.number.saturating_add(1);
    let lineage = Lineage { number, tag };
    let restored = meta.bootstrap_from_bucket(lineage, fetched)?;
    Ok((lineage, meta, restored))
}

fn describe(fetched: &FetchedBackup, restored: &Restored) -> String {
    let cluster = fetched.name.cluster;
    let taken = time(fetched.name.unix_ms);
    let mut lines = vec![
        format!("Using the backup of {cluster} from {taken}."),
        format!(
            "Topics with records from the bucket: {}.",
            list(&restored.topics)
        ),
        format!(
            "Topics that come back empty, because they had no bucket or no upload yet: {}.",
            list(&restored.empty_topics)
        ),
        format!(
            "Groups with their commits: {}. Groups without an upload, which are gone: {}.",
            restored.groups, restored.lost_groups
        ),
        "Each range ends with its last upload, and goes on at a much higher offset.".to_owned(),
    ];
    let later = restored.later_groups.iter();
    let later = Vec::from_iter(later.map(|log| log.strip_prefix(GROUP_PREFIX).unwrap_or(log)));
    let later = format!(
        "Groups whose commits may be newer than a topic's records: {}.",
        later.join(", ")
    );
    match restored.point.unix_ms {
        0 => lines.push(
            "Some topics were still uploading old records, and may lack records of any age."
                .to_owned(),
        ),
        ms => lines.push(format!(
            "Topics with a bucket have all records from before {}.",
            time(ms)
        )),
    }
    if !restored.later_groups.is_empty() {
        lines.push(later);
        let until_ms = restored.point.unix_ms.checked_sub(REWIND_MARGIN_MS);
        lines.extend(until_ms.map(|ms| {
            format!(
                "The output of their last work may be lost: `seam group reset GROUP --as-of {}` \
             repeats it.",
                time(ms)
            )
        }));
    }
    lines.push(
        "Warning: the ranges end at different moments, so a committed transaction may be torn: \
         some of its records may be lost. Open transactions are aborted."
            .to_owned(),
    );
    lines.join("\n")
}

fn list(names: &[String]) -> String {
    match names.split_at(names.len().min(MAX_NAMES)) {
        ([], _) => "none".to_owned(),
        (all, []) => all.join(", "),
        (first, rest) => format!(
            "{} and {}",
            first.join(", "),
            count(rest.len() as u64, "other")
        ),
    }
}

/// Formats a Unix time as RFC 3339, rounded down to a second.
fn time(unix_ms: u64) -> String {
    let time = jiff::Timestamp::from_second((unix_ms / 1000) as i64);
    time.map_or(format!("{unix_ms}ms"), |time| time.to_string())
}
