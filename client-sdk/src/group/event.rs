//! The events of a group member, and the records that an application acknowledges itself.

use super::GroupConsumer;
use super::feed::{Delivery, Feed};
use super::ownership::MemberShared;
use crate::{ConsumeError, ConsumedRecord};
use futures::Stream;
use seamlog_group::membership::RangeKey;
use seamlog_sdk_core::group::progress::Finish;
use std::fmt;
use std::future::poll_fn;
use std::ops::Deref;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

/// A [`Stream`] of a member's records, each of which waits for its [`ack`](GroupRecord::ack).
/// [`GroupConsumer::manual_acks`] returns it.
#[derive(Debug)]
#[must_use = "a stream does nothing until it is polled"]
pub struct ManualAcks<'m>(pub(super) &'m mut GroupConsumer);

impl ManualAcks<'_> {
    /// Like [`GroupConsumer::next_event`], with records that wait for their `ack`.
    pub async fn next_event(&mut self) -> Option<Result<GroupEvent<GroupRecord>, ConsumeError>> {
        let take = |feed: &mut Feed, cx: &mut Context<'_>| feed.poll_event(cx, poll_ackable);
        poll_fn(|cx| self.0.poll_with(cx, take)).await
    }
}

impl Stream for ManualAcks<'_> {
    type Item = Result<GroupRecord, ConsumeError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_with(cx, poll_ackable)
    }
}

fn poll_ackable(feed: &mut Feed, cx: &mut Context<'_>) -> Poll<Option<GroupRecord>> {
    let next = ready!(feed.poll_record(cx, Finish::ByAck));
    Poll::Ready(next.map(|Delivery { record, key, term }| GroupRecord {
        record,
        key,
        term,
        shared: Arc::clone(&feed.shared),
        is_acked: false,
    }))
}

/// A record that counts as processed only after [`ack`](Self::ack). Records may be acknowledged in
/// any order and on any thread; the commit of a range never passes its oldest unacknowledged one.
///
/// Dropping the record without `ack` says that it failed. The range's commit then stays before it,
/// and it comes again after a [seek](crate::GroupConsumer::seek), a restart or a move of the range.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// use futures::{StreamExt, TryStreamExt};
///
/// let mut consumer = client.consumer(topic).group(group).build().await?;
/// let handle = async |record: seamlog::GroupRecord| {
///     println!("{:?} with token {}", record.value, record.fencing_token());
///     record.ack();
///     Ok(())
/// };
/// consumer.manual_acks().take(3).try_for_each_concurrent(64, handle).await?;
/// consumer.close().await?;
/// # Ok(()) });
/// ```
#[must_use = "the group commits a record only after `ack`"]
pub struct GroupRecord {
    record: ConsumedRecord,
    key: RangeKey,
    term: u64,
    shared: Arc<MemberShared>,
    is_acked: bool,
}

impl GroupRecord {
    /// Marks the record as processed, for the next commit. Does nothing if the range has moved.
    pub fn ack(mut self) {
        self.is_acked = true;
    }

    /// Returns the [fencing token](crate::GroupConsumer::fencing_token) that the member had for the
    /// range when it delivered this record.
    pub fn fencing_token(&self) -> u64 {
        self.shared.fencing_token(self.term)
    }
}

impl Drop for GroupRecord {
    fn drop(&mut self) {
        let (shared, offset) = (&self.shared, self.record.offset);
        if self.is_acked {
            shared.advance(self.key, self.term, |it| it.ack(offset));
        } else if shared.advance(self.key, self.term, |it| it.abandon(offset)) == Some(true) {
            let (group, topic, range) = (&shared.group, &self.record.topic, self.record.range);
            let message = "record dropped without ack; commits stop here";
            tracing::warn!(%group, %topic, range, %offset, "{message}");
        }
    }
}

impl Deref for GroupRecord {
    type Target = ConsumedRecord;

    fn deref(&self) -> &ConsumedRecord {
        &self.record
    }
}

impl fmt::Debug for GroupRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.record.fmt(f)
    }
}

/// A record, or a change of the member's ranges. A range that came and went between two calls
/// causes no event. A final error ends all ranges without one.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// use seamlog::{GroupConsumer, GroupEvent};
///
/// let mut consumer: GroupConsumer = client.consumer(topic).group(group).build().await?;
/// while let Some(event) = consumer.next_event().await {
///     match event? {
///         GroupEvent::Assigned { topic, range, .. } => println!("load {topic}/{range}"),
///         GroupEvent::Record(record) if record.offset.0 == 2 => break,
///         GroupEvent::Record(record) => println!("{:?}", record.value),
///         GroupEvent::Revoked { topic, range } => println!("forget {topic}/{range}"),
///         _ => {}
///     }
/// }
/// # Ok(()) });
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub enum GroupEvent<R = ConsumedRecord> {
    /// The range's records follow.
    Assigned {
        /// The name of the topic.
        topic: String,
        /// The index of the range.
        range: u32,
        /// The member's [fencing token](crate::GroupConsumer::fencing_token) for the range.
        fencing_token: u64,
    },
    /// The next record of an assigned range.
    Record(R),
    /// The range is moving to another member. It waits for its unfinished records, at most for
    /// `release_patience`.
    Revoking {
        /// The name of the topic.
        topic: String,
        /// The index of the range.
        range: u32,
    },
    /// The range has moved, or was reset, and its unfinished records come again. This can happen
    /// without `Revoking`.
    Revoked {
        /// The name of the topic.
        topic: String,
        /// The index of the range.
        range: u32,
    },
}
