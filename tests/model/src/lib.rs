//! Model checking of the roll protocol: every order of steps and messages, within small bounds.
//!
//! The actors are an old segment's primary and replicas, its planned successor (the new segment),
//! recovery agents with one candidate each, and metad. They are the real machines of `segd-core`
//! and `metad-core`. `step` only passes messages between them, `ghost` records the history, and
//! `properties` says what must hold. Any message may be late, repeated or lost, and the completion
//! of each journal write is a step of its own.
//!
//! The model leaves out time, load and reads. The replicas of successors never fail.
//! `small` has further models, of repairs, disks, the bucket, transactions and groups. `sim model`
//! runs them all.

#![cfg(feature = "traps")]

mod actions;
mod check;
mod config;
mod ghost;
mod graph;
mod layout;
mod liveness;
mod message;
mod metad;
mod panics;
mod properties;
mod roll;
mod shared;
mod site;
mod small;
mod state;
mod step;
mod trap;

pub use check::{Failure, SafetyReport, Until, check};
pub use config::{ALL, ModelConfig, named};
pub use liveness::{LivenessReport, check_liveness};
pub use properties::LIVE;
pub use small::{SMALL, SmallModel, SmallReport, late_add_and_late_batch};
pub use trap::{TRAP_BOUND, TrapCase};
