//! Finds where the last records of a range begin. Markers, aborted records, compaction and losses
//! all leave offsets without a record, so the search reads the records and counts them.

use super::range::{RangeReader, ReadEvent};
use super::topic::TopicSource;
use seamlog_sdk_core::tail::TailFailure;
use seamlog_wire::msg::TailFrom;
use seamlog_wire::{ErrorCode, Offset, WireError};
use std::ops::Range;
use std::sync::Arc;

/// Each step back covers this many times the offsets of the step before.
const GROWTH: u64 = 4;

/// Returns the offset of the first of the last `count` records in `log`, or the start of `log` if
/// it has fewer. One read suffices where every offset has a record.
pub(super) async fn find(
    source: &TopicSource,
    range: u32,
    log: Range<Offset>,
    count: u64,
) -> Result<Offset, WireError> {
    let source = Arc::new(TopicSource {
        follow: false,
        decode: true,
        // The application gets none of these records, so the client's metrics leave them out.
        counters: Arc::default(),
        ..source.clone()
    });
    let (mut end, mut missing, mut step) = (log.end, count, count);
    while missing > 0 {
        if end.0.saturating_sub(log.start.0) <= missing {
            return Ok(log.start);
        }
        let start = Offset(end.0.saturating_sub(step)).max(log.start);
        for run in runs_of_records(&source, range, start..end)
            .await?
            .iter()
            .rev()
        {
            let length = run.end - run.start;
            if missing <= length {
                return Ok(Offset(run.end - missing));
            }
            missing -= length;
        }
        (end, step) = (start, step.saturating_mul(GROWTH));
    }
    Ok(end)
}

/// Returns the offsets in `span` at which the consumer would get a record, as ascending runs.
async fn runs_of_records(
    source: &Arc<TopicSource>,
    range: u32,
    span: Range<Offset>,
) -> Result<Vec<Range<u64>>, WireError> {
    let mut reader = RangeReader::new(Arc::clone(source), range, TailFrom::Offset(span.start));
    let mut runs = Vec::<Range<u64>>::new();
    while let Some(event) = reader.next().await.map_err(into_error)? {
        let next = match event {
            ReadEvent::Chunk(chunk) => {
                let next = chunk.batch.next;
                for Offset(at) in chunk.map(|it| it.offset).take_while(|it| *it < span.end) {
                    match runs.last_mut() {
                        Some(run) if run.end == at => run.end += 1,
                        Some(_) | None => runs.push(at..at + 1),
                    }
                }
                next
            }
            ReadEvent::Opened(next)
            | ReadEvent::Skipped { next }
            | ReadEvent::Lost { next, .. }
            | ReadEvent::Trimmed { start: next, .. } => next,
            ReadEvent::NoCopy(error) => return Err(error),
        };
        if next >= span.end {
            break;
        }
    }
    Ok(runs)
}

fn into_error(failure: TailFailure) -> WireError {
    let detail = match failure {
        TailFailure::Refused(error) => return error,
        TailFailure::Hole { expected, found } => {
            format!("expected offset {expected}, got {found}; the log or a router is bad")
        }
        TailFailure::Corrupt { at, detail } => {
            format!("the batch at offset {at} is corrupt: {detail}")
        }
    };
    WireError::refused(ErrorCode::Internal, detail)
}
