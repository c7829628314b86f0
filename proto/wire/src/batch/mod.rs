//! Kafka record batches, format v2: the unit that is produced, replicated, stored and read. Servers
//! parse the header, write the base offset and the arrival time, and pass the rest on unchanged.
//!
//! The header, 61 bytes, big-endian (source of the format: the Apache Kafka protocol documentation,
//! "Record Batch"):
//!
//! | at | field | type | meaning |
//! | --- | --- | --- | --- |
//! | 0 | base offset | i64 | offset of the first record; outside the checksum |
//! | 8 | batch length | i32 | bytes after this field; the whole batch is 12 longer |
//! | 12 | arrival | u32 | see [`arrived_by_ms`]; outside the checksum; Kafka's leader epoch |
//! | 16 | magic | i8 | 2 |
//! | 17 | crc | u32 | CRC-32C of everything from `attributes` to the end |
//! | 21 | attributes | i16 | low 3 bits: the [`Codec`]; 8: append time; 16: transactional |
//! | 23 | last offset delta | i32 | record count - 1, or more in a sparse batch |
//! | 27 | base timestamp | i64 | ms; the records' deltas count from it |
//! | 35 | max timestamp | i64 | ms; the largest of all records |
//! | 43 | producer id | i64 | -1: none |
//! | 51 | producer epoch | i16 | -1: none |
//! | 53 | base sequence | i32 | -1: none; after `i32::MAX` comes 0 |
//! | 57 | record count | i32 | at least 1 |
//! | 61 | records | | one after the other, compressed as a whole where the attributes say so |
//!
//! A record, all integers zigzag varints:
//!
//! | field | meaning |
//! | --- | --- |
//! | length | bytes of the record after this field |
//! | attributes | one byte, unused |
//! | timestamp delta | 64 bits, from the base timestamp |
//! | offset delta | from the base offset: 0, 1, 2 ...; a sparse batch skips some |
//! | key length, key | -1: no key |
//! | value length, value | -1: no value |
//! | header count | then for each header: key length, UTF-8 key, value length (-1: empty), value |
//!
//! The log has three more [kinds](EntryKind) of entries with this header: a [`gap`] entry has the
//! attributes `0x20`, an [`empty`] one `0x120`, and a [`marker`] `0x30`. A *sparse* batch lacks the
//! records at some of its offsets; only compaction makes one.
//!
//! These Kafka features are rejected: control batches and append times from clients, and LZ4 frames
//! with linked blocks.
//!
//! The router checks each incoming batch completely with [`verify_with`]. segd then needs only
//! [`BatchHeader::parse`] and [`verify_crc`].

mod arrival;
mod builder;
mod checksum;
mod compress;
mod error;
mod export;
mod gap;
mod header;
mod limits;
mod lz4;
mod marker;
mod reader;
mod split;
mod stamp;
mod thin;
mod varint;

pub use arrival::{arrived_by_ms, with_arrival};
pub use builder::BatchBuilder;
pub use checksum::{append_stated_crc, is_crc_proven, retry_checksum};
pub use compress::{Codec, Compression};
pub use error::{BatchError, DECOMPRESSED_BYTES, FURTHER_HEADERS};
pub use export::for_kafka;
pub use gap::{GAP_LEN, LOSS_GAP, empty, gap};
pub use header::{
    BATCH_HEADER_LEN, BatchHeader, EntryKind, ProducerStamp, is_sequence_after, sequence_after,
};
pub use limits::{
    BatchLimits, MAX_BATCH_BYTES, MAX_RECORD_BYTES, MAX_UNCOMPRESSED_BYTES, MAX_VALUE_BYTES,
};
pub use marker::marker;
pub use reader::{
    DecodedRecord, records, timestamps, verify, verify_and_mend, verify_crc, verify_measured,
    verify_with,
};
pub use split::{has_transactions, headers, split, without_empty};
pub use stamp::{
    in_transaction, stamp_base_offset, stamp_producer, stamped, with_append_time,
    without_transaction,
};
pub use thin::{RecordKey, keys, thin};
