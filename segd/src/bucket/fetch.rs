//! `segd --fetch-backup`: finds the backup from which a restore starts (ADR 104). It only reads.

use super::{ObjectError, Remote};
use anyhow::{Context, Result, bail};
use seamlog_wire::bucket::{DatedName, FetchedBackup, Folder};
use std::collections::BTreeSet;

/// A running cluster may delete the chosen backup, so the fetch lists the bucket up to this many
/// times.
const ROUNDS: usize = 3;

/// Returns the newest intact backup of `cluster` that is dated before `before_ms`. If `cluster` is
/// `None`, the bucket must have only one. It calls `on_corruption` for each corrupt backup that it
/// skips.
pub async fn fetch_backup(
    remote: &Remote,
    cluster: Option<&str>,
    before_ms: u64,
    on_corruption: impl Fn(&DatedName, &ObjectError),
) -> Result<FetchedBackup> {
    'listing: for round in 1..=ROUNDS {
        let backups = list(remote, cluster).await?;
        let newest = backups[0].0;
        let oldest = backups[backups.len() - 1].0;
        for (name, bytes) in backups.into_iter().filter(|it| it.0.unix_ms < before_ms) {
            match remote.backup(&name, bytes).await {
                Ok(backup) => {
                    return Ok(FetchedBackup {
                        name,
                        newest,
                        backup,
                    });
                }
                Err(ObjectError::NotFound) if round < ROUNDS => continue 'listing,
                Err(why @ (ObjectError::NotFound | ObjectError::Corrupt(_))) => {
                    on_corruption(&name, &why)
                }
                Err(ObjectError::Unreachable(why)) => bail!("cannot read the backup: {why}"),
            }
        }
        if oldest.unix_ms >= before_ms {
            let time = jiff::Timestamp::from_millisecond(oldest.unix_ms as i64)?;
            bail!("the oldest backup is from {time}: give --before a later time");
        }
        break;
    }
    bail!("all these backups are corrupt")
}

/// Lists the backups of one cluster with their sizes, newest first. It has at least one.
async fn list(remote: &Remote, cluster: Option<&str>) -> Result<Vec<(DatedName, u64)>> {
    let folder = format!("{}/", Folder::Backups);
    let listed = remote.dated_names(Folder::Backups, &folder).await;
    let mut backups =
        listed.context("cannot list the bucket; check its URL and the credentials")?;
    let clusters = BTreeSet::from_iter(backups.iter().map(|it| it.0.cluster.to_string()));
    let with_times = |id: &String| {
        let own = backups.iter().filter(|it| it.0.cluster.to_string() == *id);
        let times = BTreeSet::from_iter(own.map(|it| it.0.unix_ms));
        let [first, last] = [times.first(), times.last()].map(|ms| {
            let time = jiff::Timestamp::from_second((ms.unwrap_or(&0) / 1000) as i64);
            time.unwrap_or_default()
        });
        format!("{id} (from {first} to {last})")
    };
    let all = Vec::from_iter(clusters.iter().map(with_times)).join(", ");
    match (cluster, clusters.len()) {
        (_, 0) => bail!("the bucket has no backup of metad: check its URL, also the prefix"),
        (Some(name), _) if !clusters.contains(name) => bail!("the bucket has only {all}"),
        (Some(name), _) => backups.retain(|it| it.0.cluster.to_string() == name),
        (None, 1) => {}
        (None, _) => bail!("the bucket has the backups of {all}: choose one with --cluster"),
    }
    backups.sort_by_key(|(name, _)| std::cmp::Reverse((name.version, name.unix_ms)));
    Ok(backups)
}
