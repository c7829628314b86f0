//! The result of a run: the JSON report, the claims judged on it, and the printed tables.

pub mod background;
pub mod bench;
pub mod claim;
pub mod contract;
pub mod crowd;
pub mod demo_screen;
pub mod demo_verdict;
pub mod ratio;
pub mod repair;
pub mod roll;
pub mod roll_claims;
pub mod roll_cost;
pub mod roll_table;
pub mod text;
pub mod verify;
pub mod verify_table;
