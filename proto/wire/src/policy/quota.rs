//! The limits of one principal. Routers and metad apply them.

use super::InvalidPolicy;
use serde::{Deserialize, Serialize};

/// A principal's limits. `None` leaves a limit to the default quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Quota {
    /// The bytes a second that it may append through each router, after decompression.
    pub producer_byte_rate: Option<u64>,
    /// The bytes a second that it may read through each router.
    pub consumer_byte_rate: Option<u64>,
    /// The most ranges in the topics and groups that it has created.
    pub ranges: Option<u64>,
    /// The changes a second that it may ask of metad.
    pub changes_per_s: Option<u64>,
    /// The rolls a second in the topics that it has created.
    pub rolls_per_s: Option<u64>,
    /// The most bytes in the topics that it has created. Each record counts once, as it is stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_bytes: Option<u64>,
}

/// What a principal stores, beside its [`Quota::stored_bytes`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StorageUse {
    pub bytes: u64,
    pub limit: u64,
    /// The name of its topic with the most bytes.
    pub largest_topic: String,
    pub largest_topic_bytes: u64,
}

impl StorageUse {
    /// Returns whether the principal's topics refuse appends.
    pub fn is_full(&self) -> bool {
        self.bytes >= self.limit
    }

    /// Counts the `bytes` of one of the principal's topics.
    pub fn add(&mut self, topic: &str, bytes: u64) {
        self.bytes = self.bytes.saturating_add(bytes);
        if bytes >= self.largest_topic_bytes {
            topic.clone_into(&mut self.largest_topic);
            self.largest_topic_bytes = bytes;
        }
    }
}

/// One of the two byte rates of a [`Quota`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ByteRate {
    Producer,
    Consumer,
}

impl Quota {
    /// The limits that apply where no quota sets one.
    pub const BUILT_IN: Quota = Quota {
        producer_byte_rate: None,
        consumer_byte_rate: None,
        ranges: Some(1_000),
        changes_per_s: Some(10),
        rolls_per_s: Some(10),
        stored_bytes: None,
    };

    /// Takes each limit that is not set from `default`.
    pub fn or(self, default: Quota) -> Quota {
        Quota {
            producer_byte_rate: self.producer_byte_rate.or(default.producer_byte_rate),
            consumer_byte_rate: self.consumer_byte_rate.or(default.consumer_byte_rate),
            ranges: self.ranges.or(default.ranges),
            changes_per_s: self.changes_per_s.or(default.changes_per_s),
            rolls_per_s: self.rolls_per_s.or(default.rolls_per_s),
            stored_bytes: self.stored_bytes.or(default.stored_bytes),
        }
    }

    /// Returns the field that holds `rate`.
    pub fn byte_rate(&mut self, rate: ByteRate) -> &mut Option<u64> {
        match rate {
            ByteRate::Producer => &mut self.producer_byte_rate,
            ByteRate::Consumer => &mut self.consumer_byte_rate,
        }
    }

    pub(super) fn check(&self) -> Result<(), InvalidPolicy> {
        let rates = [
            self.producer_byte_rate,
            self.consumer_byte_rate,
            self.changes_per_s,
            self.rolls_per_s,
        ];
        if rates.contains(&Some(0)) {
            return Err(InvalidPolicy::ZeroRate);
        }
        Ok(())
    }
}
