//! The errors of this crate. Each names its remedy.

use seamlog_transport::{config::ConfigError, pki::PkiError};
use std::{io, path::PathBuf};
use thiserror::Error;

pub type Result<T> = std::result::Result<T, HostsError>;

/// Why a folder was not written, or a host did not join.
#[derive(Debug, Error)]
pub enum HostsError {
    /// The request is wrong, and nothing has changed.
    #[error("{0}")]
    Refused(String),
    #[error("cannot read {0}: {1}; check its permissions, or restore it")]
    Read(PathBuf, io::Error),
    #[error("cannot write {0}: {1}; check the permissions and the free space, and try again")]
    Write(PathBuf, io::Error),
    #[error("the input is no host's archive: {0}; use a HOST.tar of `seam cluster init`")]
    Archive(String),
    #[error("the files are installed, but the services did not start; try again: {0}")]
    Start(String),
    #[error(transparent)]
    Unparsable(#[from] ConfigError),
    #[error(transparent)]
    Unprintable(#[from] toml::ser::Error),
    #[error(transparent)]
    Certificate(#[from] PkiError),
}

/// Refuses the request for the reason `why`, unless the condition `holds`.
pub fn require(holds: bool, why: impl Into<String>) -> Result<()> {
    match holds {
        true => Ok(()),
        false => Err(HostsError::Refused(why.into())),
    }
}
