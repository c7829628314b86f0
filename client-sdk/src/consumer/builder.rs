//! The settings of a consumer, with their defaults and bounds.

use super::{BatchConsumer, Consumer, TopicReader};
use crate::client::Client;
use crate::error::Error;
use crate::group::GroupConsumerBuilder;
use seamlog_wire::Offset;
use seamlog_wire::txn::Isolation;

/// Where a consumer starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ReadFrom {
    /// The log start: the oldest record that each range still has.
    #[default]
    Earliest,
    /// The end of each range during `build` or `seek`. The consumer gets all that is written after
    /// that call has returned.
    Latest,
    /// This offset, in every range that the consumer reads. Below the log start the consumer
    /// reports `Trimmed` and continues; beyond the end it fails.
    Offset(Offset),
    /// This many records before [`Latest`](Self::Latest) in each range, or the log start if the
    /// range has fewer. The consumer counts them by reading, so it reads them twice.
    Last(u64),
    /// The first record that reached the cluster at this time or later, in milliseconds since the
    /// Unix epoch. Records of about a second before may come too. The timestamps that producers
    /// gave to their records do not count.
    ArrivalTime(i64),
    /// The first record whose own timestamp is at least this, or the end if there is none. Later
    /// records may have older timestamps. This is the search of Kafka's `offsetsForTimes`.
    RecordTime(i64),
}

/// Configures a [`Consumer`].
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// let builder = client.consumer(topic).from(seamlog::ReadFrom::Last(1)).max_buffer_bytes(1 << 20);
/// let mut alone = builder.clone().range(0).follow(false).build().await?;
/// assert_eq!(alone.next().await.unwrap()?.value.unwrap(), "c");
/// assert!(alone.next().await.is_none());
///
/// let mut member = builder.group("newest").build().await?;
/// assert_eq!(member.next().await.unwrap()?.value.unwrap(), "c");
/// member.close().await?;
/// # Ok(()) });
/// ```
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until it is built"]
pub struct ConsumerBuilder {
    pub(crate) client: Client,
    pub(crate) topic: String,
    // The setter of the same name explains each of the following fields.
    pub(crate) range: Option<u32>,
    pub(crate) from: ReadFrom,
    pub(crate) follow: bool,
    pub(crate) isolation: Isolation,
    pub(crate) max_buffer_bytes: u64,
    /// Uses the client's connection. Only for a consumer that never stops reading for long.
    pub(crate) shares_connection: bool,
    /// Replaces the default of `router_ping_ms` on the consumer's own connection.
    pub(crate) ping_ms: Option<u64>,
}

impl ConsumerBuilder {
    pub(crate) fn new(client: Client, topic: String) -> Self {
        ConsumerBuilder {
            client,
            topic,
            range: None,
            from: ReadFrom::Earliest,
            follow: true,
            isolation: Isolation::Committed,
            max_buffer_bytes: 16 << 20,
            shares_connection: false,
            ping_ms: None,
        }
    }

    /// Makes the consumer a member of a consumer group. The first member creates the group. A
    /// member reads its share of the ranges from the group's committed offsets;
    /// [`from`](Self::from) applies only where there is none. `name` has 1 to 117 of the characters
    /// `a-z A-Z 0-9 . _ -`. Building fails after [`range`](Self::range) or `follow(false)`.
    pub fn group(self, name: impl Into<String>) -> GroupConsumerBuilder {
        GroupConsumerBuilder::new(self, name.into())
    }

    /// Reads only the range with this index. By default the consumer reads all ranges, each in
    /// order, interleaved as their records arrive. If it follows, it finds an added range within
    /// about ten seconds, and reads that range from its start.
    pub fn range(mut self, index: u32) -> Self {
        self.range = Some(index);
        self
    }

    /// Sets where to start. Default: [`ReadFrom::Earliest`].
    pub fn from(mut self, from: ReadFrom) -> Self {
        self.from = from;
        self
    }

    /// Sets whether to wait for new records. Default: true. With false, the consumer stops at the
    /// high watermark that each range had when its stream opened, and fails with `Unavailable`
    /// after at most twice `request_timeout_ms` without a record.
    pub fn follow(mut self, follow: bool) -> Self {
        self.follow = follow;
        self
    }

    /// Sets which records of transactions to read. Default: only those of committed ones. The
    /// consumer then waits at an open transaction, and a range ends for it at the
    /// [last stable offset](crate::Offsets::stable).
    pub fn isolation(mut self, isolation: crate::Isolation) -> Self {
        self.isolation = isolation.on_wire();
        self
    }

    /// Sets how many bytes the cluster may send ahead of the application: at least 64 KiB, default
    /// 16 MiB. The consumer also holds the frames that it is reading and one decoded batch.
    pub fn max_buffer_bytes(mut self, bytes: u64) -> Self {
        self.max_buffer_bytes = bytes;
        self
    }

    /// Opens the consumer's own connection to a router. The streams open at the first poll.
    ///
    /// # Errors
    /// Fails if a setting is invalid, no router is reachable or the topic or range cannot be found.
    /// With `Latest` or `Last`, it also fails if a range does not tell its end in time.
    pub async fn build(self) -> Result<Consumer, Error> {
        Ok(Consumer {
            reader: TopicReader::start(&self, true).await?,
            chunk: None,
        })
    }

    /// Like [`Self::build`], for a consumer that yields whole batches without decoding them.
    pub async fn build_batches(self) -> Result<BatchConsumer, Error> {
        Ok(BatchConsumer(TopicReader::start(&self, false).await?))
    }
}
