//! Shows a member's ranges, and pauses, resumes and moves single ones.

use super::GroupConsumer;
use super::member_loop::MemberRequest;
use crate::consumer::{ReadFrom, resolve};
use crate::error::{Error, require_in, require_range};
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
/// assert_eq!(consumer.ranges(), 1);
/// assert_eq!(consumer.assignment().ranges[&0], Some(seamlog::Offset(1)));
/// # Ok(()) });
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Assignment {
    /// False until the member's join is confirmed, and again while it rejoins.
    pub joined: bool,
    /// Rises whenever the members change, or a range moves or is reset.
    pub generation: u64,
    /// The member's ranges by index, including those that it is handing over. Each maps to the next
    /// offset to deliver, or to `None` if that is unknown or the consumer yields an error first.
    pub ranges: BTreeMap<u32, Option<Offset>>,
    /// The topic's other ranges, by index.
    pub others: BTreeMap<u32, OtherRange>,
    /// The number of ranges that other members are handing over to this one.
    pub waiting: u32,
    /// How often the member had to rejoin, because it was evicted or lost its place in the group's
    /// log.
    pub evictions: u64,
}

/// A range that another member owns.
///
/// ```
/// # seamlog::example::run(async |client, topic| {
/// # let group = topic;
/// let mut consumer = client.consumer(topic).group(group).build().await?;
/// consumer.next().await;
/// let second = client.consumer(topic).group(group).build().await?;
/// while !second.assignment().others.get(&0).is_some_and(|range| range.owner_is_alive) {
///     tokio::time::sleep(std::time::Duration::from_millis(50)).await;
/// }
/// # Ok(()) });
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct OtherRange {
    /// The group's committed offset, if it has one.
    pub committed: Option<Offset>,
    /// Whether the owner has written to the group's log since this member joined. If not, it does
    /// so or loses the range within its session timeout.
    pub owner_is_alive: bool,
}

impl GroupConsumer {
    /// Returns the number of ranges of the topic. It counts added ones within about ten seconds.
    pub fn ranges(&self) -> u32 {
        let known = self.shared.ownership.lock().all_ranges.len() as u32;
        known.max(self.feed.reader.source.found.ranges)
    }

    /// Returns the member's current status and ranges.
    pub fn assignment(&self) -> Assignment {
        let ownership = self.shared.ownership.lock();
        let next = |range| ownership.next(range).filter(|_| self.feed.error.is_none());
        let all = (0..).zip(ownership.all_ranges.iter().copied());
        Assignment {
            ranges: ownership
                .ranges
                .keys()
                .map(|&range| (range, next(range)))
                .collect(),
            others: all
                .filter(|(range, _)| !ownership.ranges.contains_key(range))
                .collect(),
            ..ownership.status
        }
    }

    /// Returns a number that is higher for each later owner of the range, and after each seek or
    /// reset. Store it with your results, and let your database refuse a lower one: a member that
    /// was frozen can then not overwrite its successor. It belongs to the records delivered last,
    /// even if the range has moved since. `None` if the member did not own the range then.
    pub fn fencing_token(&self, range: u32) -> Option<u64> {
        Some(self.shared.fencing_token(self.feed.owned.get(&range)?.term))
    }

    /// Delivers no records of the range with this index until [`Self::resume`], even if the range
    /// leaves and returns. The member keeps the range. Fails if the topic has no such range.
    ///
    /// ```
    /// # seamlog::example::run(async |client, topic| {
    /// # let group = topic;
    /// let mut consumer = client.consumer(topic).group(group).build().await?;
    /// consumer.next().await;
    /// let token = consumer.fencing_token(0);
    /// consumer.pause(0)?;
    /// consumer.seek(0, seamlog::ReadFrom::Last(1)).await?;
    /// consumer.resume(0)?;
    /// assert_eq!(consumer.next().await.unwrap()?.value.unwrap(), "c");
    /// assert!(consumer.fencing_token(0) > token);
    /// # Ok(()) });
    /// ```
    pub fn pause(&mut self, range: u32) -> Result<(), Error> {
        self.resume(range)?;
        self.feed.paused.insert(range);
        Ok(())
    }

    /// Continues a paused range with its first undelivered record. Fails as [`Self::pause`] does.
    pub fn resume(&mut self, range: u32) -> Result<(), Error> {
        let source = &self.feed.reader.source;
        require_range(&source.topic, range, self.ranges())?;
        self.feed.paused.remove(&range);
        self.shared.ownership.lock().ranges_changed = true;
        Ok(())
    }

    /// Moves an owned range, and the group's commit in it, forward or back to `to`. Returns the new
    /// offset once the group's log confirms it. The range's unfinished records no longer count, and
    /// its [fencing token](Self::fencing_token) rises, without an event. Fails if the offset is
    /// outside the range or the member does not own it.
    pub async fn seek(&mut self, range: u32, to: ReadFrom) -> Result<Offset, Error> {
        let source = &std::sync::Arc::clone(&self.feed.reader.source);
        require_range(&source.topic, range, self.ranges())?;
        let failed = || Error::during(format!("seek in range {range}"));
        let found = tokio::time::timeout(source.request_timeout, resolve(source, range, to)).await;
        let late = |_| Err(source.connector.timeout_error(source.request_timeout, None));
        let to = found.unwrap_or_else(late).map_err(failed())?;
        let ends = source
            .query(range, source.request_timeout)
            .run(&source.connector)
            .await;
        let (_, ends) = ends.map_err(failed())?;
        require_in("the offset", to.0, ends.earliest.0..=ends.latest.0)?;
        let error = match self.request(MemberRequest::Seek { range, to }).await {
            Ok(()) => {
                self.feed.on_seek(range);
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
