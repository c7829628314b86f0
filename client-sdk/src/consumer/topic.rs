//! Merges the readers of a topic's ranges into one stream. Ranges can be added and removed.

use super::control::Positions;
use super::range::{RangeReader, ReadEvent};
use super::{BatchCursor, ConsumerBuilder, ReadFrom, Start};
use crate::client::{Client, Offsets};
use crate::connection::RouterConnector;
use crate::error::{ConsumeError, Error, require, require_range};
use crate::metrics::Counters;
use crate::query::{self, FoundTopic, RangeQuery};
use crate::runtime_watch::RuntimeWatch;
use futures::StreamExt;
use futures::stream::{self, AbortHandle, Abortable, BoxStream, SelectAll};
use parking_lot::Mutex;
use seamlog_sdk_core::tail::TailFailure;
use seamlog_transport::clock::Clock;
use seamlog_wire::Offset;
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::msg::TailFrom;
use seamlog_wire::txn::Isolation;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// The smallest flow-control window that a consumer may have.
const MIN_BUFFER_BYTES: u64 = 64 << 10;

/// The connection and the settings that the range readers of one consumer share.
#[derive(Clone)]
pub(crate) struct TopicSource {
    pub connector: Arc<RouterConnector>,
    /// The client's connection. Only a call that the application awaits may use it, because a dial
    /// that nobody polls would block the client's producers.
    pub client_connector: Arc<RouterConnector>,
    pub clock: Clock,
    pub topic: Arc<str>,
    /// The topic that had this name when the consumer was built. The consumer reads no other.
    pub found: FoundTopic,
    /// True: wait for new records and retry forever. False: stop at the high watermark, and give up
    /// when failures last for `request_timeout`.
    pub follow: bool,
    pub isolation: Isolation,
    /// Whether to decode the records of each batch, or only verify its checksum.
    pub decode: bool,
    /// The client's `request_timeout_ms`. It also limits each query for a range's ends.
    pub request_timeout: Duration,
    pub counters: Arc<Counters>,
}

impl TopicSource {
    /// Returns a query for the ends of the range with this index.
    pub fn query(&self, range: u32, timeout: Duration) -> RangeQuery {
        RangeQuery::new(&self.topic, Some(self.found.id), range, timeout)
    }

    /// Returns the offset up to which this consumer can read a range.
    pub fn end_of(&self, ends: Offsets) -> Offset {
        match self.isolation {
            Isolation::Committed => ends.stable,
            Isolation::Uncommitted => ends.latest,
        }
    }
}

/// The events of one range, each with the range's index.
type RangeEvents = BoxStream<'static, (u32, Result<ReadEvent, TailFailure>)>;

pub(crate) struct TopicReader {
    pub source: Arc<TopicSource>,
    /// The merged events of the ranges that are being read. Nobody takes this lock or that of
    /// `growth`: they only make a consumer `Sync`.
    ranges: Mutex<SelectAll<Abortable<RangeEvents>>>,
    /// The handle that stops each added range, by range index. It stays after the range has ended.
    aborts: BTreeMap<u32, AbortHandle>,
    /// Empty for a group member, which keeps its own positions.
    pub(super) positions: Positions,
    /// The topic's number of ranges. It rises only through `growth`.
    pub(super) range_count: u32,
    /// Yields newer numbers of ranges, while the reader follows the whole topic.
    growth: Option<Mutex<BoxStream<'static, u32>>>,
    /// The runtime of the first poll, whose timers the ranges hold.
    runtime: Option<RuntimeWatch>,
}

impl fmt::Debug for TopicReader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.source.topic.fmt(f)
    }
}

impl TopicReader {
    /// Connects, and adds the ranges that `settings` select. See [`TopicSource::decode`].
    pub async fn start(settings: &ConsumerBuilder, decode: bool) -> Result<Self, Error> {
        let mut reader = TopicReader::connect(settings, decode).await?;
        let indices = match settings.range {
            Some(index) => index..index + 1,
            None => 0..reader.source.found.ranges,
        };
        let starts = Start::pin_all(&reader.source, indices, settings.from).await;
        let failed = Error::during(format!("find the end of {:?}", settings.topic));
        for (range, start) in starts.map_err(failed)? {
            reader.restart(range, start);
        }
        if settings.follow && settings.range.is_none() {
            let source = &reader.source;
            let routers = Arc::clone(&source.connector);
            let counts = query::range_counts(routers, &source.topic, source.found.id);
            reader.growth = Some(Mutex::new(counts));
        }
        Ok(reader)
    }

    /// Checks `settings`, opens the consumer's own connection and looks the topic up. Adds no
    /// range.
    pub async fn connect(settings: &ConsumerBuilder, decode: bool) -> Result<Self, Error> {
        let client = &settings.client;
        let window = settings.max_buffer_bytes;
        let message = format!("max_buffer_bytes must be at least {MIN_BUFFER_BYTES}, not {window}");
        require(window >= MIN_BUFFER_BYTES, message)?;
        let failed = || Error::during(format!("consume {:?}", settings.topic));
        let shared = client.connector().map_err(failed())?;
        let mut config = client.config().clone();
        config.router_ping_ms = config.router_ping_ms.or(settings.ping_ms);
        config.quic.connection_window_bytes = window;
        config.quic.stream_window_bytes = config.quic.stream_window_bytes.min(window);
        let connector = if settings.shares_connection {
            Arc::clone(shared)
        } else {
            let cluster = client.inner.cluster.clone();
            let counters = client.inner.counters.clone();
            RouterConnector::new(cluster, &config, &client.inner.tls, counters)?
        };
        let request_timeout = client.request_timeout();
        connector.connect(request_timeout).await.map_err(failed())?;
        let found = query::find_topic(client, &settings.topic).await?;
        require_range(&settings.topic, settings.range.unwrap_or(0), found.ranges)?;
        Ok(TopicReader::new(TopicSource {
            connector,
            client_connector: Arc::clone(shared),
            clock: client.inner.clock,
            topic: settings.topic.as_str().into(),
            found,
            follow: settings.follow,
            isolation: settings.isolation,
            decode,
            request_timeout,
            counters: Arc::clone(&client.inner.counters),
        }))
    }

    /// Returns a reader of another topic, with the same connection and settings. Adds no range.
    pub async fn beside(&self, client: &Client, topic: &str) -> Result<Self, Error> {
        Ok(TopicReader::new(TopicSource {
            topic: topic.into(),
            found: query::find_topic(client, topic).await?,
            ..TopicSource::clone(&self.source)
        }))
    }

    fn new(source: TopicSource) -> Self {
        TopicReader {
            range_count: source.found.ranges,
            source: Arc::new(source),
            ranges: Mutex::default(),
            aborts: BTreeMap::new(),
            positions: Positions::default(),
            growth: None,
            runtime: None,
        }
    }

    /// Adds the range with this index. The next poll awaits `start` and reads from there. An error
    /// from `start` fails the range, but after `NoCopy` a following reader calls it again. Panics
    /// if the range is already added.
    pub fn add<F>(&mut self, range: u32, start: impl Fn() -> F + Send + 'static)
    where
        F: Future<Output = Result<TailFrom, WireError>> + Send + 'static,
    {
        // The state is `None` once the range has started. Its flag says that `NoCopy` was reported.
        let state = Some((start, Arc::clone(&self.source), false));
        let attempts = stream::unfold(state, move |state| async move {
            let (start, source, reported) = state?;
            if reported {
                tokio::time::sleep(query::RETRY_PAUSE).await;
            }
            let attempt = start();
            Some(match attempt.await {
                Ok(from) => (read_all(RangeReader::new(source, range, from)), None),
                Err(error) if source.follow && matches!(error.code, ErrorCode::NoCopy { .. }) => {
                    let event = (!reported).then_some(Ok(ReadEvent::NoCopy(error)));
                    (stream::iter(event).boxed(), Some((start, source, true)))
                }
                Err(error) => (
                    stream::iter([Err(TailFailure::Refused(error))]).boxed(),
                    None,
                ),
            })
        });
        let events = attempts.flatten().map(move |event| (range, event));
        let (events, abort) = stream::abortable(events.boxed());
        let replaced = self.aborts.insert(range, abort);
        assert!(replaced.is_none(), "range {range} is read twice");
        self.ranges.get_mut().push(events);
    }

    /// Stops reading the range with this index, if it was added, and drops its undelivered batches.
    pub fn remove(&mut self, range: u32) {
        self.aborts.remove(&range).inspect(AbortHandle::abort);
    }

    fn stop(&mut self) {
        self.ranges.get_mut().clear();
        self.growth = None;
        self.runtime = None;
        self.positions = Positions::default();
    }

    /// Reads added ranges from their start, because all their records are newer than the reader.
    fn read_added_ranges(&mut self, cx: &mut Context<'_>) {
        while let Some(growth) = &mut self.growth
            && let Poll::Ready(Some(count)) = growth.get_mut().poll_next_unpin(cx)
        {
            for range in self.range_count..count {
                self.restart(range, Start::At(ReadFrom::Earliest));
            }
            self.range_count = self.range_count.max(count);
        }
    }

    /// Polls for the next batch of any range. Yields `None` while no range is read or paused.
    /// Reading continues after a passing error. Any other error stops all ranges, so that nobody
    /// mistakes a part of the topic for the whole.
    pub fn poll_next(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<BatchCursor, ConsumeError>>> {
        self.poll_and_note(cx, |_, _| ())
    }

    /// Like [`Self::poll_next`]. For offsets without records, it calls `skipped` with their range's
    /// index and the offset after them.
    pub fn poll_and_note(
        &mut self,
        cx: &mut Context<'_>,
        mut skipped: impl FnMut(u32, Offset),
    ) -> Poll<Option<Result<BatchCursor, ConsumeError>>> {
        if self
            .runtime
            .get_or_insert_with(RuntimeWatch::start)
            .has_shut_down()
        {
            // A poll of those timers would panic.
            let detail = "the consumer's runtime shut down; build a new consumer";
            let error = WireError::refused(ErrorCode::Unavailable, detail).into();
            let range = self.aborts.keys().next().copied().unwrap_or(0);
            self.stop();
            return Poll::Ready(Some(Err(ConsumeError::Refused { range, error })));
        }
        self.read_added_ranges(cx);
        while let Some((range, event)) = ready!(self.ranges.get_mut().poll_next_unpin(cx)) {
            let event = event.inspect(|event| self.positions.advance(range, event));
            return Poll::Ready(Some(match event {
                Ok(ReadEvent::Opened(_)) => continue,
                Ok(ReadEvent::Skipped { next }) => {
                    skipped(range, next);
                    continue;
                }
                Ok(ReadEvent::Chunk(chunk)) => Ok(chunk),
                Ok(ReadEvent::Trimmed { from, start }) => {
                    Err(ConsumeError::Trimmed { range, from, start })
                }
                Ok(ReadEvent::Lost { from, next }) => Err(ConsumeError::Lost { range, from, next }),
                Ok(ReadEvent::NoCopy(error)) => Err(ConsumeError::NoCopy {
                    range,
                    error: error.into(),
                }),
                Err(failure) => {
                    self.stop();
                    Err(consume_error(self.source.topic.to_string(), range, failure))
                }
            }));
        }
        if self.positions.paused.is_empty() {
            Poll::Ready(None)
        } else {
            Poll::Pending
        }
    }
}

fn read_all(reader: RangeReader) -> BoxStream<'static, Result<ReadEvent, TailFailure>> {
    let events = stream::try_unfold(Box::new(reader), |mut reader| async move {
        Ok(reader.next().await?.map(|event| (event, reader)))
    });
    events.boxed()
}

fn consume_error(topic: String, range: u32, failure: TailFailure) -> ConsumeError {
    match failure {
        TailFailure::Hole { expected, found } => ConsumeError::Hole {
            range,
            expected,
            found,
        },
        TailFailure::Corrupt { at, detail } => ConsumeError::Corrupt {
            range,
            offset: at,
            detail,
        },
        TailFailure::Refused(error) => match (error.code, error.detail.clone()) {
            (ErrorCode::UnknownTopic, detail) => ConsumeError::UnknownTopic { topic, detail },
            (ErrorCode::TopicDeleted, detail) => ConsumeError::TopicDeleted { topic, detail },
            (ErrorCode::OffsetOutOfRange, detail) => {
                ConsumeError::OffsetOutOfRange { range, detail }
            }
            (ErrorCode::NotAuthorized, detail) => ConsumeError::NotAuthorized(detail),
            (
                ErrorCode::Unavailable | ErrorCode::DeadlineExceeded | ErrorCode::NoCopy { .. },
                _,
            ) => ConsumeError::Unavailable {
                range,
                error: error.into(),
            },
            _ => ConsumeError::Refused {
                range,
                error: error.into(),
            },
        },
    }
}
