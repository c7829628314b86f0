//! Defines the session, through which one client's requests reach the parts of the router.

use crate::append::ranges::ActiveRanges;
use crate::cluster::range_name::RangeName;
use crate::cluster::state::Cluster;
use crate::process::limits::RouterLimits;
use crate::read::state::Reads;
use crate::tenants::client::Client;
use parking_lot::Mutex;
use seamlog_transport::clock::Clock;
use seamlog_wire::policy::Operation;
use seamlog_wire::{ErrorCode, RangeId, WireError};
use std::fmt::Display;
use std::ops::Deref;
use std::sync::Arc;
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// One client's access to the router. It has the methods of its [`Client`] too. Cheap to clone.
#[derive(Clone)]
pub struct Session {
    pub(super) client: Client,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) ranges: Arc<ActiveRanges>,
    pub(crate) reads: Arc<Reads>,
    /// The ranges that the client has opened, sorted.
    pub(super) used: Arc<Mutex<Vec<RangeId>>>,
}

impl Deref for Session {
    type Target = Client;

    fn deref(&self) -> &Client {
        &self.client
    }
}

impl Session {
    pub fn limits(&self) -> &RouterLimits {
        &self.cluster.process.limits
    }

    /// Returns the token that a shutdown cancels. The listener must then read no more appends.
    pub fn stop(&self) -> &CancellationToken {
        &self.cluster.process.stop
    }

    /// Returns the tracker for the tasks that serve requests. A shutdown waits for these tasks.
    pub fn tasks(&self) -> &TaskTracker {
        &self.cluster.process.streams
    }

    /// Counts that the client broke its protocol, with `reason` as the label. Logs the first time.
    pub fn count_violation(&self, reason: &'static str, detail: &dyn Display) {
        let name = &self.principal().name;
        self.cluster.process.errors.bad_frame(name, reason, detail);
    }

    /// Counts a request that the listener refused or ended with an error.
    pub fn count_error(&self, code: ErrorCode) {
        self.cluster.process.errors.stream_error(code);
    }

    /// Returns the clock that all tasks of the router share.
    pub fn clock(&self) -> Clock {
        self.cluster.process.clock
    }

    /// Returns a session with this one's rights, whose work and memory count against `payer`.
    pub fn paid_by(&self, payer: &Session) -> Session {
        Session {
            client: self.client.paid_by(payer),
            ..payer.clone()
        }
    }

    /// Returns the router's own session.
    pub(crate) fn own(&self) -> Session {
        Session {
            client: self.client.own(),
            ..self.clone()
        }
    }

    /// Returns the id of a range, if the client may do `operation` on its topic.
    pub(crate) fn resolve(
        &self,
        operation: Operation,
        name: RangeName,
    ) -> Result<RangeId, WireError> {
        self.client.resolve(&self.cluster.metadata, operation, name)
    }
}
