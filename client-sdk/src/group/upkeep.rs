//! Creates a group's log, keeps it as safe as the topics that the group reads, and removes deleted
//! topics from the group. Only the creation has to wait for metad.

use super::log::{self, GroupLog, LOGS_AT_ONCE};
use crate::query::ATTEMPT_TIMEOUT;
use crate::{AlterTopic, Client, Error, GroupAdminError, Groups, TopicInfo};
use futures::future::join_all;
use seam_group::entry::{GroupEntry, Subscription};
use seam_group::log::{as_safe_as, config_like, group_of, is_hashed};
use seam_wire::ErrorCode;
use seam_wire::admin::request::ListTopics;
use std::collections::BTreeSet;
use tokio::time::timeout;

const DEFAULT_EXPIRE_MS: u64 = 30 * 24 * 3_600_000;

/// What a member asks of its group's log.
#[derive(Clone)]
pub struct LogNeeds {
    pub client: Client,
    /// The names of the log and of the consumed topic.
    pub log: String,
    pub consumed: String,
    /// The log's `expire_ms`. `None` keeps it, or takes the default.
    pub expire_ms: Option<u64>,
    /// The member's session timeout. With a shorter expiry, metad could delete the log under it.
    pub session_ms: u64,
}

impl LogNeeds {
    /// Creates the log if it is missing, and otherwise [raises](Self::raise) its settings.
    pub async fn ensure(&self) -> Result<(), Error> {
        if log::find(&self.client, &self.log).await?.is_none() {
            let admin = self.client.admin();
            let model = admin.describe_topic(&self.consumed).await?.config;
            let config = config_like(&model, self.expire_ms.unwrap_or(DEFAULT_EXPIRE_MS));
            match admin.create_internal_topic(&self.log, config).await {
                Err(error) if error.code() == Some(ErrorCode::AlreadyExists) => {}
                created => return created.map(drop),
            }
        }
        self.clone().raise().await;
        Ok(())
    }

    /// Gives the log at least the replicas and the ack quorum of the consumed topic, and sets its
    /// expiry. Logs a failure, because a member must be able to read while metad is down.
    pub async fn raise(self) {
        let why = match timeout(ATTEMPT_TIMEOUT, self.alter()).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => "metad does not answer".to_owned(),
        };
        tracing::warn!(log = %self.log, %why, "cannot check that the commits have enough copies");
    }

    async fn alter(&self) -> Result<(), Error> {
        let admin = self.client.admin();
        let model = admin.describe_topic(&self.consumed).await?.config;
        let old = admin.describe_topic(&self.log).await?.config;
        let is_too_short = (1..self.session_ms).contains(&old.expire_ms);
        let patch = AlterTopic {
            expire_ms: self.expire_ms.or(is_too_short.then_some(self.session_ms)),
            ..as_safe_as(&model, &old)
        };
        if patch.applied_to(&old) != old {
            let what = format!("alter topic {:?}", self.log);
            admin.alter_one_topic(&what, &self.log, patch).await?;
        }
        Ok(())
    }
}

impl Groups {
    /// Makes the logs of the groups that read `topic` as safe as that topic. A group without
    /// a running member cannot do that itself.
    pub(crate) async fn raise_logs(&self, topic: &TopicInfo) -> Result<(), Error> {
        let name = &topic.name;
        let what = format!("give more copies to the groups of the altered topic {name:?}");
        let mut logs = self.client.admin().read(&what, ListTopics).await?;
        logs.retain(|log| {
            as_safe_as(&topic.config, &log.config).applied_to(&log.config) != log.config
        });
        for some in logs.chunks(LOGS_AT_ONCE) {
            let raises = Vec::from_iter(some.iter().map(|log| self.raise_log(&what, log, topic)));
            for outcome in join_all(raises).await {
                match outcome {
                    // Somebody has deleted the group meanwhile.
                    Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => {}
                    outcome => outcome?,
                }
            }
        }
        Ok(())
    }

    /// Raises `log` if it belongs to a group that may read `topic`.
    async fn raise_log(&self, what: &str, log: &TopicInfo, topic: &TopicInfo) -> Result<(), Error> {
        let name = &log.name;
        if group_of(name).is_none() && !is_hashed(name) {
            return Ok(());
        }
        match timeout(ATTEMPT_TIMEOUT, GroupLog::read_topic(&self.client, name)).await {
            Ok(Ok(read)) if !read.state().topics().contains_key(&topic.name) => return Ok(()),
            Ok(Ok(_)) => {}
            // A log is small, so needless copies cost less than lost commits.
            Ok(Err(_)) | Err(_) => {
                tracing::warn!(%name, "cannot read the group's topics; its log gets more copies");
            }
        }
        let (admin, patch) = (self.client.admin(), as_safe_as(&topic.config, &log.config));
        admin.alter_one_topic(what, &log.name, patch).await?;
        Ok(())
    }
}

impl GroupLog<'_> {
    /// Adds the ranges that `topic` has gained since the group learned of it.
    pub async fn add_ranges(&mut self, topic: &Subscription) -> Result<(), GroupAdminError> {
        let growth = self.state().growth(topic);
        match growth {
            Ok(Some(entry)) => self.append(&entry).await,
            Ok(None) => Ok(()),
            Err(what) => Err(self.error(format!("it has too many {what}; use another group"))),
        }
    }

    /// Removes the deleted topics from the group. metad's list is newer than the group's state, so
    /// a topic that it lacks is gone. Without a list, the next new topic brings another attempt.
    pub async fn forget_deleted(&mut self) -> Result<(), GroupAdminError> {
        let mut topics = Vec::from_iter(self.state().topics().values().map(|it| it.id));
        if topics.is_empty() {
            return Ok(());
        }
        let Ok(Ok(listed)) = timeout(ATTEMPT_TIMEOUT, self.client.admin().list_topics()).await
        else {
            tracing::info!(group = %self.group, "metad lists no topics; deleted ones stay for now");
            return Ok(());
        };
        let live = BTreeSet::from_iter(listed.iter().map(|topic| topic.id));
        topics.retain(|id| !live.contains(&id.0));
        if topics.is_empty() {
            return Ok(());
        }
        self.append(&GroupEntry::Forget { topics }).await
    }
}
