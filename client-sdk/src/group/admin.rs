//! Asks a router to reset or delete a consumer group.

use super::log;
use super::upkeep::LogNeeds;
use crate::admin::forwarded;
use crate::consumer::{ReadFrom, TopicReader, resolve};
use crate::error::{Error, GroupAdminError, require_range};
use crate::{Client, Offsets};
use bytes::Bytes;
use seamlog_group::admin::{GroupAction, GroupAnswer, GroupRequest, LogId, Reset, Silence};
use seamlog_group::topic_of;
use seamlog_wire::Offset;
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::ToRouter;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often a reset or a deletion asks whether a silent member's session has timed out.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Where a reset moves committed offsets.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// use seamlog::{Groups, Offset, ReadFrom, ResetTo};
///
/// client.consumer(topic).group(group).build().await?.close().await?;
/// let groups: Groups = client.groups();
/// let moved = groups.reset(group, topic, ResetTo(ReadFrom::Last(1)), &[], false).await?;
/// assert_eq!(moved[&0], Offset(2));
/// # Ok(()) });
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResetTo(pub ReadFrom);

/// Manages the consumer groups of a cluster. Cheap to clone.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// client.consumer(topic).group(group).build().await?.close().await?;
/// let groups = client.groups();
/// assert!(groups.list().await?.iter().any(|name| name == group));
/// assert!(groups.describe(group).await?.members.is_empty());
/// groups.reset(group, topic, seamlog::ResetTo(seamlog::ReadFrom::Latest), &[], false).await?;
/// groups.delete(group, false).await?;
/// # Ok(()) });
/// ```
#[derive(Clone, Debug)]
pub struct Groups {
    pub(crate) client: Client,
}

impl Groups {
    /// Sets the group's committed offsets in the ranges `only` of `topic`, or in all ranges if
    /// `only` is empty. Returns the new offsets by range index once the group's log confirms them.
    /// The group must exist, and an explicit offset must lie within each range.
    ///
    /// Without `force`, fails while a running member consumes the topic, and may take a session
    /// timeout to evict dead members. With `force`, running members continue from the new offsets.
    /// Kafka members block a reset whichever topics they consume, and `force` makes them join
    /// again.
    pub async fn reset(
        &self,
        group: &str,
        topic: &str,
        to: ResetTo,
        only: &[u32],
        force: bool,
    ) -> Result<BTreeMap<u32, Offset>, GroupAdminError> {
        let subscription =
            log::subscription(topic, crate::query::find_topic(&self.client, topic).await?);
        let log = self.find_log(&topic_of(group)).await?;
        let log = log.ok_or_else(|| unknown(group))?;
        for range in only {
            require_range(topic, *range, subscription.ranges)?;
        }
        let mut ranges = Vec::from_iter(0..subscription.ranges);
        ranges.retain(|range| only.is_empty() || only.contains(range));
        let offsets = self.resolve(topic, to.0, ranges).await?;
        let reset = Reset {
            force,
            topic: subscription,
            offsets: offsets.clone().into_iter().collect(),
        };
        self.apply(group, &log, reset).await.map(|()| offsets)
    }

    pub(super) async fn apply(
        &self,
        group: &str,
        log: &LogId,
        reset: Reset,
    ) -> Result<(), GroupAdminError> {
        LogNeeds::copies(&self.client, group, &reset.topic.topic)
            .raise()
            .await?;
        let action = |silence| GroupAction::Reset {
            reset: reset.clone(),
            silence,
        };
        let what = format!("reset group {group:?}");
        match self.ask_when_idle(&what, log, &action).await? {
            GroupAnswer::Reset => Ok(()),
            other => Err(refusal(group, other)),
        }
    }

    /// Returns the offset that `to` stands for in each of `ranges`.
    async fn resolve(
        &self,
        topic: &str,
        to: ReadFrom,
        ranges: Vec<u32>,
    ) -> Result<BTreeMap<u32, Offset>, GroupAdminError> {
        let reader = TopicReader::connect(&self.client.consumer(topic).follow(false), true).await?;
        let mut offsets = BTreeMap::new();
        for range in ranges {
            let failed = Error::during(format!("find the new offset of range {range}"));
            let offset = resolve(&reader.source, range, to).await.map_err(failed)?;
            if let ReadFrom::Offset(_) = to {
                let Offsets {
                    earliest, latest, ..
                } = self.client.offsets(topic, range).await?;
                if offset < earliest || offset > latest {
                    return Err(GroupAdminError::OutOfRange {
                        topic: topic.to_owned(),
                        range,
                        offset,
                        earliest,
                        latest,
                    });
                }
            }
            offsets.insert(range, offset);
        }
        Ok(offsets)
    }

    /// Deletes a group and its committed offsets. Without `force`, fails while the group has a
    /// running member, and may take a session timeout to evict dead members. With `force`, running
    /// native members stop with an error, and Kafka members create the group again.
    pub async fn delete(&self, group: &str, force: bool) -> Result<(), GroupAdminError> {
        let log = self.find_log(&topic_of(group)).await?;
        let log = log.ok_or_else(|| unknown(group))?;
        // Force must work even if no router can read the log.
        if force {
            return Ok(self
                .client
                .operator()
                .delete_internal_topic(&log.topic)
                .await?);
        }
        let action = |silence| GroupAction::Delete { silence };
        let what = format!("delete group {group:?}");
        match self.ask_when_idle(&what, &log, &action).await? {
            GroupAnswer::Gone => Ok(()),
            other => Err(refusal(group, other)),
        }
    }

    pub(super) async fn find_log(&self, topic: &str) -> Result<Option<LogId>, Error> {
        let found = log::find(&self.client, topic).await?;
        Ok(found.map(|it| LogId {
            topic: topic.to_owned(),
            id: it.id,
        }))
    }

    /// Repeats a request until the group's silent members have timed out, or one has written.
    async fn ask_when_idle(
        &self,
        what: &str,
        log: &LogId,
        action: &(dyn Fn(Option<Silence>) -> GroupAction + Sync),
    ) -> Result<GroupAnswer, Error> {
        let mut answer = self.ask(what, log, action(None)).await?;
        let since = Instant::now();
        while let GroupAnswer::Silent { end } = answer {
            sleep(CHECK_INTERVAL).await;
            let waited_ms = since.elapsed().as_millis() as u64;
            let action = action(Some(Silence { end, waited_ms }));
            answer = self.ask(what, log, action).await?;
        }
        Ok(answer)
    }

    pub(super) async fn ask(
        &self,
        what: &str,
        log: &LogId,
        action: GroupAction,
    ) -> Result<GroupAnswer, Error> {
        let log = log.clone();
        let body = Bytes::from(GroupRequest { log, action }.encode());
        let frame_for = |_| Frame::new(ToRouter::Group).payload(body.clone());
        let answer = forwarded::repeat(&self.client, &frame_for).await;
        let answer = answer.map_err(Error::during(what))?;
        GroupAnswer::decode(&answer).map_err(|error| Error::Protocol {
            what: what.to_owned(),
            detail: error.to_string(),
        })
    }
}

pub(super) fn unknown(group: &str) -> GroupAdminError {
    refusal(group, GroupAnswer::Gone)
}

/// Converts an answer that is not the success of its request.
fn refusal(group: &str, answer: GroupAnswer) -> GroupAdminError {
    let group = group.to_owned();
    let detail = match answer {
        GroupAnswer::Gone => return GroupAdminError::Unknown { group },
        GroupAnswer::InUse { members } => return GroupAdminError::InUse { group, members },
        GroupAnswer::Refused { why } => why,
        GroupAnswer::Member(_)
        | GroupAnswer::Described(_)
        | GroupAnswer::Reset
        | GroupAnswer::Silent { .. } => {
            format!("the router sent the unexpected answer {answer:?}")
        }
    };
    GroupAdminError::Log { group, detail }
}
