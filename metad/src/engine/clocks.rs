//! Derives the cluster's time from the wall clocks in the nodes' heartbeats (ADR 27). Also keeps
//! what `seam status` needs to name a wrong clock or an address that nobody reaches.

use parking_lot::Mutex;
use seamlog_grpc::{HeartbeatRequest, NodeClock};
use seamlog_transport::clock::unix_ms;
use std::collections::BTreeMap;
use tokio::time::Instant;

/// The latest heartbeat of each open session, by the session's number.
#[derive(Default)]
pub struct NodeClocks(Mutex<BTreeMap<u64, Reading>>);

struct Reading {
    name: String,
    unix_ms: u64,
    received_at: Instant,
    unreached: bool,
}

impl Reading {
    /// Returns what the node's clock shows by now.
    fn now_ms(&self) -> u64 {
        self.unix_ms
            .saturating_add(self.received_at.elapsed().as_millis() as u64)
    }
}

/// The median of the nodes' wall clocks.
pub struct ClusterTime {
    pub unix_ms: u64,
    /// At least three nodes have told their clocks, so one wrong clock has no effect.
    pub agreed: bool,
}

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

    /// Applies `view` to the newest session of each node, in name order.
    fn each<T>(&self, view: impl Fn(&Reading) -> Option<T>) -> Vec<T> {
        let clocks = self.0.lock();
        let by_name = BTreeMap::from_iter(clocks.values().map(|clock| (&clock.name, clock)));
        by_name.into_values().filter_map(view).collect()
    }

    /// Returns how far each node's clock is ahead of this member's.
    pub fn list(&self) -> Vec<NodeClock> {
        self.each(|node| {
            let ahead_ms = node.now_ms().wrapping_sub(unix_ms()).cast_signed();
            (node.unix_ms > 0).then(|| NodeClock {
                name: node.name.clone(),
                ahead_ms,
            })
        })
    }

    /// Returns the names of the nodes to which no other node can connect.
    pub fn unreached(&self) -> Vec<String> {
        self.each(|node| node.unreached.then(|| node.name.clone()))
    }

    /// Returns the median. Of two middle clocks it takes the later, so that no seek by time skips
    /// records. This member's own clock counts only while fewer than three nodes report theirs,
    /// because the member may share its machine with a node.
    pub fn cluster_time(&self) -> ClusterTime {
        let mut clocks = self.each(|node| (node.unix_ms > 0).then(|| node.now_ms()));
        let agreed = clocks.len() >= 3;
        clocks.extend((!agreed).then(unix_ms));
        clocks.sort_unstable();
        ClusterTime {
            unix_ms: clocks[clocks.len() / 2],
            agreed,
        }
    }
}

impl SessionClock<'_> {
    /// Notes a heartbeat that has just arrived from the node `name`.
    pub fn note(&self, name: &str, beat: &HeartbeatRequest) {
        let reading = Reading {
            name: name.to_owned(),
            unix_ms: beat.unix_ms,
            received_at: Instant::now(),
            unreached: beat.unreached,
        };
        self.clocks.0.lock().insert(self.session, reading);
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

    const HOUR_MS: i64 = 3_600_000;

    fn ahead(hours: i64) -> HeartbeatRequest {
        let unix_ms = unix_ms().saturating_add_signed(hours * HOUR_MS);
        HeartbeatRequest {
            unix_ms,
            ..Default::default()
        }
    }

    #[test]
    fn one_wrong_clock_does_not_move_the_time() {
        // In the last case, this member's clock is wrong together with one node's.
        let cases: [(&[i64], i64); 5] = [
            (&[-9], 0),
            (&[9, 0], 0),
            (&[0, -9, 0], 0),
            (&[9, 0, 0, 0], 0),
            (&[-9, 0, -9], -9),
        ];
        for (hours, expected) in cases {
            let clocks = NodeClocks::default();
            let sessions = [1, 2, 3, 4].map(|session| clocks.of(session));
            for (clock, hours) in sessions.iter().zip(hours) {
                clock.note(&format!("segd-{}", clock.session), &ahead(*hours));
            }
            let time = clocks.cluster_time();
            assert!(
                time.unix_ms.abs_diff(ahead(expected).unix_ms) < HOUR_MS as u64,
                "{hours:?}"
            );
            assert_eq!(time.agreed, hours.len() >= 3);
        }
    }

    #[test]
    fn the_newest_open_session_of_a_node_gives_its_clock() {
        let clocks = NodeClocks::default();
        let behind = || Vec::from_iter(clocks.list().iter().map(|clock| clock.ahead_ms < 0));
        let (old, new) = (clocks.of(1), clocks.of(2));
        new.note("segd-1", &ahead(-1));
        old.note("segd-1", &ahead(1));
        assert_eq!(behind(), [true]);
        drop(new);
        assert_eq!(behind(), [false]);
        drop(old);
        assert!(behind().is_empty());
    }
}
