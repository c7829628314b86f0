//! Finds records by time (ADR 85). A `search` asks the nodes' time `index`, and then has `scan`
//! read the few batches that can hold the answer.

pub mod index;
pub mod scan;
pub mod search;
