//! Administers topics, nodes and rolls with the types of the wire, outside the stable API. The
//! calls go to metad over gRPC, or through a router if the settings name no member.

mod access;
mod bucket;
mod copies;
mod gauges;
mod members;
mod quotas;
mod ranges;
mod routers;

use super::forwarded;
use crate::client::Client;
use crate::error::Error;
use crate::transaction::Transactions;
use seamlog_grpc::StatusResponse as Status;
use seamlog_transport::meta_client::{MetaClient, MetaError};
use seamlog_wire::admin::request::{self, Request};
use seamlog_wire::admin::{AcceptedLoss, NodeInfo, NodeOrphans, RangeRoll, TopicInfo, TracedRoll};
use seamlog_wire::codec::OLDEST_LEVEL;
use seamlog_wire::loss::{LossConsent, SealedLoss};
use seamlog_wire::roll::RollRecord;
use seamlog_wire::topic::{
    AlterDefaults, AlterTopic, NewTopic, TopicConfig, TopicOptions, is_internal, validate_user_name,
};
use seamlog_wire::{Certainty, ErrorCode, NodeId, SegmentId, WireError};
use std::time::Duration;

/// A handle for administering a cluster. It is cheap to clone. Each call ends within the client's
/// `request_timeout_ms`. Calls that name a missing topic fail with `UnknownTopic`.
///
/// If the settings name no metad member, a router forwards the calls. Those that change nodes or
/// members, accept or acknowledge a loss, adopt the bucket, or finish an upgrade then fail with
/// `NotAuthorized`.
///
/// ```
/// # seamlog::example::run(async |client, _| {
/// use seamlog::unstable::{AckMode, AlterTopic, Anticipation, Placement};
/// use seamlog::unstable::{TopicOptions, is_internal};
/// let admin = client.operator();
/// let (ranges, ack) = (Some(2), Some(AckMode::Replicated));
/// let options = TopicOptions { ranges, ack, ..Default::default() };
/// let created = admin.create_topic("clicks", options).await?;
/// let found = admin.create_topic_if_missing("clicks", TopicOptions::default()).await?;
/// assert_eq!((found.id, found.config.ranges), (created.id, 2));
///
/// let (placement, anticipation) = (Some(Placement::Sticky), Some(Anticipation::AtOpen));
/// let patch = AlterTopic { placement, anticipation, ..Default::default() };
/// assert_eq!(admin.alter_topic("clicks", patch).await?.config.placement, Placement::Sticky);
/// for info in admin.list_topics().await?.iter().filter(|info| !is_internal(&info.name)) {
///     println!("{}", info.name);
/// }
/// admin.delete_topic("clicks").await?;
/// # Ok(()) });
/// ```
#[derive(Clone, Debug)]
pub struct Operator {
    client: Client,
}

impl Operator {
    pub(crate) fn new(client: Client) -> Self {
        Operator { client }
    }

    /// Returns the handle that lists, describes and aborts transactions.
    pub fn transactions(&self) -> Transactions {
        let client = self.client.clone();
        Transactions { client }
    }

    fn meta(&self) -> Option<&MetaClient> {
        self.client.meta()
    }

    /// Sends a request that changes nothing. `what` describes the request in errors.
    pub(crate) async fn read<R: Request>(&self, what: &str, query: R) -> Result<R::Answer, Error> {
        let Some(meta) = self.meta() else {
            return forwarded::read(&self.client, what, query.into()).await;
        };
        let answer = meta.admin(query).await;
        answer.map_err(|error| read_error(what, error))
    }

    /// Sends a request that changes the cluster. `what` describes the request in errors.
    pub(crate) async fn change<R: Request>(
        &self,
        what: &str,
        change: R,
    ) -> Result<R::Answer, Error> {
        let Some(meta) = self.meta() else {
            return forwarded::change(&self.client, what, change.into()).await;
        };
        let answer = meta.admin(change).await;
        answer.map_err(|error| change_error(what, error))
    }

    /// Creates a topic and returns it. Fails if a setting is out of bounds, if the name is invalid,
    /// begins with `seam.` or is taken (`AlreadyExists`), or if there are fewer nodes than replicas
    /// (`Unavailable`).
    ///
    /// With [`TopicOptions`], the topic gets [the cluster's defaults](Self::topic_defaults) for the
    /// settings that they leave open. With a [`TopicConfig`] it gets exactly those settings.
    pub async fn create_topic(
        &self,
        name: &str,
        settings: impl Into<NewTopic>,
    ) -> Result<TopicInfo, Error> {
        let config = settings.into();
        validate_user_name(name)?;
        config.validate()?;
        let what = format!("create topic {name:?}");
        let Some(meta) = self.meta() else {
            return forwarded::create_topic(&self.client, &what, name, config).await;
        };
        let answer = meta.create_topic(name, config).await;
        answer.map_err(|error| change_error(&what, error))
    }

    /// Returns the topic, after creating it with `settings` if it does not exist. Many programs may
    /// call this at once. An existing topic keeps its own settings, which the answer shows.
    pub async fn create_topic_if_missing(
        &self,
        name: &str,
        settings: impl Into<NewTopic>,
    ) -> Result<TopicInfo, Error> {
        let config = settings.into();
        validate_user_name(name)?;
        config.validate()?;
        let found = match self.describe_topic(name).await {
            Err(error) if error.code() == Some(crate::ErrorCode::UnknownTopic) => {
                self.create_topic(name, config).await
            }
            found => found,
        };
        match found {
            Err(error) if error.code() == Some(crate::ErrorCode::AlreadyExists) => {
                self.describe_topic(name).await
            }
            found => found,
        }
    }

    /// Returns the cluster's defaults for new topics. That of `bucket` applies only while the
    /// cluster has a bucket.
    pub async fn topic_defaults(&self) -> Result<TopicOptions, Error> {
        self.read("read the defaults for topics", request::TopicDefaults)
            .await
    }

    /// Changes the cluster's defaults for new topics, and returns all of them. It changes no topic.
    /// Fails if a value is out of bounds, or until the upgrade from 0.3.0 is finished.
    ///
    /// ```
    /// # seamlog::example::run(async |client, _| {
    /// let (admin, mut change) = (client.operator(), seamlog::unstable::AlterDefaults::default());
    /// change.set.segment_bytes = Some(512 << 20);
    /// admin.alter_topic_defaults(change).await?;
    /// assert_eq!(admin.topic_defaults().await?.segment_bytes, Some(512 << 20));
    /// # Ok(()) });
    /// ```
    pub async fn alter_topic_defaults(&self, change: AlterDefaults) -> Result<TopicOptions, Error> {
        change.validate()?;
        let request = request::AlterTopicDefaults { change };
        self.change("change the defaults for topics", request).await
    }

    /// Changes the settings that are `Some` in `patch`, and returns the changed topic. Fails if a
    /// setting is out of bounds.
    ///
    /// If `patch` sets the replicas or the ack quorum, the logs of the topic's consumer groups then
    /// get at least as many, and so does a group's log that cannot be read. That takes further
    /// requests, each with its own timeout. If one fails, the topic stays changed: repeat the call.
    pub async fn alter_topic(&self, name: &str, patch: AlterTopic) -> Result<TopicInfo, Error> {
        let what = format!("alter topic {name:?}");
        let topic = self.alter_one_topic(&what, name, patch).await?;
        // A service of the release before skips a setting that it lacks, and reports success.
        let wanted = patch.applied_to(&topic.config);
        let mut new = TopicConfig::SETTINGS
            .iter()
            .filter(|it| it.level > OLDEST_LEVEL);
        if let Some(skipped) = new.find(|it| (it.value)(&wanted) != (it.value)(&topic.config)) {
            let flag = skipped.flag;
            let why = format!("{flag} is unchanged: run `seam cluster finish-upgrade` first");
            let error = WireError::refused(ErrorCode::InvalidArgument, why);
            return Err(Error::during(what)(error));
        }
        if (patch.replicas.is_some() || patch.ack_quorum.is_some()) && !is_internal(name) {
            self.client.groups().raise_logs(&topic).await?;
        }
        Ok(topic)
    }

    /// Like [`Self::alter_topic`], but leaves the groups alone. `what` names the request in errors.
    pub(crate) async fn alter_one_topic(
        &self,
        what: &str,
        name: &str,
        patch: AlterTopic,
    ) -> Result<TopicInfo, Error> {
        let name = name.to_owned();
        self.change(what, request::AlterTopic { name, patch }).await
    }

    /// Deletes a topic with all its records. Fails if the name begins with `seam.`, except that an
    /// admin may delete `seam.txn`. The cluster then forgets all transactions.
    pub async fn delete_topic(&self, name: &str) -> Result<(), Error> {
        if name != seamlog_wire::txn::LOG_TOPIC {
            validate_user_name(name)?;
        }
        self.delete_internal_topic(name).await
    }

    /// Like [`Self::delete_topic`], but allows names that begin with `seam.`.
    pub(crate) async fn delete_internal_topic(&self, name: &str) -> Result<(), Error> {
        let change = request::DeleteTopic { name: name.into() };
        self.change(&format!("delete topic {name:?}"), change).await
    }

    /// Returns all topics sorted by name, including Seamlog's internal ones (`seam.*`).
    pub async fn list_topics(&self) -> Result<Vec<TopicInfo>, Error> {
        let mut topics = self.read("list topics", request::ListTopics).await?;
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(topics)
    }

    /// Returns a topic with its settings, ranges and segments.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// use seamlog::unstable::*;
    /// let info: TopicInfo = client.operator().describe_topic(topic).await?;
    /// let range: &RangeInfo = &info.ranges[0];
    /// assert_eq!(range.chain().last(), range.head());
    /// for SegmentInfo { copies: SegmentCopies { holders, .. }, recovery, .. } in info.segments() {
    ///     for HolderInfo { node, condition } in holders {
    ///         println!("node {node} has a good copy: {}", CopyCondition::is_good(*condition));
    ///     }
    ///     if let Some(RecoveryInfo { agent, .. }) = recovery {
    ///         println!("node {agent} has run a recovery");
    ///     }
    /// }
    /// # Ok(()) });
    /// ```
    pub async fn describe_topic(&self, name: &str) -> Result<TopicInfo, Error> {
        let query = request::DescribeTopic { name: name.into() };
        self.read(&format!("describe topic {name:?}"), query).await
    }

    /// Like [`Self::describe_topic`] without the sealed segments, which cost metad time.
    pub(crate) async fn describe_heads(&self, name: &str) -> Result<TopicInfo, Error> {
        let query = request::DescribeHeads { name: name.into() };
        self.read(&format!("describe topic {name:?}"), query).await
    }

    /// Returns all segd nodes sorted by id, including dead ones.
    ///
    /// ```
    /// # seamlog::example::run(async |client, _| {
    /// use seamlog::unstable::{DiskSpace, NodeCopies, NodeInfo, NodeOrphans};
    /// use seamlog::unstable::{SpaceLevel, TopicBytes};
    /// for node in client.operator().list_nodes().await? {
    ///     let NodeInfo { name, copies: NodeCopies { held, .. }, .. } = node;
    ///     println!("{name} holds {held} copies");
    ///     if DiskSpace::needs_attention(&node.space) {
    ///         let largest: Vec<TopicBytes> = node.largest_topics;
    ///         println!("full: {}, {largest:?}", node.space.level == SpaceLevel::Full);
    ///     }
    /// }
    /// for NodeOrphans { node, segments, .. } in client.operator().list_orphans().await? {
    ///     assert!(segments.is_empty(), "{node} has orphans");
    /// }
    /// # Ok(()) });
    /// ```
    pub async fn list_nodes(&self) -> Result<Vec<NodeInfo>, Error> {
        self.read("list nodes", request::ListNodes).await
    }

    /// Returns, for each node, the number of segments that it keeps although no topic has them, and
    /// up to 10,000 of their ids. They remain after the cluster was bootstrapped again from an
    /// older state.
    pub async fn list_orphans(&self) -> Result<Vec<NodeOrphans>, Error> {
        self.read("list orphans", request::ListOrphans).await
    }

    /// Asks the head segment of one range, or of all ranges for `None`, to roll to its successor
    /// now. Returns the ids of these heads without waiting for the rolls.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// use seamlog::unstable::{RollAnnouncement, RollRecord, RollRecovery};
    /// use seamlog::Offset;
    /// client.operator().roll_topic(topic, None).await?;
    /// while client.operator().roll_history(topic, 1).await?.is_empty() {
    ///     tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    /// }
    /// let (roll, trace): (RollRecord, _) = client.operator().traced_rolls(topic, 1).await?[0];
    /// assert_eq!(roll.end, Offset(3));
    /// println!("announced in {} µs, trace {trace:?}", roll.announce_us());
    /// if let Some(RollRecovery { work_us, .. }) = roll.recovery {
    ///     println!("recovered in {work_us} µs");
    /// } else if let Some(RollAnnouncement { fill, hard, .. }) = roll.stats.announced {
    ///     println!("announced at {fill} of {hard}");
    /// }
    /// # Ok(()) });
    /// ```
    pub async fn roll_topic(
        &self,
        name: &str,
        range_index: Option<u32>,
    ) -> Result<Vec<u64>, Error> {
        let what = format!("roll topic {name:?}");
        let name = name.to_owned();
        self.change(&what, request::RollTopic { name, range_index })
            .await
    }

    /// Gives up the records of `segment` that no reachable replica holds. This cannot be undone.
    /// The range with index `range` continues in a new segment, and readers are told of the gap.
    ///
    /// Fails unless `segment` is the head of the range and its `stuck` is set.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// let range = client.operator().describe_topic(topic).await?.ranges.remove(0);
    /// match client.operator().accept_loss(topic, 0, range.head().unwrap().id).await {
    ///     Ok(accepted) => println!("continues in {}", accepted.candidate),
    ///     Err(refusal) => assert_eq!(range.stuck, None, "{refusal}"),
    /// }
    /// # Ok(()) });
    /// ```
    pub async fn accept_loss(
        &self,
        name: &str,
        range: u32,
        segment: u64,
    ) -> Result<AcceptedLoss, Error> {
        let what = format!("accept the loss of segment {segment} of {name:?}");
        let change = request::AcceptLoss {
            name: name.into(),
            range_index: range,
            segment: SegmentId(segment),
        };
        self.change(&what, change).await
    }

    /// Lists the sealed records of the range with index `range` that no live node can read. The
    /// answer only counts the segments that nodes are still searching, or that do not fit into it.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// use seamlog::unstable::{LossConsent, SealedLoss, SegmentLoss};
    /// let SealedLoss { segments, code, .. } = client.operator().sealed_loss(topic, 0).await?;
    /// for SegmentLoss { segment, holes } in &segments {
    ///     println!("segment {segment} lacks {holes:?}");
    /// }
    /// let consent = LossConsent { code, also_absent: Vec::new() };
    /// let accepted = client.operator().accept_sealed_loss(topic, 0, consent).await;
    /// assert!(accepted.is_err(), "this topic has lost nothing");
    /// # Ok(()) });
    /// ```
    pub async fn sealed_loss(&self, name: &str, range: u32) -> Result<SealedLoss, Error> {
        let query = request::SealedLoss {
            name: name.into(),
            range_index: range,
        };
        self.read(&format!("list the lost records of {name:?}"), query)
            .await
    }

    /// Gives up the records that [`Self::sealed_loss`] listed. This cannot be undone. Fails if the
    /// list has changed, or has an absent node that `consent` does not name.
    pub async fn accept_sealed_loss(
        &self,
        name: &str,
        range: u32,
        consent: LossConsent,
    ) -> Result<(), Error> {
        let change = request::AcceptSealedLoss {
            name: name.into(),
            range_index: range,
            consent,
        };
        self.change(&format!("accept the loss in {name:?}"), change)
            .await
    }

    /// Starts draining the node with this id. A draining node gets no new segments, and its open
    /// segments roll away. Does not wait for these rolls. If `drain` is `false`, stops the draining
    /// and cancels a removal of the node, or lets a removed node join again.
    pub async fn drain_node(&self, node: u32, drain: bool) -> Result<(), Error> {
        let what = format!("drain node {node}");
        let node = NodeId(node);
        self.change(&what, request::DrainNode { node, drain }).await
    }

    /// Returns the `last` newest rolls of each range, oldest first; for 0, all that metad keeps.
    pub async fn roll_history(&self, name: &str, last: u32) -> Result<Vec<RollRecord>, Error> {
        let rolls = self.traced_rolls(name, last).await?;
        Ok(rolls.into_iter().map(|(roll, _)| roll).collect())
    }

    /// Like [`Self::roll_history`], but pairs each roll with its trace context, if metad has one.
    pub async fn traced_rolls(&self, name: &str, last: u32) -> Result<Vec<TracedRoll>, Error> {
        let what = format!("roll history of {name:?}");
        let name = name.to_owned();
        self.read(&what, request::RollHistory { name, last }).await
    }

    /// Returns the rolls and recoveries of the last `period` with the longest
    /// pauses, longest first, of all topics that this client may describe. It returns
    /// at most `count`, and at most 1,000. Fails until the upgrade from 0.3.0 is finished.
    ///
    /// ```
    /// # seamlog::example::run(async |client, _| {
    /// use seamlog::unstable::{RangeRoll, RollPause};
    /// let hour = std::time::Duration::from_secs(3600);
    /// for RangeRoll { topic, roll, .. } in client.operator().worst_rolls(hour, 10).await? {
    ///     let RollPause { took_us, .. } = roll.pause.unwrap();
    ///     println!("a roll of {topic} held an append for {took_us} µs");
    /// }
    /// # Ok(()) });
    /// ```
    pub async fn worst_rolls(&self, period: Duration, count: u32) -> Result<Vec<RangeRoll>, Error> {
        let period_ms = u64::try_from(period.as_millis()).unwrap_or(u64::MAX);
        let since_unix_ms = seamlog_transport::clock::unix_ms().saturating_sub(period_ms);
        let request = request::WorstRolls {
            since_unix_ms,
            count,
        };
        self.read("find the worst rolls", request).await
    }

    /// Returns the status of one metad member: the leader, if the client knows it.
    pub async fn status(&self) -> Result<Status, Error> {
        let Some(meta) = self.meta() else {
            return forwarded::status(&self.client).await;
        };
        let answer = meta.status(seamlog_grpc::StatusRequest {}).await;
        answer.map_err(|error| read_error("status", error))
    }
}

/// Converts the error of a change. If metad did not answer, the result says whether the change may
/// have happened.
fn change_error(what: &str, error: MetaError) -> Error {
    let unsure = error.is_unsure();
    let is_refusal = matches!(error, MetaError::Refused(_));
    let mut error = read_error(what, error);
    match &mut error {
        Error::Request { source, .. } if unsure => source.certainty = Certainty::Indeterminate,
        Error::Request { source, .. } if !is_refusal => source.detail += "; nothing was changed",
        _ => {}
    }
    error
}

/// Converts the error of a request that changes nothing.
fn read_error(what: &str, error: MetaError) -> Error {
    let what = what.to_owned();
    let detail = error.to_string();
    if let MetaError::Undecodable(_) = error {
        return Error::Protocol { what, detail };
    }
    let is_temporary = error.is_temporary();
    let mut source = WireError::from(error);
    source.certainty = Certainty::Definite;
    source.retryable |= is_temporary;
    Error::during(what)(source)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn no_answer(unsure: bool) -> MetaError {
        MetaError::Deadline {
            call: "x",
            timeout_ms: 1,
            last: String::new(),
            unsure,
        }
    }

    /// `seam bucket adopt` gave up after seconds, although metad had asked it to wait.
    #[test]
    fn a_refusal_for_now_is_retryable() {
        let mut status = tonic::Status::failed_precondition("the old cluster may still run");
        assert!(!change_error("", MetaError::Refused(status.clone())).is_retryable());
        let key = seamlog_transport::meta_client::RETRY_KEY;
        let flag = tonic::metadata::MetadataValue::from_static("1");
        status.metadata_mut().insert(key, flag);
        assert!(change_error("", MetaError::Refused(status)).is_retryable());
    }

    #[test]
    fn only_a_change_in_doubt_may_have_happened() {
        let refused = MetaError::Refused(tonic::Status::already_exists("it exists"));
        let text = change_error("create topic", refused).to_string();
        assert_eq!(text, "create topic: AlreadyExists: it exists");
        for (unsure, ending) in [
            (true, "(it may have happened)"),
            (false, "nothing was changed"),
        ] {
            let text = change_error("", no_answer(unsure)).to_string();
            assert!(text.ends_with(ending), "{text}");
            let text = read_error("", no_answer(unsure)).to_string();
            assert!(!text.contains("happen") && !text.contains("changed"));
        }
    }
}
