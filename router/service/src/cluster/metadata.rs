//! Shares the router's copy of the metadata among its tasks, and wakes them when it changes.
//! While metad is unreachable, the router keeps working from the last copy.

use crate::process::metrics::RouterMetrics;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use router_core::{Chains, Changes};
use seamlog_wire::meta::MetaUpdate;
use seamlog_wire::routers::RangePage;
use seamlog_wire::{NodeId, RangeId};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::watch;

pub struct MetadataCache {
    chains: RwLock<Chains>,
    /// Wakes the tasks that have subscribed to a range.
    subscribers: Mutex<BTreeMap<RangeId, watch::Sender<()>>>,
}

impl MetadataCache {
    /// Creates the empty copy of a router in `zone`.
    pub fn new(zone: String) -> Self {
        let mut chains = Chains::default();
        chains.zone = zone;
        MetadataCache {
            chains: RwLock::new(chains),
            subscribers: Mutex::default(),
        }
    }

    /// Locks the copy for reading. Updates wait for the guard, so hold it briefly.
    pub fn read(&self) -> RwLockReadGuard<'_, Chains> {
        self.chains.read()
    }

    /// Returns a receiver that signals each change of `range` or of any node.
    pub fn subscribe(&self, range: RangeId) -> watch::Receiver<()> {
        let mut subscribers = self.subscribers.lock();
        subscribers.entry(range).or_default().subscribe()
    }

    /// Applies an update from metad and sets the version gauge. An update that is not newer is only
    /// counted as stale. Wakes nobody: the caller passes the result to `notify`.
    pub fn apply(&self, update: MetaUpdate, metrics: &RouterMetrics) -> Changes {
        let (version, is_snapshot) = (update.version, update.reset);
        let changes = self.chains.write().apply(update);
        if changes.stale {
            metrics.stale_updates.inc();
            // An equal version is normal: a new cluster's first snapshot has version 0.
            if is_snapshot && version < self.chains.read().version() {
                tracing::warn!(version, "ignored an outdated metadata snapshot");
            }
        } else {
            metrics.meta_version.set(version as i64);
        }
        changes
    }

    /// Names the nodes that tails should avoid, and wakes all subscribers if that is a change.
    pub fn avoid(&self, nodes: BTreeSet<NodeId>) {
        if self.read().avoided != nodes {
            self.chains.write().avoided = nodes;
            self.notify(&Changes {
                nodes: true,
                ..Changes::default()
            });
        }
    }

    /// Names the dead nodes that do not answer pings either. Wakes all subscribers after a change.
    pub fn note_away(&self, nodes: BTreeSet<NodeId>) {
        if self.read().away != nodes {
            self.chains.write().away = nodes;
            self.notify(&Changes {
                nodes: true,
                ..Changes::default()
            });
        }
    }

    /// Takes a page of metad's list of degraded ranges. Wakes the subscribers of those that wait,
    /// or have waited, for an operator.
    pub fn take_page(&self, page: RangePage) {
        let changes = self.chains.write().take_page(page);
        self.notify(&changes);
    }

    /// Wakes the subscribers of the changed ranges, or all of them if a node changed. Forgets
    /// those of these ranges that have no subscriber left.
    pub fn notify(&self, changes: &Changes) {
        let mut subscribers = self.subscribers.lock();
        if changes.nodes {
            return subscribers.retain(|_, wake| wake.send(()).is_ok());
        }
        for range in &changes.ranges {
            if subscribers
                .get(range)
                .is_some_and(|wake| wake.send(()).is_err())
            {
                subscribers.remove(range);
            }
        }
    }
}
