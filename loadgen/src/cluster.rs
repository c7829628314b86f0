//! A Seamlog cluster as a [`Target`]. It uses only the public SDK, so a run measures what an
//! application would get.

use crate::rolls::Roll;
use crate::target::{
    AppendError, AppendResult, Target, TargetConsumer, TargetError, TargetProducer,
};
use bytes::Bytes;
use futures::{FutureExt, StreamExt, future::Map, stream};
use loadgen_history::ChainSegment;
use parking_lot::Mutex;
use seamlog::unstable::{AlterTopic, TopicConfig};
use seamlog::{Ack, Certainty, ErrorCode, Offset, ReadFrom, SendError};
use seamlog::{GroupAdminError, ProducerBuilder};
use seamlog_wire::units::parse_duration;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{fmt::Display, ops::Range, sync::Arc};
use tokio::sync::watch;

/// The admin calls that a run has in flight while it creates or deletes many things.
pub(crate) const CALLS_MAX: usize = 16;
/// How long a requested roll may take.
const ROLL_TIMEOUT: Duration = Duration::from_secs(60);
const ROLL_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The SDK settings of every producer in a run.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct ProducerArgs {
    /// How long a record may wait for others to join its batch.
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "0")]
    pub linger: Duration,
    /// Batches in flight for each range of a producer.
    #[arg(long, value_name = "N", default_value_t = 8)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=seamlog::MAX_IN_FLIGHT as i64))]
    pub in_flight: u16,
    /// An append fails if it has no ack after this time [with --fault: at least 2m].
    #[arg(long, value_name = "TIME", value_parser = parse_duration, default_value = "30s")]
    pub deadline: Duration,
}

impl ProducerArgs {
    /// Applies these settings. The deadline is at least a second.
    pub fn configure(self, builder: ProducerBuilder) -> ProducerBuilder {
        builder
            .linger(self.linger)
            .max_in_flight(self.in_flight.into())
            .deadline(self.deadline.max(Duration::from_secs(1)))
    }
}

/// A topic that a run has created. It has no id while the outcome of its creation is unknown.
struct OwnTopic {
    name: String,
    id: Option<u64>,
}

/// A client of a cluster. It remembers the topics and groups that it creates, to delete them later.
#[derive(Clone)]
pub struct ClusterTarget {
    pub client: seamlog::Client,
    /// Further clients, which show a token or a password. See [`Self::next_client`].
    pub logged_in: Vec<seamlog::Client>,
    turns: Arc<AtomicUsize>,
    pub producer: ProducerArgs,
    /// Becomes true at Ctrl-C. A load that subscribes to it can end early, and still report.
    pub stop: watch::Sender<bool>,
    /// The topics that this value and its clones have created and not yet deleted.
    created: Arc<Mutex<Vec<OwnTopic>>>,
    /// The consumer groups that the run has made.
    groups: Arc<Mutex<Vec<String>>>,
}

impl ClusterTarget {
    pub fn new(client: seamlog::Client, producer: ProducerArgs) -> Self {
        ClusterTarget {
            client,
            logged_in: Vec::new(),
            turns: Arc::default(),
            producer,
            stop: watch::Sender::new(false),
            created: Arc::default(),
            groups: Arc::default(),
        }
    }

    /// Returns the client for a new producer or consumer. All clients take turns.
    pub fn next_client(&self) -> &seamlog::Client {
        let turn = self.turns.fetch_add(1, Ordering::Relaxed) % (self.logged_in.len() + 1);
        self.logged_in.get(turn).unwrap_or(&self.client)
    }

    /// Returns the names of the topics that were created and not yet deleted, oldest first.
    pub fn created_topics(&self) -> Vec<String> {
        Vec::from_iter(self.created.lock().iter().map(|it| it.name.clone()))
    }

    /// Calls [`Self::delete_topic`] for each created topic.
    pub async fn delete_created_topics(&self) {
        let delete = |topic: String| async move { self.delete_topic(&topic).await };
        let topics = stream::iter(self.created_topics());
        topics.for_each_concurrent(CALLS_MAX, delete).await;
    }

    /// Returns the id of the topic with this name, if there is one.
    pub async fn topic_id(&self, topic: &str) -> Result<Option<u64>, TargetError> {
        match self.client.operator().describe_topic(topic).await {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => Ok(None),
            found => Ok(Some(found.map_err(failed("describing", topic))?.id)),
        }
    }

    /// Notes a group with a new name, which the run's members are about to create.
    pub fn own_group(&self, group: &str) {
        self.groups.lock().push(group.to_owned());
    }

    /// Deletes the run's groups. Prints a message for each that it cannot delete.
    pub async fn delete_own_groups(&self) {
        let delete = |group: String| async move {
            match self.client.groups().delete(&group, true).await {
                Ok(()) | Err(GroupAdminError::Unknown { .. }) => {}
                Err(error) => eprintln!("loadgen: {error}; run `seam group delete {group} --yes`"),
            }
        };
        let groups = stream::iter(std::mem::take(&mut *self.groups.lock()));
        groups.for_each_concurrent(CALLS_MAX, delete).await;
    }

    /// Deletes a created topic, unless somebody has put another one in its place. If that fails,
    /// prints a message and keeps the topic on the list.
    pub async fn delete_topic(&self, topic: &str) {
        let admin = self.client.operator();
        let id_of = |own: &OwnTopic| own.id.filter(|_| own.name == topic);
        let own_id = self.created.lock().iter().find_map(id_of);
        let deleted = match admin.describe_topic(topic).await {
            Ok(found) if own_id.is_some_and(|id| id != found.id) => Ok(()),
            Ok(_) => admin.delete_topic(topic).await,
            Err(error) => Err(error),
        };
        match deleted {
            Err(error) if error.code() != Some(ErrorCode::UnknownTopic) => {
                eprintln!("loadgen: {error}; run `seam topic delete {topic} --yes`");
            }
            _ => self.created.lock().retain(|own| own.name != topic),
        }
    }
}

/// Returns a function that turns an error into the message "`action` topic `topic`: error".
pub(crate) fn failed<E: Display>(action: &str, topic: &str) -> impl FnOnce(E) -> TargetError {
    move |error| TargetError(format!("{action} topic {topic}: {error}"))
}

impl Target for ClusterTarget {
    type Producer = seamlog::Producer;
    type Consumer = seamlog::Consumer;

    async fn create_topic(&self, topic: &str, config: &TopicConfig) -> Result<(), TargetError> {
        let admin = self.client.operator();
        // The topic may also exist after an interruption or an indeterminate error.
        let name = topic.to_owned();
        self.created.lock().push(OwnTopic { name, id: None });
        let created = admin.create_topic(topic, config.clone()).await;
        let mut all = self.created.lock();
        if matches!(&created, Err(error) if error.certainty() == Certainty::Definite) {
            all.retain(|own| own.name != topic);
        } else if let Some(own) = all.iter_mut().rfind(|own| own.name == topic) {
            own.id = created.as_ref().ok().map(|info| info.id);
        }
        created.map(drop).map_err(failed("creating", topic))
    }

    async fn topic_exists(&self, topic: &str) -> Result<bool, TargetError> {
        Ok(self.topic_id(topic).await?.is_some())
    }

    async fn producer(
        &self,
        topic: &str,
        deadline: Option<Duration>,
    ) -> Result<Self::Producer, TargetError> {
        let mut builder = self
            .producer
            .configure(self.next_client().producer(topic).range(0));
        if let Some(deadline) = deadline {
            builder = builder.deadline(deadline);
        }
        builder.build().await.map_err(failed("producing to", topic))
    }

    async fn consumer(
        &self,
        topic: &str,
        from: u64,
        follow: bool,
    ) -> Result<Self::Consumer, TargetError> {
        let builder = self.next_client().consumer(topic).range(0).follow(follow);
        let consumer = builder.from(ReadFrom::Offset(Offset(from))).build().await;
        consumer.map_err(failed("opening a consumer of", topic))
    }

    async fn offsets(&self, topic: &str) -> Result<Range<u64>, TargetError> {
        let offsets = self.client.offsets(topic, 0).await;
        let offsets = offsets.map_err(failed("querying the offsets of", topic))?;
        Ok(offsets.earliest.0..offsets.latest.0)
    }

    async fn chain(&self, topic: &str) -> Result<Vec<ChainSegment>, TargetError> {
        let described = self.client.operator().describe_topic(topic).await;
        let ranges = described.map_err(failed("describing", topic))?.ranges;
        let chain = ranges.iter().take(1).flat_map(|range| range.chain());
        let chain = chain.map(|segment| ChainSegment {
            id: segment.id,
            start: segment.start.unwrap_or_default().0,
            end: segment.end.map(|end| end.0),
            next: segment.next,
            is_merged: segment.is_merged,
        });
        Ok(chain.collect())
    }

    async fn roll(&self, topic: &str) -> Result<(), TargetError> {
        let heads = self.client.operator().roll_topic(topic, Some(0)).await;
        let mut heads = heads.map_err(failed("rolling", topic))?;
        let asked = Instant::now();
        while !heads.is_empty() {
            if asked.elapsed() > ROLL_TIMEOUT {
                return Err(TargetError(format!(
                    "topic {topic} did not roll in {ROLL_TIMEOUT:?}"
                )));
            }
            tokio::time::sleep(ROLL_POLL_INTERVAL).await;
            let rolls = self.roll_history(topic).await?;
            heads.retain(|head| rolls.iter().all(|roll| roll.segment != *head));
        }
        Ok(())
    }

    async fn roll_history(&self, topic: &str) -> Result<Vec<Roll>, TargetError> {
        let rolls = self.client.operator().roll_history(topic, 0).await;
        let rolls = rolls.map_err(failed("reading the rolls of", topic))?;
        Ok(rolls.into_iter().map(Roll::from).collect())
    }

    async fn metadata_round_trip(&self, topic: &str) -> Result<Duration, TargetError> {
        // metad commits this change although it has no effect: our topics never roll by age.
        let change = AlterTopic {
            max_age_ms: Some(0),
            ..AlterTopic::default()
        };
        let start = Instant::now();
        let altered = self.client.operator().alter_topic(topic, change).await;
        altered.map_err(failed("timing a metadata call on", topic))?;
        Ok(start.elapsed())
    }

    async fn offset_query_time(&self, topic: &str) -> Result<Duration, TargetError> {
        let start = Instant::now();
        self.offsets(topic).await.map(|_| start.elapsed())
    }
}

impl TargetProducer for seamlog::Producer {
    type Ack = Map<seamlog::SendHandle, fn(Result<Ack, SendError>) -> AppendResult>;

    fn submit(&self, value: Bytes) -> Self::Ack {
        seamlog::Producer::submit(self, seamlog::Record::new(value)).map(append_result)
    }
}

/// Converts the SDK's outcome of an append.
fn append_result(result: Result<Ack, SendError>) -> AppendResult {
    result.map(|ack| ack.offset.0).map_err(|error| AppendError {
        certainty: error.certainty,
        detail: error.to_string(),
    })
}

impl TargetConsumer for seamlog::Consumer {
    async fn next(&mut self) -> Result<Option<(u64, Bytes)>, TargetError> {
        let record = loop {
            match seamlog::Consumer::next(self).await.transpose() {
                // Nothing is skipped. A record that never comes fails the run at its deadline.
                Err(error @ seamlog::ConsumeError::NoCopy { .. }) => tracing::warn!("{error}"),
                record => break record,
            }
        };
        let record = record.map_err(|error| TargetError(error.to_string()))?;
        Ok(record.map(|record| (record.offset.0, record.value.unwrap_or_default())))
    }
}
