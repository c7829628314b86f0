//! The cluster's format level, which says what its processes may store and send (ADR 28).

use super::{CommandResult, Meta};
use crate::Outcome;
use serde::{Deserialize, Serialize};

/// A format level, and a release that knows it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FormatLevel {
    pub number: u32,
    /// The version that errors tell an operator to install.
    pub release: String,
}

impl Default for FormatLevel {
    /// Returns the level of an empty log. It is the same in all releases (invariant R11).
    fn default() -> Self {
        FormatLevel {
            number: seam_wire::codec::FIRST_LEVEL,
            release: "0.1.0".to_owned(),
        }
    }
}

impl Meta {
    /// Returns the cluster's format level. It never falls.
    pub fn format_level(&self) -> &FormatLevel {
        &self.format_level
    }

    pub(super) fn raise_level(&mut self, level: &FormatLevel) -> CommandResult {
        if level.number > self.format_level.number {
            self.format_level = level.clone();
        }
        Ok(Outcome::Done)
    }
}
