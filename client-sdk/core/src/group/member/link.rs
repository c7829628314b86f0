//! Times a member's requests: its heartbeats, its patience with a router, and its retries.
//!
//! A heartbeat leaves at most a third of the session timeout after the last answered request, and
//! gets a quarter. Its retry at another router then has 7/24 before the lease ends.

use seamlog_group::member::MemberAction;
use seamlog_wire::Tick;

/// Only a heartbeat finds added ranges, so a long session must not make them rare.
const MAX_HEARTBEAT_INTERVAL_US: u64 = 10_000_000;
const MAX_FIRST_PATIENCE_US: u64 = 3_000_000;
/// Each failure doubles the patience, at most this often, so that a slow log still gets through.
const MAX_DOUBLINGS: u32 = 3;
const FIRST_PAUSE_US: u64 = 20_000;
const MAX_PAUSE_US: u64 = 1_000_000;

#[derive(Clone, Debug)]
pub(super) struct Link {
    session_timeout_us: u64,
    /// The request under way, with its send time.
    pub sent: Option<(MemberAction, Tick)>,
    /// The send time of the latest request that was answered with an assignment.
    renewed_at: Option<Tick>,
    /// How many requests in a row have brought no assignment.
    pub failures: u32,
    /// No request leaves before this time.
    retry_at: Tick,
    /// The next request must avoid the last one's router.
    is_router_suspect: bool,
}

impl Link {
    pub fn new(session_timeout_us: u64) -> Self {
        Link {
            session_timeout_us,
            sent: None,
            renewed_at: None,
            failures: 0,
            retry_at: Tick(0),
            is_router_suspect: false,
        }
    }

    pub fn lease_until(&self) -> Option<Tick> {
        let timeout_us = self.session_timeout_us;
        Some(self.renewed_at?.after_us(timeout_us - timeout_us / 8))
    }

    /// Heartbeats fall on multiples of their interval. So a client's members wake together, and
    /// their router writes one entry for many.
    pub fn heartbeat_due(&self) -> Tick {
        let interval_us = MAX_HEARTBEAT_INTERVAL_US.min(self.session_timeout_us / 3);
        let after = |at: Tick| Tick(at.0 - at.0 % interval_us + interval_us);
        self.renewed_at.map_or(Tick(0), after)
    }

    /// Returns the pause after this many failures in a row.
    pub fn pause_us(&self, failures: u32) -> u64 {
        let doubled = FIRST_PAUSE_US.saturating_mul(2u64.saturating_pow(failures));
        doubled.min(MAX_PAUSE_US).min(self.session_timeout_us / 8)
    }

    /// Returns until when no request can leave, or `None` if one can now.
    pub fn busy_until(&self, now: Tick) -> Option<Tick> {
        let Some((_, sent_at)) = self.sent else {
            return Some(self.retry_at).filter(|at| now < *at);
        };
        let patience_us = MAX_FIRST_PATIENCE_US.min(self.session_timeout_us / 4);
        Some(sent_at.after_us(patience_us << self.failures.min(MAX_DOUBLINGS)))
    }

    /// Gives up the request under way if its router has had enough time.
    pub fn expire(&mut self, now: Tick) {
        if self.busy_until(now).is_some_and(|until| until <= now) {
            self.sent = None;
            self.failures += 1;
            self.is_router_suspect = true;
        }
    }

    /// Returns whether the request must go to another router.
    pub fn send(&mut self, now: Tick, action: MemberAction) -> bool {
        self.sent = Some((action, now));
        std::mem::take(&mut self.is_router_suspect)
    }

    pub fn on_assigned(&mut self, sent_at: Tick) {
        self.renewed_at = Some(sent_at);
        self.failures = 0;
    }

    /// Puts the next request off to a step of its own. The shell may know where a new range starts,
    /// and the member must commit that before it leaves.
    pub fn wait_one_step(&mut self, now: Tick) {
        self.retry_at = now.after_us(1);
    }

    /// Notes an answer without an assignment that any router would have given.
    pub fn on_refusal(&mut self, now: Tick) {
        self.retry_at = now.after_us(self.pause_us(self.failures));
        self.failures += 1;
    }

    /// A router gets a second try, because all members of a client move with their connection.
    pub fn on_error(&mut self, now: Tick) {
        self.is_router_suspect = self.failures > 0;
        self.on_refusal(now);
    }
}
