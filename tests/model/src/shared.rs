//! Copy-on-write parts of a model state, with cached hashes.
//!
//! The checker clones and hashes a state for every step, but most steps change only one or two
//! parts.

use std::collections::hash_map::DefaultHasher;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

/// A value that states share until one of them edits it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shared<T> {
    /// The cached hash of `value`.
    hash: u64,
    value: Arc<T>,
}

/// Returns a hash that is the same in every process of one build.
pub fn hash_of(value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

impl<T: Clone + Hash> Shared<T> {
    pub fn new(value: T) -> Self {
        Shared {
            hash: hash_of(&value),
            value: Arc::new(value),
        }
    }

    /// Copies the value if it is shared, applies `change`, and updates the hash.
    pub fn edit<R>(&mut self, change: impl FnOnce(&mut T) -> R) -> R {
        let result = change(Arc::make_mut(&mut self.value));
        self.hash = hash_of(&*self.value);
        result
    }
}

impl<T> Deref for Shared<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> Hash for Shared<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}
