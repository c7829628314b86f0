//! The fixed node ids, segment ids and placements of the model.
//!
//! The old segment is the second in its range. Its start is not 0, so code that confuses an offset
//! with a count fails.

use seamlog_wire::meta::{BeginRight, SegmentSpec};
use seamlog_wire::msg::Decision;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{Epoch, NodeId, Offset, RangeId, SegmentId, TopicId};
use segd_core::gate::Gate;

/// The range's first segment. It is already sealed in the initial state.
pub const ROOT: SegmentId = SegmentId(1);
/// The old segment, whose end the protocol must decide.
pub const OLD: SegmentId = SegmentId(2);
/// The new segment: the planned successor of the old segment.
pub const NEW: SegmentId = SegmentId(3);
/// A second candidate after the old segment or, in a chain, the successor of the new segment. In a
/// layout without a spare, the first recovery's candidate has this id.
pub const SPARE: SegmentId = SegmentId(4);

/// The first offset of the old segment.
pub const START: Offset = Offset(5);
/// The most replicas that a segment has.
pub const REPLICAS: usize = 3;
/// The most recovery epochs in any configuration.
pub const EPOCHS: usize = 3;
/// The most successors: the new segment, the spare, and one candidate per recovery epoch.
pub const SUCCESSORS: usize = 2 + EPOCHS;

/// The node of the old primary.
pub const PRIMARY_NODE: NodeId = NodeId(1);
/// The nodes of the old segment's replicas. A segment with fewer replicas uses a prefix.
const SITES: [NodeId; REPLICAS] = [NodeId(1), NodeId(2), NodeId(3)];

/// Returns all possible recovery epochs, from 1.
pub fn epochs() -> impl Iterator<Item = Epoch> {
    (1..=EPOCHS as u64).map(Epoch)
}

/// Returns the index of a successor in the arrays of the model's state: 0 for [`NEW`], then in id
/// order. Not valid for [`ROOT`] and [`OLD`].
pub fn slot(segment: SegmentId) -> usize {
    (segment.0 - NEW.0) as usize
}

/// Returns the decision that a segment ends at `end` and is followed by `next`.
pub fn boundary(end: Offset, next: SegmentId) -> Decision {
    Decision { end, next }
}

/// The replica count and ack quorum of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Replication {
    pub replicas: u8,
    pub ack_quorum: u8,
}

impl Replication {
    /// Returns the number of replicas whose answers a recovery needs to find the end.
    pub fn recovery_quorum(self) -> usize {
        usize::from(self.replicas - self.ack_quorum) + 1
    }

    fn config(self) -> TopicConfig {
        TopicConfig {
            replicas: self.replicas,
            ack_quorum: self.ack_quorum,
            ..TopicConfig::default()
        }
    }
}

/// Which segments exist in a configuration, and how they are replicated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Layout {
    /// The replication of the old segment and the root.
    pub copies: Replication,
    /// The replication of all successors.
    pub copies_after: Replication,
    /// Whether `SPARE` exists as the successor of the new segment.
    pub chain: bool,
    /// Whether `SPARE` is a second candidate, and metad may ask for the release of the first.
    pub release: bool,
    /// Whether metad allows one candidate at a time, so that `SPARE` must wait for that release.
    /// The first candidate's primary then answers no pings. Requires `release`.
    pub one_candidate: bool,
}

impl Layout {
    /// Returns the nodes that hold the old segment.
    pub fn sites(&self) -> &'static [NodeId] {
        &SITES[..usize::from(self.copies.replicas)]
    }

    /// Returns the node that writes the old segment in `epoch`: the primary's node in epoch 0, and
    /// then each follower in turn. A single follower alternates with the primary's node.
    pub fn node_of(&self, epoch: Epoch) -> NodeId {
        match epoch.0 {
            0 => PRIMARY_NODE,
            odd if odd % 2 == 1 => SITES[1],
            _ => self.sites().get(2).copied().unwrap_or(PRIMARY_NODE),
        }
    }

    /// Returns the candidate that metad prepares for the recovery with this epoch (from 1). These
    /// ids follow `SPARE`, or `NEW` if there is no spare.
    pub fn candidate(&self, epoch: Epoch) -> SegmentId {
        SegmentId(NEW.0 + u64::from(self.has_spare()) + epoch.0)
    }

    /// Returns whether the layout uses `SPARE`, for `chain` or for `release`.
    pub fn has_spare(&self) -> bool {
        self.chain || self.release
    }

    /// Returns the segment before `id`, which must not be the root.
    pub fn prior(&self, id: SegmentId) -> SegmentId {
        self.spec(id).prior.expect("only the root has no prior")
    }

    fn copies_of(&self, id: SegmentId) -> Replication {
        if id <= OLD {
            self.copies
        } else {
            self.copies_after
        }
    }

    /// Returns the spec that metad creates for segment `id`.
    pub fn spec(&self, id: SegmentId) -> SegmentSpec {
        let (prior, attempt, replicas, begin_right) = match id {
            ROOT => (None, 1, [1, 2, 3], BeginRight::Root),
            OLD => (Some(ROOT), 1, [1, 2, 3], BeginRight::Primary),
            NEW => (Some(OLD), 1, [4, 5, 6], BeginRight::Primary),
            SPARE if self.chain => (Some(NEW), 1, [6, 4, 5], BeginRight::Primary),
            SPARE if self.release => (Some(OLD), 2, [5, 6, 4], BeginRight::Primary),
            candidate => {
                let epoch = Epoch(candidate.0 - self.candidate(Epoch(0)).0);
                let replicas = [[6, 4, 5], [5, 6, 4]][epoch.0 as usize % 2];
                let attempt = 1 + u32::from(self.release) + epoch.0 as u32;
                (Some(OLD), attempt, replicas, BeginRight::Recovery(epoch))
            }
        };
        let copies = self.copies_of(id);
        SegmentSpec {
            id,
            topic: TopicId(1),
            range: RangeId(1),
            prior,
            attempt,
            replicas: replicas.map(NodeId)[..usize::from(copies.replicas)].to_vec(),
            ack_quorum: copies.ack_quorum,
            begin_right,
            config: copies.config(),
        }
    }

    /// Returns the initial gate of `id`, which blocks commits until the previous segment is
    /// decided. Only the old segment's gate starts open. Panics for the root.
    pub fn gate(&self, id: SegmentId) -> Gate {
        let prior = self.spec(self.prior(id));
        let mut gate = Gate::after(id, prior.replicas, prior.ack_quorum);
        if id == OLD {
            gate.decided(boundary(START, OLD));
        }
        gate
    }
}
