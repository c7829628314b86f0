//! The cluster's format level, which says what its processes may store and send (ADR 28).

use super::{CommandResult, Meta};
use crate::Outcome;
use seamlog_wire::codec::{LEVEL_OF_0_3, LEVEL_OF_0_4};
use seamlog_wire::units::FOREVER_MS;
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
            number: seamlog_wire::codec::FIRST_LEVEL,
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
            if self.format_level.number < LEVEL_OF_0_3 && level.number >= LEVEL_OF_0_3 {
                self.keep_histories();
            }
            self.format_level = level.clone();
            if level.number >= LEVEL_OF_0_4 {
                self.segments.make_terse();
            }
        }
        Ok(Outcome::Done)
    }

    /// Makes `min_compaction_lag_ms` infinite in each topic that asks for compaction, because
    /// release 0.2 promised to compact nothing (ADR 99). Older versions of the settings get it too,
    /// so that metad rolls a head of that time when the lag ends.
    fn keep_histories(&mut self) {
        for (id, topic) in self.topics.iter_mut().filter(|(_, topic)| !topic.deleted) {
            for config in topic.configs.iter_mut().filter(|it| it.is_compacted()) {
                config.min_compaction_lag_ms = FOREVER_MS;
                self.changed.topics.insert(*id);
            }
        }
    }
}
