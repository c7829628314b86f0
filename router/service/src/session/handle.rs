//! What a router does for its clients, whichever protocol they speak (ADR 42).
//!
//! A listener trades each client's principal for a [`Session`], and makes all requests through it.
//! The session checks permissions, batches and limits, so no listener can omit a check. This module
//! knows no frames and no streams, and its calls run in the listener's task. A cursor has its own.

mod access;
mod admin;
mod append;
mod bounds;
mod cluster;
mod cursor;
mod gauges;
mod grant;
mod groups;
mod login;
mod meter;
mod offsets;
mod read;
mod shares;
mod times;
mod topics;
mod unpack;
mod verify;

pub use crate::brokers::BrokerList;
pub use crate::feeds::{FeedItem, Records};
pub use crate::quotas::REQUEST_BYTES;
pub use crate::range::{Answer, AnswerSink, SinkError};
pub use access::{RangeName, Service};
pub use admin::AdminAnswer;
pub use append::{Appender, WritableRange};
pub use cursor::{Cursor, News};
pub use groups::{GroupLog, GroupLogError};
pub use meter::{Meter, Notice};
pub use read::Tail;
pub use shares::off_thread;
pub use times::TimedOffset;

use crate::config::RouterLimits;
use crate::pools::Pools;
use crate::router::Router;
use seam_transport::pool::Share;
use seam_wire::ErrorCode;
use seam_wire::access::Principal;
use std::fmt::Display;
use std::sync::Arc;
use tokio::sync::Semaphore;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// One client's access to the router. Cheap to clone.
#[derive(Clone)]
pub struct Session {
    router: Arc<Router>,
    principal: Principal,
    shares: Arc<Pools<Share>>,
    requests: Arc<Meter>,
    /// `None` in the router's own session.
    login: Option<Arc<login::Login>>,
    /// Holds one permit for each further admin call that the client may make.
    admin_turns: Arc<Semaphore>,
}

impl Session {
    pub fn limits(&self) -> &RouterLimits {
        &self.router.limits
    }

    /// Returns the token that a shutdown cancels. The listener must then read no more appends.
    pub fn stop(&self) -> &CancellationToken {
        &self.router.stop
    }

    /// Returns the tracker for the tasks that serve requests. A shutdown waits for these tasks.
    pub fn tasks(&self) -> &TaskTracker {
        &self.router.streams
    }

    /// Counts that the client broke its protocol, with `reason` as the label. Logs the first time.
    pub fn count_violation(&self, reason: &'static str, detail: &dyn Display) {
        let name = &self.principal.name;
        self.router.errors.bad_frame(name, reason, detail);
    }

    /// Counts a request that the listener refused or ended with an error.
    pub fn count_error(&self, code: ErrorCode) {
        self.router.errors.stream_error(code);
    }
}
