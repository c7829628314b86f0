//! What belongs to the process as a whole: its settings, its errors and its metrics.

pub mod config;
pub mod error;
pub mod metrics;
