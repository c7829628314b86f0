//! Compares the guard with the decoder, for every request and version.

use super::*;
use crate::apis::Field;

/// A request that is written from its layout.
struct Sample {
    bytes: Vec<u8>,
    version: i16,
    is_flexible: bool,
    /// The number of items in each array. Below 127 in a flexible version.
    items: u32,
    /// The position of each array's count.
    counts_at: Vec<usize>,
}

impl Sample {
    fn new(api: &Api, version: i16, items: u32) -> Sample {
        let header = [api.key as i16, version, 0, 7, -1];
        let mut sample = Sample {
            bytes: header.map(i16::to_be_bytes).concat(),
            version,
            is_flexible: api.key.request_header_version(version) == 2,
            items,
            counts_at: Vec::new(),
        };
        sample.fields(&[]);
        sample.fields(api.fields);
        sample
    }

    fn fields(&mut self, fields: &[Field]) {
        fields.iter().for_each(|field| self.field(field));
        if self.is_flexible {
            // The decoder knows no field with the tag 99.
            self.bytes.extend_from_slice(&[1, 99, 2, 0xee, 0xee]);
        }
    }

    fn field(&mut self, field: &Field) {
        match *field {
            // A decoder that takes these bytes for a length or a string fails.
            Field::Fixed(bytes) => self.bytes.extend_from_slice(&[0xee; 16][..bytes]),
            Field::Text => self.text(2),
            Field::Blob => self.text(4),
            Field::Array(item) => (0..self.array()).for_each(|_| self.field(item)),
            Field::Structs(fields) => (0..self.array()).for_each(|_| self.fields(fields)),
            Field::Since(first, field) if self.version >= first => self.field(field),
            Field::Until(last, field) if self.version <= last => self.field(field),
            Field::Since(..) | Field::Until(..) => {}
        }
    }

    fn text(&mut self, width: usize) {
        self.length(3, width);
        self.bytes.extend_from_slice(b"abc");
    }

    fn array(&mut self) -> u32 {
        self.counts_at.push(self.bytes.len());
        self.length(self.items, 4);
        self.items
    }

    fn length(&mut self, length: u32, width: usize) {
        if self.is_flexible {
            self.bytes.push(length as u8 + 1);
        } else {
            self.bytes
                .extend_from_slice(&length.to_be_bytes()[4 - width..]);
        }
    }
}

fn for_each_sample(test: impl Fn(Sample, &str)) {
    for api in APIS {
        for version in api.versions.clone() {
            test(
                Sample::new(api, version, 2),
                &format!("{} {version}", api.name),
            );
        }
    }
}

fn api(key: ApiKey) -> &'static Api {
    APIS.iter().find(|api| api.key == key).unwrap()
}

fn refusal(frame: &[u8]) -> Option<BadRequest> {
    Guarded::check(Bytes::copy_from_slice(frame)).err()
}

#[test]
fn the_guard_and_the_decoder_read_the_same_bytes() {
    for_each_sample(|sample, name| {
        for end in 0..sample.bytes.len() {
            assert_eq!(
                refusal(&sample.bytes[..end]),
                Some(BadRequest::Length),
                "{name}"
            );
        }
        let Guarded {
            head, mut frame, ..
        } = Guarded::check(sample.bytes.into()).expect(name);
        apis::decode::<RequestHeader>(&mut frame, head.header_version()).expect(name);
        (head.api.decode)(&mut frame, head.version).expect(name);
        assert!(frame.is_empty(), "{name}");
    });
}

#[test]
fn no_array_may_claim_more_than_the_frame_holds() {
    for_each_sample(|sample, name| {
        let huge: &[u8] = if sample.is_flexible {
            b"\xff\xff\xff\xff\x07"
        } else {
            b"\x7f"
        };
        for at in sample.counts_at {
            let frame = [&sample.bytes[..at], huge, &sample.bytes[at + 1..]].concat();
            assert_eq!(refusal(&frame), Some(BadRequest::Length), "{name} at {at}");
        }
    });
}

#[test]
fn the_items_of_nested_arrays_count_together() {
    let square = |side| refusal(&Sample::new(api(ApiKey::OffsetFetch), 1, side).bytes);
    assert_eq!(square(315), None);
    assert_eq!(square(316), Some(BadRequest::TooManyItems));
}

#[test]
fn bytes_behind_the_last_field_are_ignored() {
    let mut frame = Sample::new(api(ApiKey::Metadata), 12, 1).bytes;
    frame.extend_from_slice(&[0; 3]);
    Guarded::check(frame.into()).unwrap().decode().unwrap();
}

#[test]
fn only_a_produce_may_be_large() {
    let takes = |key| Head::parse(&Sample::new(api(key), 7, 0).bytes, 2 << 20).is_ok();
    assert!(takes(ApiKey::Produce));
    assert!(!takes(ApiKey::Fetch));
    assert_eq!(frame_bytes([2, 0, 0, 0]), Ok(32 << 20));
    assert!(frame_bytes([2, 0, 0, 1]).is_err());
    assert_eq!(frame_bytes([0x16, 3, 1, 2]), Err(BadRequest::Tls));
}

#[test]
fn a_string_must_fit_the_oldest_versions() {
    let with_group = |length: &[u8]| {
        let mut frame = Sample::new(api(ApiKey::DeleteGroups), 2, 1);
        frame.bytes.truncate(frame.counts_at[0] + 1);
        frame.bytes.extend_from_slice(length);
        frame.bytes.resize(40_000, 0);
        refusal(&frame.bytes)
    };
    assert_eq!(with_group(&[0x80, 0x80, 2]), None);
    assert_eq!(with_group(&[0x81, 0x80, 2]), Some(BadRequest::LongText));
}

#[test]
fn only_a_name_of_a_valid_length_may_have_the_most_partitions() {
    let ask = |name_bytes: u32, partitions: u32| {
        let mut frame = Sample::new(api(ApiKey::OffsetFetch), 1, 1);
        frame.bytes.truncate(frame.counts_at[0] + 4);
        frame.length(name_bytes, 2);
        frame.bytes.extend(vec![b'n'; name_bytes as usize]);
        frame.length(partitions, 4);
        frame.bytes.extend(vec![0u8; 4 * partitions as usize]);
        refusal(&frame.bytes)
    };
    assert_eq!(ask(249, 99_999), None);
    assert_eq!(ask(30_000, 256), None);
    assert_eq!(ask(30_000, 1_000), Some(BadRequest::LongText));
}
