//! The part of a group's task that describes, removes and deletes for Kafka's tools.

use super::{GroupTask, TaskError, copy_for};
use crate::groups::coordination::commits::commit_outcome;
use crate::groups::coordination::request::{Copied, Described, Summary};
use crate::session::handle::Session;
use router_kafka_core::consumer::state_of;
use router_kafka_core::group::{Description, GroupState, Identity, Outcome, ResponseError};
use seamlog_group::entry::GroupEntry;
use seamlog_group::kafka::{CONSUMER_PROTOCOL, KafkaChange, KafkaMember, TopicCommits};
use seamlog_group::membership::{Change, Claim, Member, MemberKey, MemberKind, Membership};
use seamlog_group::state::{ApplyOutcome, Group};
use std::collections::{BTreeMap, BTreeSet};

impl GroupTask<'_> {
    pub(super) fn describe(&self, client: &Session) -> Outcome<Copied<Option<Described>>> {
        copy_for(client, self.state_bytes(), || match self.membership() {
            Some(membership) => Some(Described::Consumer(membership.clone())),
            None => (self.with_native_members(self.coordinator.describe())).map(Described::Classic),
        })
    }

    pub(super) fn summarize(&self, client: &Session) -> Outcome<Copied<Option<Summary>>> {
        let summary = match self.membership() {
            Some(membership) => Some(Summary {
                state: state_of(membership),
                protocol_type: CONSUMER_PROTOCOL.into(),
                is_classic: false,
            }),
            None => (self.with_native_members(self.coordinator.summarize())).map(|it| Summary {
                state: it.state,
                protocol_type: it.round.protocol_type,
                is_classic: true,
            }),
        };
        let bytes = summary.as_ref().map_or(0, |it| it.protocol_type.len());
        copy_for(client, bytes, || summary)
    }

    /// Shows the members of release 0.3.0 as consumers without assignments, so that Kafka's tools
    /// show their lag.
    fn with_native_members(&self, mut description: Description) -> Option<Description> {
        for (id, native) in self.state()?.members() {
            description.state = GroupState::Stable;
            description.round.protocol_type = CONSUMER_PROTOCOL.into();
            description.round.members.push(KafkaMember {
                id: id.to_string(),
                client_id: native.label.clone(),
                ..KafkaMember::default()
            });
        }
        Some(description)
    }

    /// Serves a tool's LeaveGroup in a group whose ranges routers assign.
    pub(super) async fn remove_members(
        &mut self,
        who: &[Identity],
    ) -> Result<Vec<Outcome<()>>, TaskError> {
        let log = self.log.as_mut().expect("the group has members");
        let group = log.state().membership();
        let found = find_clients(group, who);
        let keys = BTreeSet::from_iter(found.iter().flatten().copied());
        let entries = keys.iter().map(|key| removal(*key, &group.members()[key]));
        let outcomes = log.append_unfenced(entries.collect()).await;
        log.charge(&self.payer);
        let outcomes = BTreeMap::from_iter(keys.into_iter().zip(outcomes?));
        let is_removed = |key| outcomes[&key] == ApplyOutcome::Applied;
        let confirm = |key| (is_removed(key).then_some(())).ok_or(ResponseError::UnknownMemberId);
        Ok(found.into_iter().map(|it| it.and_then(confirm)).collect())
    }

    pub(super) async fn delete_commits(
        &mut self,
        mut topics: Vec<TopicCommits>,
    ) -> Result<Outcome<BTreeSet<String>>, TaskError> {
        self.flush().await?;
        if self.log.is_none() {
            return Ok(Err(ResponseError::GroupIdNotFound));
        }
        let has_sdk = self
            .state()
            .is_some_and(|it| it.has_member_of(MemberKind::Sdk));
        if has_sdk || self.has_native_members().await? {
            return Ok(Err(ResponseError::NonEmptyGroup));
        }
        let mut subscribed = match self.coordinator.subscriptions() {
            Ok(subscribed) => subscribed,
            Err(error) => return Ok(Err(error)),
        };
        let assigned = self
            .state()
            .into_iter()
            .flat_map(|it| it.membership().topics());
        subscribed.extend(assigned.map(|(_, it)| it.name.clone()));
        topics.retain(|it| !subscribed.contains(&it.topic.topic));
        let outcomes = self.write(vec![KafkaChange::Offsets(topics)]).await?;
        Ok(outcomes
            .iter()
            .try_for_each(commit_outcome)
            .map(|()| subscribed))
    }

    pub(super) async fn delete(&mut self, client: &Session) -> Result<Outcome<()>, TaskError> {
        self.flush().await?;
        let has_members = self.coordinator.has_members() || self.has_assigned_members();
        if has_members || self.has_native_members().await? {
            return Ok(Err(ResponseError::NonEmptyGroup));
        }
        let Some(log) = self.log.take() else {
            return Ok(Err(ResponseError::GroupIdNotFound));
        };
        log.delete(client).await?;
        self.start_from(None);
        Ok(Ok(()))
    }

    /// Deletes a group whose members have left without a commit, because each log is a topic.
    pub(super) async fn delete_if_unused(&mut self) -> Result<(), TaskError> {
        let is_unused = |it: &Group| !it.has_commits() && !it.has_members();
        if self.had_members
            && let Some(log) = self.log.take_if(|it| is_unused(it.state()))
        {
            log.delete(self.own).await?;
        }
        Ok(())
    }
}

/// Finds each of `who` by its instance id, or else by its member id. It finds no member of the SDK,
/// whose lease a removal would break.
fn find_clients(group: &Membership, who: &[Identity]) -> Vec<Outcome<MemberKey>> {
    let (mut by_id, mut by_instance) = (BTreeMap::new(), BTreeMap::new());
    for (key, Member { spec, .. }) in group.members() {
        if spec.kind == MemberKind::Kafka {
            by_id.insert(&spec.id, *key);
            by_instance.extend(spec.instance.as_ref().map(|name| (name, *key)));
        }
    }
    let find = |who: &Identity| {
        let named = by_id.get(&who.member);
        let found = (who.instance.as_ref()).map_or(named, |name| by_instance.get(name));
        match found {
            None => Err(ResponseError::UnknownMemberId),
            Some(key) if who.member.is_empty() || named == found => Ok(*key),
            Some(_) => Err(ResponseError::FencedInstanceId),
        }
    };
    who.iter().map(find).collect()
}

fn removal(member: MemberKey, known: &Member) -> GroupEntry {
    let (epoch, last_seen) = (known.epoch, known.last_seen);
    GroupEntry::Membership(match known.is_away {
        true => Change::Evict { member, last_seen },
        false => Change::Leave {
            by: Claim { member, epoch },
            returns: false,
        },
    })
}
