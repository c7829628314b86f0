//! Finds, creates and lists the logs of consumer groups, for their coordinators (ADR 63).
//!
//! `fold` reads a log into the group's state, `log` writes to it, and `upkeep` adds what the log
//! itself needs. What a coordinator decides is not here.

mod fold;
mod log;
mod upkeep;

pub use log::GroupLog;

use super::{RangeName, Session};
use fold::FoldedLog;
use parking_lot::Mutex;
use seam_group::kafka::MAX_NAME_BYTES;
use seam_group::log::{group_of, is_hashed, topic_of};
use seam_wire::access::Resource;
use seam_wire::admin::request::{DescribeHeads, EnsureGroup};
use seam_wire::admin::{GroupNeeds, LogModel};
use seam_wire::policy::Operation;
use seam_wire::topic::TopicConfig;
use seam_wire::{ErrorCode, RangeId, TopicId, WireError};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The time limit of each step: a call to metad, an append, or the wait for the next records.
const STEP_LIMIT: Duration = Duration::from_secs(5);

/// Why a coordinator cannot go on with a log. It must drop its state and open the log again.
#[derive(Clone, Debug, thiserror::Error)]
pub enum GroupLogError {
    #[error("another router or an operator has changed or deleted the group")]
    Superseded,
    /// A write that fails so may still apply.
    #[error("the group's log is unavailable: {0}")]
    Unavailable(WireError),
}

impl From<WireError> for GroupLogError {
    fn from(error: WireError) -> Self {
        if error.code == ErrorCode::TopicDeleted {
            return GroupLogError::Superseded;
        }
        GroupLogError::Unavailable(error)
    }
}

impl Session {
    /// Reads the log of the group `name` to its end, and writes nothing. Returns `None` if metad
    /// confirms that there is no such group. That question and the replay count against `client`.
    pub async fn open_group(
        &self,
        client: &Session,
        name: &str,
    ) -> Result<Option<GroupLog>, GroupLogError> {
        let topic = topic_of(name);
        if self.find_log(&topic)?.is_none() {
            // The watch may lag. A consumer that is told of no commits skips or repeats records.
            let question = DescribeHeads {
                name: topic.clone(),
            };
            let asker = self.paid_by(client);
            match asker.admin(question.into(), STEP_LIMIT).await {
                Ok(_) => {}
                Err(error) if error.code == ErrorCode::UnknownTopic => return Ok(None),
                Err(error) => return Err(error.into()),
            }
        }
        let range = self.wait_for_log(&topic).await?;
        GroupLog::open(self, client, name, range).await.map(Some)
    }

    /// Like [`Self::open_group`], but first creates a missing log, as safe as a topic with the
    /// settings `model`. metad permits and counts the log as that of `client`.
    pub async fn create_group(
        &self,
        client: &Session,
        name: &str,
        model: &TopicConfig,
    ) -> Result<GroupLog, GroupLogError> {
        if name.len() > MAX_NAME_BYTES {
            let detail = format!("a group's name may have at most {MAX_NAME_BYTES} bytes");
            return Err(WireError::refused(ErrorCode::InvalidArgument, detail).into());
        }
        let needs = GroupNeeds {
            group: name.to_owned(),
            model: LogModel::Kafka {
                replicas: model.replicas,
                ack_quorum: model.ack_quorum,
            },
            may_create: true,
            expire_ms: None,
            session_ms: 0,
        };
        let topic = topic_of(name);
        if self.find_log(&topic)?.is_none()
            && let Err(error) = client.call_metad(EnsureGroup { needs }, STEP_LIMIT).await
            && error.code != ErrorCode::AlreadyExists
        {
            return Err(error.into());
        }
        let range = self.wait_for_log(&topic).await?;
        GroupLog::open(self, client, name, range).await
    }

    /// Returns the names of all groups, native ones too. If a name stands only in a log that cannot
    /// be read, the router warns and leaves it out.
    ///
    /// Every client may ask for a list, so the router reads only the logs that `known` lacks.
    pub async fn group_names(
        &self,
        known: &Mutex<BTreeMap<RangeId, String>>,
    ) -> Result<Vec<String>, GroupLogError> {
        self.check(Operation::Describe, Resource::Cluster)?;
        let (mut names, hashed) = self.plain_names_and_hashed_logs();
        known.lock().retain(|range, _| hashed.contains(range));
        for range in hashed {
            if known.lock().contains_key(&range) {
                continue;
            }
            match FoldedLog::read(self, range).await {
                Ok(log) => known
                    .lock()
                    .extend(log.state().name().map(|it| (range, it.to_owned()))),
                Err(error) if error.code == ErrorCode::TopicDeleted => {}
                Err(error) => tracing::warn!(%range, %error, "cannot read the name of a group"),
            }
        }
        names.extend(known.lock().values().cloned());
        Ok(names)
    }

    /// Whether the router knows that this topic was deleted. One that is only unknown may be newer
    /// than the router's metadata.
    pub fn is_topic_deleted(&self, name: &str, id: TopicId) -> bool {
        let chains = self.router.metadata.read();
        let found = chains.find_topic(name, Some(id));
        found.is_err_and(|error| error.code == ErrorCode::TopicDeleted)
    }

    fn plain_names_and_hashed_logs(&self) -> (Vec<String>, BTreeSet<RangeId>) {
        let chains = self.router.metadata.read();
        let plain = chains
            .current_topics()
            .filter_map(|topic| group_of(&topic.name));
        let hashed = chains
            .current_topics()
            .filter(|topic| is_hashed(&topic.name));
        let ranges = hashed.filter_map(|topic| topic.ranges.first().copied());
        (plain.map(str::to_owned).collect(), ranges.collect())
    }

    /// Returns the range of the log `topic`, if the router knows it.
    fn find_log(&self, topic: &str) -> Result<Option<RangeId>, WireError> {
        match self.resolve(Operation::Write, RangeName::new(topic.to_owned(), None, 0)) {
            Err(error) if error.code == ErrorCode::UnknownTopic => Ok(None),
            found => found.map(Some),
        }
    }

    /// Waits until the watch has brought a log that metad has, and returns its range.
    async fn wait_for_log(&self, topic: &str) -> Result<RangeId, GroupLogError> {
        let by = Instant::now() + STEP_LIMIT;
        self.until_shown(by, |chains| chains.find_topic(topic, None).is_ok())
            .await?;
        self.find_log(topic)?.ok_or(GroupLogError::Superseded)
    }
}
