//! A short list that is cheap to clone and to store again. The large parts of the state consist of
//! such pages.
//!
//! Clones share a page until one of them changes it, so the shell can copy the state and read the
//! copy without a lock. A page keeps its stored form until it changes, so a snapshot encodes only
//! what changed since the last one.

use bytes::Bytes;
use seamlog_wire::codec;
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, OnceLock};

#[derive(Clone)]
pub(crate) struct Page<T>(Arc<Shared<T>>);

#[derive(Clone)]
struct Shared<T> {
    rows: Vec<T>,
    /// `rows` as a snapshot holds them; unset from a change until the next snapshot. Compression
    /// removes the repeated field names.
    stored: OnceLock<Bytes>,
}

impl<T> Page<T> {
    pub fn rows(&self) -> &[T] {
        &self.0.rows
    }

    /// Copies the page if it is shared, and forgets its stored form.
    pub fn rows_mut(&mut self) -> &mut Vec<T>
    where
        T: Clone,
    {
        let page = Arc::make_mut(&mut self.0);
        page.stored.take();
        &mut page.rows
    }

    /// Returns the page that a snapshot holds as `stored`.
    pub fn with_stored(rows: Vec<T>, stored: Bytes) -> Self {
        let stored = stored.into();
        Page(Arc::new(Shared { rows, stored }))
    }

    /// Returns the stored form. Calls `encode` only if the page has changed since the last call.
    pub fn stored(&self, encode: impl FnOnce(&[T]) -> Box<[u8]>) -> &Bytes {
        self.0.stored.get_or_init(|| encode(self.rows()).into())
    }
}

impl<T> Default for Page<T> {
    fn default() -> Self {
        let (rows, stored) = Default::default();
        Page(Arc::new(Shared { rows, stored }))
    }
}

impl<T: fmt::Debug> fmt::Debug for Page<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rows().fmt(f)
    }
}

impl<T: PartialEq> PartialEq for Page<T> {
    fn eq(&self, other: &Self) -> bool {
        self.rows() == other.rows()
    }
}

impl<T: Eq> Eq for Page<T> {}

impl<T: Hash> Hash for Page<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.rows().hash(state);
    }
}

impl<T: Serialize> Serialize for Page<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.stored(codec::store_compressed).serialize(to)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Page<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let stored = Bytes::deserialize(from)?;
        let rows = codec::load_compressed(&stored).map_err(D::Error::custom)?;
        Ok(Page::with_stored(rows, stored))
    }
}
