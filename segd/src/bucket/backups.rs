//! Lists, puts, reads back and deletes the backups of metad in the bucket.

use super::jobs::JobError;
use super::{Bucket, ObjectError, Remote};
use bytes::Bytes;
use seamlog_wire::backup::{self, MAX_BYTES};
use seamlog_wire::bucket::{BackupListing, DatedName, Folder, JobResult};
use seamlog_work::blocking;
use tokio::time::timeout;

impl Remote {
    /// Lists the names that begin with `prefix` in `folder`, with their sizes.
    pub(super) async fn dated_names(
        &self,
        folder: Folder,
        prefix: &str,
    ) -> Result<Vec<(DatedName, u64)>, ObjectError> {
        let parse =
            |it: &segd_bucket::Listed| Some((DatedName::parse(&it.name, folder)?, it.bytes));
        self.list(prefix, parse).await
    }

    /// Returns a backup, if it is intact and has the version in its name.
    pub(super) async fn backup(&self, name: &DatedName, bytes: u64) -> Result<Bytes, ObjectError> {
        if bytes > MAX_BYTES {
            return Err(ObjectError::corrupt("it is larger than any backup"));
        }
        let whole = self.get_whole(&name.path(Folder::Backups), bytes).await?;
        let version = name.version;
        let check = blocking(move || {
            let has_version = backup::version_of(&whole) == Some(version);
            (has_version && backup::snapshot_of(&whole).is_some()).then_some(whole)
        });
        let checked = check
            .await
            .map_err(|why| ObjectError::Unreachable(why.to_string()))?;
        checked.ok_or_else(|| ObjectError::corrupt("its checksum or its version is wrong"))
    }
}

impl Bucket {
    async fn list_backups(&self) -> Result<(Vec<DatedName>, BackupListing), ObjectError> {
        let seen = self.seen()?;
        let folder = Folder::Backups.of(seen.cluster);
        let listed = self.remote.dated_names(Folder::Backups, &folder).await?;
        let names = listed.into_iter().map(|(name, _)| name);
        let names = Vec::from_iter(names.filter(|name| name.cluster == seen.cluster));
        Ok((names.clone(), BackupListing::new(names, seen.lineage)))
    }

    /// Lists the cluster's backups. Fails unless the one that metad last expected is among them.
    pub(super) async fn own_backups(&self) -> Result<(Vec<DatedName>, BackupListing), ObjectError> {
        let expected = self.jobs.lock().expected;
        let (names, listing) = self.list_backups().await?;
        if !listing.has(expected) {
            let why = "the bucket lacks the cluster's newest backup, so it may be another one";
            return Err(ObjectError::Unreachable(why.to_owned()));
        }
        Ok((names, listing))
    }

    /// Like [`Self::own_backups`], and fails if a cluster of a rival lineage has taken the bucket
    /// over.
    pub(super) async fn backups_before_deleting(&self) -> Result<Vec<DatedName>, JobError> {
        let (names, listing) = self.own_backups().await?;
        match listing.rival(self.seen()?.lineage) {
            Some(rival) => Err(JobError::Skipped(format!(
                "has found a backup of {}",
                rival.lineage
            ))),
            None => Ok(names),
        }
    }

    pub(super) async fn probe(&self, expected: Option<u64>) -> Result<JobResult, JobError> {
        self.jobs.lock().expected = expected;
        let (_, backups) = self.list_backups().await?;
        let mut is_public = false;
        if let Some(path) = backups.newest().map(|name| name.path(Folder::Backups)) {
            let asked = timeout(self.remote.timeout, self.remote.objects.is_public(&path));
            is_public = asked.await.unwrap_or(false);
        }
        Ok(JobResult::Listed { backups, is_public })
    }

    /// Deletes the backups that metad keeps no longer, and puts a new one. The backups of earlier
    /// lineages stay until all `kept` ones are newer.
    pub(super) async fn put_backup(
        &self,
        kept: &[u64],
        unix_ms: u64,
    ) -> Result<JobResult, JobError> {
        let seen = self.seen()?;
        let oldest = kept.first();
        let newest = kept.last();
        let listed = self.backups_before_deleting().await?;
        let mut put = None;
        if let Some(whole) = self.fetch_from_leader(newest.copied().unwrap_or(0)).await? {
            let corrupt = || JobError::Skipped("has got a corrupt backup from metad".to_owned());
            let name = DatedName {
                cluster: seen.cluster,
                lineage: seen.lineage,
                version: backup::version_of(&whole).ok_or_else(corrupt)?,
                unix_ms,
                tag: rand::random(),
            };
            put = Some((name, whole.len() as u64));
            self.remote
                .put_whole(&name.path(Folder::Backups), whole)
                .await?;
        }
        for name in listed.iter().filter(|name| !kept.contains(&name.version)) {
            let bound = if name.lineage == seen.lineage {
                newest
            } else {
                oldest
            };
            // If the store refuses deletions, the garbage collection says so. Backups must go on.
            if Some(&name.version) < bound
                && self
                    .remote
                    .delete(&name.path(Folder::Backups))
                    .await
                    .is_err()
            {
                break;
            }
        }
        Ok(JobResult::BackupPut(put))
    }

    pub(super) async fn get_backup(&self, name: &DatedName, bytes: u64) -> Result<(), ObjectError> {
        self.remote.backup(name, bytes).await.map(drop)
    }

    /// Returns a backup from metad's leader, unless that has none above the version `newer_than`.
    async fn fetch_from_leader(&self, newer_than: u64) -> Result<Option<Bytes>, JobError> {
        let fetch = async {
            let mut parts = self.metad.backup(newer_than).await?;
            let mut whole = Vec::new();
            while let Some(part) = timeout(self.remote.timeout, parts.message()).await?? {
                whole.extend_from_slice(&part.data);
                anyhow::ensure!(whole.len() as u64 <= MAX_BYTES, "it is too large");
            }
            Ok(whole)
        };
        let failed = |why| JobError::Skipped(format!("cannot get a backup from metad: {why:#}"));
        let whole = fetch.await.map_err(failed)?;
        Ok((!whole.is_empty()).then(|| whole.into()))
    }
}
