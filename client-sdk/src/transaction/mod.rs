//! Transactions: the producer that writes them, and the handle that inspects them.

mod additions;
mod admin;
mod consumed;
mod open;
mod producer;

pub use admin::Transactions;
pub use open::Transaction;
pub use producer::{TransactionalBuilder, TransactionalProducer};

use crate::admin::forwarded;
use crate::{Client, Error};
use bytes::Bytes;
use seamlog_wire::frame::Frame;
use seamlog_wire::msg::ToRouter;
use seamlog_wire::txn::{TxnAnswer, TxnRequest};
use seamlog_wire::{WireError, codec};

/// Asks routers until one has the answer.
async fn send(client: &Client, request: TxnRequest) -> Result<Bytes, WireError> {
    let body = Bytes::from(codec::store(&request));
    let frame_for = |_| Frame::new(ToRouter::Transaction).payload(body.clone());
    forwarded::repeat(client, &frame_for).await
}

/// Returns the decoded answer to `request`. `what` describes the request in errors.
async fn ask(client: &Client, what: &str, request: TxnRequest) -> Result<TxnAnswer, Error> {
    let answer = send(client, request).await.map_err(Error::during(what))?;
    codec::load(&answer).map_err(|error| Error::Protocol {
        what: what.to_owned(),
        detail: error.to_string(),
    })
}

/// Sends a request whose answer only says that it has applied.
async fn change(client: &Client, what: &str, request: TxnRequest) -> Result<(), Error> {
    send(client, request)
        .await
        .map(drop)
        .map_err(Error::during(what))
}

/// Sends a request that adds offsets to a transaction. Any error counts as definite,
/// because the transaction then cannot commit.
async fn add(client: &Client, what: &str, request: TxnRequest) -> Result<(), Error> {
    let added = send(client, request).await.map_err(forwarded::definite);
    added.map(drop).map_err(Error::during(what))
}

fn unexpected(what: &str, answer: &TxnAnswer) -> Error {
    Error::Protocol {
        what: what.to_owned(),
        detail: format!("the router sent the unexpected answer {answer:?}"),
    }
}
