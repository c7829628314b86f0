//! An entry to append: an opaque byte string in one or more pieces, so that a header and a payload
//! need no copy.

use bytes::Bytes;

/// The bytes of one entry. Pieces are written one after the other; the boundaries are not kept.
#[derive(Clone, Debug, Default)]
pub struct Entry {
    pub(crate) pieces: Vec<Bytes>,
    /// Total bytes of all pieces. Empty entries are allowed.
    pub(crate) len: usize,
}

impl From<Vec<Bytes>> for Entry {
    fn from(pieces: Vec<Bytes>) -> Self {
        let len = pieces.iter().map(Bytes::len).sum();
        Entry { pieces, len }
    }
}

impl From<Bytes> for Entry {
    fn from(bytes: Bytes) -> Self {
        vec![bytes].into()
    }
}

impl From<Vec<u8>> for Entry {
    fn from(bytes: Vec<u8>) -> Self {
        Bytes::from(bytes).into()
    }
}
