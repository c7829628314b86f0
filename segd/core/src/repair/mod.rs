//! The decisions of a node that repairs copies of sealed segments on the leader's orders: which
//! order comes next, where each batch comes from, and how large a step is.
//!
//! A repair commits nothing and changes no other node, so a late or repeated one does no harm.

mod assembly;
mod queue;

pub use assembly::{Assembly, RepairStep, source_rankings};
pub use queue::RepairQueue;

/// Returns how many bytes one step moves. Under a rate limit of `bytes_per_s`, a second has 128
/// steps.
pub fn step_bytes(bytes_per_s: u64) -> u32 {
    (bytes_per_s / 128).clamp(256, 1 << 20) as u32
}

/// Returns the bytes that the rate limiter charges for a step that moved `bytes`. A small step
/// costs a minimum, because a tiny segment needs as many syncs as a large one. An average step is
/// above that minimum, so large segments keep their rate.
pub fn step_cost(bytes_per_s: u64, bytes: usize) -> usize {
    bytes.max((step_bytes(bytes_per_s) as usize / 2).min(128 << 10))
}
