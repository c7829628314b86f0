//! Sends admin calls through a router, for a client whose settings name no metad member (ADR 51).
//!
//! The router finds metad's leader. The client repeats a call on another connection if the router
//! fails or cannot reach metad, and remembers whether an earlier attempt may have taken effect.

use crate::client::Client;
use crate::error::Error;
use crate::query::RETRY_PAUSE;
use bytes::Bytes;
use futures::future::BoxFuture;
use seamlog_grpc::{AdminMessage, StatusResponse as Status};
use seamlog_wire::admin::{AdminRequest, TopicInfo, request};
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromRouter, ToRouter};
use seamlog_wire::topic::NewTopic;
use seamlog_wire::{Certainty, ErrorCode, WireError};
use serde::de::DeserializeOwned;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long one router may try. That outlasts a silent metad member or a transient refusal.
const ROUTER_PATIENCE: Duration = Duration::from_secs(5);
/// A router gives up at most this long before the client, so that the client learns its reason.
const MAX_MARGIN: Duration = Duration::from_secs(1);

/// Returns the status of the member that the router asks.
pub async fn status(client: &Client) -> Result<Status, Error> {
    decode("status", call(client, None).await.map_err(definite))
}

/// Sends a request that changes nothing. `what` describes it in errors.
pub async fn read<A: DeserializeOwned>(
    client: &Client,
    what: &str,
    query: AdminRequest,
) -> Result<A, Error> {
    decode(what, call(client, Some(query)).await.map_err(definite))
}

/// Sends a request for a change. Its error says whether the change may have happened.
pub async fn change<A: DeserializeOwned>(
    client: &Client,
    what: &str,
    change: AdminRequest,
) -> Result<A, Error> {
    decode(what, call(client, Some(change)).await)
}

/// Creates a topic. Also succeeds if an answer was lost and the topic now exists as `new` says.
pub async fn create_topic(
    client: &Client,
    what: &str,
    name: &str,
    new: NewTopic,
) -> Result<TopicInfo, Error> {
    let create = request::CreateTopic {
        name: name.into(),
        topic: new.clone(),
    };
    let created = call(client, Some(create.into())).await;
    if let Err(error) = &created
        && (error.code, error.certainty) == (ErrorCode::AlreadyExists, Certainty::Indeterminate)
    {
        let describe = request::DescribeTopic { name: name.into() };
        let found = read::<TopicInfo>(client, what, describe.into()).await;
        if found
            .as_ref()
            .is_ok_and(|topic| new.is_met_by(&topic.config))
        {
            return found;
        }
    }
    decode(what, created)
}

pub fn definite(error: WireError) -> WireError {
    WireError {
        certainty: Certainty::Definite,
        ..error
    }
}

fn decode<A: DeserializeOwned>(what: &str, answer: Result<Bytes, WireError>) -> Result<A, Error> {
    let body = answer.map_err(Error::during(what))?;
    let message = AdminMessage { body };
    message.unpack().map_err(|status| Error::Protocol {
        what: what.to_owned(),
        detail: status.message().to_owned(),
    })
}

/// Sends `request`, or with `None` asks for a member's status. Returns the encoded answer. The
/// future is boxed so that the compiler builds it once for all requests.
fn call(client: &Client, request: Option<AdminRequest>) -> BoxFuture<'_, Result<Bytes, WireError>> {
    let body = request.map(|it| AdminMessage::pack_request(&it).body);
    let frame_for = move |timeout_ms| match &body {
        Some(body) => Frame::new(ToRouter::Admin { timeout_ms }).payload(body.clone()),
        None => Frame::new(ToRouter::MetadStatus { timeout_ms }),
    };
    Box::pin(async move { repeat(client, &frame_for).await })
}

/// Asks routers until one has the answer, an error is final or `request_timeout_ms` has passed.
/// `frame_for` takes the milliseconds that an attempt may last.
pub async fn repeat(
    client: &Client,
    frame_for: &(dyn Fn(u64) -> Frame<ToRouter> + Sync),
) -> Result<Bytes, WireError> {
    let routers = client.connector()?;
    let started = Instant::now();
    let margin = MAX_MARGIN.min(client.request_timeout() / 10);
    let total = client.request_timeout() - margin;
    let mut avoid = None;
    let mut unsure = false;
    let mut last = None;
    loop {
        let patience = ROUTER_PATIENCE.min(total.saturating_sub(started.elapsed()));
        let frame = frame_for(patience.as_millis() as u64);
        let limit = patience + margin;
        let mut used = None;
        let answer = timeout(limit, routers.exchange(frame, avoid, &mut used)).await;
        // The last attempt may be too short for a router to tell its reason again.
        let earlier = last.take().filter(|_| patience < ROUTER_PATIENCE);
        let late = |_| Err(earlier.unwrap_or_else(|| routers.timeout_error(limit, used)));
        let mut error = match answer.unwrap_or_else(late) {
            Ok((frame, _)) if frame.msg == FromRouter::AdminAnswer => return Ok(frame.payload),
            Ok((
                Frame {
                    msg: FromRouter::Error { error },
                    ..
                },
                _,
            )) => error,
            Ok((frame, stream)) => {
                unsure = true;
                stream.unexpected(&frame.msg)
            }
            Err(error) => {
                unsure |= used.is_some();
                error
            }
        };
        unsure |= error.certainty == Certainty::Indeterminate;
        if !error.retryable || started.elapsed() + RETRY_PAUSE >= total {
            if unsure {
                error.certainty = Certainty::Indeterminate;
            }
            return Err(error);
        }
        last = Some(error);
        avoid = used.or(avoid);
        sleep(RETRY_PAUSE).await;
    }
}
