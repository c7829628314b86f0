//! Turns stored batches into what a Kafka consumer can read.
//!
//! Two things in the log are not Kafka's: the arrival time in place of the leader epoch, and
//! entries without records. Records and their checksums stay as they are.

use super::error::BatchError;
use super::header::{AT_ARRIVAL, AT_MAGIC, BATCH_HEADER_LEN, BatchHeader, EntryKind, MARKER_BITS};
use super::stamp::{finish_header, write_producer};
use crate::field::set_field;
use crate::pieces::{Pieces, SHARED_BYTES};
use crate::{Offset, ProducerId};
use bytes::Bytes;

const NO_LEADER_EPOCH: i32 = -1;
/// The one record of a commit marker. Its lengths are zigzag varints.
const COMMIT_RECORD: [u8; 17] = [
    32, 0, 0, 0, // length, attributes, timestamp delta, offset delta
    8, 0, 0, 0, 1, // key: version 0, commit
    12, 0, 0, 0, 0, 0, 0, // value: version 0, coordinator epoch 0
    0, // header count
];

/// Returns `runs`, each a run of whole batches, as the buffers of a vectored write. Large batches
/// share their memory with `runs`. Every leader epoch becomes -1. An entry without records becomes
/// a commit marker at its last offset, which consumers step over. Fails if a header is invalid.
pub fn for_kafka(runs: &[Bytes]) -> Result<Vec<Bytes>, BatchError> {
    let mut out = Pieces::default();
    let mut left_bytes: usize = runs.iter().map(Bytes::len).sum();
    for run in runs {
        let mut rest = &run[..];
        while !rest.is_empty() {
            let header = BatchHeader::parse(rest)?;
            let (batch, later) = rest.split_at(header.length as usize);
            let at = out.copied.len();
            rest = later;
            left_bytes -= batch.len();
            match header.kind {
                EntryKind::Gap | EntryKind::Empty | EntryKind::Marker(_) => {
                    let marker = commit_marker(header.base_offset.plus(header.span - 1))?;
                    out.copied.extend(marker);
                }
                EntryKind::Records if batch.len() < AT_MAGIC + SHARED_BYTES => {
                    if out.copied.spare_capacity_mut().len() < batch.len() {
                        out.copied.reserve_exact(batch.len() + left_bytes);
                    }
                    out.copied.extend_from_slice(batch);
                }
                EntryKind::Records => {
                    out.copied.extend_from_slice(&batch[..AT_MAGIC]);
                    out.push(run.slice_ref(&batch[AT_MAGIC..]));
                }
            }
            let no_epoch = NO_LEADER_EPOCH.to_be_bytes();
            set_field(&mut out.copied, at + AT_ARRIVAL, no_epoch);
        }
    }
    Ok(out.finish())
}

fn commit_marker(offset: Offset) -> Result<Vec<u8>, BatchError> {
    let mut marker = vec![0; BATCH_HEADER_LEN];
    marker.extend(COMMIT_RECORD);
    set_field(&mut marker, 0, offset.0.to_be_bytes());
    write_producer(&mut marker, Some((ProducerId(0), 0, 0)))?;
    finish_header(&mut marker, MARKER_BITS, 1);
    Ok(marker)
}
