//! The coordinator of transactions: a log, and a pure state machine (ADR 101).
//!
//! Each request is one [`Entry`] in a range of the topic `seam.txn`, and its router answers when it
//! has read the entry back. The log orders all requests, so several routers may act at once.
//!
//! | module | decides |
//! | --- | --- |
//! | `state` | what each entry does, and how its request is answered |
//! | `room` | which transactions fit, and which idle ids are forgotten |
//! | `commits` | which commits of forgotten ids a client may still repeat |
//! | `replay` | where a reader of the log starts, and when a snapshot is due |
//! | `schedule` | when a router fires a timeout, or sends the markers of another router |
//! | `driver` | what a router appends, when it answers, and for how long it follows a range |

mod commits;
mod driver;
mod entry;
mod replay;
mod room;
mod schedule;
mod state;
#[cfg(test)]
mod tests;

pub use driver::{Append, Driver, MarkerWork};
pub use entry::{Answer, Entry, Participants, Request, TopicRanges, Verdict};
pub use replay::Replay;
pub use schedule::{Due, Schedule};
pub use state::{Decided, IdState, Transaction, Transactions};

use seamlog_wire::ProducerId;
use seamlog_wire::mix::{Fnv, SplitMix64};

/// The number of ranges of the log. It decides where an id lives, so it must never change.
pub const LOG_RANGES: u32 = 16;
/// The longest timeout of a transaction. Flink asks for this much.
pub const MAX_TIMEOUT_MS: u32 = 3_600_000;

/// Returns the index of the range that keeps the transactional id `id`.
pub fn index_of(id: &str) -> u32 {
    let hash = SplitMix64(Fnv::default().write(id.as_bytes()).finish()).next_u64();
    (hash % u64::from(LOG_RANGES)) as u32
}

/// Returns the index of the range that has given out `producer`.
pub fn index_of_producer(producer: ProducerId) -> u32 {
    (producer.0 % u64::from(LOG_RANGES)) as u32
}

/// Draws a producer id of `principal` for the transactional id `id`. Its low bits name the range.
pub fn draw_producer(principal: &str, id: &str, random: u64) -> ProducerId {
    let ranges = u64::from(LOG_RANGES);
    ProducerId::of_principal(
        principal,
        random / ranges * ranges + u64::from(index_of(id)),
    )
}
