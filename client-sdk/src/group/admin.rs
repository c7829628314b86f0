//! Resets and deletes consumer groups, without joining them.

use super::describe::kafka_label;
use super::log::{self, GroupLog};
use super::upkeep::LogNeeds;
use crate::consumer::{ReadFrom, TopicReader, resolve};
use crate::error::{Error, GroupAdminError, require_range};
use crate::{Client, Offsets};
use client_core::group::liveness::FailureDetector;
use seam_group::entry::GroupEntry;
use seam_group::state::{FoldOutcome, MemberInfo};
use seam_group::topic_of;
use seam_wire::Offset;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

/// How often a reset or a deletion checks whether a silent member's session has timed out.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Where a reset moves committed offsets.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// use seamlog::{Groups, Offset, ReadFrom, ResetTo};
///
/// client.consumer(topic).group(group).build().await?.close().await?;
/// let groups: Groups = client.groups();
/// let moved = groups.reset(group, topic, ResetTo(ReadFrom::Last(1)), &[], false).await?;
/// assert_eq!(moved[&0], Offset(2));
/// # Ok(()) });
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResetTo(pub ReadFrom);

/// Manages the consumer groups of a cluster. Cheap to clone.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// client.consumer(topic).group(group).build().await?.close().await?;
/// let groups = client.groups();
/// assert!(groups.list().await?.iter().any(|name| name == group));
/// assert!(groups.describe(group).await?.members.is_empty());
/// groups.reset(group, topic, seamlog::ResetTo(seamlog::ReadFrom::Latest), &[], false).await?;
/// groups.delete(group, false).await?;
/// # Ok(()) });
/// ```
#[derive(Clone, Debug)]
pub struct Groups {
    pub(crate) client: Client,
}

impl Groups {
    /// Sets the group's committed offsets in the ranges `only` of `topic`, or in all ranges if
    /// `only` is empty. Returns the new offsets by range index once the group's log confirms them.
    /// The group must exist, and an explicit offset must lie within each range.
    ///
    /// Without `force`, fails while a running member consumes the topic, and may take a session
    /// timeout to evict dead members. With `force`, running members continue from the new offsets.
    /// Kafka members count whatever they consume, and `force` makes them join again.
    pub async fn reset(
        &self,
        group: &str,
        topic: &str,
        to: ResetTo,
        only: &[u32],
        force: bool,
    ) -> Result<BTreeMap<u32, Offset>, GroupAdminError> {
        let subscription =
            log::subscription(topic, crate::query::find_topic(&self.client, topic).await?);
        let mut log = GroupLog::read(&self.client, group).await?;
        if !force {
            log.wait_until_idle(Some(topic)).await?;
        }
        for range in only {
            require_range(topic, *range, subscription.ranges)?;
        }
        let mut ranges = Vec::from_iter(0..subscription.ranges);
        ranges.retain(|range| only.is_empty() || only.contains(range));
        let offsets = self.resolve(topic, to.0, ranges).await?;
        LogNeeds::copies(&self.client, group, topic).raise().await?;
        log.add_ranges(&subscription).await?;
        let reset = GroupEntry::Reset {
            ticket: rand::random(),
            force,
            topic: subscription,
            offsets: offsets.clone().into_iter().collect(),
        };
        log.append(&reset).await?;
        let deadline = log.deadline();
        loop {
            let (folded, _) = log.fold_next(deadline).await?;
            return match folded.iter().find(|(entry, _)| *entry == reset) {
                None => continue,
                Some((_, FoldOutcome::Applied)) => Ok(offsets),
                Some((_, FoldOutcome::InUse(_))) => Err(log.in_use(Some(topic))),
                Some((_, other)) => Err(log.error(format!("the reset did not apply: {other:?}"))),
            };
        }
    }

    /// Returns the offset that `to` stands for in each of `ranges`.
    async fn resolve(
        &self,
        topic: &str,
        to: ReadFrom,
        ranges: Vec<u32>,
    ) -> Result<BTreeMap<u32, Offset>, GroupAdminError> {
        let reader = TopicReader::connect(&self.client.consumer(topic).follow(false), true).await?;
        let mut offsets = BTreeMap::new();
        for range in ranges {
            let failed = Error::during(format!("find the new offset of range {range}"));
            let offset = resolve(&reader.source, range, to).await.map_err(failed)?;
            if let ReadFrom::Offset(_) = to {
                let Offsets { earliest, latest } = self.client.offsets(topic, range).await?;
                if offset < earliest || offset > latest {
                    return Err(GroupAdminError::OutOfRange {
                        topic: topic.to_owned(),
                        range,
                        offset,
                        earliest,
                        latest,
                    });
                }
            }
            offsets.insert(range, offset);
        }
        Ok(offsets)
    }

    /// Deletes a group and its committed offsets. Without `force`, fails while the group has a
    /// running member, and may take a session timeout to evict dead members. With `force`, running
    /// native members stop with an error, and Kafka members create the group again.
    pub async fn delete(&self, group: &str, force: bool) -> Result<(), GroupAdminError> {
        // Force must work even if the log cannot be read.
        if !force {
            GroupLog::read(&self.client, group)
                .await?
                .wait_until_idle(None)
                .await?;
        } else if log::find(&self.client, &topic_of(group)).await?.is_none() {
            return Err(GroupAdminError::Unknown {
                group: group.to_owned(),
            });
        }
        let admin = self.client.admin();
        Ok(admin.delete_internal_topic(&topic_of(group)).await?)
    }
}

/// A `topic` of `None` means any topic.
impl GroupLog<'_> {
    /// Waits until `topic` has no subscriber, and evicts members whose session times out. Fails as
    /// soon as a subscriber appends an entry, and at once if the group has Kafka members.
    async fn wait_until_idle(&mut self, topic: Option<&str>) -> Result<(), GroupAdminError> {
        let (mut detector, start) = (FailureDetector::default(), self.state().next());
        loop {
            if !self.state().kafka_members().is_empty() {
                return Err(self.in_use(topic));
            }
            match self.subscribers(topic).map(|it| it.last_seen).max() {
                None => return Ok(()),
                Some(newest) if newest >= start => return Err(self.in_use(topic)),
                Some(_) => {}
            }
            let now = self.client.inner.clock.now();
            detector.observe(now, self.state(), None);
            for eviction in detector.evictions(now) {
                self.append(&eviction).await?;
            }
            if let Ok(folded) = timeout(CHECK_INTERVAL, self.fold_next(self.deadline())).await {
                folded?;
            }
        }
    }

    fn subscribers(&self, topic: Option<&str>) -> impl Iterator<Item = &MemberInfo> {
        let members = self.state().members().values();
        members.filter(move |member| topic.is_none_or(|topic| member.topics.contains(topic)))
    }

    fn in_use(&self, topic: Option<&str>) -> GroupAdminError {
        let native = self.subscribers(topic).map(|it| it.label.clone());
        let kafka = self.state().kafka_members().iter().map(kafka_label);
        GroupAdminError::InUse {
            group: self.group.clone(),
            members: native.chain(kafka).collect(),
        }
    }
}
