//! Decides who makes a request, and serves the steps of a person's login.

use crate::console::Console;
use crate::failure::Failure;
use crate::guard::{SharedToken, bearer};
use crate::oidc::Callback;
use crate::people::People;
use axum::Json;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use futures::StreamExt;
use serde_json::{Value, json};
use std::sync::Arc;

/// Who may use the console.
pub enum Users {
    /// Whoever has the token acts with the rights of the client file.
    Shared(SharedToken, Arc<Console>),
    /// Each person acts with their own rights.
    People(Box<People>),
}

type Known = State<Arc<Users>>;

impl Users {
    fn people(&self) -> Result<&People, Failure> {
        match self {
            Users::People(people) => Ok(people),
            Users::Shared(..) => {
                let why = "this console has a shared token; start it with --oidc for logins";
                Err(Failure::new(StatusCode::NOT_FOUND, why))
            }
        }
    }
}

/// Gives the request's handler the console of its sender, and refuses a stranger.
pub async fn identify(users: Known, mut request: Request, next: Next) -> Result<Response, Failure> {
    let visit = match &**users {
        Users::Shared(token, console) => {
            token.check(request.headers())?;
            request.extensions_mut().insert(console.clone());
            return Ok(next.run(request).await);
        }
        Users::People(people) => people.visit(bearer(request.headers()))?,
    };
    request.extensions_mut().insert(visit.console);
    let response = next.run(request).await;
    let ended = visit.ended.cancelled_owned();
    Ok(response.map(|body| Body::from_stream(body.into_data_stream().take_until(ended))))
}

/// Tells a locked page what to offer.
pub async fn describe(users: Known) -> Json<Value> {
    Json(json!({ "has_provider": users.people().is_ok() }))
}

pub async fn begin(users: Known) -> Result<Json<Value>, Failure> {
    let (ticket, url) = users.people()?.oidc.begin().await?;
    Ok(Json(json!({ "ticket": ticket, "url": url })))
}

pub async fn finish(users: Known, Json(callback): Json<Callback>) -> Result<Json<Value>, Failure> {
    let key = users.people()?.log_in(&callback).await?;
    Ok(Json(json!({ "key": key })))
}

pub async fn end(users: Known, headers: HeaderMap) -> Result<Json<Value>, Failure> {
    let url = users.people()?.log_out(bearer(&headers)).await;
    Ok(Json(json!({ "url": url })))
}
