//! The stable administration of topics and of access. It has types of its own, and calls the
//! [`Operator`], whose types are those of the wire (ADR 123).

mod access;
pub(crate) mod forwarded;
mod operator;
mod topic;

pub use access::{Acl, PolicyChanged, Quota};
pub use operator::Operator;
pub use topic::{TopicInfo, TopicOptions};

use crate::{Error, Offset};
use seamlog_wire::topic::{is_internal, validate_user_name};

/// Manages topics, ACLs, users and quotas. It is cheap to clone. Each call ends within the client's
/// `request_timeout_ms`. Calls that name a missing topic fail with `UnknownTopic`.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// use seamlog::{Admin, Offset, TopicInfo, TopicOptions};
/// let admin: Admin = client.admin();
/// let created = admin.create_topic("views", TopicOptions::new().ranges(2)).await?;
/// let found: TopicInfo = admin.create_topic_if_missing("views", TopicOptions::new()).await?;
/// assert_eq!((found.id, found.ranges), (created.id, 2));
///
/// admin.alter_topic("views", TopicOptions::new().set("retention-age", "7d")).await?;
/// assert_eq!(admin.describe_topic("views").await?.settings["retention-age"], "7d");
/// assert_eq!(admin.add_ranges("views", 3).await?.ranges, 3);
/// assert_eq!(admin.delete_records("views", 0, Offset(0)).await?, Offset(0));
///
/// admin.delete_topic("views").await?;
/// # client.consumer(topic).group(topic).build().await?.close().await?;
/// let names = Vec::from_iter(admin.list_topics().await?.into_iter().map(|it| it.name));
/// assert!(names.iter().all(|name| name != "views" && !name.starts_with("seam.")));
/// # Ok(()) });
/// ```
#[derive(Clone, Debug)]
pub struct Admin {
    pub(crate) operator: Operator,
}

impl Admin {
    /// Creates a topic and returns it.
    ///
    /// # Errors
    ///
    /// - `InvalidArgument` if a setting or the name is invalid, or the name begins with `seam.`.
    /// - `AlreadyExists` if the name is taken.
    /// - `Unavailable` if the cluster has fewer nodes than the topic has replicas.
    pub async fn create_topic(
        &self,
        name: &str,
        options: TopicOptions,
    ) -> Result<TopicInfo, Error> {
        let created = self.operator.create_topic(name, options.for_creation()?);
        created.await.map(TopicInfo::of)
    }

    /// Returns the topic, after creating it if it does not exist. Many programs may call this at
    /// once. An existing topic keeps its own settings, which the answer shows.
    pub async fn create_topic_if_missing(
        &self,
        name: &str,
        options: TopicOptions,
    ) -> Result<TopicInfo, Error> {
        let options = options.for_creation()?;
        let found = self.operator.create_topic_if_missing(name, options);
        found.await.map(TopicInfo::of)
    }

    /// Changes the settings that `options` name, and returns the changed topic. Retention,
    /// compaction, the record size and the replicas apply at once, the others from the next
    /// prepared segment.
    ///
    /// After a change of the replicas or the ack quorum, the logs of the topic's groups get at
    /// least as many. That takes further requests, each with its own timeout. If one fails, the
    /// topic stays changed: repeat the call.
    ///
    /// # Errors
    ///
    /// `InvalidArgument` if a setting is invalid, or is `ranges` or `ack`.
    pub async fn alter_topic(&self, name: &str, options: TopicOptions) -> Result<TopicInfo, Error> {
        let altered = self.operator.alter_topic(name, options.for_change()?);
        altered.await.map(TopicInfo::of)
    }

    /// Returns a topic with its settings.
    pub async fn describe_topic(&self, name: &str) -> Result<TopicInfo, Error> {
        self.operator.describe_heads(name).await.map(TopicInfo::of)
    }

    /// Returns the topics that the client may describe, sorted by name. It leaves out Seamlog's
    /// own, such as the logs of groups.
    pub async fn list_topics(&self) -> Result<Vec<TopicInfo>, Error> {
        let mut topics = self.operator.list_topics().await?;
        topics.retain(|topic| !is_internal(&topic.name));
        Ok(topics.into_iter().map(TopicInfo::of).collect())
    }

    /// Deletes a topic with all its records. Fails if the name begins with `seam.`.
    pub async fn delete_topic(&self, name: &str) -> Result<(), Error> {
        validate_user_name(name)?;
        self.operator.delete_topic(name).await
    }

    /// Adds ranges until the topic has `total`, at most 1,024, and returns the topic. Fails if it
    /// has more already. Running producers and consumers find the new ranges within about ten
    /// seconds.
    ///
    /// Most keys then belong to another range, so a reader may get a key's new records before its
    /// old ones. Compaction works within one range, so a moved key keeps its last old record.
    pub async fn add_ranges(&self, name: &str, total: u32) -> Result<TopicInfo, Error> {
        let grown = self.operator.add_ranges(name, total);
        grown.await.map(TopicInfo::of)
    }

    /// Deletes the records below the offset `before` in the range with this index, and returns the
    /// new log start. Whole segments leave the disks at once, except the newest sealed one. The
    /// other records leave within about the topic's `max-compaction-lag`.
    ///
    /// # Errors
    ///
    /// `OffsetOutOfRange` if `before` lies beyond the range's high watermark.
    pub async fn delete_records(
        &self,
        name: &str,
        range: u32,
        before: Offset,
    ) -> Result<Offset, Error> {
        self.operator.delete_records(name, range, before).await
    }
}
