//! Describes, resets and deletes a group for the SDK.
//!
//! Any router can do that, because the group's log orders these changes with those of the members
//! and of their coordinator. A client needs the rights with which it could use that log itself.

use super::failure::{GroupLogError, final_without_copy};
use super::log::GroupLog;
use crate::process::error::unavailable;
use crate::session::handle::Session;
use crate::state_log::STEP_LIMIT;
use seamlog_group::admin::{GroupAction, GroupAnswer, LogId, Reset, Silence};
use seamlog_group::state::ApplyOutcome;
use seamlog_group::view::GroupView;
use seamlog_wire::access::Resource;
use seamlog_wire::policy::Operation;
use seamlog_wire::{ErrorCode, WireError};
use tokio::time::Instant;

impl Session {
    /// Serves an operator's request of `sent_bytes`. A change that fails with a retryable error may
    /// have applied.
    pub(super) async fn manage_group(
        &self,
        log: &LogId,
        action: GroupAction,
        sent_bytes: usize,
    ) -> Result<GroupAnswer, WireError> {
        let operation = match action {
            GroupAction::Describe => Operation::Read,
            GroupAction::Reset { .. } | GroupAction::Member(_) => Operation::Write,
            GroupAction::Delete { .. } => Operation::Delete,
        };
        self.check(operation, Resource::Topic(&log.topic))?;
        if operation != Operation::Read {
            self.wait_for_group_quota(sent_bytes).await;
        }
        self.act(log, action).await.map_err(|error| match error {
            GroupLogError::Unavailable(error) => final_without_copy(error),
            GroupLogError::Superseded => {
                unavailable("a client has just changed the group; stop its consumers first")
            }
        })
    }

    async fn act(&self, id: &LogId, action: GroupAction) -> Result<GroupAnswer, GroupLogError> {
        let Some(mut log) = self.open_by_id(id).await? else {
            return Ok(GroupAnswer::Gone);
        };
        let _held = self.keep_open(log.state().memory_bytes())?;
        match action {
            GroupAction::Describe => {
                let sees = |topic: &str| self.may(Operation::Describe, Resource::Topic(topic));
                Ok(GroupAnswer::Described(GroupView::of(log.state(), &sees)))
            }
            GroupAction::Reset { reset, silence } => {
                let answer = apply_reset(&mut log, reset, silence).await;
                log.charge(self);
                answer
            }
            GroupAction::Delete { silence } => {
                if let Some(answer) = evict_silent(&mut log, None, silence).await? {
                    return Ok(answer);
                }
                log.delete(self).await?;
                Ok(GroupAnswer::Gone)
            }
            GroupAction::Member(_) => unreachable!("a group's task serves its members"),
        }
    }

    /// Returns `None` if the group is deleted.
    async fn open_by_id(&self, log: &LogId) -> Result<Option<GroupLog>, GroupLogError> {
        let own = self.own().paid_by(self);
        let range = || {
            let chains = self.cluster.metadata.read();
            chains.resolve(&log.topic, Some(log.id), 0)
        };
        if range().is_err_and(|error| error.code == ErrorCode::UnknownTopic) {
            if own.describe_log(log, STEP_LIMIT).await?.is_none() {
                return Ok(None);
            }
            let by = Instant::now() + STEP_LIMIT;
            self.until_shown(by, |chains| chains.topic_by_id(log.id).is_some())
                .await?;
        }
        match range() {
            Err(error) if error.code == ErrorCode::TopicDeleted => Ok(None),
            range => {
                GroupLog::open(&own, self, None, range?)
                    .await?
                    .unless_deleted()
                    .await
            }
        }
    }
}

/// Evicts the members that have timed out. Returns the answer for the client if other members still
/// use `topic`, or any topic if that is `None`.
async fn evict_silent(
    log: &mut GroupLog,
    topic: Option<&str>,
    silence: Option<Silence>,
) -> Result<Option<GroupAnswer>, GroupLogError> {
    if let Some(silence) = silence {
        let evictions = silence.evictions(log.state());
        log.append(evictions).await?;
    }
    Ok(GroupAnswer::unless_idle(log.state(), topic, silence))
}

async fn apply_reset(
    log: &mut GroupLog,
    reset: Reset,
    silence: Option<Silence>,
) -> Result<GroupAnswer, GroupLogError> {
    if !reset.force
        && let Some(answer) = evict_silent(log, Some(&reset.topic.topic), silence).await?
    {
        return Ok(answer);
    }
    let outcome = match reset.entries(log.state(), log.ticket()) {
        Ok(entries) => log.append_unfenced(entries).await?.pop(),
        Err(what) => Some(ApplyOutcome::Full(what)),
    };
    let why = match outcome.ok_or(GroupLogError::Superseded)? {
        ApplyOutcome::Applied => return Ok(GroupAnswer::Reset),
        ApplyOutcome::Full(what) => format!("it has too many {what}; use another group"),
        ApplyOutcome::Stale => "somebody has created the topic anew; repeat the reset".to_owned(),
        ApplyOutcome::InUse(_)
        | ApplyOutcome::NotAMember
        | ApplyOutcome::Fenced(_)
        | ApplyOutcome::ProducerFenced
        | ApplyOutcome::AskAgain
        | ApplyOutcome::OtherKind => return Err(GroupLogError::Superseded),
    };
    Ok(GroupAnswer::Refused { why })
}
