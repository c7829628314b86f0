//! Tracks whether another router is live: by its heartbeats, or else by its check-ins (its periodic
//! reports to metad), which metad relays to this router (ADR 86).

use seamlog_wire::routers::Contacts;
use std::time::Duration;
use tokio::time::Instant;

/// After this time without a heartbeat, the router asks metad. Only a later check-in proves that
/// the peer lives, because a stopping router may check in once more after its last heartbeat.
const OVERDUE: Duration = Duration::from_millis(500);
/// A relayed check-in counts for this long, which bridges an election in metad.
const RELAY_VALID_FOR: Duration = Duration::from_secs(4);

#[derive(Clone, Default)]
pub struct Peer {
    /// Two routers usually have two links, because both dial.
    pub links: usize,
    pub contacts: Option<Contacts>,
    /// The zone in the last heartbeat.
    pub zone: Option<String>,
    heartbeat_at: Option<Instant>,
    /// When the peer has last checked in, if that was while its heartbeats were overdue.
    checked_in_at: Option<Instant>,
}

impl Peer {
    pub fn note_heartbeat(&mut self, now: Instant, contacts: Option<Contacts>) {
        (self.heartbeat_at, self.checked_in_at) = (Some(now), None);
        self.contacts = contacts;
    }

    /// Notes a check-in that metad got at the time `at` or later.
    pub fn note_check_in(&mut self, at: Instant, contacts: Contacts) {
        if self.is_overdue(at) {
            (self.checked_in_at, self.contacts) = (Some(at), Some(contacts));
        }
    }

    pub fn is_overdue(&self, now: Instant) -> bool {
        self.heartbeat_at.is_none_or(|at| now > at + OVERDUE)
    }

    pub fn is_live(&self, now: Instant) -> bool {
        self.links > 0
            || self
                .checked_in_at
                .is_some_and(|at| now < at + RELAY_VALID_FOR)
    }
}

#[test]
fn only_a_check_in_after_the_last_heartbeat_keeps_a_router_live() {
    let mut peer = Peer::default();
    let start = Instant::now();
    let later = start + 2 * OVERDUE;
    peer.note_heartbeat(start, None);
    peer.note_check_in(start + OVERDUE / 2, Contacts::default());
    assert!(!peer.is_live(later));
    peer.note_check_in(later, Contacts::default());
    assert!(peer.is_live(later) && !peer.is_live(later + RELAY_VALID_FOR));
}
