//! Bounds a client's gRPC calls before anything decodes them (ADR 69). The calls of members, nodes
//! and routers pass unchanged, so they never wait for a client's.
//!
//! A client may call only the service `Admin`. Its request and its answer count against its
//! principal's limit in a memory pool that all clients share. `access` decides later what the
//! client may do.

use crate::engine::Engine;
use axum::body::Body;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::Response;
use bytes::Bytes;
use futures::StreamExt;
use http_body::{Body as _, Frame};
use seamlog_grpc::{MAX_REQUEST_BYTES, admin_server, request_memory_bytes};
use seamlog_transport::grpc::Peer;
use seamlog_transport::pool::{Held, Pool, Share};
use seamlog_wire::access::{Principal, Role};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tonic::Status;
use tonic::service::Routes;

/// An estimate of the memory of a client's connection whose buffers and calls are all full.
pub const CONNECTION_BYTES: usize = 256 << 10;
/// An estimate of the memory of a call's task and headers.
const CALL_BYTES: usize = 32 << 10;
/// How long a client may take to send a request that it has begun.
const TRANSFER_LIMIT: Duration = Duration::from_secs(10);

/// Wraps `routes` in a layer that enforces the limits on clients' calls.
pub fn guard(routes: Routes, engine: Arc<Engine>, pool: Arc<Pool>) -> Routes {
    let layer =
        from_fn(move |call: Request, next: Next| serve(engine.clone(), pool.clone(), call, next));
    Routes::from(routes.into_axum_router().layer(layer))
}

async fn serve(engine: Arc<Engine>, pool: Arc<Pool>, call: Request, next: Next) -> Response {
    let sender = call
        .extensions()
        .get::<Peer>()
        .map(|it| it.principal.clone());
    let Some(client) = sender.filter(|it| it.role == Role::Client) else {
        return next.run(call).await;
    };
    let share = pool.share(&client.user);
    match tokio::time::timeout(TRANSFER_LIMIT, receive(&client, &share, call)).await {
        Ok(Ok((call, _held))) => count_answer(next.run(call).await, share).await,
        Ok(Err(status)) => {
            engine.metrics.bad_requests.inc();
            status.into_http()
        }
        Err(_) => {
            engine.metrics.bad_requests.inc();
            Status::deadline_exceeded("the request has stalled; check the network").into_http()
        }
    }
}

/// Returns the call with its whole body in memory, and the part of the pool that covers it.
async fn receive(
    client: &Principal,
    share: &Arc<Share>,
    call: Request,
) -> Result<(Request, Held), Status> {
    let (head, body) = call.into_parts();
    if head.uri.path().split('/').nth(1) != Some(admin_server::SERVICE_NAME) {
        return Err(Status::permission_denied(format!(
            "{client} may make only admin calls; this one needs a certificate of role metad, segd \
             or router"
        )));
    }
    let full = || {
        Status::resource_exhausted(format!(
            "{client} has too many calls open; make fewer, or raise metad's limits.memory_bytes"
        ))
    };
    let mut held = share.try_take(CALL_BYTES).ok_or_else(full)?;
    let mut chunks = body.into_data_stream();
    let mut bytes = Vec::<u8>::new();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| Status::cancelled(error.to_string()))?;
        let size = bytes.len() + chunk.len();
        if size > MAX_REQUEST_BYTES as usize {
            return Err(Status::invalid_argument(format!(
                "the request is above the limit of {MAX_REQUEST_BYTES} bytes; split it"
            )));
        }
        if !held.try_resize(CALL_BYTES + request_memory_bytes(size)) {
            return Err(full());
        }
        bytes.extend_from_slice(&chunk);
    }
    Ok((Request::from_parts(head, Body::from(bytes)), held))
}

/// Cuts the middle out of a long error, which may quote any text of a request. An error travels in
/// a header, and a huge one would break the connection that a router's clients share.
pub fn shortened(status: Status) -> Status {
    const END_BYTES: usize = 2_000;
    let text = status.message();
    if text.len() <= 2 * END_BYTES {
        return status;
    }
    let start = &text[..text.floor_char_boundary(END_BYTES)];
    let end = &text[text.ceil_char_boundary(text.len() - END_BYTES)..];
    Status::with_metadata(
        status.code(),
        format!("{start}...{end}"),
        status.metadata().clone(),
    )
}

/// Counts an answer at once, whether or not its client reads. Replaces a large one by an error if
/// `share` is overdrawn: thousands of small requests may each ask for megabytes.
async fn count_answer(response: Response, share: Arc<Share>) -> Response {
    let (head, body) = response.into_parts();
    let was_overdrawn = share.is_overdrawn();
    let _call = share.force(CALL_BYTES);
    let mut answer = Answer {
        first: None,
        body,
        share,
        _call,
    };
    if !answer.is_end_stream() {
        let first = poll_fn(|cx| Pin::new(&mut answer).poll_frame(cx)).await;
        answer.first = first;
    }
    if was_overdrawn
        && let Some(Ok(frame)) = &answer.first
        && frame.data_ref().is_some_and(|it| it.len() > CALL_BYTES)
    {
        let why = "this principal has too many unread answers; make fewer calls at once";
        return Status::unavailable(why).into_http();
    }
    Response::from_parts(head, Body::new(answer))
}

/// An answer whose bytes count against `share` until the client has taken them.
struct Answer {
    /// The frame that was taken from `body` ahead of the client.
    first: Option<Result<Frame<Bytes>, axum::Error>>,
    body: Body,
    share: Arc<Share>,
    _call: Held,
}

impl http_body::Body for Answer {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if let Some(first) = self.first.take() {
            return Poll::Ready(Some(first));
        }
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        let count = |data: Bytes| self.share.force(data.len()).attach_to(data);
        polled.map_ok(|frame| frame.map_data(count))
    }

    /// gRPC sends an error as headers that end the stream.
    fn is_end_stream(&self) -> bool {
        self.first.is_none() && self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn unread_answers_count_at_once_and_only_large_ones_are_refused() {
        let share = Pool::new(1 << 20).share(&"app".into());
        let answer =
            |bytes: usize| count_answer(Response::new(Body::from(vec![0u8; bytes])), share.clone());
        let is_refused = |it: Response| it.headers().contains_key("grpc-status");
        let unread = answer(2 << 20).await;
        assert!(is_refused(answer(1 << 20).await));
        assert!(!is_refused(answer(100).await));
        let read = axum::body::to_bytes(unread.into_body(), usize::MAX).await;
        assert_eq!(read.unwrap().len(), 2 << 20);
        assert_eq!(share.held(), 0);
    }
}
