//! How a client names a range.

use seamlog_wire::TopicId;

/// A range as a client names it.
#[derive(Clone)]
pub struct RangeName {
    pub(crate) topic: String,
    pub(crate) topic_id: Option<TopicId>,
    pub(crate) index: u32,
}

impl RangeName {
    /// Names the range at `index`, from 0, of `topic`. With a `topic_id`, another topic of the same
    /// name does not match.
    pub fn new(topic: String, topic_id: Option<TopicId>, index: u32) -> Self {
        RangeName {
            topic,
            topic_id,
            index,
        }
    }
}
