//! The part of a group's task that commits and fetches offsets for Kafka's clients, in either
//! protocol.

use super::{GroupTask, TaskError, copy_for};
use crate::groups::coordination::commits::commits_of;
use crate::groups::coordination::request::{Commits, Copied, Reply, Transaction, answer};
use crate::groups::failure::GroupLogError;
use crate::session::handle::Session;
use router_core::group::Action;
use router_kafka_core::group::{Identity, Outcome, ResponseError};
use seamlog_group::kafka::{KafkaChange, PendingCommits, TopicCommits};
use seamlog_group::member::Caller;
use seamlog_group::state::Group;
use seamlog_wire::traps::{self, Trap};

impl GroupTask<'_> {
    /// Passes a commit to the coordinator of its sender. A negative `generation` means no member.
    pub(super) fn commit(
        &mut self,
        who: Identity,
        generation: i32,
        topics: Vec<TopicCommits>,
        transaction: Option<Transaction>,
        reply: Reply<()>,
    ) {
        if let (Some(_), Ok(epoch)) = (self.membership(), u64::try_from(generation)) {
            let from = Caller {
                id: who.member,
                instance: who.instance,
                epoch,
            };
            let action = match transaction {
                Some(of) => Action::Pending(pending_in(of, topics)),
                None => Action::Commit(topics),
            };
            return self.members.commit(from, action, reply);
        }
        let now = self.clock.now();
        let admitted = match transaction {
            Some(of) => (self.coordinator.admit_pending(now, &who, generation))
                .map(|()| KafkaChange::Pending(pending_in(of, topics))),
            None if self.has_assigned_members() => Err(ResponseError::UnknownMemberId),
            None => (self.coordinator.admit_commit(now, &who, generation))
                .map(|()| KafkaChange::Offsets(topics)),
        };
        match admitted {
            Ok(change @ KafkaChange::Offsets(_)) if traps::active(Trap::CommitConfirmedEarly) => {
                answer(reply, Ok(()));
                let (unheard, _) = tokio::sync::oneshot::channel();
                self.commits.push((change, unheard));
            }
            Ok(change) => self.commits.push((change, reply)),
            Err(error) => answer(reply, Err(error)),
        }
    }

    /// Copies all commits. `from` is set if a member of KIP-848 asks.
    pub(super) async fn fetch_commits(
        &mut self,
        client: &Session,
        from: Option<Caller>,
    ) -> Result<Outcome<Copied<Commits>>, TaskError> {
        self.flush().await?;
        if let Some(from) = from.filter(|_| self.membership().is_some())
            && let Some(log) = &self.log
            && let Err(error) = self.members.check_reader(log.state(), &from)
        {
            return Ok(Err(error));
        }
        if let Some(log) = &self.log {
            log.note_pending();
        }
        let state = self.state();
        let commits = || state.map(|it| commits_of(self.own, it)).unwrap_or_default();
        Ok(copy_for(
            client,
            state.map_or(0, Group::memory_bytes),
            commits,
        ))
    }

    /// Reads all that others have confirmed. A group with members instead writes before it
    /// answers, which fails if another router has taken it over.
    pub(super) async fn read_latest(&mut self) -> Result<(), GroupLogError> {
        let Some(log) = &mut self.log else {
            return Ok(());
        };
        if log.state().kafka_members().is_empty() {
            return self.shared.freshness.read_all(log).await;
        }
        if !traps::active(Trap::StaleCommitRead) {
            self.written_at = None;
        }
        log.refresh().await
    }
}

fn pending_in((by, origin, number): Transaction, topics: Vec<TopicCommits>) -> PendingCommits {
    PendingCommits {
        by,
        origin,
        number,
        topics,
    }
}
