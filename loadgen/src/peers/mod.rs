//! Other systems for `loadgen compare`. Each gives a new, empty stream with one producer and one
//! consumer, whose offsets count from 0. Their clients need the feature `compare`.

#[cfg(feature = "compare")]
mod kafka;
#[cfg(feature = "compare")]
mod nats;
#[cfg(feature = "compare")]
mod redis;

use crate::target::{AppendError, AppendResult, TargetConsumer, TargetError, TargetProducer};
use anyhow::{Context, Result, bail};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, future::BoxFuture, stream::BoxStream};
use seamlog::Certainty;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How long a system may take to connect and to create the stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);

/// Where another system runs: `SYSTEM://HOST:PORT`, optionally followed by `?replicas=COUNT`.
#[derive(Clone, Debug, PartialEq)]
pub struct PeerUrl {
    /// `nats`, `redis` or `kafka`.
    pub system: String,
    /// `HOST:PORT`, for NATS and Redis optionally after `USER:PASSWORD@`.
    pub addr: String,
    pub replicas: u8,
}

impl std::str::FromStr for PeerUrl {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self> {
        let (url, replicas) = text.split_once("?replicas=").unwrap_or((text, "1"));
        let replicas = replicas.parse().context("replicas must be a number")?;
        match url.split_once("://") {
            Some(("redis", _)) if replicas != 1 => bail!("Redis has no setting for replicas"),
            Some((system @ ("nats" | "redis" | "kafka"), addr)) => Ok(PeerUrl {
                system: system.to_owned(),
                addr: addr.to_owned(),
                replicas,
            }),
            _ => bail!("use nats://HOST:PORT, redis://HOST:PORT or kafka://HOST:PORT"),
        }
    }
}

/// A stream on another system.
pub struct Peer {
    /// The system's name, with its version if it tells.
    pub name: String,
    /// What an ack means there, in words.
    pub durability: String,
    pub producer: PeerProducer,
    pub consumer: PeerConsumer,
    /// Deletes the stream.
    pub deletion: BoxFuture<'static, Result<()>>,
}

impl PeerUrl {
    /// Connects, and creates a stream with the given name.
    pub async fn open(&self, stream: &str) -> Result<Peer> {
        let opened = tokio::time::timeout(OPEN_TIMEOUT, self.connect(stream)).await;
        let host = self.addr.rsplit('@').next().unwrap_or_default();
        let failure = || format!("cannot use {} at {host}", self.system);
        opened.with_context(failure)?.with_context(failure)
    }

    #[cfg(feature = "compare")]
    async fn connect(&self, stream: &str) -> Result<Peer> {
        match self.system.as_str() {
            "nats" => nats::open(self, stream.to_owned()).await,
            "redis" => redis::open(self, stream.to_owned()).await,
            _ => kafka::open(self, stream.to_owned()).await,
        }
    }

    #[cfg(not(feature = "compare"))]
    async fn connect(&self, _: &str) -> Result<Peer> {
        bail!("this build has no client; run `cargo build -r -p loadgen --features compare`")
    }
}

/// A record's value, and the receiver of its offset.
type Queued = (Bytes, oneshot::Sender<Result<u64, String>>);

/// Queues records for the task that sends them.
pub struct PeerProducer(mpsc::UnboundedSender<Queued>);

#[cfg(feature = "compare")]
impl PeerProducer {
    /// Sends all waiting records as one batch, with one batch under way, which keeps their order.
    /// `append` returns the offset of each.
    fn batching<F>(mut append: impl FnMut(Vec<Bytes>) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<Vec<u64>>> + Send,
    {
        /// Kafka's default limit for a batch is 1 MiB.
        const BATCH_BYTES: usize = 512 << 10;
        let (producer, mut queue) = mpsc::unbounded_channel::<Queued>();
        tokio::spawn(async move {
            while let Some(first) = queue.recv().await {
                let more = BATCH_BYTES / first.0.len();
                let waiting = std::iter::from_fn(|| queue.try_recv().ok()).take(more);
                let (values, acks): (_, Vec<_>) = [first].into_iter().chain(waiting).unzip();
                let offsets = append(values).await.map_err(|error| format!("{error:#}"));
                for (index, ack) in acks.into_iter().enumerate() {
                    let offsets = offsets.as_ref().map_err(String::clone);
                    let offset = offsets.map(|all| all.get(index).copied());
                    let _ = ack.send(offset.and_then(|it| it.ok_or("it got no offset".into())));
                }
            }
        });
        PeerProducer(producer)
    }
}

impl TargetProducer for PeerProducer {
    type Ack = BoxFuture<'static, AppendResult>;

    fn submit(&self, value: Bytes) -> Self::Ack {
        let (ack, acked) = oneshot::channel();
        let _ = self.0.send((value, ack));
        let result = acked.map(|result| result.unwrap_or(Err("the producer ended".to_owned())));
        let failed = |detail| AppendError {
            certainty: Certainty::Indeterminate,
            detail,
        };
        result.map(move |result| result.map_err(failed)).boxed()
    }
}

/// Yields the offset and the value of each record.
pub struct PeerConsumer(BoxStream<'static, Result<(u64, Bytes)>>);

#[cfg(feature = "compare")]
impl PeerConsumer {
    /// Calls `fetch` with the next offset again and again. It waits for records, or returns none.
    fn fetching<F>(mut fetch: impl FnMut(u64) -> F + Send + 'static) -> Self
    where
        F: Future<Output = Result<Vec<(u64, Bytes)>>> + Send + 'static,
    {
        use futures::{TryFutureExt, TryStreamExt, stream};
        let batches = stream::try_unfold(0, move |next| {
            fetch(next).map_ok(move |records| {
                let next = records.last().map_or(next, |(offset, _)| offset + 1);
                Some((stream::iter(records).map(Ok), next))
            })
        });
        PeerConsumer(batches.try_flatten().boxed())
    }
}

impl TargetConsumer for PeerConsumer {
    async fn next(&mut self) -> Result<Option<(u64, Bytes)>, TargetError> {
        let record = self.0.next().await.transpose();
        record.map_err(|error| TargetError(format!("{error:#}")))
    }
}

#[test]
fn a_url_names_a_known_system_and_its_replicas() {
    let parse = |text: &str| text.parse::<PeerUrl>().ok();
    let url = parse("nats://a:1?replicas=3").expect("valid");
    assert_eq!((&*url.system, &*url.addr, url.replicas), ("nats", "a:1", 3));
    for wrong in ["a:1", "pulsar://a:1", "redis://a:1?replicas=2"] {
        assert_eq!(parse(wrong), None);
    }
}
