//! Operators' calls on the cluster's bucket (its object store): adopt it after a restore, verify
//! it, and delete its orphans, the objects of segments that no range has.

use super::Operator;
use crate::error::Error;
use seamlog_wire::admin::request;

impl Operator {
    /// Lets a cluster that was restored or bootstrapped again write to its bucket and delete from
    /// it. Never call it in a drill, a trial restore beside the real cluster: the real one would
    /// stop uploading. It does not wait for the cluster's first backup, which
    /// [`BucketHealth::backups`](crate::unstable::BucketHealth) shows.
    ///
    /// Fails for good if no node has a bucket. Without `force` it also does so if the old cluster
    /// has written a backup since the restore, or if the bucket lacks the cluster's backups. The
    /// error is retryable while the nodes list the bucket, and without `force` until the old
    /// cluster's next backup is overdue, which takes about two minutes.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// use seamlog::unstable::{BucketHealth, BucketMode, BucketNode, BucketObject, BucketUse};
    /// use seamlog::unstable::{KeptBackup, TopicBucket};
    /// let admin = client.operator();
    /// let bucket: Option<BucketHealth> = admin.health().await?.bucket;
    /// if let Some(bucket) = bucket {
    ///     if bucket.read_only.is_some() {
    ///         admin.adopt_bucket(false).await?;
    ///     }
    ///     let newest: Option<&KeptBackup> = bucket.backups.last();
    ///     println!("a restore from {newest:?} would lose {:?} ms", bucket.loss_ms());
    ///     for BucketNode { name, failure, .. } in bucket.nodes {
    ///         println!("{name}: {failure:?}");
    ///     }
    /// }
    /// let info = admin.describe_topic(topic).await?;
    /// let totals: TopicBucket = info.bucket.unwrap_or_default();
    /// let BucketUse { segments, .. } = totals.uploaded;
    /// let objects: Vec<BucketObject> = info.segments().filter_map(|it| it.object).collect();
    /// assert_eq!((info.config.bucket, segments, objects.len()), (BucketMode::Off, 0, 0));
    /// # Ok(()) });
    /// ```
    pub async fn adopt_bucket(&self, force: bool) -> Result<(), Error> {
        self.change("adopt the bucket", request::AdoptBucket { force })
            .await
    }

    /// Makes the nodes list the bucket and compare it with the metadata, and with `read` also read
    /// every byte. It returns at once: `BucketHealth::verification` shows
    /// the progress, until metad's leader changes. Fails if no node has a bucket.
    ///
    /// ```
    /// # seamlog::example::run(async |client, _| {
    /// use seamlog::unstable::{OrphanObjects, Verification};
    /// let admin = client.operator();
    /// if let Some(bucket) = admin.health().await?.bucket {
    ///     let (last, orphans): (Option<Verification>, OrphanObjects) =
    ///         (bucket.verification, bucket.orphans);
    ///     if last.is_some_and(|it| it.is_finished) && orphans.count > 0 {
    ///         admin.delete_orphan_objects().await?;
    ///     }
    ///     admin.verify_bucket(false).await?;
    /// }
    /// # Ok(()) });
    /// ```
    pub async fn verify_bucket(&self, read: bool) -> Result<(), Error> {
        self.change("verify the bucket", request::VerifyBucket { read })
            .await
    }

    /// Gives up the `OrphanObjects`, which may be the only copy of their
    /// records. The garbage collector deletes them after `bucket.keep_ms`. Fails while the cluster
    /// only reads the bucket. [`Self::verify_bucket`] has an example.
    pub async fn delete_orphan_objects(&self) -> Result<(), Error> {
        self.change("delete the orphan objects", request::DeleteOrphanObjects)
            .await
    }
}
