//! The node's condition, as `/healthz` and the heartbeats report it. A node that has registered
//! once stays healthy while metad is unreachable.

use crate::completions::Completions;
use parking_lot::Mutex;
use segd_core::node::Load;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

/// Shared by the node loop, the session with metad and the HTTP server.
#[derive(Default)]
pub struct NodeHealth {
    /// The write rate and open segments, as the node loop last published them.
    pub load: Mutex<Load>,
    /// The state of each copy. The node loop writes it, and heartbeats list it.
    pub copies: Mutex<segd_core::inventory::CopyList>,
    /// The lagging followers of this node's heads, as the node loop last published them.
    pub lagging: Mutex<Vec<(seam_wire::SegmentId, seam_wire::NodeId)>>,
    pub silent_peers: Mutex<crate::silent_peers::SilentPeers>,
    /// Set when a disk write or sync has failed. Only a restart clears it.
    pub disk_failed: AtomicBool,
    pub space: Mutex<crate::space::SpaceNews>,
    /// The journal's unfinished writes. Set when the node loop starts.
    pub writes: OnceLock<Arc<Completions>>,
    /// Since when the node loop takes no traffic because the disk is behind, if it is.
    pub behind_since: Mutex<Option<Instant>>,
    pub clock: crate::cluster_clock::ClusterClock,
    pub reach: crate::reach::Reach,
    /// When metad last accepted a heartbeat.
    answered_at: Mutex<Option<Instant>>,
    /// The last error of the session with metad. An accepted heartbeat clears it.
    metad_error: Mutex<Option<String>>,
}

impl NodeHealth {
    /// Records that metad accepted a heartbeat.
    pub fn metad_answered(&self) {
        *self.answered_at.lock() = Some(Instant::now());
        self.reach.registered.cancel();
        *self.metad_error.lock() = None;
    }

    /// Records that metad refused this node or could not be reached.
    pub fn metad_failed(&self, why: String) {
        *self.metad_error.lock() = Some(why);
    }

    /// Returns for how long the node has waited for its disk without any progress.
    pub fn disk_wait(&self) -> Duration {
        let journal = self.writes.get().and_then(|writes| writes.waiting_since());
        let since = journal.into_iter().chain(*self.behind_since.lock()).min();
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns whether the disk has neither failed nor hung for `patience`, and metad has accepted
    /// a heartbeat within that time.
    pub fn keeps_up(&self, patience: Duration) -> bool {
        !self.disk_failed.load(Ordering::Relaxed)
            && self.disk_wait() < patience
            && self
                .answered_at
                .lock()
                .is_some_and(|at| at.elapsed() < patience)
    }

    /// Returns the text for `/healthz`. It is `Err` before metad first accepts a heartbeat, while
    /// no node reaches this one, and after a disk failure. A later error of metad only shows in the
    /// `Ok` text.
    pub fn check(&self) -> Result<String, String> {
        if self.disk_failed.load(Ordering::Relaxed) {
            return Err("the journal failed: see this node's log, then restart it".to_owned());
        }
        if self.reach.is_unreached() {
            return Err("no other node reaches this one: correct `advertise`".to_owned());
        }
        let error = self.metad_error.lock();
        match (self.reach.registered.is_cancelled(), &*error) {
            (false, None) => Err("not registered with metad yet".to_owned()),
            (false, Some(why)) => Err(format!("not registered with metad: {why}")),
            (true, None) => Ok("ok".to_owned()),
            (true, Some(why)) => Ok(format!("ok, continuing without metad: {why}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_healthy_from_its_first_heartbeat_until_its_disk_fails() {
        let health = NodeHealth::default();
        assert!(health.check().is_err(), "not registered yet");
        health.metad_failed("refused".to_owned());
        assert!(health.check().is_err_and(|why| why.contains("refused")));
        health.metad_answered();
        assert_eq!(health.check().as_deref(), Ok("ok"));
        health.metad_failed("silence".to_owned());
        assert!(health.check().is_ok_and(|text| text.contains("silence")));
        health.disk_failed.store(true, Ordering::Relaxed);
        assert!(health.check().is_err());
    }
}
