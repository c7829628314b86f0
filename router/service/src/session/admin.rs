//! Forwards a client's admin calls to metad, with the client's principal (ADR 51).
//!
//! metad permits and logs each call as that client's. The router only limits how many run at once,
//! because they share its connections to metad with the watch.

use super::handle::Session;
use crate::process::error::unavailable;
use futures::future::BoxFuture;
use seamlog_grpc::{AdminMessage, StatusRequest};
use seamlog_transport::meta_client::{MetaClient, MetaError};
use seamlog_wire::admin::AdminRequest;
use seamlog_wire::codec::NEWEST_LEVEL;
use seamlog_wire::{ErrorCode, WireError};
use std::time::Duration;
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, timeout};

/// metad's answer. It counts against the session's limit, so keep it until you have sent it.
pub struct AdminAnswer<'s> {
    /// It stays encoded, so that a client also gets the fields that this router does not know.
    pub message: AdminMessage,
    _turn: SemaphorePermit<'s>,
}

impl Session {
    /// Has metad's leader carry out `request` for this client, and tries for about `limit`. The
    /// answer unpacks to the type that `seamlog_wire::admin::request` pairs with the request.
    ///
    /// Fails with metad's refusal, with `Overloaded` if too many other calls kept it waiting, or
    /// with `DeadlineExceeded`. The error says whether metad may have carried out the request.
    pub fn admin(
        &self,
        request: AdminRequest,
        limit: Duration,
    ) -> BoxFuture<'_, Result<AdminAnswer<'_>, WireError>> {
        self.admin_knowing(NEWEST_LEVEL, request, limit)
    }

    /// Like [`Self::admin`], for a client that knows no format level above `level`.
    pub fn admin_knowing(
        &self,
        level: u32,
        request: AdminRequest,
        limit: Duration,
    ) -> BoxFuture<'_, Result<AdminAnswer<'_>, WireError>> {
        let call = move |metad: MetaClient| async move {
            metad.knowing(level).admin_encoded(request).await
        };
        Box::pin(self.forward_to_metad(limit, call))
    }

    /// Like [`Self::admin`], for the `StatusResponse` of one member: the leader, if it is known.
    pub fn metad_status(
        &self,
        limit: Duration,
    ) -> BoxFuture<'_, Result<AdminAnswer<'_>, WireError>> {
        let call = |metad: MetaClient| async move {
            let status = metad.status(StatusRequest {}).await;
            status.map(|status| AdminMessage::pack(&status))
        };
        Box::pin(self.forward_to_metad(limit, call))
    }

    async fn forward_to_metad<F>(
        &self,
        limit: Duration,
        call: impl FnOnce(MetaClient) -> F,
    ) -> Result<AdminAnswer<'_>, WireError>
    where
        F: Future<Output = Result<AdminMessage, MetaError>>,
    {
        let cluster = &self.cluster;
        let started = Instant::now();
        let starting = || unavailable(format!("{} is starting; try again", cluster.process.name));
        let metad = cluster.metad.get().ok_or_else(starting)?;
        let turns = async {
            let own = self.admin_turns.acquire().await.ok()?;
            self.pay_for_call().await;
            Some((own, self.shares().admin_calls.take(1).await))
        };
        let Ok(Some((own, _shared))) = timeout(limit, turns).await else {
            let name = &cluster.process.name;
            let detail = format!("{name} has too many admin calls waiting; check that metad is up");
            return Err(WireError::retry(ErrorCode::Overloaded, detail));
        };
        if self.shares().connections.is_overdrawn() {
            return Err(self.overloaded());
        }
        let left = limit.saturating_sub(started.elapsed());
        let caller = if self.is_own() {
            metad.within(left)
        } else {
            metad.on_behalf_of(self.principal(), left)
        };
        // metad knows the client's name, and not whether its password still holds.
        self.check_login()?;
        let answer = call(caller).await;
        let mut message = answer.map_err(|error| explain(error, &cluster.process.name))?;
        let unsent = self.shares().connections.force(message.body.len());
        message.body = unsent.attach_to(message.body);
        Ok(AdminAnswer {
            message,
            _turn: own,
        })
    }
}

/// Converts the error of a call that the router `name` has made, for its client.
fn explain(error: MetaError, name: &str) -> WireError {
    let got_no_answer = matches!(
        error,
        MetaError::Deadline { .. } | MetaError::Untrusted { .. }
    );
    let mut error = WireError::from(error);
    if got_no_answer {
        // Another router may reach metad.
        error.retryable = true;
        error.detail = format!("{name}: {}", error.detail);
    }
    error
}
