//! Lists and describes consumer groups, those of Kafka clients too. Each group has a log, an
//! internal topic: metad lists these topics, and a router reads them.

use super::admin::unknown;
use super::log::{self, LOGS_AT_ONCE};
use super::upkeep::is_refusal;
use super::{GroupInfo, GroupMember, GroupRange, GroupTopic, Groups};
use crate::Offsets;
use crate::error::{Error, GroupAdminError};
use crate::query::ATTEMPT_TIMEOUT;
use futures::future::join_all;
use seamlog_group::admin::{GroupAction, GroupAnswer};
use seamlog_group::log::{group_of, is_hashed, topic_of};
use seamlog_group::view::{GroupView, TopicProgress};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

/// How long a description waits for the id of the open transaction that blocks a range.
const NAME_LIMIT: Duration = Duration::from_secs(2);

/// The id of the Kafka member that has each range of one topic, by range index.
type KafkaOwners = BTreeMap<u32, String>;

impl Groups {
    /// Returns the names of the groups that the client may describe, sorted.
    ///
    /// Kafka clients can give a group a name that no topic may have, and only the group's log holds
    /// such a name. If that log cannot be read, the call logs a warning and leaves the group out.
    pub async fn list(&self) -> Result<Vec<String>, Error> {
        let topics = self.client.operator().list_topics().await?;
        let topics = Vec::from_iter(topics.into_iter().map(|topic| topic.name));
        Ok(self.among(topics).await.0)
    }

    /// Like [`Self::list`], for a caller that has the names of all topics already. Also returns
    /// how many groups it has left out because their logs cannot be read.
    #[doc(hidden)]
    pub async fn among(&self, mut topics: Vec<String>) -> (Vec<String>, u64) {
        let plain = topics.iter().filter_map(|topic| group_of(topic));
        let mut names = Vec::from_iter(plain.map(str::to_owned));
        topics.retain(|topic| is_hashed(topic));
        let mut unreadable = 0;
        for some in topics.chunks(LOGS_AT_ONCE) {
            let reads = Vec::from_iter(some.iter().map(|log| self.name_in(log)));
            for (log, read) in some.iter().zip(join_all(reads).await) {
                match read {
                    Ok(name) => names.extend(name),
                    Err(why) => {
                        tracing::warn!(%log, %why, "cannot read a group's name; the list lacks it");
                        unreadable += 1;
                    }
                }
            }
        }
        names.sort();
        (names, unreadable)
    }

    /// Returns `None` if the group is gone, or if the client may not read its log.
    async fn name_in(&self, log: &str) -> Result<Option<String>, String> {
        match timeout(ATTEMPT_TIMEOUT, self.view(log)).await {
            Ok(Ok(view)) => Ok(view.and_then(|it| it.name)),
            Ok(Err(error)) if is_refusal(&error) => Ok(None),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("no record came in time".to_owned()),
        }
    }

    /// Asks a router to read the topic `log`. Returns `None` if there is no such group.
    pub(super) async fn view(&self, log: &str) -> Result<Option<GroupView>, Error> {
        let what = format!("read group {:?}", group_of(log).unwrap_or(log));
        let Some(log) = self.find_log(log).await? else {
            return Ok(None);
        };
        match self.ask(&what, &log, GroupAction::Describe).await? {
            GroupAnswer::Described(view) => Ok(Some(view)),
            GroupAnswer::Gone => Ok(None),
            other => Err(Error::Protocol {
                what,
                detail: format!("the router sent the unexpected answer {other:?}"),
            }),
        }
    }

    /// Returns a group's members, and its owner, committed offset and lag in each range. Leaves out
    /// the topics that the client may not describe.
    pub async fn describe(&self, group: &str) -> Result<GroupInfo, GroupAdminError> {
        let view = self.view(&topic_of(group)).await?;
        let view = view.ok_or_else(|| unknown(group))?;
        let mut info = GroupInfo {
            name: group.to_owned(),
            generation: view.generation,
            kafka_protocol_type: view.kafka_protocol_type,
            assignor: view.assignor,
            members: Vec::new(),
            topics: Vec::new(),
            has_pending_offsets: view.has_pending,
            pending_by: None,
        };
        if view.has_pending {
            info.pending_by = self.blocking_id(&topic_of(group), 0).await.flatten();
        }
        let mut owners = BTreeMap::<String, KafkaOwners>::new();
        for member in view.members {
            for (topic, ranges) in member.assigned {
                let owned = ranges.into_iter().map(|range| (range, member.id.clone()));
                owners.entry(topic).or_default().extend(owned);
            }
            info.members.push(GroupMember {
                id: member.id,
                label: member.label,
                session_timeout_ms: member.session_timeout_ms,
                topics: member.topics,
                pattern: member.pattern,
                last_seen: member.last_seen,
            });
        }
        for topic in view.topics.keys() {
            owners.entry(topic.clone()).or_default();
        }
        for (topic, owners) in owners {
            let known = view.topics.get(&topic);
            let described = self.describe_topic(topic, known, owners).await;
            if !described.as_ref().is_err_and(is_refusal) {
                info.topics.push(described?);
            }
        }
        Ok(info)
    }

    /// Asks for the id of a range's oldest transaction. Returns `None` without an answer: readers
    /// wait longest while the log of transactions fails, so that must not fail a description.
    async fn blocking_id(&self, topic: &str, range: u32) -> Option<Option<String>> {
        let transactions = self.client.operator().transactions();
        let found = timeout(NAME_LIMIT, transactions.blocking(topic, range)).await;
        Some(found.ok()?.ok()?.map(|it| it.id))
    }

    /// `state` is `None` for a topic that Kafka members read and have not committed in.
    async fn describe_topic(
        &self,
        topic: String,
        state: Option<&TopicProgress>,
        mut kafka_owners: KafkaOwners,
    ) -> Result<GroupTopic, Error> {
        let found = log::find(&self.client, &topic).await?;
        // The offsets of a deleted topic do not apply to a new topic with the same name.
        let state = state.filter(|state| found.is_none_or(|it| it.id == state.id));
        let mut ownerships = state.map_or_else(Vec::new, |it| it.ranges.clone());
        if let Some(found) = found {
            ownerships.resize(found.ranges as usize, Default::default());
        }
        let mut ranges = Vec::new();
        let mut can_name = true;
        for (range, ownership) in (0u32..).zip(ownerships) {
            let ends = match found {
                Some(_) => Some(self.client.offsets(&topic, range).await?),
                None => None,
            };
            let blocked_at = ends.and_then(|it| (it.stable < it.latest).then_some(it.stable));
            let mut blocked_by = None;
            if blocked_at.is_some() && can_name {
                let answer = self.blocking_id(&topic, range).await;
                (can_name, blocked_by) = (answer.is_some(), answer.flatten());
            }
            let committed = ownership.committed;
            let resume_at = |ends: Offsets| committed.unwrap_or_default().max(ends.earliest);
            ranges.push(GroupRange {
                range,
                owner: ownership.owner.or_else(|| kafka_owners.remove(&range)),
                moving_to: ownership.next_owner,
                committed,
                earliest: ends.map(|ends| ends.earliest),
                end: ends.map(|ends| ends.latest),
                lag: ends.map(|ends| resume_at(ends).until(ends.latest)),
                blocked_at,
                blocked_by,
            });
        }
        Ok(GroupTopic { topic, ranges })
    }
}
