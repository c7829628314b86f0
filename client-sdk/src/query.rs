//! Queries about a topic: the ends of a range, and the topic's id and number of ranges.

use crate::client::{Client, Offsets};
use crate::connection::RouterConnector;
use crate::error::Error;
use futures::stream::{self, BoxStream, StreamExt};
use seamlog_wire::batch::MAX_RECORD_BYTES;
use seamlog_wire::msg::{FromRouter, ToRouter};
use seamlog_wire::{ErrorCode, RangeId, TopicId, WireError};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long one server may take to answer before the client asks another.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long the client waits for metad to find a topic before it asks a router too.
const METAD_HEAD_START: Duration = Duration::from_millis(500);
/// How long a query retries while routers do not know the topic or range.
const UNKNOWN_PATIENCE: Duration = Duration::from_secs(2);
/// How often a producer or consumer asks whether its topic has gained ranges.
const GROWTH_INTERVAL: Duration = Duration::from_secs(10);

/// A query to the routers about a topic's ranges.
pub(crate) struct RangeQuery {
    request: ToRouter,
    /// The time limit for all attempts together.
    timeout: Duration,
    /// How long one router may take. Default: [`ATTEMPT_TIMEOUT`].
    pub attempt_timeout: Duration,
    /// How long to retry while routers do not know the topic or range, within `timeout`. Their
    /// metadata may lag. Default: 2 s.
    pub unknown_patience: Duration,
}

impl RangeQuery {
    /// Without a `topic_id`, the query is about whichever topic has the name now.
    pub fn new(
        topic: &str,
        topic_id: Option<TopicId>,
        range_index: u32,
        timeout: Duration,
    ) -> Self {
        let topic = topic.to_owned();
        let request = ToRouter::Offsets {
            topic,
            topic_id,
            range_index,
        };
        RangeQuery::of(request, timeout)
    }

    /// Makes a query for [`Self::ask`] out of any request that has one answer.
    pub fn of(request: ToRouter, timeout: Duration) -> Self {
        RangeQuery {
            request,
            timeout,
            attempt_timeout: ATTEMPT_TIMEOUT,
            unknown_patience: UNKNOWN_PATIENCE,
        }
    }

    /// Returns the id and both ends of the range.
    pub async fn run(&self, routers: &RouterConnector) -> Result<(RangeId, Offsets), WireError> {
        let parse = |answer: &FromRouter| match *answer {
            FromRouter::Offsets {
                range,
                earliest,
                latest,
                stable,
            } => {
                let stable = stable.unwrap_or(latest);
                Some((
                    range,
                    Offsets {
                        earliest,
                        latest,
                        stable,
                    },
                ))
            }
            _ => None,
        };
        self.ask(routers, parse).await
    }

    /// Asks until a router answers, an error is final or the time is up, and then returns the last
    /// result. Moves to the next router when one is silent for `attempt_timeout`.
    pub async fn ask<T>(
        &self,
        routers: &RouterConnector,
        parse: fn(&FromRouter) -> Option<T>,
    ) -> Result<T, WireError> {
        let started = Instant::now();
        let mut avoid = None;
        loop {
            let limit = self
                .attempt_timeout
                .min(self.timeout.saturating_sub(started.elapsed()));
            let mut used = None;
            let attempt = routers.open_stream(self.request.clone(), avoid, &mut used);
            let error = match timeout(limit, attempt).await {
                Ok(Ok((answer, stream))) => match parse(&answer) {
                    Some(parsed) => return Ok(parsed),
                    None => {
                        WireError::refused(ErrorCode::Internal, stream.unexpected(&answer).detail)
                    }
                },
                Ok(Err(error)) => error,
                Err(_) => {
                    avoid = used.or(avoid);
                    let mut error = routers.timeout_error(started.elapsed(), used);
                    if used.is_some() {
                        error.detail += "; it may be waiting for the nodes of a range";
                    }
                    error
                }
            };
            let is_early = started.elapsed() < self.unknown_patience;
            let may_retry =
                is_passing(&error) || (error.code.is_unknown_topic_or_range() && is_early);
            if !may_retry || started.elapsed() + RETRY_PAUSE >= self.timeout {
                return Err(error);
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Returns whether a query repeats after `error`. The application must hear of a missing copy.
pub(crate) fn is_passing(error: &WireError) -> bool {
    error.retryable && !matches!(error.code, ErrorCode::NoCopy { .. })
}

/// The topic that had a name at one moment. Producers and consumers send its id with each request,
/// so they never apply its offsets or its number of ranges to a later topic of that name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FoundTopic {
    pub id: TopicId,
    pub ranges: u32,
    /// The topic's setting, or its default if only a router has answered.
    pub max_record_bytes: usize,
}

/// Looks `topic` up within `request_timeout_ms`. Asks metad first, because routers may lag, and
/// soon a router too, because producing and consuming must work while metad is down.
pub(crate) async fn find_topic(client: &Client, topic: &str) -> Result<FoundTopic, Error> {
    let head_start = (client.request_timeout() / 2).min(METAD_HEAD_START);
    let ask_metad = async {
        let described = client.operator().describe_heads(topic).await;
        let found = described.map(|info| FoundTopic {
            id: TopicId(info.id),
            ranges: info.config.ranges,
            max_record_bytes: info.config.max_record_bytes as usize,
        });
        Some(found).filter(|found| !found.as_ref().is_err_and(Error::is_retryable))
    };
    let ask_router = async {
        sleep(head_start).await;
        let limit = client.request_timeout() - head_start;
        find_at_router(client.connector()?, topic, limit).await
    };
    let failed = Error::during(format!("find topic {topic:?} while metad does not answer"));
    tokio::select! {
        biased;
        Some(found) = ask_metad => found,
        found = ask_router => found.map_err(failed),
    }
}

async fn find_at_router(
    routers: &RouterConnector,
    topic: &str,
    timeout: Duration,
) -> Result<FoundTopic, WireError> {
    let query = RangeQuery::of(
        ToRouter::FindTopic {
            topic: topic.into(),
        },
        timeout,
    );
    let parse = |answer: &FromRouter| match *answer {
        FromRouter::TopicFound { id, ranges } if ranges > 0 => Some(FoundTopic {
            id,
            ranges,
            max_record_bytes: MAX_RECORD_BYTES,
        }),
        _ => None,
    };
    query.ask(routers, parse).await
}

/// Yields the topic's number of ranges every [`GROWTH_INTERVAL`] in which a router answers. A
/// router may lag, so a number can be lower than an earlier one. Ends if a newer topic has the
/// name.
pub(crate) fn range_counts(
    routers: Arc<RouterConnector>,
    topic: &str,
    id: TopicId,
) -> BoxStream<'static, u32> {
    let counts = stream::unfold(
        (routers, topic.to_owned()),
        move |(routers, topic)| async move {
            loop {
                sleep(GROWTH_INTERVAL).await;
                // A task asks, because a dial that nobody polls would block all other dials.
                let via = Arc::clone(&routers);
                let name = topic.clone();
                let query = async move { find_at_router(&via, &name, ATTEMPT_TIMEOUT).await };
                let answer = tokio::spawn(query).await.ok()?;
                match answer {
                    Ok(found) if found.id == id => return Some((found.ranges, (routers, topic))),
                    Ok(found) if found.id > id => return None,
                    Ok(_) => {}
                    // The streams of the known ranges report a failure that lasts.
                    Err(error) => tracing::debug!(%topic, %error, "cannot look for added ranges"),
                }
            }
        },
    );
    counts.fuse().boxed()
}
