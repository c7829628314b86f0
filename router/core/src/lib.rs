//! The router's decisions: where appends go, and where each tail reads.
//!
//! - [`chain`] holds the router's copy of the cluster's metadata.
//! - [`forwarder`] sends the appends of one range to its head, in order, across rolls and failures.
//! - [`group`] coordinates the members of a consumer group whose ranges routers assign.
//! - [`seek`] chooses the batches that a search by arrival reads.
//! - [`tail`] delivers one client's records without gap or duplicate, across segments.
//! - [`txn`] is the state machine of the log in which routers coordinate transactions.
//! - [`contacts`] and [`withdrawals`] decide which ranges a router leaves to the others.
//!
//! This crate is a pure core: it does no I/O and reads no clock. A router that restarts loses
//! nothing that clients cannot send again, or that it cannot read from a log.

pub mod chain;
pub mod contacts;
pub mod forwarder;
pub mod group;
pub mod reach;
pub mod seek;
pub mod tail;
pub mod txn;
pub mod withdrawals;

pub use chain::{Chains, Changes};
pub use forwarder::{ForwarderSettings, RangeForwarder};
pub use tail::{RelaySettings, TailRelay};

/// The arguments of the `Machine` call in progress.
struct Context<'a, Effect> {
    now: seamlog_wire::Tick,
    chains: &'a Chains,
    /// The effects for the shell.
    out: &'a mut Vec<Effect>,
}
