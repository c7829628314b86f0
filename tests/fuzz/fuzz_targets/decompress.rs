//! The check that the fuzz targets of the four compressions share.

use seamlog_wire::batch::Codec;

const MAX_BYTES: usize = 1 << 20;

/// Panics if the decoder exceeds its limit, or if the limit changes the records.
pub fn check(codec: Codec, section: &[u8]) {
    let Ok(records) = codec.decompress(section, MAX_BYTES) else {
        return;
    };
    assert!(records.len() <= MAX_BYTES);
    if let Ok(again) = codec.decompress(section, records.len()) {
        assert!(again == records);
    }
    if let Some(less) = records.len().checked_sub(1) {
        assert!(codec.decompress(section, less).is_err());
    }
}
