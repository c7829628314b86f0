//! Encodes the answer to a fetch without a copy of its records (ADR 96).
//!
//! The codec of Kafka's messages writes into one buffer. So it encodes the answer with empty
//! records, and this file puts the real ones in their place.

use crate::frames::Response;
use bytes::{BufMut, Bytes};
use kafka_protocol::messages::FetchResponse;
use kafka_protocol::protocol::Encodable;
use router_kafka_core::fetch::Answer;
use seamlog_wire::pieces::{Pieces, SHARED_BYTES};

/// From this version on, lengths are varints, and each struct ends with its number of tags.
const FLEXIBLE_VERSION: i16 = 12;

pub struct FetchAnswer(pub Answer);

impl Response for FetchAnswer {
    fn size(&self, version: i16) -> anyhow::Result<usize> {
        let records = self.0.records.iter().flatten().map(Bytes::len);
        Ok(self.0.response.compute_size(version)? + records.sum::<usize>())
    }

    fn shared_bytes(&self) -> usize {
        let records = self.0.records.iter().flatten().map(Bytes::len);
        records.filter(|bytes| *bytes >= SHARED_BYTES).sum()
    }

    fn append_to(&self, frame: &mut Pieces, version: i16) -> anyhow::Result<()> {
        let Answer { response, records } = &self.0;
        let is_flexible = version >= FLEXIBLE_VERSION;
        let empty_bytes = if is_flexible { 1 } else { 4 };
        let mut from = 0;
        let mut outline = Vec::new();
        response.encode(&mut outline, version)?;
        for (end, records) in ends_of_records(response, version)?.into_iter().zip(records) {
            let bytes = u32::try_from(records.iter().map(Bytes::len).sum::<usize>())?;
            if bytes > 0 {
                frame.copied.put_slice(&outline[from..end - empty_bytes]);
                put_length(&mut frame.copied, bytes, is_flexible);
                records.iter().for_each(|it| frame.push(it.clone()));
                from = end;
            }
        }
        frame.copied.put_slice(&outline[from..]);
        Ok(())
    }
}

/// Returns the position after each partition's records in the encoded `response`. The records, the
/// partitions and the topics are each the last field of their struct, and the router sets no tags.
fn ends_of_records(response: &FetchResponse, version: i16) -> anyhow::Result<Vec<usize>> {
    let tag_bytes = usize::from(version >= FLEXIBLE_VERSION);
    let mut ends = Vec::new();
    let mut topic_end = response.compute_size(version)? - tag_bytes;
    for topic in response.responses.iter().rev() {
        let mut partition_end = topic_end - tag_bytes;
        for partition in topic.partitions.iter().rev() {
            ends.push(partition_end - tag_bytes);
            partition_end -= partition.compute_size(version)?;
        }
        topic_end -= topic.compute_size(version)?;
    }
    ends.reverse();
    Ok(ends)
}

fn put_length(out: &mut Vec<u8>, bytes: u32, is_flexible: bool) {
    if !is_flexible {
        return out.put_u32(bytes);
    }
    // The varint is the length plus one, because 0 stands for null.
    let mut rest = bytes + 1;
    while rest >= 0x80 {
        out.put_u8(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.put_u8(rest as u8);
}

#[test]
fn each_version_has_the_bytes_that_the_codec_writes() {
    use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
    use kafka_protocol::protocol::Message;

    let topics: [&[&[usize]]; 4] = [
        &[&[], &[126], &[16, 20_000, 16, 5_000], &[]],
        &[],
        &[&[127], &[3 << 20]],
        &[&[1]],
    ];
    let buffers =
        |sizes: &[usize]| Vec::from_iter(sizes.iter().map(|it| Bytes::from(vec![*it as u8; *it])));
    let response = |with_records: bool| {
        let partition = |sizes: &&[usize]| {
            let records = buffers(if with_records { sizes } else { &[] }).concat();
            PartitionData::default().with_records(Some(records.into()))
        };
        let topic = |partitions: &[&[usize]]| {
            let partitions = partitions.iter().map(partition).collect();
            FetchableTopicResponse::default().with_partitions(partitions)
        };
        FetchResponse::default().with_responses(topics.map(topic).into())
    };
    let answer = FetchAnswer(Answer {
        response: response(false),
        records: topics.concat().into_iter().map(buffers).collect(),
    });
    for version in FetchResponse::VERSIONS.min..=FetchResponse::VERSIONS.max {
        let mut frame = Pieces::default();
        let mut expected = Vec::new();
        answer.append_to(&mut frame, version).expect("it encodes");
        assert!(frame.copied.len() < 1000, "large records are shared");
        response(true)
            .encode(&mut expected, version)
            .expect("it encodes");
        assert!(frame.finish().concat() == expected, "version {version}");
    }
}
