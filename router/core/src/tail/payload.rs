//! Checks that the batches from a replica continue a tail without a gap.

use bytes::Bytes;
use seamlog_wire::Offset;
use seamlog_wire::batch::BatchHeader;

/// Returns the whole batches of `payload` that overlap the offsets `from..until`, without copying,
/// and the offset after them. `until: None` sets no end. The bytes are empty if no batch overlaps.
///
/// # Errors
/// Describes the fault if `payload` is empty, a batch does not parse, the first one starts above
/// `from`, the offsets have a gap or an overlap, or the batches do not end at `claimed_end`.
pub(super) fn undelivered_batches(
    payload: Bytes,
    from: Offset,
    until: Option<Offset>,
    claimed_end: Offset,
) -> Result<(Bytes, Offset), String> {
    let mut skipped = 0;
    let mut kept = 0;
    let mut kept_end = from;
    let mut at = 0;
    let mut end = from;
    while at < payload.len() {
        let header = BatchHeader::parse(&payload[at..])
            .map_err(|error| format!("the batch at {end} does not parse: {error}"))?;
        let base = header.base_offset;
        if base > end || (at > 0 && base < end) {
            return Err(format!("a batch starts at {base}, but {end} comes next"));
        }
        at += header.length as usize;
        end = header.next_offset();
        if end <= from {
            skipped = at;
        }
        if until.is_none_or(|until| base < until) {
            (kept, kept_end) = (at, end);
        }
    }
    if payload.is_empty() || end != claimed_end {
        return Err(format!(
            "the batches end at {end}, but the message says {claimed_end}"
        ));
    }
    Ok((payload.slice(skipped.min(kept)..kept), kept_end))
}
