//! The decisions of a segd node, without I/O, clock or randomness.
//!
//! There are three layers:
//!
//! - [`node`] takes the inputs of [`io`] and passes each to the segment that it concerns.
//! - `segment` is everything that the node does for one segment: as a replica, as the primary, or
//!   as the recovery agent.
//! - The other public modules are the rules of the protocol, as small state machines without timers
//!   or messages. The model checker explores these same types exhaustively.
//!
//! ARCHITECTURE.md lists the invariants R1 to R15 and says where each is asserted.

pub mod compaction;
pub mod fence;
pub mod gate;
pub mod handoff;
pub mod identity;
mod idle;
pub mod inventory;
pub mod io;
mod load;
mod marks;
pub mod node;
pub mod object_error;
pub mod pace;
pub mod primary;
pub mod quorum;
mod rate;
pub mod recovery;
pub mod repair;
pub mod replica;
mod salvage;
mod segment;
pub mod table;
pub mod tail_mode;
pub use seamlog_wire::traps;

/// Short constructors for unit tests.
#[cfg(test)]
mod fixtures {
    use seamlog_wire::meta::{BeginRight, SegmentSpec};
    use seamlog_wire::msg::{Decision, SealEntry};
    use seamlog_wire::{NodeId, Offset, RangeId, SegmentId, TopicId};

    /// Returns the spec of segment 2, which follows segment 1, on the nodes `1..=replicas`.
    pub fn spec(replicas: u32, ack_quorum: u8) -> SegmentSpec {
        SegmentSpec {
            id: SegmentId(2),
            topic: TopicId(1),
            range: RangeId(1),
            prior: Some(SegmentId(1)),
            attempt: 1,
            replicas: (1..=replicas).map(NodeId).collect(),
            ack_quorum,
            begin_right: BeginRight::Primary,
            config: Default::default(),
        }
    }

    /// Returns a seal entry with the table hash 0.
    pub fn seal(end: u64, next_segment: u64) -> SealEntry {
        SealEntry {
            end: Offset(end),
            next: SegmentId(next_segment),
            table_hash: 0,
        }
    }

    pub fn decision(end: u64, next_segment: u64) -> Decision {
        seal(end, next_segment).decision()
    }
}
