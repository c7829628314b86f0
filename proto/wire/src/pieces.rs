//! Builds a message for a vectored write. It copies small parts and shares large ones.

use bytes::Bytes;

/// A smaller part costs less to copy than to track.
pub const SHARED_BYTES: usize = 4 << 10;

/// The bytes of a message, of which the large parts stay where they are.
#[derive(Debug, Default)]
pub struct Pieces {
    /// All bytes that are not shared. A caller may append to them, and change them in place.
    pub copied: Vec<u8>,
    /// The shared parts, each with the position in `copied` at which it belongs.
    shared: Vec<(usize, Bytes)>,
}

impl Pieces {
    /// Appends `part`. It is shared if it has at least [`SHARED_BYTES`].
    pub fn push(&mut self, part: Bytes) {
        if part.len() < SHARED_BYTES {
            self.copied.extend_from_slice(&part);
        } else {
            self.shared.push((self.copied.len(), part));
        }
    }

    /// Returns the size of the whole message.
    pub fn bytes(&self) -> usize {
        let shared = self.shared.iter().map(|(_, part)| part.len());
        self.copied.len() + shared.sum::<usize>()
    }

    /// Returns the message as buffers, in order. None of them is empty.
    pub fn finish(self) -> Vec<Bytes> {
        let copied = Bytes::from(self.copied);
        let mut from = 0;
        let mut buffers = Vec::with_capacity(2 * self.shared.len() + 1);
        for (at, part) in self.shared {
            buffers.extend([copied.slice(from..at), part]);
            from = at;
        }
        buffers.push(copied.slice(from..));
        buffers.retain(|buffer| !buffer.is_empty());
        buffers
    }
}

#[test]
fn large_parts_are_shared_and_keep_their_place() {
    let small = Bytes::from("ab");
    let large = Bytes::from(vec![7; SHARED_BYTES]);
    let parts = [&large, &small, &small, &large, &large, &small].map(Bytes::clone);
    let mut pieces = Pieces::default();
    parts.iter().for_each(|part| pieces.push(part.clone()));
    assert_eq!(pieces.bytes(), parts.concat().len());
    let buffers = pieces.finish();
    assert_eq!(buffers.concat(), parts.concat());
    let shared = buffers.iter().map(|it| it.as_ptr() == large.as_ptr());
    assert_eq!(Vec::from_iter(shared), [true, false, true, true, false]);
}
