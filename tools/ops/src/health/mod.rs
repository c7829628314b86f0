//! Judges the health of a whole cluster. metad's leader knows the state of the copies; a [`Survey`]
//! adds what each member and router answers, and derives the cluster's overall state.

mod access;
mod clocks;
mod finding;
mod members;
mod obstacle;
mod probe;
mod processes;
mod records;
mod releases;
mod space;
mod survey;
#[cfg(test)]
mod tests;
mod transactions;

pub use clocks::WrongClock;
pub use finding::Finding;
pub use members::{PeerState, PeerStatus};
pub(crate) use obstacle::{bucket_obstacle, obstacle};
pub use releases::Releases;
pub use seamlog_wire::finding::{FindingCode, Severity};
pub use space::DiskWarning;
pub use survey::Survey;
