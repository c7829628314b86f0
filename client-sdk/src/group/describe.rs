//! Lists and describes consumer groups, those of Kafka clients too.

use super::log::{self, GroupLog, LOGS_AT_ONCE};
use super::upkeep::is_refusal;
use super::{GroupInfo, GroupMember, GroupRange, GroupTopic, Groups};
use crate::Offsets;
use crate::error::{Error, GroupAdminError};
use crate::query::ATTEMPT_TIMEOUT;
use futures::future::join_all;
use seam_group::kafka::{KafkaMember, Round};
use seam_group::log::{group_of, is_hashed};
use seam_group::state::TopicState;
use std::collections::BTreeMap;
use tokio::time::timeout;

/// The id of the Kafka member that has each range of one topic, by range index.
type KafkaOwners = BTreeMap<u32, String>;

impl Groups {
    /// Returns the names of the groups that the client may describe, sorted.
    ///
    /// Kafka clients can give a group a name that no topic may have, and only the group's log holds
    /// such a name. If that log cannot be read, the call logs a warning and leaves the group out.
    pub async fn list(&self) -> Result<Vec<String>, Error> {
        let topics = self.client.admin().list_topics().await?;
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
        match timeout(ATTEMPT_TIMEOUT, GroupLog::read_topic(&self.client, log)).await {
            Ok(Ok(read)) => Ok(read.state().name().map(str::to_owned)),
            Ok(Err(GroupAdminError::Unknown { .. })) => Ok(None),
            Ok(Err(GroupAdminError::Cluster(error))) if is_refusal(&error) => Ok(None),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("no record came in time".to_owned()),
        }
    }

    /// Returns a group's members, and its owner, committed offset and lag in each range. Leaves out
    /// the topics that the client may not describe.
    pub async fn describe(&self, group: &str) -> Result<GroupInfo, GroupAdminError> {
        let log = GroupLog::read(&self.client, group).await?;
        let state = log.state();
        let members = Vec::from_iter(state.members().iter().map(|(id, it)| GroupMember {
            id: id.to_string(),
            label: it.label.clone(),
            session_timeout_ms: it.session_timeout_ms,
            topics: it.topics.iter().cloned().collect(),
        }));
        let mut info = GroupInfo {
            name: group.to_owned(),
            generation: state.generation(),
            kafka_protocol_type: None,
            members,
            topics: Vec::new(),
        };
        let mut owners = BTreeMap::<String, KafkaOwners>::new();
        if let Some(round) = state.round().filter(|it| !it.protocol_type.is_empty()) {
            info.generation = u64::try_from(round.generation).unwrap_or(0);
            info.kafka_protocol_type = Some(round.protocol_type.clone());
            for member in &round.members {
                info.members.push(describe_member(round, member));
                for (topic, ranges) in round.ranges_of(member) {
                    let owned = ranges.into_iter().map(|range| (range, member.id.clone()));
                    owners.entry(topic).or_default().extend(owned);
                }
            }
        }
        for topic in state.topics().keys() {
            owners.entry(topic.clone()).or_default();
        }
        for (topic, owners) in owners {
            let known = state.topics().get(&topic);
            let described = self.describe_topic(topic, known, owners).await;
            if !described.as_ref().is_err_and(is_refusal) {
                info.topics.push(described?);
            }
        }
        Ok(info)
    }

    /// `state` is `None` for a topic that Kafka members read and have not committed in.
    async fn describe_topic(
        &self,
        topic: String,
        state: Option<&TopicState>,
        mut kafka_owners: KafkaOwners,
    ) -> Result<GroupTopic, Error> {
        let found = log::find(&self.client, &topic).await?;
        // The offsets of a deleted topic do not apply to a new topic with the same name.
        let state = state.filter(|state| found.is_none_or(|it| it.id == state.id));
        let mut ownerships = state.map_or_else(Vec::new, |it| it.ownerships.clone());
        if let Some(found) = found {
            ownerships.resize(found.ranges as usize, Default::default());
        }
        let mut ranges = Vec::new();
        for (range, ownership) in (0u32..).zip(ownerships) {
            let ends = match found {
                Some(_) => Some(self.client.offsets(&topic, range).await?),
                None => None,
            };
            let committed = ownership.committed;
            let resume_at = |ends: Offsets| committed.unwrap_or_default().max(ends.earliest);
            let native_owner = ownership.owner.map(|id| id.to_string());
            ranges.push(GroupRange {
                range,
                owner: native_owner.or_else(|| kafka_owners.remove(&range)),
                moving_to: ownership.next_owner.map(|id| id.to_string()),
                committed,
                earliest: ends.map(|ends| ends.earliest),
                end: ends.map(|ends| ends.latest),
                lag: ends.map(|ends| resume_at(ends).until(ends.latest)),
            });
        }
        Ok(GroupTopic { topic, ranges })
    }
}

fn describe_member(round: &Round, member: &KafkaMember) -> GroupMember {
    GroupMember {
        id: member.id.clone(),
        label: kafka_label(member),
        session_timeout_ms: member.session_timeout_ms,
        topics: round.topics_of(member),
    }
}

/// Returns the name by which an operator can find the process of a Kafka member.
pub(super) fn kafka_label(member: &KafkaMember) -> String {
    let name = member.instance.as_ref().unwrap_or(&member.client_id);
    format!("{name}@{}", member.client_host.trim_start_matches('/'))
}
