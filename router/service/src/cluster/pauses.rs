//! Keeps the pauses of rolls until a check-in has brought them to metad.

use parking_lot::Mutex;
use seamlog_wire::SegmentId;
use seamlog_wire::roll::RollPause;
use seamlog_wire::routers::CheckIn;
use std::collections::BTreeMap;

/// Beyond this many, the router forgets the pauses of the oldest rolls. Its histogram has them all.
const MAX_KEPT: usize = 16 * CheckIn::MAX_PAUSES;

/// The key is the roll's new segment.
#[derive(Default)]
pub struct Pauses(Mutex<BTreeMap<SegmentId, RollPause>>);

impl Pauses {
    pub fn add(&self, pauses: impl IntoIterator<Item = (SegmentId, RollPause)>) {
        let mut all = self.0.lock();
        all.extend(pauses);
        while all.len() > MAX_KEPT {
            all.pop_first();
        }
    }

    /// Takes as many as one check-in carries.
    pub fn take(&self) -> Vec<(SegmentId, RollPause)> {
        let mut all = self.0.lock();
        Vec::from_iter(std::iter::from_fn(|| all.pop_first()).take(CheckIn::MAX_PAUSES))
    }
}
