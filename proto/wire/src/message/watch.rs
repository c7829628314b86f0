//! Encodes the updates of metad's watch.
//!
//! Field names cost bytes, and a snapshot may list a million segments. An update therefore lists
//! equal settings once, and is compressed. It refers to no earlier message, so metad can send the
//! same bytes to all watchers.

use super::NAMED;
use crate::codec::{self, CodecError};
use crate::meta::{BeginRight, MetaItem, MetaUpdate, SegmentSpec};
use crate::topic::TopicConfig;
use crate::{NodeId, RangeId, SegmentId, TopicId};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::HashMap;

#[derive(Serialize, Deserialize)]
struct NamedUpdate<'a> {
    update: Cow<'a, MetaUpdate>,
    /// The distinct settings of the segments in `update`.
    settings: Vec<TopicConfig>,
    /// The index into `settings` of each segment, in order.
    indices: Vec<usize>,
}

/// How a view encodes its spec. A segment file stores the spec whole.
#[derive(Serialize, Deserialize)]
#[serde(remote = "SegmentSpec")]
pub(crate) struct SpecWithoutSettings {
    id: SegmentId,
    topic: TopicId,
    range: RangeId,
    prior: Option<SegmentId>,
    attempt: u32,
    replicas: Vec<NodeId>,
    ack_quorum: u8,
    begin_right: BeginRight,
    #[serde(skip)]
    config: TopicConfig,
}

impl MetaUpdate {
    /// Encodes the update for gRPC, after the byte that marks the named form.
    pub fn encode(&self) -> Vec<u8> {
        let mut settings = Vec::new();
        let mut indices = Vec::new();
        let mut listed = HashMap::new();
        for item in &self.items {
            if let MetaItem::Segment(view) = item {
                indices.push(*listed.entry(&view.spec.config).or_insert_with(|| {
                    settings.push(view.spec.config.clone());
                    settings.len() - 1
                }));
            }
        }
        let named = NamedUpdate {
            update: Cow::Borrowed(self),
            settings,
            indices,
        };
        [&[NAMED][..], &codec::store_compressed(&named)].concat()
    }

    /// Decodes what [`Self::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<MetaUpdate, CodecError> {
        let named: NamedUpdate<'_> = codec::load_compressed(codec::body(bytes, NAMED)?)?;
        let mut update = named.update.into_owned();
        let mut indices = named.indices.into_iter();
        for item in &mut update.items {
            if let MetaItem::Segment(view) = item {
                let config = indices.next().and_then(|index| named.settings.get(index));
                let missing = || CodecError::Malformed("a segment has no settings".to_owned());
                view.spec.config = config.ok_or_else(missing)?.clone();
            }
        }
        Ok(update)
    }
}
