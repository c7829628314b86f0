//! What a disk records about itself: whose it is, and what has run on it (ADR 24). The shell keeps
//! this record in the file `identity`. An *incarnation* numbers one run of the node's process.

use seamlog_wire::identity::{HistoryPoint, MAX_EARLIER_INCARNATIONS};
use seamlog_wire::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};

/// A clock beyond this many microseconds counts as this, so that incarnations can always rise.
const MAX_CLOCK_US: u64 = 1 << 62;

/// The content of the file, after a checksum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Identity {
    pub node: NodeId,
    /// A random number that the disk drew at its first start.
    pub disk: u64,
    /// The newest stored point of metad's history. `None` until the disk joins a cluster.
    pub seen: Option<HistoryPoint>,
    /// The highest incarnation that the disk knows of.
    pub incarnation: Incarnation,
    /// The incarnations whose writes the disk claims to have, oldest first: the last one that is
    /// known to have registered, and those that started since, up to `MAX_EARLIER_INCARNATIONS`.
    /// The node empties it when it finds that the disk has lost writes.
    pub vouches_for: Vec<Incarnation>,
    /// The node has discarded its missing or corrupt journal, and has not begun the new one yet.
    pub journal_given_up: bool,
}

impl Identity {
    /// Chooses a higher incarnation and adds it to `vouches_for`. The number follows the clock only
    /// so that metad usually accepts a new disk's first registration. If the clock is behind,
    /// `random` keeps two images of one disk apart.
    pub fn begin_incarnation(&mut self, unix_us: u64, random: u32) {
        let last = self.incarnation.0;
        let clock = unix_us.min(MAX_CLOCK_US);
        let jumped = last.saturating_add(1 + u64::from(random));
        self.incarnation = Incarnation(if clock > last { clock } else { jumped });
        if self.vouches_for.len() >= MAX_EARLIER_INCARNATIONS {
            // If the dropped incarnation did register, metad takes the disk for an unknown one,
            // which is safe.
            self.vouches_for.remove(MAX_EARLIER_INCARNATIONS / 2);
        }
        self.vouches_for.push(self.incarnation);
    }

    /// Notes that metad has committed the registration of the newest incarnation, by `point`. Drops
    /// all others from `vouches_for`.
    pub fn note_admitted(&mut self, point: HistoryPoint) {
        self.vouches_for = vec![self.incarnation];
        self.note_seen(point);
    }

    /// Keeps `point` if it is the first, or lies after the stored one in the same cluster.
    pub fn note_seen(&mut self, point: HistoryPoint) {
        let old = self.seen.get_or_insert(point);
        if point.succeeds(old) || (point.same_lineage(old) && point.version > old.version) {
            *old = point;
        }
    }
}
