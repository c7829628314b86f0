//! A bounded buffer of the most recent metadata updates, shared by all watchers.
//!
//! A watcher has only a position in the buffer and no queue, so a slow watcher costs no memory. A
//! watcher whose next update was evicted must fetch the whole state again.

use bytes::Bytes;
use parking_lot::Mutex;
use seamlog_wire::access::Role;
use seamlog_wire::meta::{MetaItem, MetaUpdate};
use std::collections::VecDeque;
use tokio::sync::watch;

/// The recent updates in version order. Every version has one, possibly empty, so that watchers can
/// detect gaps.
pub struct Hub {
    ring: Mutex<Ring>,
    /// The newest version. Watchers wait for it to change.
    version: watch::Sender<u64>,
    /// The oldest updates are evicted when there are more than this.
    max_updates: usize,
    /// The oldest updates are evicted when their encoded size exceeds this. Even the newest is
    /// evicted if it alone is larger.
    max_bytes: usize,
}

#[derive(Default)]
struct Ring {
    /// The version just before the oldest buffered update, or the newest if none is buffered.
    base: u64,
    /// Encoded [`MetaUpdate`]s, oldest first. A change of the access policy also has an empty
    /// update of the same version, for the watchers that are not routers.
    updates: VecDeque<(Bytes, Option<Bytes>)>,
    /// Total size of `updates`.
    bytes: usize,
}

/// What the hub has for a watcher at a given version.
#[derive(Debug, PartialEq, Eq)]
pub enum HubRead {
    /// The next encoded updates, at most [`MAX_UPDATES_PER_READ`].
    Updates(Vec<Bytes>),
    /// The watcher has the newest version.
    UpToDate,
    /// The next update was evicted, so the watcher needs the whole state.
    TooOld,
    /// The watcher is ahead: this member has not applied the watcher's version yet.
    NotYet,
}

const MAX_UPDATES_PER_READ: usize = 64;
/// A larger update, such as the deletion of a huge topic, might not fit into a gRPC message.
/// Watchers then get the whole state, which comes in parts.
const MAX_UPDATE_ITEMS: usize = 32_768;

/// Encodes a [`MetaUpdate`]. `reset` marks it as part of a snapshot that replaces all that the
/// watcher knows.
pub fn encode_update(version: u64, reset: bool, items: Vec<MetaItem>) -> Bytes {
    let update = MetaUpdate {
        version,
        reset,
        items,
    };
    update.encode().into()
}

impl Hub {
    /// Creates an empty hub at version 0.
    pub fn new(max_updates: usize, max_bytes: usize) -> Self {
        Hub {
            ring: Mutex::default(),
            version: watch::Sender::new(0),
            max_updates,
            max_bytes,
        }
    }

    /// Adds an update and wakes the watchers. `version` must be one above the newest. Evicts old
    /// updates beyond the limits.
    pub fn publish(&self, version: u64, items: Vec<MetaItem>) {
        if items.len() > MAX_UPDATE_ITEMS {
            return self.reset(version);
        }
        let is_policy = items.iter().any(|item| matches!(item, MetaItem::Policy(_)));
        let empty = is_policy.then(|| encode_update(version, false, Vec::new()));
        let update = encode_update(version, false, items);
        let mut ring = self.ring.lock();
        debug_assert_eq!(ring.base + ring.updates.len() as u64 + 1, version);
        ring.bytes += update.len();
        ring.updates.push_back((update, empty));
        while ring.updates.len() > self.max_updates || ring.bytes > self.max_bytes {
            ring.bytes -= ring.updates.pop_front().map_or(0, |oldest| oldest.0.len());
            ring.base += 1;
        }
        drop(ring);
        self.version.send_replace(version);
    }

    /// Drops all updates, because a snapshot at `version` has replaced the state. Wakes the
    /// watchers.
    pub fn reset(&self, version: u64) {
        *self.ring.lock() = Ring {
            base: version,
            ..Ring::default()
        };
        self.version.send_replace(version);
    }

    /// Returns the next updates after `version`, or why there are none. Does not wait. A change of
    /// the policy holds nothing else, and is an empty update for each `role` but a router.
    pub fn after(&self, version: u64, role: Role) -> HubRead {
        let ring = self.ring.lock();
        let buffered = ring.updates.len() as u64;
        match version.checked_sub(ring.base) {
            None => HubRead::TooOld,
            Some(seen) if seen > buffered => HubRead::NotYet,
            Some(seen) if seen == buffered => HubRead::UpToDate,
            Some(seen) => {
                let unseen = ring.updates.range(seen as usize..);
                let unseen = unseen.map(|(update, empty)| match empty {
                    Some(empty) if role != Role::Router => empty.clone(),
                    Some(_) | None => update.clone(),
                });
                HubRead::Updates(unseen.take(MAX_UPDATES_PER_READ).collect())
            }
        }
    }

    /// Subscribes to the newest version.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.version.subscribe()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn versions(next: HubRead) -> Vec<u64> {
        match next {
            HubRead::Updates(updates) => updates
                .iter()
                .map(|bytes| MetaUpdate::decode(bytes).unwrap().version)
                .collect(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_watcher_gets_the_next_updates_or_learns_that_they_were_evicted() {
        let hub = Hub::new(3, usize::MAX);
        assert_eq!(hub.after(0, Role::Segd), HubRead::UpToDate);
        for version in 1..=5 {
            hub.publish(version, Vec::new());
        }
        assert_eq!(versions(hub.after(2, Role::Segd)), [3, 4, 5]);
        assert_eq!(versions(hub.after(4, Role::Segd)), [5]);
        assert_eq!(hub.after(5, Role::Segd), HubRead::UpToDate);
        assert_eq!(hub.after(1, Role::Segd), HubRead::TooOld);
        assert_eq!(hub.after(6, Role::Segd), HubRead::NotYet);
    }

    #[test]
    fn the_ring_is_bounded_in_bytes() {
        let one = encode_update(1, false, Vec::new()).len();
        let hub = Hub::new(usize::MAX, one * 2);
        for version in 1..=9 {
            hub.publish(version, Vec::new());
        }
        assert_eq!(versions(hub.after(7, Role::Segd)), [8, 9]);
        assert_eq!(hub.after(6, Role::Segd), HubRead::TooOld);
    }

    #[test]
    fn a_huge_update_sends_watchers_to_the_whole_state() {
        let hub = Hub::new(8, usize::MAX);
        let next_segment = seamlog_wire::SegmentId(1);
        hub.publish(
            1,
            vec![MetaItem::Ids { next_segment }; MAX_UPDATE_ITEMS + 1],
        );
        assert_eq!(
            (hub.after(0, Role::Segd), hub.after(1, Role::Segd)),
            (HubRead::TooOld, HubRead::UpToDate)
        );
    }

    #[test]
    fn a_reset_evicts_all_updates() {
        let hub = Hub::new(8, usize::MAX);
        hub.publish(1, Vec::new());
        hub.reset(10);
        assert_eq!(hub.after(1, Role::Segd), HubRead::TooOld);
        assert_eq!(hub.after(10, Role::Segd), HubRead::UpToDate);
        hub.publish(11, Vec::new());
        assert_eq!(versions(hub.after(10, Role::Segd)), [11]);
    }
}
