//! Remembers how far the nodes' wall clocks are from this member's, so that `seam status` can name
//! a wrong one. No decision depends on them.

use parking_lot::Mutex;
use seam_grpc::NodeClock;
use seam_transport::clock::unix_ms;
use std::collections::BTreeMap;

/// The clock from the latest heartbeat of each open session, by the session's number.
#[derive(Default)]
pub struct NodeClocks(Mutex<BTreeMap<u64, NodeClock>>);

/// One session's entry in [`NodeClocks`]. Dropping it removes the entry.
pub struct SessionClock<'a> {
    clocks: &'a NodeClocks,
    session: u64,
}

impl NodeClocks {
    /// Returns the entry of `session`, which is empty until its first heartbeat.
    pub fn of(&self, session: u64) -> SessionClock<'_> {
        SessionClock {
            clocks: self,
            session,
        }
    }

    /// Returns the clock of each node, from its newest session, in name order.
    pub fn list(&self) -> Vec<NodeClock> {
        let clocks = self.0.lock();
        let by_name = BTreeMap::from_iter(clocks.values().map(|clock| (&clock.name, clock)));
        by_name.into_values().cloned().collect()
    }
}

impl SessionClock<'_> {
    /// Notes how far `node_unix_ms`, the clock of node `name`, is ahead of this member's now.
    /// Ignores a reading of 0.
    pub fn note(&self, name: &str, node_unix_ms: u64) {
        if node_unix_ms > 0 {
            let clock = NodeClock {
                name: name.to_owned(),
                ahead_ms: node_unix_ms.wrapping_sub(unix_ms()).cast_signed(),
            };
            self.clocks.0.lock().insert(self.session, clock);
        }
    }
}

impl Drop for SessionClock<'_> {
    fn drop(&mut self) {
        self.clocks.0.lock().remove(&self.session);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_open_session_of_a_node_gives_its_clock() {
        let clocks = NodeClocks::default();
        let behind = || Vec::from_iter(clocks.list().iter().map(|clock| clock.ahead_ms < 0));
        let (old, new) = (clocks.of(1), clocks.of(2));
        new.note("segd-1", unix_ms() - 3_600_000);
        old.note("segd-1", unix_ms() + 3_600_000);
        assert_eq!(behind(), [true]);
        drop(new);
        assert_eq!(behind(), [false]);
        drop(old);
        assert!(behind().is_empty());
    }
}
