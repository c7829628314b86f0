//! Repairs copies of sealed segments on the leader's orders, and serves the repairs of other nodes:
//! the shell around [`segd_core::repair`].
//!
//! A repair's *sources* are the nodes that have the segment's data. The bytes bypass the node loop
//! and the journal, and travel on connections of their own.

mod copy;
mod links;
mod scan;
mod source;
mod verify;

pub use links::NodeDialers;

use crate::bucket::Bucket;
use crate::process::background::Background;
use crate::process::config::{SegdConfig, SegdLimits};
use crate::process::inbox::Inbox;
use crate::process::metrics::NodeMetrics;
use crate::store::Store;
use links::SourceLinks;
use parking_lot::Mutex;
use seamlog_transport::clock::Clock;
use seamlog_wire::copies::{Inventory, Repair};
use seamlog_wire::{NodeId, SegmentId};
use segd_core::io::Input;
use segd_core::repair::RepairQueue;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// Everything that a node needs to repair copies and to be a source.
pub struct Repairs {
    me: NodeId,
    limits: SegdLimits,
    store: Arc<Store>,
    inbox: Inbox,
    counters: Arc<NodeMetrics>,
    clock: Clock,
    queue: Mutex<RepairQueue>,
    /// Wakes [`Repairs::run`] when an order arrives.
    ordered: Notify,
    /// The segments that the leader wants read in full, including the one being read.
    unverified: Mutex<BTreeSet<SegmentId>>,
    /// Wakes [`Repairs::run_verifications`].
    verify_ordered: Notify,
    links: Arc<SourceLinks>,
    bucket: Option<Arc<Bucket>>,
    /// metad has accepted this disk. Before that, its data may be another cluster's (invariant H7).
    is_admitted: AtomicBool,
    background: Background,
    /// When the last warning about a failed repair or source was logged.
    last_warning: Mutex<Option<seamlog_wire::Tick>>,
}

/// The shortest time between two warnings. One cause can fail thousands of repairs.
const WARNING_PAUSE_US: u64 = 10_000_000;

impl Repairs {
    pub fn new(
        config: &SegdConfig,
        nodes: NodeDialers,
        store: &Arc<Store>,
        inbox: &Inbox,
        counters: &Arc<NodeMetrics>,
        background: &Background,
        bucket: Option<Arc<Bucket>>,
    ) -> Arc<Repairs> {
        let limits = &config.limits;
        let clock = Clock::new();
        let timeout = Duration::from_millis(limits.repair_timeout_ms);
        Arc::new(Repairs {
            me: NodeId(config.id),
            limits: limits.clone(),
            store: Arc::clone(store),
            inbox: inbox.clone(),
            counters: Arc::clone(counters),
            clock,
            queue: Mutex::default(),
            ordered: Notify::new(),
            unverified: Mutex::default(),
            verify_ordered: Notify::new(),
            is_admitted: AtomicBool::new(false),
            links: SourceLinks::new(nodes, timeout, Arc::clone(counters)),
            bucket,
            background: background.clone(),
            last_warning: Mutex::default(),
        })
    }

    /// Queues an order of the leader, in the place of a waiting one for the same segment. Drops it
    /// if that segment is being repaired or the queue is full.
    pub fn order(&self, repair: Repair) {
        let segment = repair.segment;
        // After an accepted loss the old copy has another digest too, but no wrong records.
        if let Some(right) = repair.digest.filter(|_| repair.holes.is_empty())
            && let Some(own) = self.store.log(segment).and_then(|log| log.copy()?.closed)
            && own.digest != right
        {
            self.inbox.push(Input::WrongDigest {
                segment,
                found: own.digest,
            });
        }
        self.queue.lock().push(self.clock.now(), repair);
        self.ordered.notify_one();
    }

    /// Adds the repairs and the repair rate to a heartbeat's inventory; each failure appears only
    /// once. Call this before listing the copies, so that a repair that ends meanwhile appears in
    /// at least one of the two lists.
    pub fn report(&self, inventory: &mut Inventory) {
        inventory.repair_bytes_per_s = match self.limits.repair_bytes_per_s {
            0 => self.background.peak_bytes_per_s(),
            ceiling => ceiling,
        };
        inventory.verifying = !self.unverified.lock().is_empty();
        self.queue.lock().report(inventory);
    }

    /// Drops the waiting orders, and the failures of all earlier orders. Call this before each
    /// attempt to open a session, and only after metad has admitted the node: from the first call
    /// on, repairs may read its data.
    pub fn on_new_session(&self) {
        self.is_admitted.store(true, Ordering::Relaxed);
        self.queue.lock().on_session_ended();
    }

    /// Carries out orders, at most `repair_parallel` at once. Dropping the future aborts them.
    pub async fn run(self: Arc<Self>) {
        let mut running = JoinSet::new();
        loop {
            let next = self.queue.lock().begin(self.limits.repair_parallel);
            if let Some((order, since)) = next {
                let repairs = Arc::clone(&self);
                running.spawn(async move {
                    let failure = repairs.repair(&order, since).await;
                    repairs.queue.lock().end(order.segment, failure);
                });
                continue;
            }
            tokio::select! {
                biased;
                Some(_) = running.join_next() => {}
                () = self.ordered.notified() => {}
            }
        }
    }

    /// Logs a warning, or a debug line if the last warning is recent.
    fn warn(&self, message: std::fmt::Arguments<'_>) {
        let now = self.clock.now();
        let mut last = self.last_warning.lock();
        if last.is_some_and(|last| now.since(last) < WARNING_PAUSE_US) {
            return tracing::debug!("{message}");
        }
        *last = Some(now);
        tracing::warn!("{message}");
    }
}
