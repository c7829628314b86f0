//! Knows how far the other routers have followed metad, so that a change can wait for them.
//!
//! A Kafka client changes a topic at one router, and reads it back at any other (ADR 88). Each
//! heartbeat names its sender's version, and a router sends one at once when a topic changes.

use seamlog_wire::meta::{MetaItem, MetaUpdate, SegmentState};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// How long a change waits for another router.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Versions {
    /// The version of this router's metadata.
    own: AtomicU64,
    /// The version at which a topic last changed.
    topics: watch::Sender<u64>,
    /// One entry for each connection with another router.
    peers: watch::Sender<BTreeMap<u64, Peer>>,
    next_key: AtomicU64,
}

#[derive(Default)]
struct Peer {
    version: u64,
    /// A change has timed out waiting for the peer to reach this version. Later changes do not wait
    /// for the peer until it has caught up to here.
    missed: u64,
}

impl Peer {
    fn holds_up(&self, version: u64) -> bool {
        (self.missed..version).contains(&self.version)
    }
}

/// The version of the router at the other end of a connection. It counts until it is dropped.
pub struct PeerVersion<'v> {
    versions: &'v Versions,
    key: u64,
}

impl PeerVersion<'_> {
    /// Takes the version from a heartbeat. 0 means that the sender does not report versions.
    pub fn note(&self, version: u64) {
        if version > 0 {
            let peers = &self.versions.peers;
            peers.send_modify(|all| all.entry(self.key).or_default().version = version);
        }
    }
}

impl Drop for PeerVersion<'_> {
    fn drop(&mut self) {
        self.versions
            .peers
            .send_if_modified(|all| all.remove(&self.key).is_some());
    }
}

impl Versions {
    /// Returns the version for this router's heartbeats.
    pub fn own(&self) -> u64 {
        self.own.load(Ordering::Acquire)
    }

    /// Signals when a heartbeat is due before its time.
    pub fn topic_changes(&self) -> watch::Receiver<u64> {
        self.topics.subscribe()
    }

    /// Starts to follow the router at the other end of a new connection.
    pub fn peer(&self) -> PeerVersion<'_> {
        let key = self.next_key.fetch_add(1, Ordering::Relaxed);
        PeerVersion {
            versions: self,
            key,
        }
    }

    /// Applies `update` with `apply` to the metadata. The version of a topic's change comes first,
    /// so a task that sees the change waits for the right version. Heartbeats name the version only
    /// afterwards.
    pub(super) fn follow<T>(&self, update: MetaUpdate, apply: impl FnOnce(MetaUpdate) -> T) -> T {
        let version = update.version;
        let is_news = version > self.own() && update.items.iter().any(changes_topic);
        if is_news {
            self.topics.send_if_modified(|last| {
                *last = version;
                false
            });
        }
        let applied = apply(update);
        self.own.fetch_max(version, Ordering::Release);
        self.topics.send_if_modified(|_| is_news);
        applied
    }

    /// Waits until the other routers show all changes of topics that this one shows, or until `by`.
    pub(crate) async fn until_shared(&self, by: Instant) {
        let (version, patience) = (*self.topics.borrow(), Instant::now() + PATIENCE);
        let mut peers = self.peers.subscribe();
        let shared = peers.wait_for(|all| !all.values().any(|it| it.holds_up(version)));
        if timeout_at(by.min(patience), shared).await.is_err() && patience <= by {
            tracing::warn!("another router is late with a change of a topic; run `seam status`");
            self.peers
                .send_modify(|all| all.values_mut().for_each(|it| it.missed = version));
        }
    }
}

/// Returns whether `item` changes a topic. The opening of a range's first segment counts too.
fn changes_topic(item: &MetaItem) -> bool {
    if let MetaItem::Segment(view) = item {
        return view.spec.prior.is_none() && matches!(view.state, SegmentState::Open { .. });
    }
    matches!(
        item,
        MetaItem::Topic(_) | MetaItem::TopicDefaults(_) | MetaItem::Floor { .. }
    )
}

#[cfg(test)]
#[tokio::test]
async fn a_change_waits_for_each_connected_router_but_only_once_in_vain() {
    use futures::FutureExt;
    let versions = Versions::default();
    let change = |version| {
        let range = seamlog_wire::RangeId(1);
        let floor = seamlog_wire::Offset(1);
        let items = vec![MetaItem::Floor { range, floor }];
        versions.follow(
            MetaUpdate {
                version,
                reset: false,
                items,
            },
            drop,
        );
    };
    let shared = || versions.until_shared(Instant::now() + 10 * PATIENCE);
    let peer = versions.peer();
    let changes = versions.topic_changes();
    for (told, changed, waits) in [(0, 2, false), (3, 3, false), (3, 4, true)] {
        peer.note(told);
        change(changed);
        assert_eq!(shared().now_or_never().is_none(), waits);
    }
    assert!(versions.own() == 4 && changes.has_changed().is_ok_and(|it| it));
    shared().await;
    change(5);
    assert!(shared().now_or_never().is_some());
    peer.note(4);
    assert!(shared().now_or_never().is_none());
    drop(peer);
    assert!(shared().now_or_never().is_some());
}
