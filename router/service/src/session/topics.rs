//! Changes topics for a client, and waits until the routers' metadata shows each change.
//!
//! The client's next request to any router therefore sees it. Each call fails as
//! [`Session::admin`] does, or with `DeadlineExceeded` if the change does not show within `limit`.

use super::handle::Session;
use crate::cluster::offsets;
use crate::cluster::range_name::RangeName;
use futures::future::{BoxFuture, join_all};
use router_core::Chains;
use seamlog_wire::admin::TopicInfo;
use seamlog_wire::admin::request::{self, Request};
use seamlog_wire::meta::TopicView;
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::kafka::KafkaEdits;
use seamlog_wire::topic::{AlterDefaults, AlterTopic, NewTopic, TopicConfig, TopicOptions};
use seamlog_wire::{ErrorCode, Offset, RangeId, TopicId, WireError};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};

/// The pause between two reads of the router's metadata.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The time after which a router asks metad whether it still waits for the right settings.
const RECHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A checked request to delete the records of one range.
struct NewStart {
    range: RangeId,
    /// The log start afterwards.
    start: Offset,
    rises: bool,
}

impl Session {
    /// Returns the number of segd nodes, which bounds the replicas of a topic.
    pub fn node_count(&self) -> usize {
        self.cluster.metadata.read().node_count()
    }

    /// Returns the cluster's defaults for new topics.
    pub fn topic_defaults(&self) -> TopicOptions {
        self.cluster.metadata.read().topic_defaults
    }

    /// Changes the cluster's defaults for new topics.
    pub fn alter_topic_defaults(
        &self,
        change: AlterDefaults,
        limit: Duration,
    ) -> BoxFuture<'_, Result<(), WireError>> {
        Box::pin(async move {
            let by = Instant::now() + limit;
            let own = change.clone();
            let request = request::AlterTopicDefaults { change };
            self.call_metad(request, limit).await?;
            let is_shown = |it: &Chains| own.applied_to(it.topic_defaults) == it.topic_defaults;
            self.until_shown_by_all(by, is_shown).await
        })
    }

    /// Creates a topic for a Kafka client, and waits until each range has a segment.
    pub fn create_topic<'a>(
        &'a self,
        name: &'a str,
        config: TopicConfig,
        limit: Duration,
    ) -> BoxFuture<'a, Result<TopicId, WireError>> {
        Box::pin(async move {
            let name = name.to_owned();
            let by = Instant::now() + limit;
            let topic = NewTopic::of_kafka(config);
            let topic = self
                .call_metad(request::CreateTopic { name, topic }, limit)
                .await?;
            self.until_shown_by_all(by, |chains| is_open(chains, &topic))
                .await?;
            Ok(TopicId(topic.id))
        })
    }

    /// Gives a topic `total` ranges, and waits until each has a segment.
    pub fn add_ranges<'a>(
        &'a self,
        name: &'a str,
        total: u32,
        limit: Duration,
    ) -> BoxFuture<'a, Result<(), WireError>> {
        Box::pin(async move {
            let name = name.to_owned();
            let by = Instant::now() + limit;
            let topic = self
                .call_metad(request::AddRanges { name, total }, limit)
                .await?;
            self.until_shown_by_all(by, |chains| is_open(chains, &topic))
                .await
        })
    }

    /// Changes the settings of a topic.
    pub fn alter_topic<'a>(
        &'a self,
        name: &'a str,
        patch: AlterTopic,
        limit: Duration,
    ) -> BoxFuture<'a, Result<(), WireError>> {
        Box::pin(async move {
            let name = name.to_owned();
            let by = Instant::now() + limit;
            let new = self.call_metad(request::AlterTopic { name, patch }, limit);
            self.until_altered(new.await?, by).await
        })
    }

    /// Changes the settings of a topic by Kafka's keys.
    pub fn alter_kafka_settings<'a>(
        &'a self,
        name: &'a str,
        edits: KafkaEdits,
        limit: Duration,
    ) -> BoxFuture<'a, Result<(), WireError>> {
        Box::pin(async move {
            let name = name.to_owned();
            let by = Instant::now() + limit;
            let new = self.call_metad(request::AlterKafkaSettings { name, edits }, limit);
            self.until_altered(new.await?, by).await
        })
    }

    /// Waits until the topic shows the settings in `new`, or later ones.
    async fn until_altered(&self, mut new: TopicInfo, by: Instant) -> Result<(), WireError> {
        loop {
            let is_shown =
                |chains: &Chains| match chains.find_topic(&new.name, Some(TopicId(new.id))) {
                    Ok(topic) => topic.config == new.config,
                    Err(error) => error.code == ErrorCode::TopicDeleted,
                };
            let until = by.min(Instant::now() + RECHECK_INTERVAL);
            match self.until_shown(until, is_shown).await {
                Err(_) if until < by => {}
                Err(late) => return Err(late),
                Ok(()) => return self.until_shown_by_all(by, |_| true).await,
            }
            // Another change may have overwritten these settings between two polls.
            let metad = self.cluster.metad.get().expect("metad has answered");
            let newest = metad.admin(request::DescribeHeads {
                name: new.name.clone(),
            });
            if let Ok(Ok(newest)) = timeout_at(by, newest).await {
                new = newest;
            }
        }
    }

    /// Deletes a topic with all its records.
    pub fn delete_topic<'a>(
        &'a self,
        name: &'a str,
        limit: Duration,
    ) -> BoxFuture<'a, Result<(), WireError>> {
        Box::pin(async move {
            let by = Instant::now() + limit;
            let id_in = |chains: &Chains| chains.find_topic(name, None).ok().map(|topic| topic.id);
            let known = id_in(&self.cluster.metadata.read());
            let delete = request::DeleteTopic { name: name.into() };
            self.call_metad(delete, limit).await?;
            self.until_shown_by_all(by, |chains| known.is_none() || id_in(chains) != known)
                .await
        })
    }

    /// Deletes the records below an offset, or all with `None`, in each of the `wanted` ranges.
    /// Returns their new log starts. Both maps go by range index. A range fails alone if it is
    /// unknown, its head does not answer, or the offset lies beyond its end (`OffsetOutOfRange`).
    pub fn delete_records<'a>(
        &'a self,
        topic: &'a TopicView,
        wanted: &'a BTreeMap<u32, Option<Offset>>,
        limit: Duration,
    ) -> BoxFuture<'a, BTreeMap<u32, Result<Offset, WireError>>> {
        Box::pin(async move {
            let by = Instant::now() + limit;
            let checks = Vec::from_iter(
                wanted
                    .iter()
                    .map(|(&index, &before)| self.check_start(topic, index, before)),
            );
            let checked = join_all(checks).await;
            let checked = Vec::from_iter(wanted.keys().copied().zip(checked));
            let rising = Vec::from_iter(checked.iter().filter_map(|(index, new)| {
                Some((*index, new.as_ref().ok().filter(|new| new.rises)?))
            }));
            let raised = self.raise_floors(topic, rising, by).await;
            let outcome = |new: NewStart| match &raised {
                Err(error) if new.rises => Err(error.clone()),
                Ok(()) | Err(_) => Ok(new.start),
            };
            let checked = checked.into_iter();
            checked
                .map(|(index, new)| (index, new.and_then(outcome)))
                .collect()
        })
    }

    async fn check_start(
        &self,
        topic: &TopicView,
        index: u32,
        before: Option<Offset>,
    ) -> Result<NewStart, WireError> {
        let name = RangeName::new(topic.name.clone(), Some(topic.id), index);
        let range = self.resolve(Operation::Delete, name)?;
        let log = offsets::readable(&self.cluster, range).await?;
        let start = before.unwrap_or(log.end).max(log.start);
        if start > log.end {
            let detail = format!("offset {start} is too high; give {} or less", log.end);
            return Err(WireError::refused(ErrorCode::OffsetOutOfRange, detail));
        }
        Ok(NewStart {
            range,
            start,
            rises: start > log.start,
        })
    }

    async fn raise_floors(
        &self,
        topic: &TopicView,
        rising: Vec<(u32, &NewStart)>,
        by: Instant,
    ) -> Result<(), WireError> {
        if rising.is_empty() {
            return Ok(());
        }
        let raise = request::DeleteRecords {
            name: topic.name.clone(),
            id: topic.id,
            starts: Vec::from_iter(rising.iter().map(|(index, new)| (*index, new.start))),
        };
        let limit = by.saturating_duration_since(Instant::now());
        self.call_metad(raise, limit).await?;
        for (_, new) in rising {
            let is_shown = |chains: &Chains| {
                chains
                    .earliest(new.range)
                    .is_none_or(|start| start >= new.start)
            };
            self.until_shown_by_all(by, is_shown).await?;
        }
        Ok(())
    }

    /// Like [`Self::admin`], and decodes the answer.
    pub async fn call_metad<R: Request>(
        &self,
        request: R,
        limit: Duration,
    ) -> Result<R::Answer, WireError> {
        if limit.is_zero() {
            let detail = "the time ran out before this change; ask for it again";
            return Err(WireError::retry(ErrorCode::DeadlineExceeded, detail));
        }
        let answer = self.admin(request.into(), limit).await?;
        let decoded = answer.message.unpack();
        decoded.map_err(|status| WireError::unknown(ErrorCode::Internal, status.message()))
    }

    async fn until_shown_by_all(
        &self,
        by: Instant,
        is_shown: impl Fn(&Chains) -> bool,
    ) -> Result<(), WireError> {
        self.until_shown(by, is_shown).await?;
        if let Some(list) = &self.cluster.brokers {
            list.versions.until_shared(by).await;
        }
        Ok(())
    }

    pub(crate) async fn until_shown(
        &self,
        by: Instant,
        is_shown: impl Fn(&Chains) -> bool,
    ) -> Result<(), WireError> {
        while !is_shown(&self.cluster.metadata.read()) {
            if Instant::now() >= by {
                let detail = "metad has made the change, but it is not in effect yet; run \
                              `seam status`";
                return Err(WireError::unknown(ErrorCode::DeadlineExceeded, detail));
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}

/// Returns whether each range of `topic` has a segment, or somebody has deleted it meanwhile.
fn is_open(chains: &Chains, topic: &TopicInfo) -> bool {
    match chains.find_topic(&topic.name, Some(TopicId(topic.id))) {
        Ok(_) => topic
            .ranges
            .iter()
            .all(|range| chains.head(RangeId(range.id)).is_some()),
        Err(error) => error.code == ErrorCode::TopicDeleted,
    }
}
