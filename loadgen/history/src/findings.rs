//! Collects violations. It counts all of them and keeps the first few of each check.

use crate::violation::{Check, Violation};
use serde::Serialize;

/// The number of violations that are kept for each check.
pub const KEPT_PER_CHECK: usize = 20;

#[derive(Clone, Debug, Default, Serialize)]
pub struct Findings {
    /// The number of violations, indexed by [`Check`].
    counts: [u64; Check::ALL.len()],
    kept: Vec<Violation>,
}

impl Findings {
    /// Counts the violation, and keeps it unless its check already has [`KEPT_PER_CHECK`].
    pub(crate) fn add(&mut self, violation: Violation) {
        let count = &mut self.counts[violation.check() as usize];
        *count += 1;
        if *count <= KEPT_PER_CHECK as u64 {
            self.kept.push(violation);
        }
    }

    /// Returns the number of violations of `check`, including those that were not kept.
    pub fn count(&self, check: Check) -> u64 {
        self.counts[check as usize]
    }

    /// Returns the number of violations of all checks, including those that were not kept.
    pub fn total(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Returns the first [`KEPT_PER_CHECK`] violations of each check, grouped by check.
    pub fn kept(&self) -> &[Violation] {
        &self.kept
    }
}
