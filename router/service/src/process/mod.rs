//! What belongs to the process as a whole: its limits, its metrics, its clock and its stop.

pub mod busy;
pub mod error;
pub mod limits;
pub mod metrics;
pub mod state;
pub mod topic_metrics;
pub mod traces;
