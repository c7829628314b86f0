//! Drives the coordinator of the members whose ranges routers assign (ADR 120). It is a part of a
//! group's task, and runs on each router that serves such a member.

use super::commits::member_commit_outcome;
use super::peers::{Peers, has_news};
use super::request::{MemberCall, MemberReply, Reply, answer};
use super::subscription::{Patterns, subscription};
use crate::groups::failure::GroupLogError;
use crate::groups::log::GroupLog;
use crate::process::error::unavailable;
use crate::session::handle::Session;
use router_core::group::{Action, Call, Coordinator, Need, barrier};
use router_kafka_core::consumer::Heartbeat;
use router_kafka_core::group::{Outcome, ResponseError};
use seamlog_group::entry::Subscription;
use seamlog_group::member::{Caller, MemberAnswer};
use seamlog_group::membership::MemberKind;
use seamlog_group::state::Group;
use seamlog_transport::clock::Clock;
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::{ErrorCode, Tick, TopicId, WireError};

/// Takes a coordinator's answer to the one who asked.
pub enum Asker {
    Member(MemberReply),
    /// A Kafka client's commit, and whether it is part of a transaction.
    KafkaCommit(Reply<()>, bool),
}

impl Asker {
    fn answer(self, result: Result<MemberAnswer, WireError>) {
        match (self, result) {
            (Asker::Member(reply), result) => drop(reply.send(result)),
            (Asker::KafkaCommit(reply, is_pending), Ok(said)) => {
                answer(reply, member_commit_outcome(&said, is_pending));
            }
            (Asker::KafkaCommit(..), Err(_)) => {}
        }
    }
}

#[derive(Default)]
pub struct Members {
    coordinator: Coordinator<Asker>,
    patterns: Patterns,
    peers: Peers,
}

impl Members {
    pub fn deadline(&self) -> Option<Tick> {
        self.coordinator.deadline()
    }

    pub fn memory_bytes(&self) -> usize {
        self.patterns.memory_bytes()
    }

    /// Takes a Kafka client's commit, whose permissions the listener has checked.
    pub fn commit(&mut self, from: Caller, action: Action, reply: Reply<()>) {
        let is_pending = matches!(action, Action::Pending(_));
        let call = Call {
            from,
            wanted: None,
            action,
        };
        let asker = Asker::KafkaCommit(reply, is_pending);
        self.coordinator.take(call, asker);
    }

    /// Checks a Kafka client that asks for its offsets. An earlier epoch does no harm there.
    pub fn check_reader(&mut self, group: &Group, from: &Caller) -> Outcome<()> {
        match self.coordinator.member(group, &from.id) {
            Some(member) if member.has_had(from.epoch) => Ok(()),
            Some(_) => Err(ResponseError::StaleMemberEpoch),
            None => Err(ResponseError::UnknownMemberId),
        }
    }

    /// Takes a request for the next cycle.
    pub async fn take(
        &mut self,
        log: &mut GroupLog,
        client: &Session,
        call: MemberCall,
        reply: MemberReply,
    ) -> Result<(), GroupLogError> {
        if let Err(error) = require_level(log) {
            Asker::Member(reply).answer(Err(error));
            return Ok(());
        }
        if call.is_join() {
            log.has_native_members().await?;
        } else if let MemberCall::Kafka(Heartbeat { from, .. }) = &call
            && self.coordinator.member(log.state(), &from.id).is_none()
        {
            // A heartbeat has only what changes, so the rest must come from the latest state.
            log.append_unfenced(vec![barrier()]).await?;
        }
        let group = log.state();
        let asker = Asker::Member(reply);
        match self.prepare(group, client, call).await {
            Ok(need) => {
                if let Need::Call(call) = &need {
                    self.update_peers(log, client, call).await?;
                }
                if let Some((asker, said)) = self.coordinator.serve(log.state(), need, asker) {
                    asker.answer(Ok(said));
                }
            }
            Err(error) => asker.answer(Err(error)),
        }
        Ok(())
    }

    /// Updates all Kafka clients before the assignor runs, if this one has found other topics.
    async fn update_peers(
        &mut self,
        log: &mut GroupLog,
        client: &Session,
        call: &Call,
    ) -> Result<(), GroupLogError> {
        let wanted = call.wanted.as_ref();
        let Some((spec, topics)) = wanted.filter(|(spec, _)| spec.kind == MemberKind::Kafka) else {
            return Ok(());
        };
        let group = log.state();
        self.peers.hear(&spec.id, client, group.membership());
        let known = self.coordinator.member(group, &spec.id);
        if has_news(group.membership(), known, topics) {
            let entries = self.peers.updates(&mut self.patterns, group).await;
            if !entries.is_empty() {
                log.write_for_members(entries).await?;
            }
        }
        Ok(())
    }

    async fn prepare(
        &mut self,
        group: &Group,
        client: &Session,
        call: MemberCall,
    ) -> Result<Need, WireError> {
        let known = self.coordinator.member(group, &call.caller().id);
        let stored = known.map(|it| it.spec.clone());
        let mut need = match call {
            MemberCall::Kafka(heartbeat) => {
                let spec = heartbeat.spec(stored);
                Need::call(heartbeat.from, spec, heartbeat.action)
            }
            MemberCall::Pending(from, offsets) => Need::call(from, None, Action::Pending(offsets)),
            MemberCall::Sdk(_, request) => {
                Need::of_sdk(request, stored, |id| find_topic(group, client, id))
            }
        };
        if let Some((spec, topics)) = need.wanted() {
            let resolving = (self.patterns).resolve(client, spec, group.membership(), known);
            *topics = resolving.await?;
        }
        Ok(need)
    }

    /// Runs one cycle of the coordinator, whose entries `payer` pays for.
    pub async fn run_cycle(
        &mut self,
        clock: Clock,
        name: &str,
        log: &mut GroupLog,
        payer: &Session,
    ) -> Result<(), GroupLogError> {
        let cycle = self.coordinator.plan(clock.now(), log.state());
        for (asker, said) in cycle.answers {
            asker.answer(Ok(said));
        }
        if waits_for_transaction(log.state()) {
            log.note_pending();
        }
        if cycle.entries.is_empty() {
            return Ok(());
        }
        let outcomes = log.write_for_members(cycle.entries).await;
        log.charge(payer);
        for (member, why) in self.coordinator.confirm(clock.now(), &outcomes?) {
            payer.cluster.process.metrics.group_members_removed.inc();
            tracing::info!(group = name, member, ?why, "removed a member");
        }
        Ok(())
    }

    /// Ends all calls, because the task does.
    pub fn fail(self, error: &WireError) {
        for asker in self.coordinator.into_handles() {
            asker.answer(Err(error.clone()));
        }
    }
}

/// Whether nobody can acquire some range until a transaction ends.
fn waits_for_transaction(group: &Group) -> bool {
    let pending = group.pending_ranges();
    let mut ranges = pending
        .iter()
        .filter_map(|it| group.membership().range(*it));
    ranges.any(|it| it.owner.is_none() && it.target.is_some())
}

/// Fails until all routers can read the entries of such members.
fn require_level(log: &GroupLog) -> Result<(), WireError> {
    match log.session.cluster.identity.level() {
        level if level >= LEVEL_OF_0_4 || log.state().has_membership() => Ok(()),
        0 => Err(unavailable("this router has not heard from metad yet")),
        _ => {
            let detail = "the cluster still runs in the format of release 0.3.0, which has no such \
                          groups; run `seam cluster finish-upgrade`";
            Err(WireError::refused(ErrorCode::Fenced, detail))
        }
    }
}

/// Returns the topic as the group or this router knows it, whichever has more ranges.
fn find_topic(group: &Group, client: &Session, id: TopicId) -> Option<Subscription> {
    let current = client
        .cluster
        .metadata
        .read()
        .topic_by_id(id)
        .map(subscription);
    let both = group.membership().topic(id).into_iter().chain(current);
    both.max_by_key(|it| it.ranges)
}
