//! Checks whether a correct log could have produced what clients saw of one range.
//!
//! The input is a [`History`]: the records sent, the answers, the records read, and the chain as
//! metad described it. The crate knows nothing of replicas or epochs, and uses no clock, I/O or
//! randomness. [`Check`] lists the ten checks.
//!
//! Acks carry offsets, so no search for a valid order is needed. Every check sorts and sweeps, in
//! O(n log n). Ten million appends that are read three times take about 1.5 GB to record and
//! another 0.5 GB to check.
//!
//! A history in which too little happened proves nothing. [`Requirements`] says how much is enough,
//! and [`HistoryVerdict::vacuous`] lists what was missing.
//!
//! [`transactions`] has a history and checks of its own.

mod checks;
mod findings;
mod history;
mod index;
mod requirements;
pub mod transactions;
mod verdict;
mod violation;

pub use findings::{Findings, KEPT_PER_CHECK};
pub use history::{
    Append, AppendOutcome, ChainSegment, ChainSnapshot, Delivery, FOREIGN, FaultPeriod, History,
    OffsetQuery, ProducerHistory, Reading, RecordId, TailHistory,
};
pub use requirements::{Requirements, Shortfall};
pub use verdict::{Figures, HistoryVerdict, Silences, TailFigures, check};
pub use violation::{Check, Source, Violation, Witness};
