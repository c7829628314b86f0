//! Finds a group's log, an internal topic with one range, and replays it for a rewind.

use crate::consumer::resolve;
use crate::error::{ConsumeError, Error, GroupAdminError, require};
use crate::query::{self, FoundTopic};
use crate::{Client, ConsumedRecord, Consumer, Offsets, ReadFrom};
use seamlog_group::entry::Subscription;
use seamlog_group::log::{is_plain_name, recent_start, topic_of};
use seamlog_group::replay::{LogRecord, Replay};
use seamlog_group::state::Group;
use seamlog_wire::admin::TopicInfo;
use seamlog_wire::{ErrorCode, Offset, WireError};
use std::ops::Range;
use tokio::time::{Instant, timeout_at};

/// A call that concerns many groups reads this many logs at a time.
pub const LOGS_AT_ONCE: usize = 32;

/// Checks the name of a group that a member wants to join.
pub fn check_name(group: &str) -> Result<(), Error> {
    let message = "a group needs a name of 1 to 117 of the characters a-z A-Z 0-9 . _ -";
    require(is_plain_name(group), message)
}

pub fn subscription(topic: &str, FoundTopic { id, ranges, .. }: FoundTopic) -> Subscription {
    let topic = topic.to_owned();
    Subscription { topic, id, ranges }
}

fn record(record: ConsumedRecord) -> LogRecord {
    LogRecord {
        offset: record.offset,
        timestamp_ms: record.timestamp_ms,
        value: record.value.unwrap_or_default(),
    }
}

/// Asks metad, or else a router, for `topic`, which may not exist. Fails if neither answers.
pub async fn find(client: &Client, topic: &str) -> Result<Option<FoundTopic>, Error> {
    match query::find_topic(client, topic).await {
        Err(error) if error.code() == Some(crate::ErrorCode::UnknownTopic) => Ok(None),
        found => found.map(Some),
    }
}

/// Returns `None` if metad's leader confirms that no topic has this name.
pub async fn describe(client: &Client, name: &str) -> Result<Option<TopicInfo>, Error> {
    match client.operator().describe_heads(name).await {
        Err(error) if error.code() == Some(crate::ErrorCode::UnknownTopic) => Ok(None),
        found => found.map(Some),
    }
}

/// One group's log.
pub struct GroupLog<'c> {
    client: &'c Client,
    /// The group's name.
    group: String,
    /// The group's state after the records that `reader` has yielded.
    replay: Replay,
    /// Reads the log, and waits for new records.
    reader: Consumer,
}

impl<'c> GroupLog<'c> {
    /// Opens the log and replays it up to its current end.
    pub async fn read(client: &'c Client, group: &str) -> Result<Self, GroupAdminError> {
        let (mut log, offsets) = Self::open(client, group).await?;
        if let Some(recent) = recent_start(&offsets) {
            log.apply_all(ReadFrom::Offset(recent), offsets.end).await?;
        }
        if log.replay.group().is_none() {
            log.apply_all(ReadFrom::Earliest, offsets.end).await?;
        }
        match log.replay.at_end() {
            Ok(_) => Ok(log),
            Err(error) => Err(log.error(error)),
        }
    }

    /// Returns the state after the entries that had surely arrived before `unix_ms`. Fails if
    /// retention has deleted the last snapshot before them.
    pub async fn state_at(
        client: &'c Client,
        group: &str,
        unix_ms: i64,
    ) -> Result<Group, GroupAdminError> {
        let (mut log, offsets) = Self::open(client, group).await?;
        let end = resolve(&log.reader.reader.source, 0, ReadFrom::ArrivalTime(unix_ms)).await;
        let end = end.map_err(Error::during(format!("search the log of group {group:?}")))?;
        if end == Offset(0) {
            return Ok(Group::default());
        }
        if end > offsets.start {
            log.apply_all(ReadFrom::Earliest, end).await?;
        }
        let why = "its log no longer reaches back to that time; reset it to an offset that it had \
                   surely processed, or to the earliest";
        log.replay.group().cloned().ok_or_else(|| log.error(why))
    }

    /// Also returns the offsets that the log has.
    async fn open(
        client: &'c Client,
        group: &str,
    ) -> Result<(Self, Range<Offset>), GroupAdminError> {
        let log = &topic_of(group);
        let group = group.to_owned();
        let reader = match client.consumer(log).range(0).build().await {
            Err(error) if error.code() == Some(crate::ErrorCode::UnknownTopic) => {
                return Err(GroupAdminError::Unknown { group });
            }
            opened => opened?,
        };
        let source = &reader.reader.source;
        let mut query = source.query(0, client.request_timeout());
        // The log may be so new that no router knows it yet.
        query.unknown_patience = client.request_timeout();
        let ends = query.run(&source.connector).await;
        let (
            _,
            Offsets {
                earliest, latest, ..
            },
        ) = ends.map_err(Error::during(format!("read group {group:?}")))?;
        let replay = Replay::new();
        let log = GroupLog {
            client,
            group,
            replay,
            reader,
        };
        Ok((log, earliest..latest))
    }

    async fn apply_all(&mut self, from: ReadFrom, end: Offset) -> Result<(), GroupAdminError> {
        self.replay = Replay::new();
        self.reader.seek(0, from).await?;
        let mut next = Offset(0);
        while next < end {
            next = self.apply_next(self.deadline()).await?;
        }
        Ok(())
    }

    pub fn state(&self) -> &Group {
        self.replay.group().expect("`read` has reached the end")
    }

    /// Returns the deadline of a request that starts now.
    fn deadline(&self) -> Instant {
        Instant::now() + self.client.request_timeout()
    }

    /// Reads one record or gap entry. Returns the next offset.
    async fn apply_next(&mut self, by: Instant) -> Result<Offset, GroupAdminError> {
        let next = timeout_at(by, self.reader.next()).await.map_err(|_| {
            let source = WireError::unknown(ErrorCode::DeadlineExceeded, "no record came in time");
            Error::during(format!("read group {:?}", self.group))(source)
        })?;
        match next
            .ok_or_else(|| self.error("the stream of the group's log ended"))?
            .map(record)
        {
            Ok(record) => match self.replay.take(&record) {
                Ok(_) => Ok(record.offset.plus(1)),
                Err(error) => Err(self.error(error)),
            },
            Err(ConsumeError::Lost { from, next, .. }) if self.replay.skip(from, next) => Ok(next),
            Err(ConsumeError::NoCopy { error, .. }) => {
                let (what, source) = (format!("read the log of group {:?}", self.group), error);
                Err(Error::Request { what, source }.into())
            }
            Err(error) if error.is_passing() => Err(self.error(format!("{error}; try again"))),
            Err(error) => Err(self.error(error)),
        }
    }

    fn error(&self, detail: impl ToString) -> GroupAdminError {
        let group = self.group.clone();
        let detail = detail.to_string();
        GroupAdminError::Log { group, detail }
    }
}
