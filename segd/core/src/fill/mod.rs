//! The decisions of a node that fills copies of sealed segments on the leader's orders: which order
//! comes next, where each batch comes from, and when the next step may begin.
//!
//! A fill commits nothing and changes no other node, so a late or repeated one does no harm.

mod assembly;
mod queue;
mod throttle;

pub use assembly::{Assembly, FillStep, source_rankings};
pub use queue::FillQueue;
pub use throttle::Throttle;
