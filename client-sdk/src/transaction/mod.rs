//! Transactions: the producer that writes them, and the handle that inspects them.

mod admin;
mod open;
mod producer;

pub use admin::Transactions;
pub use open::Transaction;
pub use producer::{TransactionalBuilder, TransactionalProducer};

use crate::admin::forwarded;
use crate::{Client, Error};
use bytes::Bytes;
use seam_wire::codec;
use seam_wire::frame::Frame;
use seam_wire::msg::ToRouter;
use seam_wire::txn::{TxnAnswer, TxnRequest};

/// Asks routers until one has the answer. `what` describes the request in errors.
async fn ask(client: &Client, what: &str, request: TxnRequest) -> Result<TxnAnswer, Error> {
    let body = Bytes::from(codec::store(&request));
    let frame_for = |_| Frame::new(ToRouter::Transaction).payload(body.clone());
    let answer = forwarded::repeat(client, &frame_for).await;
    codec::load(&answer.map_err(Error::during(what))?).map_err(|error| Error::Protocol {
        what: what.to_owned(),
        detail: error.to_string(),
    })
}

/// Sends a request whose answer only says that it has applied.
async fn change(client: &Client, what: &str, request: TxnRequest) -> Result<(), Error> {
    match ask(client, what, request).await? {
        TxnAnswer::Done => Ok(()),
        other => Err(unexpected(what, &other)),
    }
}

fn unexpected(what: &str, answer: &TxnAnswer) -> Error {
    Error::Protocol {
        what: what.to_owned(),
        detail: format!("the router sent the unexpected answer {answer:?}"),
    }
}
