//! Lists, describes, resets and deletes consumer groups, without joining them.

use super::log::{self, GroupLog};
use super::upkeep::LogNeeds;
use super::{GroupInfo, GroupMember, GroupRange, GroupTopic};
use crate::consumer::{ReadFrom, TopicReader, resolve};
use crate::error::{Error, GroupAdminError, require_range};
use crate::{Client, Offsets};
use client_core::group::liveness::FailureDetector;
use seam_group::entry::GroupEntry;
use seam_group::state::{FoldOutcome, MemberInfo, TopicShares};
use seam_group::{group_of, topic_of};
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
    /// Returns the names of all groups, sorted.
    pub async fn list(&self) -> Result<Vec<String>, Error> {
        let topics = self.client.admin().list_topics().await?;
        let groups = topics.iter().filter_map(|topic| group_of(&topic.name));
        Ok(groups.map(str::to_owned).collect())
    }

    /// Returns a group's members, and its owner, committed offset and lag in each range.
    pub async fn describe(&self, group: &str) -> Result<GroupInfo, GroupAdminError> {
        let log = GroupLog::read(&self.client, group).await?;
        let mut topics = Vec::new();
        for (name, topic) in log.state().topics() {
            topics.push(self.describe_topic(name.clone(), topic).await?);
        }
        let members = log.state().members().iter().map(|(id, it)| GroupMember {
            id: id.to_string(),
            label: it.label.clone(),
            session_timeout_ms: it.session_timeout_ms,
            topics: it.topics.iter().cloned().collect(),
        });
        Ok(GroupInfo {
            name: group.to_owned(),
            generation: log.state().generation(),
            members: members.collect(),
            topics,
        })
    }

    async fn describe_topic(
        &self,
        topic: String,
        state: &TopicShares,
    ) -> Result<GroupTopic, Error> {
        let found = log::find(&self.client, &topic).await?;
        // The offsets of a deleted topic do not apply to a new topic with the same name.
        let recreated = found.filter(|it| it.id != state.id);
        let unread = recreated.map(|it| vec![Default::default(); it.ranges as usize]);
        let mut ranges = Vec::new();
        for (range, share) in (0u32..).zip(unread.as_ref().unwrap_or(&state.shares)) {
            let ends = match found {
                Some(_) => Some(self.client.offsets(&topic, range).await?),
                None => None,
            };
            let committed = share.committed;
            let resume_at = |ends: Offsets| committed.unwrap_or_default().max(ends.earliest);
            ranges.push(GroupRange {
                range,
                owner: share.owner.map(|id| id.to_string()),
                moving_to: share.next_owner.map(|id| id.to_string()),
                committed,
                earliest: ends.map(|ends| ends.earliest),
                end: ends.map(|ends| ends.latest),
                lag: ends.map(|ends| resume_at(ends).until(ends.latest)),
            });
        }
        Ok(GroupTopic { topic, ranges })
    }

    /// Sets the group's committed offsets in the ranges `only` of `topic`, or in all ranges if
    /// `only` is empty. Returns the new offsets by range index once the group's log confirms them.
    /// The group must exist, and an explicit offset must lie within each range.
    ///
    /// Without `force`, fails while a running member consumes the topic, and may take a session
    /// timeout to evict dead members. With `force`, running members continue from the new offsets.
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
        let needs = LogNeeds {
            client: self.client.clone(),
            log: topic_of(group),
            consumed: topic.to_owned(),
            expire_ms: None,
            session_ms: 0,
        };
        needs.raise().await;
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
    /// members stop with an error.
    pub async fn delete(&self, group: &str, force: bool) -> Result<(), GroupAdminError> {
        // Force must work even if the log cannot be read.
        if !force {
            GroupLog::read(&self.client, group)
                .await?
                .wait_until_idle(None)
                .await?;
        } else if log::find(&self.client, &log::topic(group)?)
            .await?
            .is_none()
        {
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
    /// soon as a subscriber appends an entry.
    async fn wait_until_idle(&mut self, topic: Option<&str>) -> Result<(), GroupAdminError> {
        let (mut detector, start) = (FailureDetector::default(), self.state().next());
        loop {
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
        GroupAdminError::InUse {
            group: self.group.clone(),
            members: self.subscribers(topic).map(|it| it.label.clone()).collect(),
        }
    }
}
