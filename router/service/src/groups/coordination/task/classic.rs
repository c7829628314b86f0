//! The part of a group's task that serves the classic protocol, and writes its entries under the
//! coordinator's fence (ADR 63).

use super::{GroupTask, TaskError};
use crate::groups::coordination::commits::commit_outcome;
use crate::groups::coordination::request::{Reply, answer};
use crate::groups::failure::GroupLogError;
use router_kafka_core::group::{Identity, Join, JoinAnswer, Outcome, Output, ResponseError};
use seamlog_group::kafka::KafkaChange;
use seamlog_group::state::ApplyOutcome;
use seamlog_wire::Tick;

impl GroupTask<'_> {
    pub(super) async fn join(
        &mut self,
        join: Join,
        reply: Reply<JoinAnswer>,
    ) -> Result<(), TaskError> {
        if self.has_assigned_members() || self.has_native_members().await? {
            answer(reply, Err(ResponseError::InconsistentGroupProtocol));
        } else {
            self.coordinator.join(self.clock.now(), join, reply);
        }
        Ok(())
    }

    pub(super) async fn leave(&mut self, who: &[Identity]) -> Result<Vec<Outcome<()>>, TaskError> {
        if self.has_assigned_members() {
            return self.remove_members(who).await;
        }
        let outcomes = self.coordinator.leave(self.clock.now(), who);
        self.flush().await?;
        Ok(outcomes)
    }

    /// Returns when a log with members needs an entry, so that it does not expire. After a takeover
    /// that is at once: the entry also fences the old coordinator, before it can evict a member.
    pub(super) fn alive_at(&self) -> Option<Tick> {
        let log = self.log.as_ref()?;
        let interval_ms = log.alive_interval().as_millis() as u64;
        let due = self
            .written_at
            .map_or(Tick(0), |at| at.after_ms(interval_ms));
        (self.is_coordinator && !log.state().kafka_members().is_empty()).then_some(due)
    }

    /// Writes the admitted commits and a rebalance's result, and then answers the waiting clients.
    pub(super) async fn flush(&mut self) -> Result<(), TaskError> {
        let Output {
            round,
            joins,
            syncs,
        } = self.coordinator.take_output();
        let (mut changes, replies): (Vec<_>, Vec<_>) = self.commits.drain(..).unzip();
        changes.extend(round.map(KafkaChange::Round));
        if changes.is_empty() && self.alive_at().is_some_and(|at| at <= self.clock.now()) {
            changes.push(KafkaChange::Alive);
        }
        let outcomes = self.write(changes).await?;
        let (for_members, for_task) = match outcomes.get(replies.len()) {
            None | Some(ApplyOutcome::Applied) => (Ok(()), Ok(())),
            Some(&ApplyOutcome::Full(what)) => (
                Err(ResponseError::GroupMaxSizeReached),
                Err(TaskError::Full(what)),
            ),
            Some(ApplyOutcome::OtherKind) => (
                Err(ResponseError::InconsistentGroupProtocol),
                Err(TaskError::NativeMembers),
            ),
            Some(
                ApplyOutcome::Stale
                | ApplyOutcome::NotAMember
                | ApplyOutcome::Fenced(_)
                | ApplyOutcome::InUse(_)
                | ApplyOutcome::ProducerFenced
                | ApplyOutcome::AskAgain,
            ) => return Err(GroupLogError::Superseded.into()),
        };
        for (reply, applied) in replies.into_iter().zip(&outcomes) {
            answer(reply, commit_outcome(applied));
        }
        for (reply, outcome) in joins {
            answer(reply, for_members.and(outcome));
        }
        for (reply, outcome) in syncs {
            answer(reply, for_members.and(outcome));
        }
        for_task
    }

    pub(super) async fn write(
        &mut self,
        changes: Vec<KafkaChange>,
    ) -> Result<Vec<ApplyOutcome>, TaskError> {
        if changes.is_empty() {
            return Ok(Vec::new());
        }
        self.written_at = Some(self.clock.now());
        let log = self.log.as_mut().expect("a join or a commit created it");
        let outcomes = log.write(changes).await;
        log.charge(&self.payer);
        Ok(outcomes?)
    }
}
