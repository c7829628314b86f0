//! The arithmetic of measuring: schedules, samples, windows, silences and statistics.
//!
//! This module has no clock and does no I/O. All randomness comes from the caller's seed.

pub mod analyse;
pub mod distribution;
pub mod integrity;
pub mod latency;
pub mod lateness;
pub mod placebo;
pub mod sample;
pub mod schedule;
pub mod series;
pub mod silence;
pub mod stats;
pub mod timeline;
pub mod window;
