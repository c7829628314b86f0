//! Finds what a request names, and makes the errors with which the planner refuses it.

use crate::Meta;
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::meta::TopicView;
use seamlog_wire::{RangeId, SegmentId};

/// Returns a non-retryable `InvalidArgument` error.
pub(super) fn invalid(why: impl ToString) -> WireError {
    WireError::refused(ErrorCode::InvalidArgument, why.to_string())
}

/// Returns a retryable `Unavailable` error.
pub(super) fn unavailable(why: impl ToString) -> WireError {
    WireError::retry(ErrorCode::Unavailable, why.to_string())
}

/// Returns the topic with this name, or an `UnknownTopic` error.
pub(super) fn find_topic(meta: &Meta, name: &str) -> Result<TopicView, WireError> {
    meta.topic_named(name).ok_or_else(|| {
        let why = format!("topic {name:?} does not exist");
        WireError::refused(ErrorCode::UnknownTopic, why)
    })
}

/// Returns the range of `topic` at `index`, or an `UnknownRange` error.
pub(super) fn find_range(topic: &TopicView, index: u32) -> Result<RangeId, WireError> {
    topic.ranges.get(index as usize).copied().ok_or_else(|| {
        let name = &topic.name;
        let last = topic.ranges.len() - 1;
        let why = format!("topic {name:?} has ranges 0 to {last}, not {index}");
        WireError::refused(ErrorCode::UnknownRange, why)
    })
}

/// Returns the heads of a topic, or only the head of the range at `index`. Fails if there is none.
pub(super) fn find_heads(
    meta: &Meta,
    name: &str,
    index: Option<u32>,
) -> Result<Vec<SegmentId>, WireError> {
    let topic = find_topic(meta, name)?;
    if let Some(index) = index {
        find_range(&topic, index)?;
    }
    let ranges = topic.ranges.iter().filter_map(|id| meta.range(*id));
    let selected = ranges.filter(|range| index.is_none_or(|index| index == range.index));
    let heads: Vec<SegmentId> = selected.filter_map(|range| range.head).collect();
    if heads.is_empty() {
        let why = format!("no segment of topic {name:?} is open yet: try again");
        return Err(unavailable(why));
    }
    Ok(heads)
}
