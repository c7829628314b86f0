//! Lists, describes, resets and deletes consumer groups, without joining them.

use super::log;
use crate::consumer::{Consumer, ReadFrom, TopicReader, resolve};
use crate::error::{ConsumeError, Error, GroupAdminError, require_range};
use crate::{Client, Offsets, Record};
use client_core::group::entry::GroupEntry;
use client_core::group::liveness::FailureDetector;
use client_core::group::replay::{Folded, Replay};
use client_core::group::state::{FoldOutcome, Group, MemberInfo, TopicShares};
use client_core::group::{group_of, topic_of};
use seam_wire::{ErrorCode, Offset, WireError};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// How often a reset or a deletion checks whether a silent member's session has timed out.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMember {
    /// The member's unique id, as it appears in [`GroupRange::owner`].
    pub id: String,
    /// The name that the application gave the member.
    pub label: String,
    /// Other members evict this one after it has been silent for this long.
    pub session_timeout_ms: u64,
    /// The names of the topics that the member consumes.
    pub topics: Vec<String>,
}

/// A group's progress in one range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupRange {
    /// The index of the range in its topic.
    pub range: u32,
    /// The id of the member that reads the range. `None` while no member consumes the topic.
    pub owner: Option<String>,
    /// The id of the member to which the range is being handed over, if any.
    pub moving_to: Option<String>,
    /// The offset after the last processed record. `None` if the group has committed nothing since
    /// the topic was created.
    pub committed: Option<u64>,
    /// The log start. `None` if the topic or the range no longer exists.
    pub earliest: Option<u64>,
    /// The offset after the range's last record. `None` as for `earliest`.
    pub end: Option<u64>,
    /// The number of offsets from `committed` to `end`. It counts from `earliest` if that is higher
    /// or nothing is committed. `None` as for `earliest`.
    pub lag: Option<u64>,
}

/// A topic that a group consumes or has consumed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupTopic {
    pub topic: String,
    pub ranges: Vec<GroupRange>,
}

/// The state of a consumer group. A member that was killed stays listed until another member, or a
/// reset without force, evicts it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupInfo {
    pub name: String,
    /// The number of joins, leaves, evictions and resets so far.
    pub generation: u64,
    pub members: Vec<GroupMember>,
    pub topics: Vec<GroupTopic>,
}

/// Where a reset moves committed offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResetTo(pub ReadFrom);

/// Manages the consumer groups of a cluster. Cheap to clone.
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
        let (mut ranges, mut was_recreated) = (Vec::new(), false);
        for (range, share) in (0u32..).zip(&state.shares) {
            let (id, ends) = match self.client.find_range(&topic, range).await {
                Err(Error::Request { source, .. }) if source.code.is_unknown_topic_or_range() => {
                    (None, None)
                }
                found => Some(found?).unzip(),
            };
            // The offsets of a deleted topic do not apply to a new topic with the same name.
            was_recreated |= range == 0 && id.is_some_and(|id| id != state.first_range);
            let committed = share.committed.filter(|_| !was_recreated);
            let resume_at = |ends: Offsets| committed.unwrap_or_default().max(ends.earliest);
            ranges.push(GroupRange {
                range,
                owner: share.owner.map(|id| id.to_string()),
                moving_to: share.next_owner.map(|id| id.to_string()),
                committed: committed.map(|offset| offset.0),
                earliest: ends.map(|ends| ends.earliest.0),
                end: ends.map(|ends| ends.latest.0),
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
        let subscription = log::subscription(&self.client, topic).await?;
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
                        offset: offset.0,
                        earliest: earliest.0,
                        latest: latest.0,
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
        } else if !log::exists(&self.client, &log::topic(group)?).await? {
            return Err(GroupAdminError::Unknown {
                group: group.to_owned(),
            });
        }
        let admin = self.client.admin();
        Ok(admin.delete_internal_topic(&topic_of(group)).await?)
    }
}

/// An operator's access to one group's log. A `topic` of `None` means any topic.
struct GroupLog<'c> {
    client: &'c Client,
    /// The group's name.
    group: String,
    /// The group's state after the records that `reader` has yielded.
    replay: Replay,
    /// Reads the log from its start, and waits for new records.
    reader: Consumer,
}

impl<'c> GroupLog<'c> {
    /// Opens the log and folds it up to its current end.
    async fn read(client: &'c Client, group: &str) -> Result<Self, GroupAdminError> {
        let (topic, group) = (log::topic(group)?, group.to_owned());
        if !log::exists(client, &topic).await? {
            return Err(GroupAdminError::Unknown { group });
        }
        let end = client.offsets(&topic, 0).await?.latest;
        let mut log = GroupLog {
            client,
            group,
            replay: Replay::new(),
            reader: log::reader(client, &topic).await?,
        };
        let mut next = Offset(0);
        while next < end {
            (_, next) = log.fold_next(log.deadline()).await?;
        }
        match log.replay.at_end() {
            Ok(_) => Ok(log),
            Err(error) => Err(log.error(error)),
        }
    }

    fn state(&self) -> &Group {
        self.replay.group().expect("`read` has reached the end")
    }

    /// Returns the deadline of a request that starts now.
    fn deadline(&self) -> Instant {
        Instant::now() + self.client.request_timeout()
    }

    /// Reads one record or gap entry. Returns the entries that it folded, and the next offset.
    async fn fold_next(&mut self, by: Instant) -> Result<(Vec<Folded>, Offset), GroupAdminError> {
        let next = timeout_at(by, self.reader.next()).await.map_err(|_| {
            let source = WireError::unknown(ErrorCode::DeadlineExceeded, "no record came in time");
            Error::during(format!("read group {:?}", self.group))(source)
        })?;
        match next.ok_or_else(|| self.error("the stream of the group's log ended"))? {
            Ok(record) => match self.replay.take(record.offset, record.value.as_deref()) {
                Ok(folded) => Ok((folded, record.offset.plus(1))),
                Err(error) => Err(self.error(error)),
            },
            Err(ConsumeError::Lost { from, next, .. }) if self.replay.skip(from, next) => {
                Ok((Vec::new(), next))
            }
            Err(error) if error.is_passing() => Err(self.error(format!("{error}; try again"))),
            Err(error) => Err(self.error(error)),
        }
    }

    async fn append(&mut self, entry: &GroupEntry) -> Result<(), GroupAdminError> {
        let deadline = self.client.request_timeout();
        let producer = log::writer(self.client, &topic_of(&self.group), deadline).await?;
        let written = producer.submit(Record::new(entry.encode())).await;
        written.map(drop).map_err(|error| self.error(error))
    }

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
            detector.observe(now, self.state());
            for eviction in detector.evictions(now, self.state(), None) {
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

    fn error(&self, detail: impl ToString) -> GroupAdminError {
        let (group, detail) = (self.group.clone(), detail.to_string());
        GroupAdminError::Log { group, detail }
    }
}
