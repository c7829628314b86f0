//! Reads and writes fixed-width fields of binary headers.

/// Returns the `N` bytes at position `at`. Panics if `bytes` is too short.
pub(crate) fn field<const N: usize>(bytes: &[u8], at: usize) -> [u8; N] {
    let mut out = [0; N];
    out.copy_from_slice(&bytes[at..at + N]);
    out
}

/// Overwrites the bytes at position `at` with `value`. Panics if `bytes` is too short.
pub(crate) fn set_field<const N: usize>(bytes: &mut [u8], at: usize, value: [u8; N]) {
    bytes[at..at + N].copy_from_slice(&value);
}
