//! The simulated bucket, and what a run does with it (ADR 103).
//!
//! The `plan` gives a seed a bucket and its `faults`. Each node reaches it through a `store`. The
//! `operator` switches the topic's bucket on and off, and reads old records. `ending` waits for the
//! uploads and garbage collection, and some runs end with a `restore` in place of that.

pub mod ending;
pub mod faults;
pub mod operator;
pub mod plan;
pub mod restore;
mod store;

pub use store::SimStore;

use super::World;
use super::rng::Rng;
use bytes::Bytes;
use faults::BucketFault;
use seamlog_wire::SegmentId;
use seamlog_wire::bucket::ObjectName;
use seamlog_wire::identity::HistoryPoint;
use seamlog_wire::meta::SegmentView;
use std::collections::{BTreeMap, BTreeSet};

/// What the bucket really holds, and what ails it.
pub struct SimBucket {
    /// The contents of the cluster's bucket, by name.
    pub objects: BTreeMap<String, Bytes>,
    /// The contents of the bucket that one node may have in its place.
    elsewhere: BTreeMap<String, Bytes>,
    /// The faults that have begun, each with the time at which it ends.
    faults: Vec<(u64, BucketFault)>,
    /// The number of puts and deletions that have failed and will still take effect.
    late_calls: u32,
    /// Whether the operator has yet to change the topic's settings.
    is_switching: bool,
    /// Whether the cluster was restored, and nobody has asked it to adopt the bucket.
    is_unadopted: bool,
    /// The heads that a restore has begun with, and the first version of their new objects.
    restored_heads: BTreeMap<SegmentId, u32>,
    /// The objects that the old cluster had uploaded for those heads.
    pub only_copies: BTreeSet<ObjectName>,
    rng: Rng,
}

impl SimBucket {
    pub fn new(seed: u64) -> SimBucket {
        SimBucket {
            objects: BTreeMap::new(),
            elsewhere: BTreeMap::new(),
            faults: Vec::new(),
            late_calls: 0,
            is_switching: false,
            is_unadopted: false,
            restored_heads: BTreeMap::new(),
            only_copies: BTreeSet::new(),
            rng: Rng::new(seed, 104),
        }
    }

    /// Ends all faults. The late calls still take effect.
    pub fn heal(&mut self) {
        self.faults.clear();
    }
}

impl World {
    /// Returns the cluster and the lineage of the committed state.
    pub(super) fn history(&self) -> HistoryPoint {
        self.meta.history_point().unwrap_or_default()
    }

    /// Returns the name in the bucket of the view's object, if it has one.
    pub(super) fn object_path(&self, view: &SegmentView) -> Option<String> {
        Some(ObjectName::of(view)?.path(self.history().cluster))
    }
}
