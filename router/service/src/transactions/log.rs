//! Finds and creates the topic in which routers coordinate transactions, and replays its ranges.

use crate::process::error::unavailable;
use crate::session::handle::Session;
use crate::state_log::{STEP_LIMIT, StateMachine};
use router_core::txn::{LOG_RANGES, Participants, Replay, Verdict};
use seamlog_group::log::config_like;
use seamlog_group::replay::LogRecord;
use seamlog_wire::admin::request::{AlterTopic, CreateTopic, DescribeHeads};
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::txn::LOG_TOPIC;
use seamlog_wire::{ErrorCode, Offset, RangeId, WireError};
use std::ops::Range;
use tokio::time::Instant;

/// The log gets as many replicas as the topics in its transactions, but at most this many, so that
/// one topic cannot slow down all commits.
const MAX_REPLICAS: u8 = 5;

/// Returns the range with this index, if the router knows the log.
pub fn find(own: &Session, index: u32) -> Result<RangeId, WireError> {
    own.cluster.metadata.read().resolve(LOG_TOPIC, None, index)
}

/// Returns whether metad has the log. The router's own metadata may lag.
pub async fn exists(own: &Session) -> Result<bool, WireError> {
    if find(own, 0).is_ok() {
        return Ok(true);
    }
    let name = LOG_TOPIC.to_owned();
    match own.call_metad(DescribeHeads { name }, STEP_LIMIT).await {
        Err(error) if error.code == ErrorCode::UnknownTopic => Ok(false),
        found => found.map(|_| true),
    }
}

/// Like [`find`], but first creates a missing log.
pub async fn ensure(own: &Session, index: u32) -> Result<RangeId, WireError> {
    if let Ok(range) = find(own, index) {
        return Ok(range);
    }
    let usual = TopicConfig::default();
    let replicas = own.node_count().clamp(1, usual.replicas.into()) as u8;
    let model = TopicConfig {
        replicas,
        ack_quorum: replicas / 2 + 1,
        ..usual
    };
    let config = TopicConfig {
        ranges: LOG_RANGES,
        ..config_like(&model, 0)
    };
    let name = LOG_TOPIC.to_owned();
    if let Err(error) = own
        .call_metad(
            CreateTopic {
                name,
                topic: config.into(),
            },
            STEP_LIMIT,
        )
        .await
        && error.code != ErrorCode::AlreadyExists
    {
        return Err(unavailable(format!("cannot create {LOG_TOPIC}: {error}")));
    }
    let by = Instant::now() + STEP_LIMIT;
    own.until_shown(by, |chains| chains.find_topic(LOG_TOPIC, None).is_ok())
        .await?;
    find(own, index)
}

/// Returns the change that gives the log as many copies as `participants` have, if it has fewer.
/// Its ack quorum stays a majority, because all tenants depend on it.
pub fn needed_raise(own: &Session, participants: &Participants) -> Option<AlterTopic> {
    let chains = own.cluster.metadata.read();
    let present = chains.find_topic(LOG_TOPIC, None).ok()?.config.replicas;
    let topics = participants.keys().filter_map(|id| chains.topic_by_id(*id));
    let replicas = topics.map(|it| it.config.replicas).max()?.min(MAX_REPLICAS);
    (replicas > present).then(|| AlterTopic {
        name: LOG_TOPIC.to_owned(),
        patch: seamlog_wire::topic::AlterTopic {
            replicas: Some(replicas),
            ack_quorum: Some(replicas / 2 + 1),
            ..Default::default()
        },
    })
}

impl StateMachine for Replay {
    type Outcome = Verdict;
    const NO_SNAPSHOT: &str =
        "the log of transactions has lost all its snapshots; run `seam topic delete seam.txn`";

    fn next(&self) -> Option<Offset> {
        self.applied().map(|(_, next)| next)
    }

    fn push(&mut self, record: LogRecord) -> Result<(), WireError> {
        Replay::push(self, record.offset, record.timestamp_ms, record.value);
        Ok(())
    }

    fn apply_one(&mut self) -> Result<Option<(Verdict, bool)>, WireError> {
        let verdict = Replay::apply_one(self).map_err(unavailable)?;
        Ok(verdict.map(|verdict| (verdict, false)))
    }

    fn skip(&mut self, lost: Range<Offset>) -> bool {
        Replay::skip(self, lost)
    }

    fn at_end(&mut self) {
        Replay::at_end(self);
    }

    fn memory_bytes(&self) -> usize {
        Replay::memory_bytes(self)
    }

    fn due_snapshot(&self) -> Option<Vec<u8>> {
        Replay::due_snapshot(self)
    }
}
