//! Judges the health of a whole cluster. metad's leader knows the state of the copies; a [`Survey`]
//! adds what each member and router answers, and gives the verdict.

mod access;
mod clocks;
mod members;
mod probe;
mod releases;
mod space;
mod survey;
mod words;

pub use clocks::WrongClock;
pub use members::{PeerState, PeerStatus};
pub use releases::Releases;
pub use space::{DiskWarning, disk_lines};
pub use survey::Survey;
