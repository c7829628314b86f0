//! One member of a group: what the log stores of it, its waiting requests, and its time limits.

use seamlog_group::kafka::KafkaMember;
use seamlog_wire::Tick;

pub(super) struct Member<J, S> {
    pub stored: KafkaMember,
    /// The session timeout counts from here.
    pub seen_at: Tick,
    /// When the member must have synced, if it has not yet. Heartbeats do not extend this.
    pub sync_by: Option<Tick>,
    pub join: Option<J>,
    pub sync: Option<S>,
}

impl<J, S> Member<J, S> {
    pub fn new(now: Tick, stored: KafkaMember) -> Self {
        Member {
            stored,
            seen_at: now,
            sync_by: None,
            join: None,
            sync: None,
        }
    }

    /// Returns when the group removes the member. One that waits for an answer stays, because its
    /// heartbeats wait behind that request.
    pub fn expires_at(&self) -> Option<Tick> {
        let session_end = self.seen_at.after_ms(self.stored.session_timeout_ms);
        let end = self.sync_by.map_or(session_end, |by| by.min(session_end));
        (self.join.is_none() && self.sync.is_none()).then_some(end)
    }

    /// Returns the names of its protocols, its favourite first.
    pub fn protocols(&self) -> impl Iterator<Item = &str> {
        self.stored.protocols.iter().map(|(name, _)| name.as_str())
    }

    pub fn offers(&self, protocol: &str) -> bool {
        self.protocols().any(|name| name == protocol)
    }
}
