//! Lists, describes and aborts transactions, those of Kafka clients too.

use super::{ask, change, unexpected};
use crate::{Client, Error};
use seamlog_wire::txn::{TransactionInfo, TxnAnswer, TxnRequest};

/// Inspects the transactions of a cluster. It shows only the transactional ids, topics and groups
/// that the client may describe. Cheap to clone.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let id = topic;
/// use seamlog::unstable::{TransactionInfo, TransactionStatus, Transactions};
/// use seamlog::Record;
///
/// let mut producer = client.transactional(id).build().await?;
/// let mut transaction = producer.begin().await?;
/// transaction.send(topic, Record::new("d")).await?.await?;
///
/// let all: Transactions = client.operator().transactions();
/// assert!(all.list(false).await?.iter().any(|it| it.id == id));
/// let open: TransactionInfo = all.describe(id).await?.unwrap();
/// assert_eq!(open.status, TransactionStatus::Open);
/// assert_eq!(all.blocking(topic, 0).await?.as_ref(), Some(&open));
/// all.abort(id, open.number.unwrap()).await?;
/// assert!(transaction.commit().await.is_err());
/// # Ok(()) });
/// ```
#[derive(Clone, Debug)]
pub struct Transactions {
    pub(crate) client: Client,
}

impl Transactions {
    /// Returns the ids whose transaction is open or lacks markers, or `all` ids, sorted.
    pub async fn list(&self, all: bool) -> Result<Vec<TransactionInfo>, Error> {
        self.find("list transactions", TxnRequest::List { all })
            .await
    }

    /// Returns `None` if no producer has used the id, or the cluster has forgotten it.
    pub async fn describe(&self, id: &str) -> Result<Option<TransactionInfo>, Error> {
        let what = format!("describe transactional id {id:?}");
        let request = TxnRequest::Describe { id: id.to_owned() };
        Ok(self.find(&what, request).await?.pop())
    }

    /// Returns the transaction at which readers of committed records wait in a range.
    pub async fn blocking(
        &self,
        topic: &str,
        range: u32,
    ) -> Result<Option<TransactionInfo>, Error> {
        let what = format!("find the oldest transaction in {topic:?}, range {range}");
        let topic = topic.to_owned();
        Ok(self
            .find(&what, TxnRequest::Blocking { topic, range })
            .await?
            .pop())
    }

    /// Aborts the transaction with this [`number`](TransactionInfo::number), and fences its
    /// producer. Fails with `TransactionState` unless that transaction is open.
    pub async fn abort(&self, id: &str, number: u64) -> Result<(), Error> {
        let what = format!("abort the transaction of {id:?}");
        let id = id.to_owned();
        change(&self.client, &what, TxnRequest::Abort { id, number }).await
    }

    async fn find(&self, what: &str, request: TxnRequest) -> Result<Vec<TransactionInfo>, Error> {
        match ask(&self.client, what, request).await? {
            TxnAnswer::Found(found) => Ok(found),
            other => Err(unexpected(what, &other)),
        }
    }
}
