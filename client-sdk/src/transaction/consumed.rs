//! Makes a transaction commit the batch that a group member has consumed.

use super::{Transaction, TransactionalProducer, add};
use crate::{ConsumedRecord, Error, InputBatch};

impl TransactionalProducer {
    /// Like [`Self::begin`], for a transaction that also commits `batch` in its member's group.
    /// Returns the batch's records with it. [`TransactionalConsumer`](crate::TransactionalConsumer)
    /// has an example.
    ///
    /// # Errors
    /// Those of `begin`. The records then come again.
    pub async fn begin_with<'t>(
        &'t mut self,
        batch: InputBatch<'t>,
    ) -> Result<(Transaction<'t>, Vec<ConsumedRecord>), Error> {
        let mut transaction = self.begin().await?;
        transaction.consumed = Some(batch.consumed);
        Ok((transaction, batch.records))
    }
}

impl Transaction<'_> {
    /// Adds the offsets of the member's batch, if the transaction has one.
    pub(super) async fn send_consumed(&self) -> Result<(), Error> {
        let Some(consumed) = &self.consumed else {
            return Ok(());
        };
        let what = format!("commit a batch of group {:?}", consumed.group());
        for request in consumed.requests(&self.owner.name()) {
            add(self.owner.client(), &what, request).await?;
        }
        Ok(())
    }
}
