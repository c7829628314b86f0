//! Hands a stream over to another router: when the client's connection has moved there, this opens
//! a successor of the stream on the new connection (ADR 94).
//!
//! The old stream stays in use unless and until the new router accepts the successor.

use super::{DialNumber, RouterConnector, RouterStream};
use crate::query::ATTEMPT_TIMEOUT;
use futures::future::{BoxFuture, FutureExt};
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::{FromRouter, ToRouter};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause after an attempt that has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(crate) struct Handover {
    connector: Arc<RouterConnector>,
    /// The connection of the old stream.
    from: DialNumber,
    state: State,
}

enum State {
    /// The future ends when an attempt is due.
    Waiting(BoxFuture<'static, ()>),
    Opening(BoxFuture<'static, Option<(FromRouter, RouterStream)>>),
    Done,
}

impl Handover {
    /// Creates the handover of `stream`, which `connector` has opened.
    pub fn of(connector: &Arc<RouterConnector>, stream: &RouterStream) -> Handover {
        let from = stream.router.dial;
        let mut moved_to = connector.moved_to.subscribe();
        let moved = async move { drop(moved_to.wait_for(|serial| *serial > from.serial).await) };
        Handover {
            connector: connector.clone(),
            from,
            state: State::Waiting(moved.boxed()),
        }
    }

    /// Waits for a move, and returns the stream that `request` has opened at the new router, with
    /// its first message. Later calls never return. Cancel safe.
    pub async fn successor(
        &mut self,
        request: impl Fn() -> ToRouter,
    ) -> (FromRouter, RouterStream) {
        loop {
            self.state = match &mut self.state {
                State::Waiting(due) => {
                    due.await;
                    State::Opening(open(self.connector.clone(), self.from, request()).boxed())
                }
                State::Opening(opening) => match opening.await {
                    Some(opened) => {
                        self.state = State::Done;
                        return opened;
                    }
                    None => State::Waiting(sleep(RETRY_PAUSE).boxed()),
                },
                State::Done => std::future::pending().await,
            };
        }
    }
}

/// Makes one attempt. It never dials, because a dial that nobody polls would block all others.
async fn open(
    connector: Arc<RouterConnector>,
    from: DialNumber,
    request: ToRouter,
) -> Option<(FromRouter, RouterStream)> {
    let router = connector.open_connection().filter(|it| it.dial != from)?;
    let dial = router.dial;
    let mut used = None;
    let opening = connector.exchange_with(router, Frame::new(request), &mut used);
    let error = match timeout(ATTEMPT_TIMEOUT, opening).await {
        Ok(Ok((first, stream))) => match first.msg {
            FromRouter::Error { error } => error,
            message => return Some((message, stream)),
        },
        Ok(Err(error)) => error,
        Err(_) => connector.timeout_error(ATTEMPT_TIMEOUT, Some(dial)),
    };
    tracing::debug!(%error, "a stream cannot follow its client to another router; retrying");
    None
}
