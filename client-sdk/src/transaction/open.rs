//! One open transaction: it adds each range before it writes there, and commits or aborts.

use super::{TransactionalProducer, change};
use crate::error::require_range;
use crate::{Error, Producer, Record, SendError, SendHandle};
use seam_wire::txn::TxnRequest;
use seam_wire::{Offset, WireError};
use std::collections::{BTreeMap, BTreeSet};

/// A transaction of a [`TransactionalProducer`]. Dropping it aborts it. After a call that has
/// failed or was cancelled, it can only abort.
#[derive(Debug)]
#[must_use = "a dropped transaction aborts"]
pub struct Transaction<'p> {
    owner: &'p mut TransactionalProducer,
    /// The indices of the ranges that the coordinator has added, by topic.
    added: BTreeMap<String, BTreeSet<u32>>,
    /// A call has begun and has not succeeded.
    is_broken: bool,
}

impl<'p> Transaction<'p> {
    pub(super) fn new(owner: &'p mut TransactionalProducer) -> Self {
        Transaction {
            owner,
            added: BTreeMap::new(),
            is_broken: false,
        }
    }

    /// Queues a record as [`Producer::send`] does. The first record for each
    /// range waits for the coordinator. The caller need not await the handle: the commit does.
    pub async fn send(&mut self, topic: &str, record: Record) -> Result<SendHandle, Error> {
        self.write(topic, None, record).await
    }

    /// Like [`Self::send`], but writes to the range with index `range`, whatever the key says.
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
    pub async fn commit_offsets(
        &mut self,
        group: &str,
        topic: &str,
        offsets: impl IntoIterator<Item = (u32, Offset)>,
    ) -> Result<(), Error> {
        self.enter()?;
        let request = TxnRequest::AddOffsets {
            to: self.owner.name(),
            group: group.to_owned(),
            topic: topic.to_owned(),
            offsets: Vec::from_iter(offsets),
        };
        self.add(&format!("commit offsets of group {group:?}"), request)
            .await?;
        self.is_broken = false;
        Ok(())
    }

    /// Waits for the acks of all records, and commits. Consumers get the records soon afterwards.
    /// After a definite error the transaction aborts. After an
    /// [indeterminate](Error::certainty) one it may have committed, as a whole.
    pub async fn commit(mut self) -> Result<(), Error> {
        self.enter()?;
        let (name, owner) = (self.owner.name(), &mut *self.owner);
        let what = format!("commit a transaction of {:?}", name.id);
        let flushes = Vec::from_iter(owner.producers.values().map(Producer::flush));
        for flushed in futures::future::join_all(flushes).await {
            flushed.map_err(|error| not_written(&what, &error.last))?;
        }
        if owner.must_abort {
            change(owner.client(), &what, TxnRequest::Commit(name)).await?;
            owner.must_abort = false;
        }
        Ok(())
    }

    /// Aborts, and waits until each of the transaction's ranges knows that.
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
            let (to, topic) = (self.owner.name(), topic.to_owned());
            self.added.entry(topic.clone()).or_default().insert(range);
            self.add(&what(), TxnRequest::Add { to, topic, range })
                .await?;
        }
        let queued = producer.send_to(range, record).await;
        self.is_broken = queued.is_err();
        queued.map_err(|error| not_written(&what(), &error))
    }

    async fn add(&mut self, what: &str, request: TxnRequest) -> Result<(), Error> {
        self.owner.must_abort = true;
        change(self.owner.client(), what, request).await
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
        if self.owner.must_abort {
            self.owner.abort_soon();
        }
    }
}

/// The error is definite whatever became of the record, because its transaction cannot commit.
fn not_written(what: &str, error: &SendError) -> Error {
    let source = WireError {
        retryable: error.retryable,
        ..WireError::refused(error.code, &*error.detail)
    };
    Error::during(what)(source)
}
