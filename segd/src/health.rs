//! The node's condition, as `/healthz` and the heartbeats report it. A node that has registered
//! once stays healthy while metad is unreachable.

use parking_lot::Mutex;
use segd_core::node::Load;
use std::sync::atomic::{AtomicBool, Ordering};

/// Shared by the node loop, the session with metad and the HTTP server.
#[derive(Default)]
pub struct NodeHealth {
    /// The write rate and open segments, as the node loop last published them.
    pub load: Mutex<Load>,
    /// The state of each copy. The node loop writes it, and heartbeats list it.
    pub copies: Mutex<segd_core::inventory::CopyList>,
    /// Set when a disk write or sync has failed. Only a restart clears it.
    pub disk_failed: AtomicBool,
    /// Set once metad has accepted a heartbeat of this process.
    was_accepted: AtomicBool,
    /// The last error of the session with metad. An accepted heartbeat clears it.
    metad_error: Mutex<Option<String>>,
}

impl NodeHealth {
    /// Records that metad accepted a heartbeat.
    pub fn metad_answered(&self) {
        self.was_accepted.store(true, Ordering::Relaxed);
        *self.metad_error.lock() = None;
    }

    /// Records that metad refused this node or could not be reached.
    pub fn metad_failed(&self, why: String) {
        *self.metad_error.lock() = Some(why);
    }

    /// Returns the text for `/healthz`. It is `Err` before metad first accepts a heartbeat, and
    /// after a disk failure. A later error of metad only shows in the `Ok` text.
    pub fn check(&self) -> Result<String, String> {
        if self.disk_failed.load(Ordering::Relaxed) {
            return Err("the journal failed: see this node's log, then restart it".to_owned());
        }
        let error = self.metad_error.lock();
        match (self.was_accepted.load(Ordering::Relaxed), &*error) {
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
