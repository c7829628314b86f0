//! What a group member hands to an application that acknowledges each record itself.

use super::ownership::MemberShared;
use crate::ConsumedRecord;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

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
/// consumer.by_ref().take(3).try_for_each_concurrent(64, handle).await?;
/// consumer.close().await?;
/// # Ok(()) });
/// ```
#[must_use = "the group commits a record only after `ack`"]
pub struct GroupRecord {
    record: ConsumedRecord,
    term: u64,
    shared: Arc<MemberShared>,
    is_acked: bool,
}

impl GroupRecord {
    pub(super) fn new((record, term): (ConsumedRecord, u64), shared: &Arc<MemberShared>) -> Self {
        GroupRecord {
            record,
            term,
            shared: Arc::clone(shared),
            is_acked: false,
        }
    }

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
        let (shared, ConsumedRecord { range, offset, .. }) = (&self.shared, &self.record);
        if self.is_acked {
            shared.advance(*range, self.term, |it| it.ack(*offset));
        } else if shared.advance(*range, self.term, |it| it.abandon(*offset)) == Some(true) {
            let group = &shared.group;
            tracing::warn!(%group, range, %offset, "record dropped without ack; commits stop here");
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

/// A record, or a change of the member's ranges. `range` is an index in the topic. A range that
/// came and went between two calls causes no event. A final error ends all ranges without one.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// use seamlog::{GroupConsumer, GroupEvent};
///
/// let mut consumer: GroupConsumer = client.consumer(topic).group(group).build().await?;
/// while let Some(event) = consumer.next_event().await {
///     match event? {
///         GroupEvent::Assigned { range, fencing_token } => println!("{range}: {fencing_token}"),
///         GroupEvent::Record(record) if record.offset.0 == 2 => break,
///         GroupEvent::Record(record) => record.ack(),
///         GroupEvent::Revoking { range } => println!("finish the records of range {range}"),
///         GroupEvent::Revoked { range } => println!("forget range {range}"),
///         _ => {}
///     }
/// }
/// # Ok(()) });
/// ```
#[derive(Debug)]
#[non_exhaustive]
pub enum GroupEvent {
    /// The range's records follow. After `Revoking`, the range stays after all, with the same
    /// token.
    Assigned {
        /// The index of the range.
        range: u32,
        /// The member's [fencing token](crate::GroupConsumer::fencing_token) for the range.
        fencing_token: u64,
    },
    /// The next record of an assigned range.
    Record(GroupRecord),
    /// The range is moving to another member. It waits for its unfinished records, at most for
    /// `release_patience`.
    Revoking {
        /// The index of the range.
        range: u32,
    },
    /// The range has moved, or was reset, and its unfinished records come again. This can happen
    /// without `Revoking`.
    Revoked {
        /// The index of the range.
        range: u32,
    },
}
