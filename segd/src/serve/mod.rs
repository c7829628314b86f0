//! Serves the streams that routers and other nodes open: appends, tails, searches and fetches.

pub mod appends;
pub mod bulk;
pub mod context;
pub mod credit;
pub mod delivery;
pub mod errors;
pub mod fetches;
pub mod listen;
pub mod tails;
pub mod times;
