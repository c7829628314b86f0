//! One open transaction: it registers each range with the coordinator before it writes there, and
//! then commits or aborts.

use super::additions::Additions;
use super::{TransactionalProducer, add, change};
use crate::error::require_range;
use crate::group::Consumed;
use crate::{Error, Producer, Record, SendError, SendHandle};
use futures::TryFutureExt;
use futures::future::{try_join, try_join_all};
use seamlog_wire::Offset;
use seamlog_wire::txn::TxnRequest;
use std::collections::{BTreeMap, BTreeSet};

/// A transaction of a [`TransactionalProducer`]. Dropping it aborts it. After a call that has
/// failed or was cancelled, it can only abort.
#[derive(Debug)]
#[must_use = "a dropped transaction aborts"]
pub struct Transaction<'p> {
    pub(super) owner: &'p mut TransactionalProducer,
    /// The batch of a group member that the commit also commits.
    pub(super) consumed: Option<Consumed<'p>>,
    /// The indices of the ranges that `additions` has got, by topic.
    added: BTreeMap<String, BTreeSet<u32>>,
    /// `None` before the first record.
    additions: Option<Additions>,
    /// The offsets to commit, by group and topic, and then by range index.
    offsets: BTreeMap<(String, String), BTreeMap<u32, Offset>>,
    /// A call has begun and has not succeeded.
    is_broken: bool,
}

impl<'p> Transaction<'p> {
    pub(super) fn new(owner: &'p mut TransactionalProducer) -> Self {
        Transaction {
            owner,
            consumed: None,
            added: BTreeMap::new(),
            additions: None,
            offsets: BTreeMap::new(),
            is_broken: false,
        }
    }

    /// Queues a record as [`Producer::send`] does. The record leaves when the coordinator knows
    /// its range. The caller need not await the handle: the commit does.
    ///
    /// # Errors
    /// Fails if the topic cannot be found, the producer refuses the record, or an earlier call has
    /// failed. The handle and the commit report a refusal by the coordinator.
    pub async fn send(&mut self, topic: &str, record: Record) -> Result<SendHandle, Error> {
        self.write(topic, None, record).await
    }

    /// Like [`Self::send`], but writes to the range with index `range`, whatever the key says.
    ///
    /// # Errors
    /// Those of `send`. Also fails if the topic has no such range.
    pub async fn send_to(
        &mut self,
        topic: &str,
        range: u32,
        record: Record,
    ) -> Result<SendHandle, Error> {
        self.write(topic, Some(range), record).await
    }

    /// Makes the commit also set the offsets of `group` in ranges of `topic`. Each is the offset
    /// after the last processed record. The group must have no members: the transactional id
    /// fences the consumer, which reads [`TransactionalProducer::committed_offsets`] at its start.
    /// A group's members use [`TransactionalProducer::begin_with`].
    pub fn commit_offsets(
        &mut self,
        group: &str,
        topic: &str,
        offsets: impl IntoIterator<Item = (u32, Offset)>,
    ) {
        let known = self.offsets.entry((group.to_owned(), topic.to_owned()));
        known.or_default().extend(offsets);
    }

    /// Sends the offsets, waits for the acks of all records, and commits. Consumers get the records
    /// soon afterwards.
    ///
    /// # Errors
    /// After a definite error the transaction aborts. After an [indeterminate](Error::certainty)
    /// one it may have committed, as a whole.
    pub async fn commit(mut self) -> Result<(), Error> {
        self.enter()?;
        self.offsets.retain(|_, of_topic| !of_topic.is_empty());
        self.owner.must_abort |= !self.offsets.is_empty() || self.consumed.is_some();
        let what = format!("commit a transaction of {:?}", self.owner.name().id);
        let flushes = Vec::from_iter(self.owner.producers.values().map(Producer::flush));
        let flushes = try_join_all(flushes).map_err(|error| not_written(&what, &error.last));
        let additions = self.additions.take();
        let offsets = async {
            // The coordinator would make a concurrent request for the offsets start again.
            if let Some(additions) = additions {
                additions.finish().await;
            }
            self.send_offsets().await?;
            self.send_consumed().await
        };
        try_join(flushes, offsets).await?;
        if self.owner.must_abort {
            let request = TxnRequest::Commit(self.owner.name());
            change(self.owner.client(), &what, request).await?;
            self.owner.must_abort = false;
        }
        if let Some(consumed) = self.consumed.take() {
            consumed.finish();
        }
        Ok(())
    }

    /// Sends each offset once. If it sent several for a range, a late one could replace the last.
    async fn send_offsets(&self) -> Result<(), Error> {
        for ((group, topic), offsets) in &self.offsets {
            let request = TxnRequest::AddOffsets {
                to: self.owner.name(),
                group: group.clone(),
                topic: topic.clone(),
                offsets: Vec::from_iter(offsets.clone()),
                member: None,
            };
            let what = format!("commit offsets of group {group:?}");
            add(self.owner.client(), &what, request).await?;
        }
        Ok(())
    }

    /// Aborts, and waits until each of the transaction's ranges knows that.
    ///
    /// # Errors
    /// Fails if no router answers, or the producer is fenced. The transaction never commits.
    pub async fn abort(self) -> Result<(), Error> {
        self.owner.abort().await
    }

    async fn write(
        &mut self,
        topic: &str,
        range: Option<u32>,
        record: Record,
    ) -> Result<SendHandle, Error> {
        self.enter()?;
        let producer = self.owner.producer_for(topic).await?;
        let range = range.unwrap_or_else(|| producer.choose_range(&record) as u32);
        let what = || format!("write to {topic:?}, range {range}");
        if !self.added.get(topic).is_some_and(|it| it.contains(&range)) {
            require_range(topic, range, producer.ranges())?;
            self.added
                .entry(topic.to_owned())
                .or_default()
                .insert(range);
            self.owner.must_abort = true;
            let start = || Additions::start(self.owner.client().clone(), self.owner.name());
            self.additions
                .get_or_insert_with(start)
                .push(producer.hold(range));
        }
        let queued = producer.send_to(range, record).await;
        self.is_broken = queued.is_err();
        queued.map_err(|error| not_written(&what(), &error))
    }

    /// Counts the transaction as broken until the calling method has succeeded.
    fn enter(&mut self) -> Result<(), Error> {
        if std::mem::replace(&mut self.is_broken, true) {
            let message = "a call of this transaction has failed or was cancelled; abort it";
            return Err(Error::Setting(message.to_owned()));
        }
        Ok(())
    }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        self.owner.abort_soon();
    }
}

/// The error is definite whatever became of the record, because its transaction cannot commit.
fn not_written(what: &str, error: &SendError) -> Error {
    let source = crate::RequestError {
        code: error.code,
        certainty: crate::Certainty::Definite,
        retryable: error.retryable,
        detail: error.detail.to_string(),
    };
    let what = what.to_owned();
    Error::Request { what, source }
}
