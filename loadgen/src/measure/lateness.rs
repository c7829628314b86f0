//! Measures how late the generator itself submits records. A late generator distorts a run.

use serde::{Deserialize, Serialize};

/// A record that is submitted more than this long after its due time counts as late.
pub const LATE_US: u64 = 1_000;
/// A run with a larger share of late records fails, unless it has `--allow-late`.
pub const LATE_SHARE_MAX: f64 = 0.01;

/// How late the generator submitted its records to the producer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lateness {
    /// All records submitted.
    pub records: u64,
    /// Records more than `LATE_US` late.
    pub late: u64,
    /// The longest time from due to submitted, over all records.
    pub worst_us: u64,
}

impl Lateness {
    /// Counts one submitted record.
    pub fn record(&mut self, due_us: u64, submitted_us: u64) {
        let late_us = submitted_us.saturating_sub(due_us);
        self.records += 1;
        self.late += u64::from(late_us > LATE_US);
        self.worst_us = self.worst_us.max(late_us);
    }

    /// Adds the counts of `other`, and keeps the larger `worst_us`.
    pub fn add(&mut self, other: &Lateness) {
        self.records += other.records;
        self.late += other.late;
        self.worst_us = self.worst_us.max(other.worst_us);
    }

    /// Returns the share of late records, 0 to 1; 0 without records.
    pub fn share(&self) -> f64 {
        self.late as f64 / self.records.max(1) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_percent_is_the_limit() {
        let mut lateness = Lateness::default();
        (0..99).for_each(|_| lateness.record(0, 1_000));
        lateness.record(0, 1_001);
        assert!(lateness.share() <= LATE_SHARE_MAX, "1 of 100");
        lateness.record(0, 5_000);
        assert!(lateness.share() > LATE_SHARE_MAX, "2 of 101");
        assert_eq!(lateness.worst_us, 5_000);
    }
}
