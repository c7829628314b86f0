//! Takes a group back to the commits that it had at an earlier time.
//!
//! A reset to that time would seek by the arrival times of the topic's records, and so skip the
//! backlog that the group had then. A rewind instead replays the group's own log up to that time.

use super::Groups;
use super::admin::unknown;
use super::log::{self, GroupLog};
use crate::error::GroupAdminError;
use seamlog_group::admin::Reset;
use seamlog_group::topic_of;
use seamlog_wire::Offset;
use std::collections::BTreeMap;

impl Groups {
    /// Lowers the group's committed offsets to those that it had at the Unix time `unix_ms`, or up
    /// to 1.1 s before. A range without a commit at that time goes back to its earliest offset. No
    /// offset rises, so the group repeats work and skips none.
    ///
    /// It covers `topic`, or else all topics of the group, one after the other.
    /// Returns the offsets that it has lowered, by topic and range index. `force` is that of
    /// [`Self::reset`].
    ///
    /// # Errors
    /// Changes nothing if the client may not describe one of those topics, or if the 8 MiB of the
    /// group's log no longer reach back to that time. After any other error, repeat the call.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// # let group = topic;
    /// use seamlog::{Offset, ReadFrom, ResetTo};
    ///
    /// client.consumer(topic).group(group).build().await?.close().await?;
    /// let groups = client.groups();
    /// groups.reset(group, topic, ResetTo(ReadFrom::Latest), &[], false).await?;
    /// let lowered = groups.rewind(group, 0, None, false).await?;
    /// assert_eq!(lowered[topic][&0], Offset(0));
    /// # Ok(()) });
    /// ```
    pub async fn rewind(
        &self,
        group: &str,
        unix_ms: i64,
        topic: Option<&str>,
        force: bool,
    ) -> Result<BTreeMap<String, BTreeMap<u32, Offset>>, GroupAdminError> {
        if let Some(topic) = topic {
            crate::query::find_topic(&self.client, topic).await?;
        }
        let log = self.find_log(&topic_of(group)).await?;
        let log = log.ok_or_else(|| unknown(group))?;
        let then = GroupLog::state_at(&self.client, group, unix_ms).await?;
        let now = GroupLog::read(&self.client, group).await?;
        let mut resets = Vec::new();
        for (name, progress) in now.state().topics() {
            if topic.is_some_and(|it| it != name) {
                continue;
            }
            // The commits in a deleted topic concern nobody.
            let found = log::find(&self.client, name).await?;
            let Some(found) = found.filter(|it| it.id == progress.id) else {
                continue;
            };
            let mut offsets = Vec::new();
            for (range, present) in (0u32..).zip(&progress.ownerships) {
                let earlier = match then.commit_of(name, found.id, range) {
                    Some((offset, _)) => offset,
                    None => self.client.offsets(name, range).await?.earliest,
                };
                offsets.extend((Some(earlier) < present.committed).then_some((range, earlier)));
            }
            if !offsets.is_empty() {
                let topic = log::subscription(name, found);
                resets.push(Reset {
                    force,
                    topic,
                    offsets,
                });
            }
        }
        let mut lowered = BTreeMap::new();
        for reset in resets {
            let offsets = BTreeMap::from_iter(reset.offsets.iter().copied());
            lowered.insert(reset.topic.topic.clone(), offsets);
            self.apply(group, &log, reset).await?;
        }
        Ok(lowered)
    }
}
