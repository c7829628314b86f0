//! Creates a group's log, and keeps it as well replicated as the topics that the group reads. Only
//! the creation has to wait for metad.

use super::log::{self, LOGS_AT_ONCE};
use crate::query::ATTEMPT_TIMEOUT;
use crate::{Client, Error, Groups};
use futures::future::join_all;
use seamlog_group::log::{as_safe_as, group_of, is_hashed, topic_of};
use seamlog_sdk_core::ErrorCode;
use seamlog_wire::admin::request::{EnsureGroup, ListTopics};
use seamlog_wire::admin::{GroupNeeds, LogModel, TopicInfo};
use tokio::time::timeout;

/// The settings that a member needs its group's log to have.
#[derive(Clone)]
pub struct LogNeeds {
    pub client: Client,
    /// The names of the group and of the consumed topic.
    pub group: String,
    pub consumed: String,
    // `GroupNeeds` explains these two.
    pub expire_ms: Option<u64>,
    pub session_ms: u64,
}

impl LogNeeds {
    /// Asks only for a log that is as safe as the topic `consumed`.
    pub fn copies(client: &Client, group: &str, consumed: &str) -> Self {
        LogNeeds {
            client: client.clone(),
            group: group.to_owned(),
            consumed: consumed.to_owned(),
            expire_ms: None,
            session_ms: 0,
        }
    }

    /// Returns the name of the log.
    pub fn log(&self) -> String {
        topic_of(&self.group)
    }

    /// Creates the log if it is missing, and otherwise [raises](Self::raise) its settings.
    pub async fn ensure(&self) -> Result<(), Error> {
        let is_missing = match log::find(&self.client, &self.log()).await {
            // Go on to the creation: its refusal names the permission Read, which a member needs,
            // while this one names only Describe.
            Err(error) if is_refusal(&error) => true,
            found => found?.is_none(),
        };
        if is_missing {
            match self.ask(true).await {
                Err(error) if error.code() == Some(ErrorCode::AlreadyExists) => {}
                created => return created,
            }
        }
        self.clone().raise().await
    }

    /// Gives the log at least the replicas and the ack quorum of the consumed topic, and sets its
    /// expiry. Fails if the ACLs refuse that. Only logs any other failure, because a member must be
    /// able to read while metad is down.
    pub async fn raise(self) -> Result<(), Error> {
        let why = match timeout(ATTEMPT_TIMEOUT, self.ask(false)).await {
            Ok(Err(error)) if !is_refusal(&error) => error.to_string(),
            Ok(outcome) => return outcome,
            Err(_) => "metad does not answer".to_owned(),
        };
        let log = self.log();
        tracing::warn!(%log, %why, "cannot check that the commits have enough copies");
        Ok(())
    }

    async fn ask(&self, may_create: bool) -> Result<(), Error> {
        let needs = GroupNeeds {
            group: self.group.clone(),
            model: LogModel::Topic(self.consumed.clone()),
            may_create,
            expire_ms: self.expire_ms,
            session_ms: self.session_ms,
        };
        let admin = self.client.operator();
        let what = format!("prepare group {:?}", self.group);
        admin.change(&what, EnsureGroup { needs }).await
    }
}

/// Whether a rule has refused the request. A retry may get past a router that distrusts the client.
pub fn is_refusal(error: &Error) -> bool {
    error.code() == Some(ErrorCode::NotAuthorized) && !error.is_retryable()
}

impl Groups {
    /// Makes the logs of the groups that read `topic` as safe as that topic. A group without
    /// a running member cannot do that itself. The client reaches only the groups that it may read.
    pub(crate) async fn raise_logs(&self, topic: &TopicInfo) -> Result<(), Error> {
        let name = &topic.name;
        let what = format!("give more copies to the groups of the altered topic {name:?}");
        let mut logs = self.client.operator().read(&what, ListTopics).await?;
        logs.retain(|log| {
            as_safe_as(&topic.config, &log.config).applied_to(&log.config) != log.config
        });
        for some in logs.chunks(LOGS_AT_ONCE) {
            let raises = Vec::from_iter(some.iter().map(|log| self.raise_log(&what, log, topic)));
            for outcome in join_all(raises).await {
                match outcome {
                    // Somebody has deleted the group meanwhile.
                    Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => {}
                    Err(error) if is_refusal(&error) => {
                        tracing::warn!(%error, "a group gets more copies only when a member runs");
                    }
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
        match timeout(ATTEMPT_TIMEOUT, self.view(name)).await {
            Ok(Ok(Some(view))) if view.topics.contains_key(&topic.name) => {}
            Ok(Ok(_)) => return Ok(()),
            // A log is small, so needless copies cost less than lost commits.
            Ok(Err(_)) | Err(_) => {
                tracing::warn!(%name, "cannot read the group's topics; its log gets more copies");
            }
        }
        if let Some(group) = group_of(name) {
            let needs = LogNeeds::copies(&self.client, group, &topic.name);
            return needs.ask(false).await;
        }
        let admin = self.client.operator();
        let patch = as_safe_as(&topic.config, &log.config);
        admin.alter_one_topic(what, &log.name, patch).await?;
        Ok(())
    }
}
