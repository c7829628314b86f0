//! Remembers the losses that no operator has asked for, until one acknowledges them: orphans
//! (segments in no chain that may hold records), and segments that a recovery ended below records
//! that were acknowledged.

use super::{CommandResult, Meta};
use crate::Outcome;
use seamlog_wire::{NodeId, Offset, SegmentId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;

/// The state lists at most this many shortened segments. metad and the nodes log all of them.
const MAX_SHORTENED: usize = 256;

/// The acknowledged records beyond the end of one sealed segment.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Shortening {
    pub topic: String,
    /// The index of the range in its topic.
    pub range: u32,
    pub offsets: Range<Offset>,
    /// The node that knows of them.
    pub node: NodeId,
}

impl Meta {
    /// Returns the shortened segments, and the id from which orphans are not acknowledged.
    pub(crate) fn unacknowledged_losses(&self) -> (&BTreeMap<SegmentId, Shortening>, SegmentId) {
        (&self.history.shortened, self.history.acknowledged_below)
    }

    /// Refuses a segment that does not end below `committed`. The first report of each counts.
    pub(super) fn record_shortened(
        &mut self,
        id: SegmentId,
        node: NodeId,
        committed: Offset,
    ) -> CommandResult {
        let segment = self.try_record(id)?;
        let decision = segment.state.decision().filter(|it| it.end < committed);
        let lost = Shortening {
            topic: self.topics[&segment.topic].name.clone(),
            range: self.ranges[&segment.range].index,
            offsets: decision.ok_or_else(|| self.wrong_state(id))?.end..committed,
            node,
        };
        if self.history.shortened.len() < MAX_SHORTENED {
            self.history.shortened.entry(id).or_insert(lost);
        }
        Ok(Outcome::Done)
    }

    pub(super) fn acknowledge_losses(&mut self) -> CommandResult {
        self.history.shortened.clear();
        self.history.acknowledged_below = self.next_segment();
        Ok(Outcome::Done)
    }

    /// Makes the segment an orphan, which needs an acknowledgement unless it is one already.
    pub(super) fn add_orphan(&mut self, id: SegmentId) {
        if self.history.orphans.insert(id) {
            self.history.acknowledged_below = self.history.acknowledged_below.min(id);
        }
    }
}
