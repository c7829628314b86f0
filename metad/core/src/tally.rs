//! Running totals of segments, so that no question needs a scan of all segments.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::RangeBounds;

/// A number of segments or copies, and their total size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Amount {
    pub count: u64,
    /// Wraps around, because the sizes come from the nodes.
    pub bytes: u64,
}

impl std::iter::Sum for Amount {
    fn sum<I: Iterator<Item = Amount>>(amounts: I) -> Amount {
        amounts.fold(Amount::default(), |sum, amount| Amount {
            count: sum.count + amount.count,
            bytes: sum.bytes.wrapping_add(amount.bytes),
        })
    }
}

/// An [`Amount`] for each key. A key whose count is 0 takes no memory.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Tally<K: Ord>(BTreeMap<K, Amount>);

impl<K: Ord> Default for Tally<K> {
    fn default() -> Self {
        Tally(BTreeMap::new())
    }
}

impl<K: Ord + Copy> Tally<K> {
    /// Counts one more segment of this size.
    pub fn add(&mut self, key: K, bytes: u64) {
        let amount = self.0.entry(key).or_default();
        amount.count += 1;
        amount.bytes = amount.bytes.wrapping_add(bytes);
    }

    /// Undoes an earlier [`Tally::add`]. Panics if the key's count is 0.
    pub fn remove(&mut self, key: K, bytes: u64) {
        let amount = self.0.get_mut(&key).expect("the segment was added");
        amount.count -= 1;
        amount.bytes = amount.bytes.wrapping_sub(bytes);
        if amount.count == 0 {
            self.0.remove(&key);
        }
    }

    /// Returns zeros for an unknown key.
    pub fn get(&self, key: K) -> Amount {
        self.0.get(&key).copied().unwrap_or_default()
    }

    /// Iterates over those of `keys` that have a count, in order.
    pub fn range(&self, keys: impl RangeBounds<K>) -> impl Iterator<Item = (K, Amount)> {
        self.0.range(keys).map(|(key, amount)| (*key, *amount))
    }
}
