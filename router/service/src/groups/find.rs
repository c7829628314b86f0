//! Finds, creates and lists the logs of consumer groups, for their coordinators (ADR 63).

use super::failure::GroupLogError;
use super::log::GroupLog;
use crate::cluster::range_name::RangeName;
use crate::session::handle::Session;
use crate::state_log::{STEP_LIMIT, StateLog};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use seamlog_group::kafka::MAX_NAME_BYTES;
use seamlog_group::log::{group_of, is_hashed, topic_of};
use seamlog_group::replay::Replay;
use seamlog_wire::access::Resource;
use seamlog_wire::admin::request::{DescribeHeads, EnsureGroup};
use seamlog_wire::admin::{GroupNeeds, LogModel};
use seamlog_wire::policy::Operation;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{ErrorCode, RangeId, WireError};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

impl Session {
    /// Asks metad if this router knows no such group, because its watch may lag. A consumer that is
    /// told of no commits skips or repeats records. The question counts against `client`.
    pub(crate) async fn has_group(
        &self,
        client: &Session,
        name: &str,
    ) -> Result<bool, GroupLogError> {
        let name = topic_of(name);
        if self.find_log(&name)?.is_some() {
            return Ok(true);
        }
        let asker = self.paid_by(client);
        match asker.admin(DescribeHeads { name }.into(), STEP_LIMIT).await {
            Ok(_) => Ok(true),
            Err(error) if error.code == ErrorCode::UnknownTopic => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Reads the log of the group `name` to its end, and writes nothing. Returns `None` if metad
    /// confirms that there is no such group. That question and the replay count against `client`.
    pub(super) fn open_group<'a>(
        &'a self,
        client: &'a Session,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<GroupLog>, GroupLogError>> {
        Box::pin(async move {
            if !self.has_group(client, name).await? {
                return Ok(None);
            }
            let range = self.wait_for_log(&topic_of(name)).await?;
            let log = GroupLog::open(self, client, Some(name), range).await?;
            match log.unless_deleted().await? {
                // Another router may have created the group anew.
                None => self.open_group(client, name).await,
                log => Ok(log),
            }
        })
    }

    /// Like [`Self::open_group`], but first creates a missing log, with the replicas and ack quorum
    /// of `model`. metad checks and counts the creation as a request of `client`.
    pub(super) fn create_group<'a>(
        &'a self,
        client: &'a Session,
        name: &'a str,
        model: &'a TopicConfig,
    ) -> BoxFuture<'a, Result<GroupLog, GroupLogError>> {
        Box::pin(async move {
            let range = self.ensure_group(client, name, model).await?;
            let log = GroupLog::open(self, client, Some(name), range).await?;
            log.unless_deleted().await?.ok_or(GroupLogError::Superseded)
        })
    }

    /// Like [`Self::create_group`], but only returns the range of the log.
    pub(super) fn ensure_group<'a>(
        &'a self,
        client: &'a Session,
        name: &'a str,
        model: &'a TopicConfig,
    ) -> BoxFuture<'a, Result<RangeId, GroupLogError>> {
        Box::pin(async move {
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
            self.wait_for_log(&topic).await
        })
    }

    /// Returns the names of all groups, the SDK's too. If a name is stored only in a log that
    /// cannot be read, the router warns and leaves it out.
    ///
    /// Every client may ask for a list, so the router reads only the logs that `known` lacks.
    pub(super) fn group_names<'a>(
        &'a self,
        known: &'a Mutex<BTreeMap<RangeId, String>>,
    ) -> BoxFuture<'a, Result<Vec<String>, GroupLogError>> {
        Box::pin(async move {
            self.check(Operation::Describe, Resource::Cluster)?;
            let (mut names, hashed) = self.plain_names_and_hashed_logs();
            known.lock().retain(|range, _| hashed.contains(range));
            for range in hashed {
                if known.lock().contains_key(&range) {
                    continue;
                }
                match StateLog::<Replay>::read(self, range).await {
                    Ok(log) => {
                        let name = log.machine.group().and_then(|it| it.name());
                        known.lock().extend(name.map(|it| (range, it.to_owned())));
                    }
                    Err(error) if error.code == ErrorCode::TopicDeleted => {}
                    Err(error) => tracing::warn!(%range, %error, "cannot read the name of a group"),
                }
            }
            names.extend(known.lock().values().cloned());
            Ok(names)
        })
    }

    fn plain_names_and_hashed_logs(&self) -> (Vec<String>, BTreeSet<RangeId>) {
        let chains = self.cluster.metadata.read();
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
