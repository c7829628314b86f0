//! Shows a member's ranges, and pauses, resumes and moves single ones.

use super::GroupConsumer;
use crate::consumer::{ReadFrom, resolve};
use crate::error::{Error, require_in, require_range};
use seamlog_group::membership::RangeKey;
use seamlog_sdk_core::group::member::Call;
use seamlog_wire::{ErrorCode, Offset, WireError};
use std::collections::BTreeMap;

/// A member's status and ranges at one moment.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// use seamlog::GroupConsumer;
/// let mut consumer: GroupConsumer = client.consumer(topic).group(group).build().await?;
/// consumer.next().await;
/// assert_eq!(consumer.ranges(topic)?, 1);
/// assert_eq!(consumer.assignment().ranges[&(topic.into(), 0)], Some(seamlog::Offset(1)));
/// # Ok(()) });
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Assignment {
    /// False until the member's join is confirmed, and again while it rejoins.
    pub joined: bool,
    /// The group's generation when the member last heard of it. It rises whenever the members
    /// change, a range moves or is reset, or a transaction's batch must come again.
    pub generation: u64,
    /// The member's ranges by topic and index, including those that it is handing over. Each maps
    /// to the next offset to deliver, or to `None` if that is unknown or an error comes first.
    pub ranges: BTreeMap<(String, u32), Option<Offset>>,
    /// The number of further ranges that the member is about to get.
    pub waiting: u32,
    /// How often the member had to rejoin, because it was evicted.
    pub evictions: u64,
}

impl GroupConsumer {
    /// Returns the number of ranges of `topic`. It counts added ones within about ten seconds.
    ///
    /// # Errors
    /// Fails if the member does not read that topic.
    pub fn ranges(&self, topic: &str) -> Result<u32, Error> {
        let found = self.feed.source_of(topic)?.found;
        let counts = &self.shared.ownership.lock().range_counts;
        Ok(counts.get(&found.id).copied().unwrap_or(found.ranges))
    }

    fn key(&self, topic: &str, range: u32) -> Result<RangeKey, Error> {
        require_range(topic, range, self.ranges(topic)?)?;
        let topic = self.feed.source_of(topic)?.found.id;
        Ok(RangeKey { topic, range })
    }

    /// Returns the member's current status and ranges.
    pub fn assignment(&self) -> Assignment {
        let ownership = self.shared.ownership.lock();
        let ranges = ownership.ranges.keys().map(|&key| {
            let next = ownership.next(key).filter(|_| self.feed.error.is_none());
            ((self.feed.topic_of(key), key.range), next)
        });
        Assignment {
            ranges: ranges.collect(),
            ..ownership.status
        }
    }

    /// Returns a number that is higher for each later owner of the range, and after each seek or
    /// reset. Store it with your results, and let your database refuse a lower one: a member that
    /// was frozen can then not overwrite its successor. It belongs to the records delivered last,
    /// even if the range has moved since. `None` if the member did not own the range then.
    pub fn fencing_token(&self, topic: &str, range: u32) -> Option<u64> {
        let topic = self.feed.source_of(topic).ok()?.found.id;
        let owned = self.feed.owned.get(&RangeKey { topic, range })?;
        Some(self.shared.fencing_token(owned.term))
    }

    /// Delivers no records of the range with this index until [`Self::resume`], even if the range
    /// leaves and returns. The member keeps the range.
    ///
    /// # Errors
    /// Fails if the member's topics have no such range.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// # let group = topic;
    /// let mut consumer = client.consumer(topic).group(group).build().await?;
    /// consumer.next().await;
    /// let token = consumer.fencing_token(topic, 0);
    /// consumer.pause(topic, 0)?;
    /// consumer.seek(topic, 0, seamlog::ReadFrom::Last(1)).await?;
    /// consumer.resume(topic, 0)?;
    /// assert_eq!(consumer.next().await.unwrap()?.value.unwrap(), "c");
    /// assert!(consumer.fencing_token(topic, 0) > token);
    /// # Ok(()) });
    /// ```
    pub fn pause(&mut self, topic: &str, range: u32) -> Result<(), Error> {
        self.feed.paused.insert(self.key(topic, range)?);
        self.shared.ownership.lock().ranges_changed = true;
        Ok(())
    }

    /// Continues a paused range with its first undelivered record.
    ///
    /// # Errors
    /// Those of [`Self::pause`].
    pub fn resume(&mut self, topic: &str, range: u32) -> Result<(), Error> {
        self.feed.paused.remove(&self.key(topic, range)?);
        self.shared.ownership.lock().ranges_changed = true;
        Ok(())
    }

    /// Moves an owned range, and the group's commit in it, forward or back to `to`. Returns the new
    /// offset once a router confirms it. The range's unfinished records no longer count, and its
    /// [fencing token](Self::fencing_token) rises, without an event.
    ///
    /// # Errors
    /// Fails if the offset is outside the range, or the member does not own the range.
    pub async fn seek(&mut self, topic: &str, range: u32, to: ReadFrom) -> Result<Offset, Error> {
        let key = self.key(topic, range)?;
        let source = &std::sync::Arc::clone(self.feed.source_of(topic)?);
        let failed = || Error::during(format!("seek in {topic:?}, range {range}"));
        let found = tokio::time::timeout(source.request_timeout, resolve(source, range, to)).await;
        let late = |_| Err(source.connector.timeout_error(source.request_timeout, None));
        let to = found.unwrap_or_else(late).map_err(failed())?;
        let ends = source
            .query(range, source.request_timeout)
            .run(&source.connector)
            .await;
        let (_, ends) = ends.map_err(failed())?;
        require_in("the offset", to.0, ends.earliest.0..=ends.latest.0)?;
        let error = match self.request(Some(Call::Seek { range: key, to })).await {
            Ok(()) => {
                self.feed.on_seek(key);
                return Ok(to);
            }
            Err(crate::CommitError::Unknown { .. }) => WireError::unknown(
                ErrorCode::DeadlineExceeded,
                "not confirmed in time; seek again",
            ),
            Err(crate::CommitError::Fenced { .. }) => {
                let detail = "this member does not own the range; seek after its `Assigned` event";
                WireError::refused(ErrorCode::InvalidArgument, detail)
            }
            Err(error) => WireError::refused(ErrorCode::Unavailable, error.to_string()),
        };
        Err(failed()(error))
    }
}
