//! Logs a new connection in, and shows a new token before the last one expires (ADR 124).

use super::RouterConnection;
use crate::config::Login;
use seamlog_transport::quic::Connection;
use seamlog_transport::stream::{FrameReader, FrameWriter, StreamError};
use seamlog_wire::frame::Frame;
use seamlog_wire::message::Form;
use seamlog_wire::msg::{FromRouter, ToRouter};
use seamlog_wire::{ErrorCode, WireError};
use std::sync::Weak;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The time that a router gives a login.
const LOGIN_LIMIT: Duration = Duration::from_secs(10);
/// The shortest pause between two renewals.
const MIN_PAUSE: Duration = Duration::from_millis(250);

/// Why a login has not succeeded.
pub(super) enum Failure {
    /// The router says why when it closes the connection.
    Stream(StreamError),
    Other(WireError),
}

impl From<StreamError> for Failure {
    fn from(error: StreamError) -> Self {
        Failure::Stream(error)
    }
}

/// Shows `secret`, and returns until when the router takes it, if that ends.
pub(super) async fn log_in(
    connection: &Connection,
    login: &Login,
    secret: &str,
) -> Result<Option<Instant>, Failure> {
    let began = Instant::now();
    let exchange = async {
        let (send, recv) = connection.open_bi().await.map_err(StreamError::from)?;
        let user = login.user().map(str::to_owned);
        let frame = Frame::new(ToRouter::Login { user }).form(Form::Named);
        let mut writer = FrameWriter::new(send);
        writer
            .write(&frame.payload(secret.to_owned().into()))
            .await?;
        writer.finish()?;
        FrameReader::new(recv).read::<FromRouter>().await
    };
    let failed = |why| Failure::Other(WireError::retry(ErrorCode::Unavailable, why));
    let answer = timeout(LOGIN_LIMIT, exchange).await;
    let answer = answer.map_err(|_| failed("the login got no answer in time"))??;
    match answer.map(|frame| frame.msg) {
        Some(FromRouter::LoggedIn { lifetime_ms, .. }) => {
            Ok(lifetime_ms.map(|ms| began + Duration::from_millis(ms.min(u32::MAX.into()))))
        }
        Some(FromRouter::Error { error }) => Err(Failure::Other(error)),
        Some(_) | None => Err(failed("the router did not answer the login")),
    }
}

/// Renews the login after half of the time that it has left, until the connection ends.
pub(super) async fn keep_renewed(router: Weak<RouterConnection>, login: Login, mut ends: Instant) {
    let mut has_warned = false;
    loop {
        sleep((ends.saturating_duration_since(Instant::now()) / 2).max(MIN_PAUSE)).await;
        let open = || {
            router
                .upgrade()
                .filter(|it| it.quic.close_reason().is_none())
        };
        if open().is_none() {
            return;
        }
        let secret = login.source.get().await;
        let Some(router) = open() else { return };
        let renewed = match secret {
            Ok(secret) => log_in(&router.quic, &login, &secret).await,
            Err(error) => Err(Failure::Other(error)),
        };
        let error = match renewed {
            Ok(None) => return,
            Ok(Some(later)) => {
                (ends, has_warned) = (later, false);
                continue;
            }
            Err(Failure::Stream(error)) => error.to_string(),
            Err(Failure::Other(error)) => error.detail,
        };
        if !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(router = %router.name, %error, "cannot renew the login");
        }
    }
}
