//! What the coordinator of transactions needs of a group's log.

use super::freshness::Freshness;
use super::log::GroupLog;
use crate::process::error::unavailable;
use crate::session::handle::Session;
use router_core::group::barrier;
use seamlog_group::state::ApplyOutcome;
use seamlog_wire::meta::TopicView;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::txn::ProducerState;
use seamlog_wire::{ErrorCode, Offset, RangeId, WireError};

/// Fails unless the state machine has applied the offsets.
pub(super) fn check(group: &str, outcome: Option<ApplyOutcome>) -> Result<(), WireError> {
    let (code, why) = match outcome {
        Some(ApplyOutcome::Applied) => return Ok(()),
        Some(ApplyOutcome::OtherKind) => {
            let why = "has members; commit with one of them, or stop them";
            (ErrorCode::InvalidArgument, why.to_owned())
        }
        Some(ApplyOutcome::Full(what)) => {
            (ErrorCode::InvalidArgument, format!("has too many {what}"))
        }
        Some(ApplyOutcome::ProducerFenced) => {
            let why = "knows that this transaction has ended";
            (ErrorCode::ProducerFenced, why.to_owned())
        }
        Some(
            ApplyOutcome::Stale
            | ApplyOutcome::AskAgain
            | ApplyOutcome::NotAMember
            | ApplyOutcome::Fenced(_)
            | ApplyOutcome::InUse(_),
        )
        | None => return Err(unavailable("the group or the topic has just changed")),
    };
    let detail = format!("the group {group:?} {why}");
    Err(WireError::refused(code, detail))
}

/// Only the router's own session calls these, after it has checked the client's permissions.
impl Session {
    /// Returns the range of a group's log. Creates a missing log, replicated like `model`.
    pub(crate) async fn log_of_group(
        &self,
        client: &Session,
        group: &str,
        model: &TopicConfig,
    ) -> Result<RangeId, WireError> {
        Ok(self.ensure_group(client, group, model).await?)
    }

    pub(crate) async fn producers_in_group(
        &self,
        log: RangeId,
    ) -> Result<Vec<ProducerState>, WireError> {
        let log = GroupLog::open(self, self, None, log).await?;
        Ok(log.state().producers())
    }

    /// Writes a snapshot if one is due. Nobody else does that in a log that gets only markers.
    pub(crate) async fn snapshot_group(&self, log: RangeId) -> Result<(), WireError> {
        let mut log = GroupLog::open(self, self, None, log).await?;
        Ok(log.append_unfenced(vec![barrier()]).await.map(drop)?)
    }

    /// Returns a group's offsets in `topic`. Fails with a retryable error while some are pending.
    pub(crate) async fn stable_offsets(
        &self,
        client: &Session,
        group: &str,
        topic: &TopicView,
    ) -> Result<Vec<(u32, Offset)>, WireError> {
        let Some(mut log) = self.open_group(client, group).await? else {
            return Ok(Vec::new());
        };
        Freshness::default().read_all(&mut log).await?;
        let state = log.state();
        if state.pending().any(|it| it.topic.id == topic.id) {
            return Err(unavailable("an open transaction has offsets of this group"));
        }
        let committed = |range| Some((range, state.commit_of(&topic.name, topic.id, range)?.0));
        Ok((0..topic.ranges.len() as u32)
            .filter_map(committed)
            .collect())
    }
}
