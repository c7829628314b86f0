//! Brings records from the nodes. A `relay` reads them from segd, and `feeds` shares them among
//! readers: a client's `tail`, or a search by time in `times`. A `cursor` keeps a tail open for a
//! client that pulls, and `lookahead` hides aborted transactions from a tail.

pub mod bounds;
pub mod cursor;
pub mod feeds;
mod lookahead;
pub mod relay;
mod shared_call;
pub mod state;
pub mod tail;
pub mod times;
