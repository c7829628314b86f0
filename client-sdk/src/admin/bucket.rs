//! Lets a cluster that was founded again write to its bucket.

use super::Admin;
use crate::error::Error;
use seam_wire::admin::request;

impl Admin {
    /// Lets a cluster that was restored or founded again write to its bucket and delete from it.
    /// Never call it in a drill: the old cluster then stops its uploads. It does not wait for the
    /// cluster's first backup, which [`BucketHealth::backups`](crate::BucketHealth) shows.
    ///
    /// Fails with a retryable error until a node has just listed the bucket, and for good if no
    /// node has a bucket. Without `force` it also fails if the old cluster has written a backup
    /// since the founding, or if the bucket lacks the cluster's backups.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// use seamlog::{BucketHealth, BucketMode, BucketNode, BucketObject, BucketUse};
    /// use seamlog::{KeptBackup, TopicBucket};
    /// let admin = client.admin();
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
}
