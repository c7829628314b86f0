//! The ten checks, one in each file. Each check reads the index and adds the violations it finds.
//! No check depends on the findings of another.

pub mod chain;
pub mod committed;
pub mod content;
pub mod contiguous;
pub mod gaps;
pub mod known;
pub mod monotone;
pub mod present;
pub mod real_time;
pub mod session;
