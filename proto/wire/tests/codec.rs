//! What the codec promises across releases, and what it does with bad bytes.

use seamlog_golden::{sample, samples};
use seamlog_wire::codec::{self, CodecError, MESSAGE_VERSION, STORAGE_VERSION};
use seamlog_wire::message::{Body, Form};
use seamlog_wire::meta::{
    BeginRight, MetaItem, MetaUpdate, SegmentSpec, SegmentState, SegmentView,
};
use seamlog_wire::mix::SplitMix64;
use seamlog_wire::topic::{Cleanup, TopicConfig};
use seamlog_wire::{Incarnation, NodeId, Offset, RangeId, SegmentId, TopicId, TraceContext};
use seamlog_wire::{copies, fetch, msg, report, space};
use serde::de::DeserializeOwned;

use std::assert_matches;
use std::collections::BTreeMap;
use std::marker::PhantomData;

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
        assert_matches!(loaded, Err(CodecError::Malformed(_)));
    }
}

fn occurrences(bytes: &[u8], name: &str) -> usize {
    let windows = bytes.windows(name.len());
    windows.filter(|it| *it == name.as_bytes()).count()
}

#[test]
fn an_added_setting_is_stored_only_if_it_differs_from_its_default() {
    let config = TopicConfig {
        cleanup: Cleanup::Compact,
        ..TopicConfig::default()
    };
    let stored = codec::store(&config);
    let level = codec::LEVEL_OF_0_2;
    let found = ["replicas", "cleanup", "max_record_bytes"].map(|it| occurrences(&stored, it));
    assert_eq!(found, [1, 1, 0]);
    let above = |level| config.setting_above(level).map(|it| it.name);
    assert_eq!([above(level - 1), above(level)], [Some("cleanup"), None]);
    assert_eq!(config.at_level(level - 1), TopicConfig::default());
    assert_eq!(codec::load(&stored), Ok(config.at_level(level)));
}

/// Adds an unknown field to the struct whose first field is `first`, if `bytes` have one.
fn with_unknown_field(bytes: &[u8], first: &str) -> Option<Vec<u8>> {
    let key = &codec::store(first)[1..];
    let begins_struct = |it: &[u8]| it[0] & 0xf0 == 0x80 && it[1..] == *key;
    let at = bytes.windows(1 + key.len()).position(begins_struct)?;
    let field = &codec::store(&("unknown", [Some("value"), None]))[2..];
    Some([&bytes[..at], &[bytes[at] + 1], field, &bytes[at + 1..]].concat())
}

/// Checks the samples of `T` that have a struct which begins with `first`, and counts them.
fn skips_unknown<T: Body + DeserializeOwned + PartialEq + std::fmt::Debug>(first: &str) -> usize {
    let mut count = 0;
    for value in samples::<T>() {
        if let Some(bytes) = with_unknown_field(&value.encode(Form::Named), first) {
            assert_eq!(T::decode(&bytes), Ok(value));
            count += 1;
        }
    }
    count
}

#[test]
fn a_named_message_may_have_a_field_that_the_reader_does_not_know() {
    let counts = [
        skips_unknown::<msg::ToRouter>("topic"),
        skips_unknown::<msg::FromRouter>("range"),
        skips_unknown::<msg::ToSegd>("from"),
        skips_unknown::<msg::FromSegd>("stretch"),
        skips_unknown::<msg::Peer>("id"),
        skips_unknown::<fetch::Fetched>("entries"),
        skips_unknown::<report::Report>("segment"),
        skips_unknown::<copies::Inventory>("copies"),
        skips_unknown::<space::SpaceReport>("disk"),
        skips_unknown::<Vec<copies::CopyOrder>>("segment"),
    ];
    assert!(!counts.contains(&0), "{counts:?}");
}

#[test]
fn each_message_between_nodes_knows_whether_it_has_a_table() {
    for message in samples::<msg::Peer>() {
        let tables = occurrences(&message.encode(Form::Named), "entries");
        assert_eq!(message.has_table(), tables > 0, "{message:?}");
    }
}

#[test]
fn the_named_watch_lists_all_settings_once_and_may_have_unknown_fields() {
    let segment = |cleanup| {
        let mut view = sample::<SegmentView>();
        view.spec.config.cleanup = cleanup;
        MetaItem::from(view)
    };
    let mut update = sample::<MetaUpdate>();
    update.items = [Cleanup::Compact, Cleanup::Delete, Cleanup::Compact]
        .map(segment)
        .into();
    let bytes = update.encode();
    let plain = lz4_flex::block::decompress_size_prepended(&bytes[1..]).expect("one block");
    assert_eq!(occurrences(&plain, "segment_bytes"), 2);
    for first in ["update", "version", "spec", "id"] {
        let grown = with_unknown_field(&plain, first).expect(first);
        let grown = [&bytes[..1], &lz4_flex::block::compress_prepend_size(&grown)].concat();
        assert_eq!(MetaUpdate::decode(&grown).as_ref(), Ok(&update));
    }
}

/// Makes up a sealed segment in a cluster of 12 nodes and 100 topics with different settings.
fn sealed_segment(id: u64) -> MetaItem {
    let mut random = SplitMix64(id);
    let mut below = |limit: u64| random.next_u64() % limit;
    let range = below(1000);
    let start = Offset(below(1 << 30));
    let spec = SegmentSpec {
        id: SegmentId(id),
        topic: TopicId(range / 10),
        range: RangeId(range),
        prior: id.checked_sub(1 + below(2000)).map(SegmentId),
        attempt: 1,
        replicas: [1, 5, 9].map(|zone| NodeId(zone + below(4) as u32)).into(),
        ack_quorum: 2,
        begin_right: BeginRight::Primary,
        config: TopicConfig {
            retention_ms: range / 10 * 86_400_000,
            ..TopicConfig::default()
        },
    };
    let end = start.plus(below(1 << 21));
    let next = SegmentId(id + 1 + below(2000));
    MetaItem::from(SegmentView {
        primary_incarnation: Some(Incarnation(1)),
        trace: Some(TraceContext {
            trace_id: u128::from(below(u64::MAX)) << 64 | u128::from(below(u64::MAX)),
            span_id: below(u64::MAX),
            flags: 1,
        }),
        ..SegmentView::new(spec, SegmentState::Sealed { start, end, next })
    })
}

/// With `SEAM_FULL` the snapshot has a million segments.
#[test]
fn a_snapshot_takes_at_most_80_bytes_for_a_segment() {
    let count = std::env::var_os("SEAM_FULL").map_or(4096, |_| 1_000_000);
    let mut part = sample::<MetaUpdate>();
    let mut named = 0;
    for ids in Vec::from_iter((0..1_000_000).rev().take(count)).chunks(2048) {
        part.items = Vec::from_iter(ids.iter().rev().map(|id| sealed_segment(*id)));
        named += part.encode().len();
    }
    assert!(named <= 80 * count, "{count} segments take {named} bytes");
}

/// Has each shape that serde knows.
#[derive(Debug, PartialEq, serde::Serialize, serde::Deserialize)]
enum Shape {
    Unit,
    Nested(Box<Shape>),
    Numbers(u8, u64, i16, i64, u128, i128),
    Named {
        text: (String, char),
        bytes: (bytes::Bytes, Vec<u8>, [u8; 2]),
        map: BTreeMap<u32, Option<bool>>,
        empty: ((), PhantomData<u8>),
    },
}

fn shapes() -> Vec<Shape> {
    vec![
        Shape::Nested(Shape::Unit.into()),
        Shape::Numbers(200, u64::MAX, -300, i64::MIN, u128::MAX, -1),
        Shape::Named {
            text: ("x".repeat(40), 'é'),
            bytes: ("abc".into(), vec![1, 255], [0, 128]),
            map: [(1, None), (70_000, Some(true))].into(),
            empty: ((), PhantomData),
        },
    ]
}

#[test]
fn each_shape_loads_as_it_was_stored() {
    let value = (shapes(), 0.1f32, 0.1f64);
    assert_eq!(codec::load(&codec::store(&value)), Ok(value));
}

#[test]
fn a_changed_byte_is_refused_or_means_what_it_means_to_rmp_serde() {
    let good = codec::store(&shapes());
    for at in 1..good.len() {
        assert!(codec::load::<Vec<Shape>>(&good[..at]).is_err());
        for byte in 0..=255 {
            let mut bytes = good.clone();
            bytes[at] = byte;
            if let Ok(ours) = codec::load::<Vec<Shape>>(&bytes) {
                assert_eq!(rmp_serde::from_slice(&bytes[1..]).ok(), Some(ours));
            }
        }
    }
}

#[test]
fn deeply_nested_variants_and_a_false_length_are_malformed() {
    let deep = [
        vec![STORAGE_VERSION, 0x91],
        b"\x81\xa6Nested".repeat(100_000),
    ]
    .concat();
    for bytes in [deep, vec![STORAGE_VERSION, 0xdd, 0xff, 0xff, 0xff, 0xff]] {
        let loaded = codec::load::<Vec<Shape>>(&bytes);
        assert_matches!(loaded, Err(CodecError::Malformed(_)));
    }
}
