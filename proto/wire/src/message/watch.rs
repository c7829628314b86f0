//! Encodes the updates of metad's watch.
//!
//! Names cost bytes, and a snapshot may list a million segments. The named form therefore lists
//! equal settings once, and is compressed. It refers to no earlier message, so metad can send the
//! same bytes to all watchers.

use super::{Form, NAMED, layout_0_2};
use crate::codec::{self, CodecError, MESSAGE_VERSION};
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
    /// Encodes the update as [`super::Body::encode`] does for other messages.
    pub fn encode(&self, form: Form) -> Vec<u8> {
        let mut bytes = vec![MESSAGE_VERSION];
        if form == Form::Positional && layout_0_2::put_update(self, &mut bytes).is_some() {
            return bytes;
        }
        let (mut settings, mut indices, mut listed) = (Vec::new(), Vec::new(), HashMap::new());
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

    /// Decodes either form. `earlier` holds the items of a snapshot's earlier parts: release 0.2
    /// may send some settings of their last topic in this part.
    pub fn decode(bytes: &[u8], earlier: &mut [MetaItem]) -> Result<MetaUpdate, CodecError> {
        let (form, body) = Form::split(bytes)?;
        if form == Form::Positional {
            return layout_0_2::read_all(body, |from| layout_0_2::take_update(from, earlier));
        }
        let named: NamedUpdate<'_> = codec::load_compressed(body)?;
        let (mut update, mut indices) = (named.update.into_owned(), named.indices.into_iter());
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
