//! Deletes a group: first in its log, and then in metad (ADR 87).
//!
//! The group is deleted once its log has the deletion entry. Any router that finds this entry asks
//! metad to delete the log by its id, so a new group of the same name is safe.

use super::failure::GroupLogError;
use super::log::GroupLog;
use crate::session::handle::Session;
use crate::state_log::STEP_LIMIT;
use seamlog_group::admin::LogId;
use seamlog_group::kafka::{KafkaChange, Round};
use seamlog_group::log::is_hashed;
use seamlog_group::state::ApplyOutcome;
use seamlog_wire::admin::TopicInfo;
use seamlog_wire::admin::request::{DeleteGroupLog, DescribeHeads};
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{ErrorCode, WireError};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl GroupLog {
    /// Deletes a group that has no members. Fails as `Superseded` if somebody has used it since the
    /// caller looked. The caller has checked the permission of `client`.
    pub async fn delete(mut self, client: &Session) -> Result<(), GroupLogError> {
        // The entry blocks the group's name until metad has deleted the log, so metad must be up.
        if self
            .session
            .describe_log(&self.id, STEP_LIMIT)
            .await?
            .is_none()
        {
            return Err(GroupLogError::Superseded);
        }
        let seen = self.state().next();
        self.refresh().await?;
        if self.state().next() != seen {
            return Err(GroupLogError::Superseded);
        }
        let fence = if traps::active(Trap::DeletionUnfenced) {
            KafkaChange::Alive
        } else {
            KafkaChange::Round(Round::of_deleted_group())
        };
        if self.write(vec![fence]).await? != [ApplyOutcome::Applied] {
            return Err(GroupLogError::Superseded);
        }
        let GroupLog { session, id, .. } = self;
        // metad cannot tell the group of a log that is named by a hash, and could refuse the
        // client.
        let author = if is_hashed(&id.topic) {
            &session
        } else {
            client
        };
        let removed = author.remove_log(&id).await;
        if removed.is_err() {
            seamlog_work::spawn(async move {
                while !session.stop().is_cancelled() && session.remove_log(&id).await.is_err() {
                    sleep(RETRY_PAUSE).await;
                }
            });
        }
        Ok(removed?)
    }

    /// Returns the log, or finishes its deletion and returns `None`.
    pub async fn unless_deleted(self) -> Result<Option<Self>, GroupLogError> {
        if !self.state().is_deleted() {
            return Ok(Some(self));
        }
        self.session.remove_log(&self.id).await?;
        Ok(None)
    }
}

impl Session {
    /// Asks metad for the log's head. Returns `None` if metad has deleted the log.
    pub(super) async fn describe_log(
        &self,
        log: &LogId,
        limit: Duration,
    ) -> Result<Option<TopicInfo>, WireError> {
        let name = log.topic.clone();
        match self.call_metad(DescribeHeads { name }, limit).await {
            Err(error) if error.code == ErrorCode::UnknownTopic => Ok(None),
            found => Ok(Some(found?).filter(|topic| topic.id == log.id.0)),
        }
    }

    /// Has metad delete the log, and waits until this router's metadata shows that.
    async fn remove_log(&self, log: &LogId) -> Result<(), WireError> {
        let name = log.topic.clone();
        let id = log.id;
        let by = Instant::now() + STEP_LIMIT;
        if let Err(error) = self
            .call_metad(DeleteGroupLog { name, id }, STEP_LIMIT)
            .await
            && error.code != ErrorCode::UnknownTopic
        {
            return Err(error);
        }
        self.until_shown(by, |chains| chains.topic_by_id(id).is_none())
            .await
    }
}
