//! What the codec promises across releases, and what it does with bad bytes.

use seam_wire::codec::{self, CodecError, MESSAGE_VERSION, STORAGE_VERSION};
use seam_wire::topic::TopicConfig;

#[test]
fn settings_stored_before_others_were_added_still_load() {
    #[derive(serde::Serialize)]
    struct EarlierConfig {
        retention_ms: u64,
        ranges: u32,
    }
    let (retention_ms, ranges) = (7, 4);
    let bytes = codec::store(&(
        EarlierConfig {
            retention_ms,
            ranges,
        },
        9,
    ));
    let config = TopicConfig {
        retention_ms,
        ranges,
        ..TopicConfig::default()
    };
    assert_eq!(codec::load(&bytes), Ok((config, 9)));
}

#[test]
fn a_later_version_is_newer_and_not_malformed() {
    let newer = |known| Err(CodecError::Newer { found: 200, known });
    assert_eq!(codec::load::<u8>(&[200, 0xc1]), newer(STORAGE_VERSION));
    assert_eq!(codec::decode::<u8>(&[200]), newer(MESSAGE_VERSION));
}

#[test]
fn cut_extended_huge_and_deep_values_are_malformed() {
    let good = codec::store(&TopicConfig::default());
    let cut = (0..good.len()).map(|len| good[..len].to_vec());
    let extended = [&good[..], &[0]].concat();
    let huge = vec![STORAGE_VERSION, 0xc6, 0xff, 0xff, 0xff, 0xff];
    let deep = [&[STORAGE_VERSION][..], &[0x91; 100_000]].concat();
    for bytes in cut.chain([extended, huge, deep]) {
        let loaded = codec::load::<serde::de::IgnoredAny>(&bytes);
        assert!(matches!(loaded, Err(CodecError::Malformed(_))));
    }
}
