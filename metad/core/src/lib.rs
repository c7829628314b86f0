//! metad's replicated state machine and its leader's decisions, without I/O.
//!
//! [`Meta`] is a function of the committed log alone (invariant R11): it reads no clock and no
//! random numbers. [`Planner`] holds what only the current leader knows, such as heartbeats and
//! open requests, and proposes the commands that change [`Meta`].
//!
//! The `metad` crate adds gRPC and timers, and `metad-log` replicates the log. ARCHITECTURE.md
//! lists the invariants.

mod command;
mod limits;
mod location;
mod placement;
mod planner;
mod refusal;
mod state;
mod tally;
mod topic_placement;
mod zone_loss;

pub use command::{Appointment, Command, Outcome, Registration, RollBy, RollDecision};
pub use limits::{MetaLimits, PlannerTiming};
pub use planner::*;
pub use refusal::Refusal;
pub use seamlog_wire::roll::{OpeningStats, RecoveryCause, RecoveryStats, RollRecord};
pub use state::{
    AcceptedHoles, CompactionFailure, CompactionPlan, CompactionStep, FormatLevel, SegmentHoles,
};
pub use state::{
    Applied, BrokenInvariant, CandidateCounts, CopyChange, CopyStep, Departure, HistoryMismatch,
    Meta, RangeView, Reservation, RestoreError, SealInfo,
};
pub use state::{BucketStep, RestorePoint, Restored, backup_reuse_ms};
