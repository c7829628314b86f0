//! Queries about a topic: the ends of a range, and the number of ranges.

use crate::client::{Client, Offsets};
use crate::connection::RouterConnector;
use crate::error::Error;
use client_core::group::state::MAX_RANGES;
use seam_wire::msg::{FromRouter, ToRouter};
use seam_wire::{ErrorCode, RangeId, WireError};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long one server may take to answer before the client asks another.
pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// A query for the id and both ends of a range.
pub(crate) struct RangeQuery {
    request: ToRouter,
    /// The time limit for all attempts together.
    timeout: Duration,
    /// How long to retry while routers do not know the topic or range, within `timeout`. Their
    /// metadata may lag. Default: 2 s.
    pub unknown_patience: Duration,
}

impl RangeQuery {
    pub fn new(topic: &str, range_index: u32, timeout: Duration) -> Self {
        let topic = topic.to_owned();
        RangeQuery {
            request: ToRouter::Offsets { topic, range_index },
            timeout,
            unknown_patience: Duration::from_secs(2),
        }
    }

    /// Asks until a router answers, an error is final or the time is up, and then returns the last
    /// result. Moves to the next router when one is silent for [`ATTEMPT_TIMEOUT`].
    pub async fn run(&self, routers: &RouterConnector) -> Result<(RangeId, Offsets), WireError> {
        let (started, mut avoid) = (Instant::now(), None);
        loop {
            let limit = ATTEMPT_TIMEOUT.min(self.timeout.saturating_sub(started.elapsed()));
            let mut used = None;
            let attempt = routers.open_stream(self.request.clone(), avoid, &mut used);
            let error = match timeout(limit, attempt).await {
                Ok(Ok((answer, stream))) => match answer {
                    FromRouter::Offsets {
                        range,
                        earliest,
                        latest,
                    } => return Ok((range, Offsets { earliest, latest })),
                    other => {
                        WireError::refused(ErrorCode::Internal, stream.unexpected(&other).detail)
                    }
                },
                Ok(Err(error)) => error,
                Err(_) => {
                    avoid = used.or(avoid);
                    routers.timeout_error(limit, used)
                }
            };
            let is_early = started.elapsed() < self.unknown_patience;
            let may_retry = error.retryable || (error.code.is_unknown_topic_or_range() && is_early);
            if !may_retry || started.elapsed() + RETRY_PAUSE >= self.timeout {
                return Err(error);
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Returns the number of ranges of `topic`, within `request_timeout_ms`. Asks metad first and falls
/// back to a router, because producing and consuming must work while metad is down.
pub(crate) async fn range_count(client: &Client, topic: &str) -> Result<u32, Error> {
    let deadline = Instant::now() + client.request_timeout();
    let metad_timeout = (client.request_timeout() / 2).min(ATTEMPT_TIMEOUT);
    let why = match timeout(metad_timeout, client.admin().describe_topic(topic)).await {
        Ok(Ok(info)) => return Ok(info.config.ranges),
        Ok(Err(error)) if !error.is_retryable() => return Err(error),
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {} ms", metad_timeout.as_millis()),
    };
    tracing::info!(%topic, %why, "metad did not give the topic's range count; asking a router");
    let failed = Error::during(format!("find topic {topic:?} (metad: {why})"));
    probe(client, topic, deadline).await.map_err(failed)
}

/// Finds the number of ranges by an exponential search for the first index that does not exist.
async fn probe(client: &Client, topic: &str, deadline: Instant) -> Result<u32, WireError> {
    let (mut at_least, mut at_most, mut index) = (0, MAX_RANGES, 0);
    while at_least < at_most {
        let mut query = RangeQuery::new(topic, index, deadline - Instant::now());
        if index > 0 {
            query.unknown_patience = Duration::ZERO;
        }
        match query.run(client.connector()?).await {
            Ok(_) => at_least = index + 1,
            Err(error) if error.code != ErrorCode::UnknownRange => return Err(error),
            Err(_) if index > 0 => at_most = index,
            Err(error) => return Err(WireError::refused(ErrorCode::UnknownTopic, error.detail)),
        }
        index = match at_most {
            MAX_RANGES => (index * 2).clamp(1, MAX_RANGES - 1),
            _ => (at_least - 1).midpoint(at_most),
        };
    }
    Ok(at_most)
}
