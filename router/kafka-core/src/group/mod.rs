//! The coordinator of one group, by Kafka's classic protocol (ADR 62).
//!
//! A rebalance has two steps. All members join, and one of them becomes the leader. Then all sync,
//! and the leader's sync brings their assignments. The coordinator does not read these, so eager
//! and cooperative members are the same to it. The commits are in the group's log, and not here.

mod io;
mod join;
mod member;
mod rebalance;
#[cfg(test)]
mod tests;

pub use io::{Description, GroupState, Identity, Join, JoinAnswer, Joined, Outcome, Output};
pub use io::{SyncRequest, Synced};
pub use kafka_protocol::error::ResponseError;

use bytes::Bytes;
use member::Member;
use seamlog_group::kafka::{CONSUMER_PROTOCOL, KafkaMember, Round, subscribed_topics};
use seamlog_wire::Tick;
use seamlog_wire::traps::{self, Trap};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Empty,
    /// The group was empty, and waits for more members until `until`. Each new member extends the
    /// wait, up to `limit`.
    Gathering {
        until: Tick,
        limit: Tick,
    },
    /// The group waits for all members to join again, but not beyond `until`.
    Joining {
        until: Tick,
    },
    /// The group waits for the leader's assignments.
    Syncing,
    Stable,
}

/// The members of one group. `J` and `S` are the caller's handles on a waiting join and sync. Each
/// handle comes back once, in an [`Output`].
pub struct Coordinator<J, S> {
    phase: Phase,
    generation: i32,
    protocol_type: String,
    protocol: Option<String>,
    /// The leader's id. While members join, it may name one that has left.
    leader: Option<String>,
    members: BTreeMap<String, Member<J, S>>,
    /// The current member id of each static member, by instance id.
    instances: BTreeMap<String, String>,
    /// The ids that clients were given and have not joined with yet, and when each expires.
    promised: BTreeMap<String, Tick>,
    /// The last stored generation with its members and assignments. The next coordinator would
    /// start from it.
    last_stored: Round,
    output: Output<J, S>,
}

impl<J, S> Coordinator<J, S> {
    /// Takes over from the last stored round, and gives each member a whole session timeout.
    pub fn new(now: Tick, round: Round) -> Self {
        let mut group = Coordinator {
            last_stored: round.clone(),
            phase: if round.members.is_empty() {
                Phase::Empty
            } else {
                Phase::Stable
            },
            generation: round.generation,
            protocol_type: round.protocol_type,
            protocol: round.protocol,
            leader: round.leader,
            members: BTreeMap::new(),
            instances: BTreeMap::new(),
            promised: BTreeMap::new(),
            output: Output::default(),
        };
        for stored in round.members {
            group.insert(Member::new(now, stored));
        }
        group
    }

    pub fn has_members(&self) -> bool {
        !self.members.is_empty()
    }

    /// Returns what the calls since the last one have decided.
    pub fn take_output(&mut self) -> Output<J, S> {
        std::mem::take(&mut self.output)
    }

    /// Renews the member's session. `RebalanceInProgress` tells it to join again.
    pub fn heartbeat(&mut self, now: Tick, who: &Identity, generation: i32) -> Outcome<()> {
        self.renew(now, who, generation)?;
        if self.awaits_joins() {
            return Err(ResponseError::RebalanceInProgress);
        }
        Ok(())
    }

    /// Decides whether `who` may commit. A client that is no member names a negative generation,
    /// and may commit while the group is empty.
    pub fn admit_commit(&mut self, now: Tick, who: &Identity, generation: i32) -> Outcome<()> {
        if (generation < 0 && !self.has_members()) || traps::active(Trap::OldGenerationCommits) {
            return Ok(());
        }
        self.renew(now, who, generation)?;
        if self.phase == Phase::Syncing {
            return Err(ResponseError::RebalanceInProgress);
        }
        Ok(())
    }

    /// Like [`Self::admit_commit`], for the offsets of a transaction. A producer that names no
    /// member may always commit, and one that does also during a rebalance (KIP-447).
    pub fn admit_pending(&mut self, now: Tick, who: &Identity, generation: i32) -> Outcome<()> {
        let is_nameless = who.member.is_empty() && who.instance.is_none();
        if generation < 0 && (is_nameless || !self.has_members()) {
            return Ok(());
        }
        self.renew(now, who, generation)
    }

    /// Removes members, and returns an outcome for each. An instance id alone also names a member.
    pub fn leave(&mut self, now: Tick, leaving: &[Identity]) -> Vec<Outcome<()>> {
        let before = self.members.len();
        let outcomes = Vec::from_iter(leaving.iter().map(|who| self.leave_one(who)));
        if self.members.len() < before {
            self.start_rebalance(now);
        }
        self.end_joins_if_due(now);
        outcomes
    }

    fn leave_one(&mut self, who: &Identity) -> Outcome<()> {
        if self.promised.remove(&who.member).is_some() {
            return Ok(());
        }
        let id = match self.holder_of(who) {
            Some(id) if who.member.is_empty() => id.clone(),
            Some(_) | None => self.find(who)?.stored.id.clone(),
        };
        self.remove(&id, ResponseError::UnknownMemberId);
        Ok(())
    }

    /// Returns the topics that the members subscribe to. Fails with `NonEmptyGroup` if it cannot
    /// tell, because a member is no consumer.
    pub fn subscriptions(&self) -> Outcome<BTreeSet<String>> {
        let mut topics = BTreeSet::new();
        for (_, metadata) in self.members.values().flat_map(|it| &it.stored.protocols) {
            let own = subscribed_topics(metadata);
            let own = own.filter(|_| self.protocol_type == CONSUMER_PROTOCOL);
            topics.extend(own.ok_or(ResponseError::NonEmptyGroup)?);
        }
        Ok(topics)
    }

    /// Describes the group without its members.
    pub fn summarize(&self) -> Description {
        let state = match self.phase {
            Phase::Empty => GroupState::Empty,
            Phase::Gathering { .. } | Phase::Joining { .. } => GroupState::PreparingRebalance,
            Phase::Syncing => GroupState::CompletingRebalance,
            Phase::Stable => GroupState::Stable,
        };
        let round = self.round_without_members();
        Description { state, round }
    }

    pub fn describe(&self) -> Description {
        let state = self.summarize().state;
        let mut round = self.round();
        if state != GroupState::Stable {
            round.protocol = None;
            round
                .members
                .iter_mut()
                .for_each(|it| it.assignment.clear());
        }
        Description { state, round }
    }

    fn store_round(&mut self) {
        self.last_stored = self.round();
        self.output.round = Some(self.last_stored.clone());
    }

    /// Stores the last round again if static members have new ids. A successor that knew only the
    /// old ids would fence these members, and a fenced client stops for good.
    fn store_static_ids(&mut self) {
        let round = &mut self.last_stored;
        let mut has_changed = false;
        for member in &mut round.members {
            if let Some(instance) = &member.instance
                && let Some(id) = self.instances.get(instance)
                && *id != member.id
            {
                if round.leader.as_ref() == Some(&member.id) {
                    round.leader = Some(id.clone());
                }
                member.id.clone_from(id);
                has_changed = true;
            }
        }
        if has_changed {
            self.output.round = Some(round.clone());
        }
    }

    fn round(&self) -> Round {
        Round {
            members: Vec::from_iter(self.members.values().map(|it| it.stored.clone())),
            ..self.round_without_members()
        }
    }

    fn round_without_members(&self) -> Round {
        Round {
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            ..Round::default()
        }
    }

    fn is_leader(&self, id: &str) -> bool {
        self.leader.as_deref() == Some(id)
    }

    /// Returns the id of the member that has the instance id of `who`.
    fn holder_of(&self, who: &Identity) -> Option<&String> {
        self.instances.get(who.instance.as_ref()?)
    }

    fn find(&mut self, who: &Identity) -> Outcome<&mut Member<J, S>> {
        let unknown = ResponseError::UnknownMemberId;
        if who.instance.is_some() && *self.holder_of(who).ok_or(unknown)? != who.member {
            return Err(ResponseError::FencedInstanceId);
        }
        self.members.get_mut(&who.member).ok_or(unknown)
    }

    /// Renews the session of `who`, if that is a member and names the current generation.
    fn renew(&mut self, now: Tick, who: &Identity, generation: i32) -> Outcome<()> {
        let is_current = generation == self.generation;
        let member = self.find(who)?;
        if !is_current {
            return Err(ResponseError::IllegalGeneration);
        }
        member.seen_at = now;
        Ok(())
    }

    fn insert(&mut self, member: Member<J, S>) {
        let id = member.stored.id.clone();
        if let Some(instance) = &member.stored.instance {
            self.instances.insert(instance.clone(), id.clone());
        }
        self.members.insert(id, member);
    }

    /// Removes a member, and answers its waiting requests with `error`.
    fn remove(&mut self, id: &str, error: ResponseError) -> Option<KafkaMember> {
        let member = self.members.remove(id)?;
        if let Some(instance) = &member.stored.instance {
            self.instances.remove(instance);
        }
        self.output
            .joins
            .extend(member.join.map(|it| (it, Err(error))));
        self.output
            .syncs
            .extend(member.sync.map(|it| (it, Err(error))));
        Some(member.stored)
    }
}

/// Returns the metadata that `member` offered with `protocol`, or no bytes.
pub fn metadata_for(member: &KafkaMember, protocol: Option<&str>) -> Bytes {
    let mut offers = member.protocols.iter();
    let offer = offers.find(|(name, _)| Some(name.as_str()) == protocol);
    offer
        .map(|(_, metadata)| metadata.clone())
        .unwrap_or_default()
}
