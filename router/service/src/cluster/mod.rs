//! The rest of the cluster as this router sees it: the metadata, the nodes and the other routers.

pub mod awaited;
pub mod away;
pub mod brokers;
mod bulk;
pub mod check_in;
pub mod ends;
pub mod loads;
pub mod metadata;
pub mod nodes;
pub mod offsets;
pub mod open_ranges;
pub mod pauses;
pub mod peers;
pub mod pings;
pub mod range_name;
pub mod replica;
pub mod state;
pub mod versions;
