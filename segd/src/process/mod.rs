//! What belongs to the process as a whole: its settings, its metrics, its health, the rate limit of
//! its background work, and the node loop's inbox.

pub mod background;
pub mod cluster_clock;
pub mod completions;
pub mod config;
pub mod handover;
pub mod health;
pub mod inbox;
pub mod metrics;
pub mod reach;
pub mod silent_peers;
