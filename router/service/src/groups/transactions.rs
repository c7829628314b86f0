//! What the coordinator of transactions needs of a group's log.
//!
//! The offsets that a Kafka client commits in a transaction go through the group's task. The SDK
//! sends such offsets to any router, which writes them itself, so they apply only to a group
//! without members.

use super::freshness::Freshness;
use super::log::GroupLog;
use crate::process::error::unavailable;
use crate::session::handle::Session;
use parking_lot::Mutex;
use seamlog_group::entry::GroupEntry;
use seamlog_group::kafka::{KafkaChange, PendingCommits};
use seamlog_group::state::ApplyOutcome;
use seamlog_transport::pool::Held;
use seamlog_wire::meta::TopicView;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::txn::ProducerState;
use seamlog_wire::{ErrorCode, Offset, RangeId, WireError};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// The router keeps a group's state for this long after it has written a transaction's offsets.
const KEPT_FOR: Duration = Duration::from_secs(5);

/// The groups to which the SDK has just committed, so that its next commit replays no log. Each has
/// the memory that its client holds for it, and the time of its last use.
#[derive(Default)]
pub struct OpenGroups(Mutex<BTreeMap<String, (GroupLog, Held, Instant)>>);

impl OpenGroups {
    /// Adds offsets to a transaction. The caller has checked the permissions of `client`.
    pub async fn write(
        &self,
        own: &Session,
        client: &Session,
        group: &str,
        model: &TopicConfig,
        pending: PendingCommits,
    ) -> Result<(), WireError> {
        let kept = self.0.lock().remove(group);
        if let Some((log, ..)) = kept {
            // The kept state may be outdated, so only a new replay may refuse the offsets.
            let written = self.write_to(log, client, group, pending).await;
            return written.map_err(|error| unavailable(error.detail));
        }
        let log = own.create_group(client, group, model).await?;
        self.write_to(log, client, group, pending).await
    }

    async fn write_to(
        &self,
        mut log: GroupLog,
        client: &Session,
        group: &str,
        pending: PendingCommits,
    ) -> Result<(), WireError> {
        let held = client.keep_open(log.state().memory_bytes())?;
        let outcomes = log.write(vec![KafkaChange::Pending(pending)]).await;
        log.charge(client);
        check(group, outcomes?.pop())?;
        log.pause();
        let kept = (log, held, Instant::now());
        self.0.lock().insert(group.to_owned(), kept);
        Ok(())
    }

    pub fn close_idle(&self) {
        let all = &mut *self.0.lock();
        all.retain(|_, (.., used_at)| used_at.elapsed() < KEPT_FOR);
    }
}

/// Fails unless the state machine has applied the offsets.
fn check(group: &str, outcome: Option<ApplyOutcome>) -> Result<(), WireError> {
    let (code, why) = match outcome {
        Some(ApplyOutcome::Applied) => return Ok(()),
        Some(ApplyOutcome::OtherKind) => {
            let why = "has members; stop them, or give the transaction a group of its own";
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
        let no_change = GroupEntry::Forget { topics: Vec::new() };
        Ok(log.append_unfenced(vec![no_change]).await.map(drop)?)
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
