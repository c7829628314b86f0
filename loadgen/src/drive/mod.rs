//! Puts load on a topic and records a sample for every ack and delivery, for `loadgen roll` and the
//! other experiments. The `measure` module turns the samples into figures.

mod acks;
mod generator;
pub mod priority;
pub mod tails;
pub mod topic;
