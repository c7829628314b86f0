//! The node's condition, as `/healthz`, `/readyz` and the heartbeats report it. A node that is
//! healthy or ready stays so while metad is unreachable.

use crate::process::cluster_clock::ClusterClock;
use crate::process::completions::Completions;
use crate::process::handover::Handover;
use crate::process::reach::Reach;
use crate::process::silent_peers::SilentPeers;
use parking_lot::Mutex;
use seamlog_grpc::{FullDisk, HeartbeatResponse};
use seamlog_service::ready::Readiness;
use seamlog_wire::space::SpaceReport;
use segd_core::node::Load;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

const UNREGISTERED: &str = "not registered with metad yet";

/// How far the node has come since it last registered.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Joining {
    /// metad has accepted no heartbeat yet, or has since removed the node or declared it dead.
    #[default]
    Unregistered,
    Filling,
    /// Other nodes run, and none has connected to this one.
    Unreached,
    /// The node is ready. Later repairs do not change this: they replace or relieve other nodes.
    Done,
}

/// What the monitor of disk space and the heartbeats tell each other.
#[derive(Default)]
pub struct SpaceNews {
    pub report: SpaceReport,
    /// The full disks in the leader's latest answer, and when that arrived.
    pub full_disks: Option<(Vec<FullDisk>, Instant)>,
    /// The topics over a quota in that answer. While metad is down, nothing frees their space.
    pub full_topic_ids: BTreeSet<u64>,
    pub wants_head_sizes: bool,
}

/// Shared by the node loop, the session with metad and the HTTP server.
#[derive(Default)]
pub struct NodeHealth {
    /// The write rate and open segments, as the node loop last published them.
    pub load: Mutex<Load>,
    /// The newest load report, until a heartbeat takes it.
    pub load_report: Mutex<Option<seamlog_wire::load::LoadReport>>,
    /// The state of each copy. The node loop writes it, and heartbeats list it.
    pub copies: Mutex<segd_core::inventory::CopyList>,
    /// The lagging followers of this node's heads, as the node loop last published them.
    pub lagging: Mutex<Vec<(seamlog_wire::SegmentId, seamlog_wire::NodeId)>>,
    pub silent_peers: Mutex<SilentPeers>,
    /// Set when a disk write or sync has failed. Only a restart clears it.
    pub disk_failed: AtomicBool,
    pub space: Mutex<SpaceNews>,
    /// The journal's unfinished writes. Set when the node loop starts.
    pub writes: OnceLock<Arc<Completions>>,
    /// Since when the node loop takes no traffic because the disk is behind, if it is.
    pub behind_since: Mutex<Option<Instant>>,
    pub clock: ClusterClock,
    pub reach: Reach,
    pub handover: Handover,
    joining: Mutex<Joining>,
    /// When metad last accepted a heartbeat.
    answered_at: Mutex<Option<Instant>>,
    /// The last error of the session with metad. An accepted heartbeat clears it.
    metad_error: Mutex<Option<String>>,
}

impl NodeHealth {
    /// Records that metad accepted a heartbeat.
    pub fn metad_answered(&self, answer: &HeartbeatResponse) {
        if self.is_starting() {
            let is_unreached = answer.peers > 0 && *self.reach.incoming.borrow() == 0;
            *self.joining.lock() = match (answer.filling, is_unreached) {
                (true, _) => Joining::Filling,
                (false, true) => Joining::Unreached,
                (false, false) => Joining::Done,
            };
        }
        self.handover.on_answer(answer.handing_over);
        *self.answered_at.lock() = Some(Instant::now());
        self.reach.registered.cancel();
        *self.metad_error.lock() = None;
    }

    /// Records that metad wants this node to register again.
    pub fn metad_forgot(&self) {
        *self.joining.lock() = Joining::Unregistered;
    }

    /// Returns whether the node has not been ready since it last registered.
    pub fn is_starting(&self) -> bool {
        *self.joining.lock() != Joining::Done
    }

    /// Returns the answer for `/readyz`.
    pub fn readiness(&self) -> Readiness {
        self.check()?;
        let why = match *self.joining.lock() {
            _ if self.handover.has_begun() => "this node is stopping",
            Joining::Unregistered => UNREGISTERED,
            Joining::Filling => "this node is filling: `seam status` shows what it lacks",
            Joining::Unreached => "no other node has reached this one yet",
            Joining::Done => return Ok(()),
        };
        Err(why.to_owned())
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

    /// Returns the text for `/healthz`. It is `Err` while the node is not registered, while
    /// no node reaches this one, and after a disk failure. A later error of metad only shows in the
    /// `Ok` text.
    pub fn check(&self) -> Result<String, String> {
        if self.disk_failed.load(Ordering::Relaxed) {
            return Err("the journal failed: this node waits until its disk works".to_owned());
        }
        if self.reach.is_unreached() {
            return Err("no other node reaches this one: correct `advertise`".to_owned());
        }
        let is_registered = *self.joining.lock() != Joining::Unregistered;
        let error = self.metad_error.lock();
        match (is_registered, &*error) {
            (false, None) => Err(UNREGISTERED.to_owned()),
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
    fn a_node_is_ready_once_it_is_filled_and_reached_and_until_it_is_removed() {
        let health = NodeHealth::default();
        let waits = |word: &str| health.readiness().is_err_and(|why| why.contains(word));
        let answer = |filling| HeartbeatResponse {
            filling,
            peers: 2,
            ..Default::default()
        };
        assert!(waits("not registered"));
        health.metad_answered(&answer(true));
        assert!(waits("filling") && health.check().is_ok());
        health.metad_answered(&answer(false));
        assert!(waits("reached"));
        health.reach.incoming.send_replace(1);
        health.metad_answered(&answer(false));
        health.metad_failed("silence".to_owned());
        assert_eq!(health.readiness(), Ok(()));
        health.metad_forgot();
        health.metad_failed("removed".to_owned());
        assert!(waits("removed") && health.check().is_err());
    }

    #[test]
    fn a_node_is_healthy_from_its_first_heartbeat_until_its_disk_fails() {
        let health = NodeHealth::default();
        assert!(health.check().is_err(), "not registered yet");
        health.metad_failed("refused".to_owned());
        assert!(health.check().is_err_and(|why| why.contains("refused")));
        health.metad_answered(&HeartbeatResponse::default());
        assert_eq!(health.check().as_deref(), Ok("ok"));
        health.metad_failed("silence".to_owned());
        assert!(health.check().is_ok_and(|text| text.contains("silence")));
        health.disk_failed.store(true, Ordering::Relaxed);
        assert!(health.check().is_err());
    }
}
