//! A group member that commits in transactions.
//!
//! It is a plain member whose batches stay unfinished until their transactions have committed. So
//! auto commit never passes them, and a hand-over waits for them. After any other end of a batch
//! the member releases the batch's ranges and acquires them again. Nobody acquires a range while a
//! transaction has an offset in it, so reading goes on at the right record even after an unknown
//! outcome. The new term also fences the old transaction's offsets, if they are still on the way.

use super::ownership::MemberShared;
use super::{Assignment, GroupConsumer};
use crate::{CommitError, ConsumeError, ConsumedRecord};
use seamlog_group::membership::RangeKey;
use seamlog_sdk_core::group::progress::Position;
use seamlog_wire::Offset;
use seamlog_wire::txn::{TransactionName, TxnRequest};
use std::collections::BTreeMap;
use std::fmt;

/// A member of a consumer group that processes each record exactly once.
/// [`build_transactional`](crate::GroupConsumerBuilder::build_transactional) creates it.
///
/// It yields batches, and [`begin_with`](crate::TransactionalProducer::begin_with) opens each with
/// a transaction. That transaction's commit also commits the batch in the group. If it ends in any
/// other way, the records come again unless they were committed after all. So after an error the
/// application takes the next batch. After [`ProducerFenced`](crate::ErrorCode::ProducerFenced) it
/// also needs a new producer.
///
/// A range that must move waits for its open batch, at most for `release_patience`. After that, or
/// after an eviction, the commit fails with
/// [`TransactionState`](crate::ErrorCode::TransactionState).
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let (group, id, output) = (topic, topic, topic);
/// use seamlog::{InputBatch, Record, TransactionalConsumer};
///
/// let builder = client.consumer(topic).group(group);
/// let mut member: TransactionalConsumer = builder.build_transactional().await?;
/// let mut producer = client.transactional(id).build().await?;
///
/// let batch: InputBatch = member.next_batch(2).await.unwrap()?;
/// let (transaction, _) = producer.begin_with(batch).await?;
/// transaction.abort().await?;
///
/// let batch = member.next_batch(2).await.unwrap()?;
/// let (mut transaction, records) = producer.begin_with(batch).await?;
/// assert_eq!(records[0].value.as_ref().unwrap(), "a");
/// transaction.send(output, Record::new(records.len().to_string())).await?;
/// transaction.commit().await?;
/// assert!(member.assignment().joined);
/// member.close().await?;
/// # Ok(()) });
/// ```
#[derive(Debug)]
pub struct TransactionalConsumer(pub(super) GroupConsumer);

impl TransactionalConsumer {
    /// Waits for a record, and also takes those that have arrived: up to `max` records and about
    /// 4 MiB in all. Returns `None` only after an error that is not
    /// [passing](ConsumeError::is_passing). Cancel safe.
    pub async fn next_batch(&mut self, max: usize) -> Option<Result<InputBatch<'_>, ConsumeError>> {
        let records = self.0.next_batch(max).await?;
        let member = &mut self.0;
        Some(records.map(|records| {
            let terms = BTreeMap::from_iter(member.feed.implied.drain(..));
            let ends = records.iter().map(|it| ((&*it.topic, it.range), it.offset));
            let ends = BTreeMap::from_iter(ends);
            let ranges = terms.into_iter().map(|(key, term)| {
                let topic = member.feed.topic_of(key);
                let next = ends[&(topic.as_str(), key.range)].plus(1);
                (key, ConsumedRange { topic, term, next })
            });
            let consumed = Consumed {
                ranges: ranges.collect(),
                member: &member.shared,
            };
            InputBatch { records, consumed }
        }))
    }

    /// Returns the member's current status and ranges.
    pub fn assignment(&self) -> Assignment {
        self.0.assignment()
    }

    /// Leaves the group. Dropping the member does that too, but blocks the thread.
    ///
    /// # Errors
    /// Fails if the member has stopped, or no router confirms within `commit_timeout`. No committed
    /// batch comes again because of that.
    pub async fn close(mut self) -> Result<(), CommitError> {
        self.0.request(None).await
    }
}

/// Records that wait for [their transaction](crate::TransactionalProducer::begin_with). If the
/// batch is dropped, they come again.
#[derive(Debug)]
#[must_use = "the records come again unless a transaction commits them"]
pub struct InputBatch<'m> {
    pub(crate) records: Vec<ConsumedRecord>,
    pub(crate) consumed: Consumed<'m>,
}

#[derive(Debug)]
struct ConsumedRange {
    topic: String,
    term: u64,
    /// The offset after the batch's last record in the range.
    next: Offset,
}

/// How far a batch reaches in each of its ranges. Dropping it restarts them.
pub(crate) struct Consumed<'m> {
    member: &'m MemberShared,
    ranges: BTreeMap<RangeKey, ConsumedRange>,
}

impl fmt::Debug for Consumed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.ranges.values()).finish()
    }
}

impl Consumed<'_> {
    pub fn group(&self) -> &str {
        &self.member.group
    }

    /// Returns the requests that add the batch's offsets to the transaction `to`.
    pub fn requests(&self, to: &TransactionName) -> Vec<TxnRequest> {
        // The terms are all from one assignment. So the highest is an epoch of the member, and any
        // later term of these ranges is above it.
        let epoch = self.ranges.values().map(|it| it.term).max();
        let mut by_topic = BTreeMap::<_, Vec<_>>::new();
        for (key, range) in &self.ranges {
            let offsets = by_topic.entry(&range.topic).or_default();
            offsets.push((key.range, range.next));
        }
        let request = |(topic, offsets): (&String, _)| TxnRequest::AddOffsets {
            to: to.clone(),
            group: self.member.group.clone(),
            topic: topic.clone(),
            offsets,
            member: epoch.map(|epoch| (self.member.id.clone(), epoch)),
        };
        by_topic.into_iter().map(request).collect()
    }

    /// Notes that the transaction has committed.
    pub fn finish(mut self) {
        for (key, range) in std::mem::take(&mut self.ranges) {
            (self.member).advance(key, range.term, Position::finish_implied);
        }
    }
}

impl Drop for Consumed<'_> {
    fn drop(&mut self) {
        for (key, range) in &self.ranges {
            self.member.give_up(*key, range.term);
        }
    }
}
