//! The settings of a group member, with their defaults and bounds.

use super::feed::Feed;
use super::member_loop::MemberLoop;
use super::ownership::MemberShared;
use super::upkeep::LogNeeds;
use super::{GroupConsumer, TransactionalConsumer, log, thread};
use crate::clock::micros;
use crate::consumer::{ConsumerBuilder, ReadFrom, TopicReader};
use crate::error::{Error, require, require_in};
use seamlog_group::member::MIN_SESSION_MS;
use seamlog_group::state::MAX_LABEL_BYTES;
use seamlog_sdk_core::group::member::MemberSettings;
use seamlog_wire::admin::MAX_SESSION_MS;
use seamlog_wire::txn::Isolation;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

const AUTO_COMMIT: Duration = Duration::from_secs(1);
const SESSION_TIMEOUT: std::ops::RangeInclusive<Duration> =
    Duration::from_millis(MIN_SESSION_MS)..=Duration::from_millis(MAX_SESSION_MS);
/// The length of the queue from a consumer to its task. Only cancelled calls leave requests in it.
const QUEUED_REQUESTS: usize = 4;

/// Configures a [`GroupConsumer`].
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// use std::time::Duration;
///
/// let mut consumer = client.consumer(topic).group(group)
///     .from(seamlog::ReadFrom::Last(1))
///     .max_buffer_bytes(1 << 20)
///     .label("billing on host 7")
///     .session_timeout(Duration::from_secs(30))
///     .auto_commit(Some(Duration::from_secs(5)))
///     .release_patience(Duration::from_secs(20))
///     .commit_timeout(Duration::from_secs(60))
///     .expire_after(Some(Duration::from_secs(90 * 86_400)))
///     .build().await?;
/// assert_eq!(consumer.next().await.unwrap()?.value.unwrap(), "c");
/// # Ok(()) });
/// ```
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until it is built"]
pub struct GroupConsumerBuilder {
    /// The client, the topic and the settings that every consumer has.
    consumer: ConsumerBuilder,
    /// The group's name.
    group: String,
    /// The topics beside that of `consumer`.
    other_topics: BTreeSet<String>,
    // The setter of the same name explains each of the following fields.
    label: String,
    instance: Option<String>,
    /// `None` if `expire_after` was not called, and 0 for never.
    expire_ms: Option<u64>,
    session_timeout: Duration,
    auto_commit: Option<Duration>,
    release_patience: Duration,
    commit_timeout: Duration,
}

impl GroupConsumerBuilder {
    pub(crate) fn new(consumer: ConsumerBuilder, group: String) -> Self {
        GroupConsumerBuilder {
            group,
            other_topics: BTreeSet::new(),
            label: format!("pid {}", std::process::id()),
            instance: None,
            expire_ms: None,
            session_timeout: Duration::from_secs(10),
            auto_commit: Some(AUTO_COMMIT),
            release_patience: Duration::from_secs(5),
            commit_timeout: consumer.client.request_timeout(),
            consumer,
        }
    }

    /// Makes the member read `topic` too. The members of a group may read different topics.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// # let (group, refunds) = (topic, &format!("{topic}-refunds"));
    /// client.admin().create_topic(refunds, seamlog::TopicOptions::default()).await?;
    /// let mut consumer = client.consumer(refunds).group(group).and_topic(topic).build().await?;
    /// assert_eq!(&*consumer.next().await.unwrap()?.topic, topic);
    /// # Ok(()) });
    /// ```
    pub fn and_topic(mut self, topic: impl Into<String>) -> Self {
        self.other_topics.insert(topic.into());
        self.other_topics.remove(&self.consumer.topic);
        self
    }

    /// Sets where to start in a range without a committed offset. Default: earliest. `Latest` and
    /// `Last` count from the end that the range has during `build`. The member commits its start
    /// even without auto commit, so that a later owner starts there too: `Latest` as soon as it
    /// gets the range, and the others when it begins to read.
    pub fn from(mut self, from: ReadFrom) -> Self {
        self.consumer.from = from;
        self
    }

    /// Sets how many bytes the cluster may send ahead of the application: at least 64 KiB, default
    /// 16 MiB.
    pub fn max_buffer_bytes(mut self, bytes: u64) -> Self {
        self.consumer.max_buffer_bytes = bytes;
        self
    }

    /// Sets the member's name in `seam group describe`: at most 128 bytes, default the process id.
    pub fn label(mut self, label: impl Into<String>) -> Self {
        self.label = label.into();
        self
    }

    /// Gives the member a name that stays the same across restarts, in place of its label. The
    /// member then replaces an earlier one of that name at once, so a program that was
    /// killed does not wait for its own session timeout. If the earlier one still runs, it delivers
    /// records until it learns of that, and stops with [`Replaced`](crate::GroupError::Replaced).
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// # let group = topic;
    /// let builder = client.consumer(topic).group(group).instance("billing-0");
    /// let mut hung = builder.clone().build().await?;
    /// hung.next().await;
    /// let mut restarted = builder.build().await?;
    /// assert_eq!(restarted.next().await.unwrap()?.value.unwrap(), "a");
    /// # Ok(()) });
    /// ```
    pub fn instance(mut self, name: impl Into<String>) -> Self {
        self.instance = Some(name.into());
        self
    }

    /// Sets how long the group and its commits are kept without a running member: at least the
    /// session timeout, or `None` for ever. By default a new group gets 30 days, and an existing
    /// one keeps its setting. Setting it needs the permission Delete on the group.
    pub fn expire_after(mut self, unused: Option<Duration>) -> Self {
        self.expire_ms = Some(unused.map_or(0, |time| (micros(time) / 1_000).max(1)));
        self
    }

    /// Sets how long the member may be silent before it loses its ranges: 500 ms to 10 minutes,
    /// default 10 s. A thread of the SDK sends three heartbeats in this time, even while the
    /// application blocks its runtime.
    pub fn session_timeout(mut self, timeout: Duration) -> Self {
        self.session_timeout = timeout;
        self
    }

    /// Sets how often the member commits processed records: above 0, default 1 s. It also commits
    /// them when it hands a range over or leaves. A record counts as processed when the application
    /// asks for the next one, or [acknowledges](crate::GroupRecord::ack) it. With `None` the
    /// application must call [`GroupConsumer::commit`].
    pub fn auto_commit(mut self, interval: Option<Duration>) -> Self {
        self.auto_commit = interval;
        self
    }

    /// Sets how long a range that moves to another member waits until its delivered records are
    /// processed or, without auto commit, committed. After that the new owner gets them again.
    /// Default: 5 s.
    pub fn release_patience(mut self, patience: Duration) -> Self {
        self.release_patience = patience;
        self
    }

    /// Sets how long [`GroupConsumer::commit`] and [`GroupConsumer::close`] wait for confirmation
    /// before they fail as `Unknown`: at most 24 hours, default the client's `request_timeout_ms`.
    pub fn commit_timeout(mut self, timeout: Duration) -> Self {
        self.commit_timeout = timeout;
        self
    }

    fn validate(&self) -> Result<(), Error> {
        let message = "a group member follows the ranges it is given: leave out range and follow";
        let ConsumerBuilder { range, follow, .. } = self.consumer;
        require(range.is_none() && follow, message)?;
        require_in("session_timeout", self.session_timeout, SESSION_TIMEOUT)?;
        let message = "auto_commit must be above 0, or None";
        require(self.auto_commit != Some(Duration::ZERO), message)?;
        let lasts = |ms| ms == 0 || Duration::from_millis(ms) >= self.session_timeout;
        require(
            self.expire_ms.is_none_or(lasts),
            "expire_after must be at least session_timeout",
        )?;
        let message = "instance must not be empty; give each process its own name";
        require(self.instance.as_deref() != Some(""), message)?;
        let name = self.instance.as_ref().unwrap_or(&self.label);
        require_in(
            "the bytes of label or instance",
            name.len(),
            0..=MAX_LABEL_BYTES,
        )
    }

    /// Creates the group if it is missing, and starts to join it in the background. The consumer
    /// gets ranges as other members release them.
    ///
    /// # Errors
    /// Fails if a setting is invalid, a topic is unknown, the client may not read the group, the
    /// cluster or the group's log is unreachable, or the upgrade from 0.3.0 is unfinished.
    pub async fn build(mut self) -> Result<GroupConsumer, Error> {
        self.validate()?;
        // With this interval the member leaves a dead router before its lease ends.
        let ping_ms = self.session_timeout.as_millis() as u64 / 10 * 3;
        self.consumer.ping_ms = Some(ping_ms);
        log::check_name(&self.group)?;
        let mut readers = vec![TopicReader::connect(&self.consumer, true).await?];
        for topic in &self.other_topics {
            readers.push(readers[0].beside(&self.consumer.client, topic).await?);
        }
        let sources = readers.iter().map(|it| &it.source);
        let topics = Vec::from_iter(sources.map(|it| log::subscription(&it.topic, it.found)));
        let client = thread::client_for(&self.consumer.client, ping_ms)?;
        let needs = LogNeeds {
            client: client.clone(),
            group: self.group.clone(),
            consumed: self.consumer.topic,
            expire_ms: self.expire_ms,
            session_ms: self.session_timeout.as_millis() as u64,
        };
        let opening = thread::spawn(needs.open_for_member(self.other_topics));
        let shared = Arc::new(MemberShared {
            group: self.group,
            log: opening.await.expect("the members' thread never ends")?,
            id: format!("{:032x}", rand::random::<u128>()),
            clock: client.inner.clock,
            ownership: Default::default(),
            consumer_waker: Default::default(),
            progressed: Default::default(),
            stopped: Default::default(),
        });
        let feed = Feed::start(Arc::clone(&shared), readers, self.consumer.from).await;
        let settings = MemberSettings {
            group: shared.group.clone(),
            id: shared.id.clone(),
            topics,
            label: self.instance.clone().unwrap_or(self.label),
            instance: self.instance,
            session_timeout_us: micros(self.session_timeout),
            auto_commit_us: self.auto_commit.map(micros),
            release_patience_us: micros(self.release_patience),
            commit_deadline_us: micros(self.commit_timeout),
        };
        let (requests, inbox) = mpsc::channel(QUEUED_REQUESTS);
        thread::spawn(MemberLoop::run(
            client,
            settings,
            Arc::clone(&shared),
            inbox,
        ));
        Ok(GroupConsumer {
            feed,
            shared,
            requests: Some(requests),
            auto_commits: self.auto_commit.is_some(),
        })
    }

    /// Like [`Self::build`], for a member whose records count as processed only when a transaction
    /// has committed them.
    ///
    /// # Errors
    /// Those of `build`. Also fails after `isolation(Isolation::Uncommitted)`.
    pub async fn build_transactional(mut self) -> Result<TransactionalConsumer, Error> {
        let message = "a transactional member reads only committed records: leave out isolation";
        require(self.consumer.isolation == Isolation::Committed, message)?;
        // It only steps over the markers that follow the records of committed batches.
        self.auto_commit.get_or_insert(AUTO_COMMIT);
        self.build().await.map(TransactionalConsumer)
    }
}
