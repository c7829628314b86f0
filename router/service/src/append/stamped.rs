//! Writes the router's own producer id, epoch and sequence into a copy of a client's batch.

use bytes::Bytes;
use seamlog_wire::batch::{ProducerStamp, stamp_producer};

struct Stamped {
    copy: Vec<u8>,
    /// Keeps the batch counted against its client's memory limit for as long as the copy waits in a
    /// stream.
    _original: Bytes,
}

impl AsRef<[u8]> for Stamped {
    fn as_ref(&self) -> &[u8] {
        &self.copy
    }
}

pub fn with_stamp(batch: Bytes, stamp: ProducerStamp) -> Bytes {
    let mut copy = batch.to_vec();
    stamp_producer(&mut copy, stamp).expect("the router has verified the batch");
    Bytes::from_owner(Stamped {
        copy,
        _original: batch,
    })
}
