//! What a router does for its clients, whichever protocol they speak (ADR 42, ADR 80).
//!
//! A listener trades each client's principal for a [`Session`], and makes all requests through it.
//! The session checks permissions, batches and limits, so no listener can omit a check. This crate
//! knows no client's frames, and its calls run in the listener's task. Only a cursor, which reads
//! ahead for a Kafka client, has a task of its own.
//!
//! Each folder uses only those before it: `process`, `cluster`, `tenants`, `append` and `read`,
//! `session`, `state_log`, `groups`, `transactions`. [`Router`] assembles them.
//!
//! Large functions outside the path of batches return boxed futures. As an `async fn`, each would
//! be compiled again in every crate that awaits it.

mod append;
mod cluster;
mod groups;
mod process;
mod read;
mod ready;
mod router;
mod session;
mod state_log;
mod status;
mod tenants;
mod transactions;

pub use append::appender::{Appender, WritableRange};
pub use append::range::{Answer, AnswerSink, SinkError};
pub use cluster::brokers::BrokerList;
pub use cluster::range_name::RangeName;
pub use groups::coordination;
pub use process::limits::RouterLimits;
pub use read::cursor::{Cursor, News};
pub use read::feeds::{FeedItem, Records};
pub use read::tail::Tail;
pub use read::times::scan::TimedOffset;
pub use router::{Coordinators, Router, Setup};
pub use session::admin::AdminAnswer;
pub use session::handle::Session;
pub use session::login::{LOGIN_LIMIT, Verified};
pub use session::service::Service;
pub use tenants::charges::Paid;
pub use tenants::client::Client;
pub use tenants::credential::{LoginFailure, LoginMethod};
pub use tenants::issuer::{Issuer, OidcConfig};
pub use tenants::meter::{Meter, Notice};
pub use tenants::quotas::REQUEST_BYTES;
pub use tenants::shares::off_thread;
pub use transactions::{Additions, TxnCoordinator, TxnWrite, VerifiedId};
