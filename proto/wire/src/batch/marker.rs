//! The marker: the entry that ends a transaction in a range. It takes one offset, as in Kafka.
//!
//! It has the attributes of Kafka's marker and a record count of 0. Its body is one byte for the
//! ending, and a big-endian u64: the transaction's number, or the offset of a hanging transaction's
//! last batch.

use super::error::BatchError;
use super::header::{BATCH_HEADER_LEN, MARKER_BITS, ProducerStamp};
use super::stamp::{finish_header, write_producer};
use crate::Offset;
use crate::field::field;
use crate::txn::{Ending, Marker, Outcome};
use bytes::Bytes;

const MARKER_LEN: usize = BATCH_HEADER_LEN + 9;

// The values of the body's first byte.
const ABORT: u8 = 0;
const COMMIT: u8 = 1;
const HANGING: u8 = 2;

/// Builds the entry for `marker`. Fails if its producer or its epoch is out of range.
pub fn marker(marker: &Marker) -> Result<Bytes, BatchError> {
    let (ending, value) = match marker.ending {
        Ending::Decided { number, outcome } => match outcome {
            Outcome::Abort => (ABORT, number),
            Outcome::Commit => (COMMIT, number),
        },
        Ending::Hanging { last } => (HANGING, last.0),
    };
    let mut entry = vec![0; BATCH_HEADER_LEN];
    entry.push(ending);
    entry.extend(value.to_be_bytes());
    write_producer(&mut entry, Some((marker.producer, marker.epoch, 0)))?;
    finish_header(&mut entry, MARKER_BITS, 0);
    Ok(entry.into())
}

/// Parses exactly one entry with the attributes of a marker. Refuses the form that Kafka writes.
pub(super) fn parse(entry: &[u8], producer: Option<ProducerStamp>) -> Result<Marker, BatchError> {
    let foreign = BatchError::Attributes(MARKER_BITS);
    let Some((producer, epoch, _)) = producer.filter(|_| entry.len() == MARKER_LEN) else {
        return Err(foreign);
    };
    let number = u64::from_be_bytes(field(entry, BATCH_HEADER_LEN + 1));
    let decided = |outcome| Ending::Decided { number, outcome };
    let ending = match entry[BATCH_HEADER_LEN] {
        ABORT => decided(Outcome::Abort),
        COMMIT => decided(Outcome::Commit),
        HANGING => Ending::Hanging {
            last: Offset(number),
        },
        _ => return Err(foreign),
    };
    Ok(Marker {
        producer,
        epoch,
        ending,
    })
}
