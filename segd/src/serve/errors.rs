//! The errors with which a node answers a router when it cannot send the records.

use crate::bucket::ObjectError;
use crate::store::ReadError;
use seamlog_wire::{ErrorCode, SegmentId, WireError};

pub fn unknown(segment: SegmentId) -> WireError {
    let detail = format!("this node has no replica of {segment}; look the range up again");
    WireError::retry(ErrorCode::UnknownSegment, detail)
}

pub fn cannot_read(segment: SegmentId, error: &ReadError) -> WireError {
    // The store has logged the corruption once. Readers ask again until it is repaired.
    if !matches!(error, ReadError::Missing { .. }) {
        tracing::error!(%segment, %error, "cannot read a committed record from this replica");
    }
    WireError::retry(ErrorCode::Unavailable, error.to_string())
}

pub fn cannot_get(error: ObjectError) -> WireError {
    let detail = format!("this node cannot read the segment's object: {error}");
    WireError::retry(ErrorCode::Unavailable, detail)
}
