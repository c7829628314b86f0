//! The faults of the bucket: troubles of its calls, and harm to the objects at rest.

use super::SimBucket;
use crate::host;
use crate::world::World;
use crate::world::coverage::Situation;
use crate::world::fault::Harm;
use crate::world::files::digest_on;
use crate::world::process::id_of;
use crate::world::trace::trace;
use bytes::Bytes;
use seamlog_wire::meta::SegmentView;
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Call {
    Put,
    Get,
    List,
    Delete,
}

/// What happens to an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ObjectHarm {
    /// It loses its end.
    Cut,
    /// One bit flips.
    Flip,
    /// It vanishes.
    Drop,
}

/// What happens to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Trouble {
    Slow {
        by_us: u64,
    },
    /// The call waits until the fault has ended.
    Hang,
    Fail,
    /// A put or a deletion fails, and takes effect up to `by_us` later.
    Late {
        by_us: u64,
    },
    /// A listing leaves a name out.
    Omit,
    /// A put succeeds, and stores a harmed object or none.
    SpoilPuts(ObjectHarm),
    /// One bit flips in the answer to a get.
    FlipGets,
    /// Each call answers that there is no such object.
    Renamed,
    /// The node has another bucket: an empty one, or a copy from the start of the fault.
    Elsewhere {
        is_copy: bool,
    },
}

/// A trouble that hits each call with a chance of `percent`, for `for_us`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketFault {
    pub trouble: Trouble,
    /// The index of the only node whose calls it hits.
    pub node: Option<u8>,
    /// The only kind of call that it hits.
    pub call: Option<Call>,
    pub percent: u32,
    pub for_us: u64,
}

impl SimBucket {
    pub fn begin(&mut self, fault: BucketFault) {
        if fault.trouble == (Trouble::Elsewhere { is_copy: true }) {
            self.elsewhere = self.objects.clone();
        }
        let until = host::now_us().saturating_add(fault.for_us);
        self.faults.push((until, fault));
    }

    /// Draws the troubles that hit one call of `node` now.
    pub(super) fn troubles(&mut self, node: Option<u8>, call: Call) -> Vec<Trouble> {
        self.faults.retain(|(until, _)| host::now_us() < *until);
        let faults = self.faults.iter().map(|(_, fault)| fault);
        let aimed = faults.filter(|it| it.node.is_none() || it.node == node);
        let aimed = aimed.filter(|it| it.call.is_none_or(|only| only == call));
        let hits = aimed.filter(|it| self.rng.percent(it.percent));
        hits.map(|fault| fault.trouble).collect()
    }

    /// Returns whether a fault that makes calls hang has not ended yet.
    pub(super) fn hangs(&self) -> bool {
        let mut faults = self.faults.iter();
        faults.any(|(until, fault)| fault.trouble == Trouble::Hang && host::now_us() < *until)
    }

    /// Returns what `harm` leaves of `bytes`.
    pub(super) fn harmed(&mut self, bytes: &Bytes, harm: ObjectHarm) -> Option<Bytes> {
        let position = self.rng.index(bytes.len());
        let bit = self.rng.below(8);
        match harm {
            ObjectHarm::Cut => Some(bytes.slice(..position)),
            ObjectHarm::Flip => {
                let mut flipped = bytes.to_vec();
                if let Some(byte) = flipped.get_mut(position) {
                    *byte ^= 1 << bit;
                }
                Some(flipped.into())
            }
            ObjectHarm::Drop => None,
        }
    }
}

impl World {
    /// Harms each committed object with a chance of `percent`, if the cluster can still repair it:
    /// the disks have all copies, and no reading of the object allows their deletion.
    pub(in crate::world) fn harm_objects(&mut self, harm: ObjectHarm, percent: u32) {
        for view in Vec::from_iter(self.sealed()) {
            let digest = self.meta.digest(view.spec.id);
            let nodes = (0..self.plan.sizes.segds).map(id_of);
            let own = nodes.filter(|node| !self.node_by_id(*node).has_foreign_disk);
            let copies = own.filter(|node| digest_on(*node, &view) == digest).count();
            let config = self.config_of(view.spec.range);
            if config.is_some_and(|it| copies >= usize::from(it.replicas))
                && !self.is_vouched_for(&view)
                && self.bucket.rng.percent(percent)
            {
                self.harm_object(&view, harm);
            }
        }
    }

    /// Harms the object of a segment whose copies are all harmed: always if it has no holders, and
    /// else in half of the cases.
    pub(in crate::world) fn harm_last_object(&mut self, view: &SegmentView, harm: Harm) {
        if view.object.is_some() && (view.holders.is_empty() || self.bucket.rng.percent(50)) {
            self.reached(Situation::LastObjectHarmed, true);
            match harm {
                Harm::FlipBit => self.harm_object(view, ObjectHarm::Flip),
                Harm::Delete => self.harm_object(view, ObjectHarm::Drop),
            }
        }
    }

    fn harm_object(&mut self, view: &SegmentView, harm: ObjectHarm) {
        let path = self.object_path(view);
        let Some((path, bytes)) = path.and_then(|it| self.bucket.objects.remove_entry(&it)) else {
            return;
        };
        trace!(self, "the bucket: {harm:?} of {path}");
        self.reached(Situation::ObjectHarmed, true);
        self.oracle.objects.note_harm(&path);
        // The reading of an intact twin would allow the deletion of the last copies.
        self.bucket.elsewhere.remove(&path);
        let left = self.bucket.harmed(&bytes, harm);
        self.bucket.objects.extend(left.map(|bytes| (path, bytes)));
    }
}
