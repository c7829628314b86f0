//! The subcommands of `loadgen`. Each has its arguments, and a function that runs it.

pub mod bench;
pub mod demo;
pub mod merge;
pub mod reads;
pub mod repair;
pub mod replay;
pub mod roll;
pub mod soak;
pub mod tenants;
pub mod verify;
pub mod write;

use crate::{rtt::RttError, target::TargetError};
use std::path::{Path, PathBuf};
use thiserror::Error;

/// Why a command could not finish. A failed claim is not an error: it is part of the report.
#[derive(Debug, Error)]
pub enum CommandError {
    #[error(transparent)]
    Target(#[from] TargetError),
    /// The round trip to metad could not be set.
    #[error(transparent)]
    Rtt(#[from] RttError),
    #[error("{0}: {1}")]
    File(PathBuf, std::io::Error),
    /// The arguments do not allow a meaningful run. The message says what to change.
    #[error("{0}")]
    Arguments(String),
    #[error("interrupted")]
    Interrupted,
}

impl CommandError {
    /// Returns a function that attaches `path` to an I/O error.
    pub(crate) fn file(path: &Path) -> impl FnOnce(std::io::Error) -> CommandError {
        |error| CommandError::File(path.to_owned(), error)
    }
}

/// Returns a random start for topic names, which keeps this run's topics apart from all others.
pub(crate) fn topic_prefix() -> String {
    format!("loadgen-{:08x}", rand::random::<u32>())
}
