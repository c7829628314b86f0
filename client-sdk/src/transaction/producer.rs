//! The producer of one transactional id. It runs one transaction after another.
//!
//! It aborts by asking for its next epoch. That also fences the batches and the requests that are
//! still on their way, so none of them can join the next transaction.

use super::{Transaction, ask, unexpected};
use crate::error::require_in;
use crate::group::thread;
use crate::{Client, Compression, Error, Producer};
use parking_lot::Mutex;
use seamlog_transport::net::IS_SIMULATED;
use seamlog_wire::Offset;
use seamlog_wire::txn::{Instance, TransactionName, TxnAnswer, TxnRequest};
use std::collections::BTreeMap;
use std::sync::mpsc;
use std::time::Duration;

/// The first frame of a produce stream has room for an id of this length.
const MAX_ID_BYTES: usize = 255;
/// How long the drop of a producer waits for the abort of its transaction.
const DROP_WAIT: Duration = Duration::from_secs(2);
/// The default of `router_ping_ms` for the connection of such aborts, which is mostly idle.
const ABORT_PING_MS: u64 = 3_000;

/// Configures a [`TransactionalProducer`].
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let id = topic;
/// let builder: seamlog::TransactionalBuilder = client.transactional(id);
/// let timeout = std::time::Duration::from_secs(10);
/// builder.timeout(timeout).compression(seamlog::Compression::Lz4).build().await?;
/// # Ok(()) });
/// ```
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until it is built"]
pub struct TransactionalBuilder {
    client: Client,
    id: String,
    timeout: Duration,
    compression: Compression,
}

impl TransactionalBuilder {
    pub(crate) fn new(client: Client, id: String) -> Self {
        TransactionalBuilder {
            client,
            id,
            timeout: Duration::from_secs(60),
            compression: Compression::None,
        }
    }

    /// Sets how long a transaction may stay open: 1 ms to 1 h, default 60 s. The cluster then
    /// aborts it and fences the producer. Readers wait this long for a producer that has died.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the compression of batches. Default: none.
    pub fn compression(mut self, compression: Compression) -> Self {
        self.compression = compression;
        self
    }

    /// Takes the transactional id over: fences its last producer, and aborts that producer's open
    /// transaction.
    ///
    /// # Errors
    /// Fails unless the id has 1 to 255 bytes, the client may write under it, and a router answers.
    pub async fn build(self) -> Result<TransactionalProducer, Error> {
        require_in(
            "the length of a transactional id",
            self.id.len(),
            1..=MAX_ID_BYTES,
        )?;
        Ok(TransactionalProducer {
            instance: self.init(None).await?,
            settings: self,
            count: 0,
            must_abort: false,
            producers: BTreeMap::new(),
            aborting: None,
        })
    }

    async fn init(&self, current: Option<Instance>) -> Result<Instance, Error> {
        let verb = if current.is_some() {
            "abort a transaction"
        } else {
            "start a producer"
        };
        let what = format!("{verb} of {:?}", self.id);
        let request = TxnRequest::Init {
            id: self.id.clone(),
            timeout_ms: u32::try_from(self.timeout.as_millis()).unwrap_or(u32::MAX),
            current,
        };
        match ask(&self.client, &what, request).await? {
            TxnAnswer::Started(instance) => Ok(instance),
            other => Err(unexpected(&what, &other)),
        }
    }
}

/// Writes records and a group's offsets in transactions. Consumers get all records of a
/// transaction or none.
///
/// After an error, drop the transaction and begin the next one. After `ProducerFenced` from
/// [`Self::begin`], another producer has the id, or a transaction has timed out.
///
/// A dropped transaction aborts in the background. Dropping the producer blocks for up to 2 s until
/// that is done, because the process may end next. [`Transaction::abort`] waits without blocking.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let (id, group) = (topic, topic);
/// use seamlog::{Isolation, Offset, ReadFrom, Record, Transaction, TransactionalProducer};
///
/// let mut producer: TransactionalProducer = client.transactional(id).build().await?;
/// let mut transaction: Transaction = producer.begin().await?;
/// transaction.send(topic, Record::new("aborted")).await?.await?;
/// transaction.abort().await?;
///
/// let mut transaction = producer.begin().await?;
/// transaction.send_to(topic, 0, Record::new("committed")).await?;
/// transaction.commit_offsets(group, topic, [(0, Offset(3))]);
/// transaction.commit().await?;
/// assert_eq!(producer.committed_offsets(group, topic).await?[&0], Offset(3));
///
/// let reader = client.consumer(topic).from(ReadFrom::Offset(Offset(3)));
/// let mut consumer = reader.isolation(Isolation::Committed).build().await?;
/// assert_eq!(consumer.next().await.unwrap()?.value.unwrap(), "committed");
/// # Ok(()) });
/// ```
#[derive(Debug)]
pub struct TransactionalProducer {
    settings: TransactionalBuilder,
    instance: Instance,
    /// How many transactions the producer has begun.
    count: u64,
    /// The cluster may hold an open transaction of `instance`.
    pub(super) must_abort: bool,
    /// The producers of `instance`, by topic.
    pub(super) producers: BTreeMap<String, Producer>,
    /// Disconnects when the background abort of the last transaction has ended. The lock only
    /// makes the producer `Sync`.
    aborting: Option<Mutex<mpsc::Receiver<()>>>,
}

impl TransactionalProducer {
    /// Begins a transaction. First waits for the abort of one that has failed or was dropped.
    ///
    /// # Errors
    /// Fails only if that abort does.
    pub async fn begin(&mut self) -> Result<Transaction<'_>, Error> {
        self.abort().await?;
        self.count += 1;
        self.aborting = None;
        Ok(Transaction::new(self))
    }

    /// Returns the offsets that `group` has committed in `topic`, by range index. Waits until no
    /// transaction can change them, so it also tells how a commit without an answer has ended.
    ///
    /// # Errors
    /// Fails as [`Self::begin`] does, or if the client may not describe the group and the topic.
    pub async fn committed_offsets(
        &mut self,
        group: &str,
        topic: &str,
    ) -> Result<BTreeMap<u32, Offset>, Error> {
        self.abort().await?;
        let what = format!("read the offsets of group {group:?}");
        let group = group.to_owned();
        let topic = topic.to_owned();
        match ask(
            self.client(),
            &what,
            TxnRequest::StableOffsets { group, topic },
        )
        .await?
        {
            TxnAnswer::Offsets(offsets) => Ok(BTreeMap::from_iter(offsets)),
            other => Err(unexpected(&what, &other)),
        }
    }

    pub(super) fn client(&self) -> &Client {
        &self.settings.client
    }

    /// Returns the name of the transaction that was begun last.
    pub(super) fn name(&self) -> TransactionName {
        TransactionName {
            id: self.settings.id.clone(),
            by: self.instance,
            count: self.count,
        }
    }

    pub(super) async fn producer_for(&mut self, topic: &str) -> Result<Producer, Error> {
        if let Some(producer) = self.producers.get(topic) {
            return Ok(producer.clone());
        }
        let builder = self
            .client()
            .producer(topic)
            .compression(self.settings.compression);
        let producer = builder
            .transactional(&self.settings.id, self.instance)
            .build()
            .await?;
        self.producers.insert(topic.to_owned(), producer.clone());
        Ok(producer)
    }

    /// Aborts the open transaction, if there may be one. Cancel safe, because the cluster gives a
    /// repeated request the same answer.
    pub(super) async fn abort(&mut self) -> Result<(), Error> {
        if self.must_abort {
            self.producers.clear();
            self.instance = self.settings.init(Some(self.instance)).await?;
            self.must_abort = false;
        }
        Ok(())
    }

    /// Starts [`Self::abort`] in the background, so that readers need not wait for the next call.
    /// It runs on the SDK's thread, because the application's runtime may be about to end.
    pub(super) fn abort_soon(&mut self) {
        if !self.must_abort || self.aborting.is_some() {
            return;
        }
        let mut settings = self.settings.clone();
        let instance = self.instance;
        let (running, ended) = mpsc::channel();
        self.aborting = Some(Mutex::new(ended));
        thread::spawn(seamlog_work::task(async move {
            let abort = async {
                settings.client = thread::client_for(&settings.client, ABORT_PING_MS)?;
                settings.init(Some(instance)).await
            };
            if let Err(error) = abort.await {
                tracing::debug!(%error, "cannot abort a dropped transaction; it will time out");
            }
            drop(running);
        }));
    }
}

impl Drop for TransactionalProducer {
    fn drop(&mut self) {
        // The application may have leaked its transaction.
        self.abort_soon();
        if let Some(ended) = self.aborting.take().filter(|_| self.must_abort)
            // In a simulation, the abort needs this thread.
            && !IS_SIMULATED
            && ended.into_inner().recv_timeout(DROP_WAIT) == Err(mpsc::RecvTimeoutError::Timeout)
        {
            let id = &self.settings.id;
            tracing::warn!(
                id,
                "a dropped transaction is not aborted yet; readers may wait for it"
            );
        }
    }
}
