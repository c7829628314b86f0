//! The group consumer. A group's members share their topics' ranges, and resume at its commits.

mod admin;
mod builder;
mod control;
mod describe;
mod event;
mod feed;
mod info;
mod log;
mod member_loop;
mod open;
mod ownership;
mod rewind;
pub(crate) mod thread;
mod transactional;
mod upkeep;

pub use admin::{Groups, ResetTo};
pub use builder::GroupConsumerBuilder;
pub use control::Assignment;
pub use event::{GroupEvent, GroupRecord, ManualAcks};
pub use info::{GroupInfo, GroupMember, GroupRange, GroupTopic};
pub(crate) use transactional::Consumed;
pub use transactional::{InputBatch, TransactionalConsumer};

use crate::{CommitError, ConsumeError, ConsumedRecord, GroupError};
use feed::Feed;
use member_loop::Command;
use ownership::MemberShared;
use seamlog_sdk_core::group::member::Call;
use seamlog_transport::net::IS_SIMULATED;
use std::fmt;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How long dropping a consumer blocks at most.
const DROP_WAIT: Duration = Duration::from_secs(1);
/// A batch takes no further record once its keys and values have this size.
const BATCH_BYTES: usize = 4 << 20;

/// A member of a consumer group. It reads its share of its topics' ranges, each in order, from the
/// group's committed offsets. Some member gets each record at least once. A record is delivered
/// again only if it was uncommitted when its range moved: because its member died, was silent for
/// the session timeout, or did not finish the record in time.
///
/// By default the member commits processed records in the background. A record counts as processed
/// when the application asks for more. So the consumer is no `Stream`, whose adapters ask ahead. To
/// work on several records at once, take the stream of [`manual_acks`](Self::manual_acks).
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// let mut consumer = client.consumer(topic).group(group).build().await?;
/// assert_eq!(consumer.next().await.unwrap()?.value.unwrap(), "a");
/// consumer.commit().await?;
/// assert_eq!(consumer.assignment().ranges.len(), consumer.ranges(topic)? as usize);
/// println!("{:?}", consumer.next_event().await);
/// for record in consumer.next_batch(100).await.unwrap()? {
///     println!("{}/{}: {:?}", record.range, record.offset, record.value);
/// }
/// consumer.close().await?;
/// # Ok(()) });
/// ```
///
/// The member keeps its ranges while nobody polls it. It leaves the group at an error that is not
/// [passing](ConsumeError::is_passing), and when it is dropped; auto commit then covers the
/// processed records. Dropping blocks the thread until it has left, at most for a second.
///
/// ```compile_fail,E0599
/// use futures::TryStreamExt;
/// async fn forgets_to_commit(mut consumer: seamlog::GroupConsumer) {
///     while let Ok(Some(_)) = consumer.try_next().await {}
/// }
/// ```
pub struct GroupConsumer {
    feed: Feed,
    /// The state that the background task and this consumer share: ranges, progress, lease.
    shared: Arc<MemberShared>,
    /// The queue to the member's background task. Dropping it makes the member leave. `None` after
    /// a final error.
    requests: Option<mpsc::Sender<Command>>,
    auto_commits: bool,
}

impl fmt::Debug for GroupConsumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "GroupConsumer({:?}, {:?})",
            self.feed.readers.values(),
            self.shared.group
        )
    }
}

impl GroupConsumer {
    /// Marks the previous record as processed, and waits for the next record of the member's
    /// ranges. Returns `None` only after an error that is not [passing](ConsumeError::is_passing).
    /// Cancel safe.
    pub async fn next(&mut self) -> Option<Result<ConsumedRecord, ConsumeError>> {
        poll_fn(|cx| self.poll_with(cx, Feed::poll_implied)).await
    }

    /// Like [`Self::next`], but also takes the further records that have arrived, from any range:
    /// up to `max` records and about 4 MiB in all. The batch is never empty.
    pub async fn next_batch(
        &mut self,
        max: usize,
    ) -> Option<Result<Vec<ConsumedRecord>, ConsumeError>> {
        let take = |feed: &mut Feed, cx: &mut Context<'_>| {
            let mut batch = Vec::new();
            let mut bytes = 0;
            while batch.len() < max.max(1) && bytes < BATCH_BYTES {
                let record = match feed.poll_implied(cx) {
                    Poll::Ready(Some(record)) => record,
                    other if batch.is_empty() => return other.map(|_| None),
                    _ => break,
                };
                bytes += record
                    .key
                    .iter()
                    .chain(&record.value)
                    .map(|it| it.len())
                    .sum::<usize>();
                batch.push(record);
            }
            Poll::Ready(Some(batch))
        };
        poll_fn(|cx| self.poll_with(cx, take)).await
    }

    /// Like [`Self::next`], but also reports the ranges that come and go, in order with their
    /// records.
    pub async fn next_event(&mut self) -> Option<Result<GroupEvent, ConsumeError>> {
        let take = |feed: &mut Feed, cx: &mut Context<'_>| feed.poll_event(cx, Feed::poll_implied);
        poll_fn(|cx| self.poll_with(cx, take)).await
    }

    /// Returns a stream of the next records, for work on several at once. Each counts as processed
    /// only after its [`ack`](GroupRecord::ack).
    pub fn manual_acks(&mut self) -> ManualAcks<'_> {
        ManualAcks(self)
    }

    /// Commits all delivered records up to the oldest [`GroupRecord`] of each range that is not
    /// acknowledged, and waits for up to `commit_timeout` until a router confirms it. Writes
    /// nothing if they are already committed. After `Unknown` the next call commits them again;
    /// after `Fenced` it does not. Cancel safe.
    pub async fn commit(&mut self) -> Result<(), CommitError> {
        self.feed.finish_implied();
        let claims = self.shared.ownership.lock().claims();
        let result = self.request(Some(Call::Commit(claims.clone()))).await;
        if let Ok(()) | Err(CommitError::Fenced { .. }) = result {
            let lost = &mut self.shared.ownership.lock().lost;
            lost.retain(|range, (term, _)| claims.get(range).is_none_or(|(told, _)| told < term));
        }
        result
    }

    /// With auto commit, [commits](Self::commit). Then leaves the group, and waits for up to
    /// `commit_timeout` for confirmation. The error says which records will come again: those of
    /// ranges that have moved, or those that were not acknowledged. After an error the member has
    /// left anyway, or the others evict it after its session timeout.
    pub async fn close(mut self) -> Result<(), CommitError> {
        self.feed.finish_implied();
        let positions = self.shared.ownership.lock().positions.clone();
        let unfinished = positions
            .into_iter()
            .filter(|(_, at)| at.processed() < at.delivered);
        let named =
            unfinished.map(|(key, at)| (self.feed.topic_of(key), key.range, at.processed()));
        let oldest = Vec::from_iter(named);
        let committed = if self.auto_commits {
            self.commit().await
        } else {
            Ok(())
        };
        committed.and(self.request(None).await)?;
        if oldest.is_empty() {
            return Ok(());
        }
        Err(CommitError::Unfinished { oldest })
    }

    /// `None` makes the member leave.
    async fn request(&mut self, call: Option<Call>) -> Result<(), CommitError> {
        let (reply, result) = oneshot::channel();
        match &self.requests {
            // If the task has ended, this drops `reply`.
            Some(requests) => drop(requests.send((call, reply)).await),
            None => drop(reply),
        }
        result.await.map_err(|_| {
            let detail = match &self.shared.ownership.lock().error {
                Some(ConsumeError::Group(error)) => return CommitError::Stopped(error.clone()),
                Some(error) => format!("the member has stopped: {error}"),
                None => "the member has stopped".to_owned(),
            };
            let group = self.shared.group.clone();
            CommitError::Stopped(GroupError::Log { group, detail })
        })?
    }

    /// Finishes the previous records and polls `take`, which yields `None` if an error is next.
    fn poll_with<T>(
        &mut self,
        cx: &mut Context<'_>,
        take: impl FnOnce(&mut Feed, &mut Context<'_>) -> Poll<Option<T>>,
    ) -> Poll<Option<Result<T, ConsumeError>>> {
        if self.requests.is_none() {
            return Poll::Ready(None);
        }
        self.shared.consumer_waker.register(cx.waker());
        self.feed.finish_implied();
        let error = match self.feed.sync() {
            Err(error) => error,
            Ok(()) => match ready!(take(&mut self.feed, cx)) {
                Some(taken) => return Poll::Ready(Some(Ok(taken))),
                None => ready!(self.feed.poll_error()),
            },
        };
        if !error.is_passing() {
            self.shared.ownership.lock().error = Some(error.clone());
            self.requests = None;
        }
        Poll::Ready(Some(Err(error)))
    }
}

impl Drop for GroupConsumer {
    /// Waits until the member has left, because the process may end next.
    fn drop(&mut self) {
        let mut ownership = self.shared.ownership.lock();
        self.requests = None;
        let is_cut_off = ownership
            .lease_until
            .is_some_and(|until| until < self.shared.clock.now());
        // In a simulation, the member's task needs this thread.
        if !is_cut_off && !IS_SIMULATED {
            self.shared
                .stopped
                .wait_while_for(&mut ownership, |it| !it.has_stopped, DROP_WAIT);
        }
    }
}
