//! The range that the scripts append to: its metadata, and the three nodes of its only segment.

use seamlog_wire::identity::Verdict;
use seamlog_wire::meta::{
    BeginRight, MetaItem, MetaUpdate, SegmentSpec, SegmentState, SegmentView, TopicView,
};
use seamlog_wire::msg::FromSegd;
use seamlog_wire::topic::TopicConfig;
use seamlog_wire::{Incarnation, Machine, NodeId, Offset, RangeId, SegmentId, Tick, TopicId};
use segd_core::io::{Effect, Input, StreamId};
use segd_core::node::Node;
use std::collections::VecDeque;

pub const RANGE: RangeId = RangeId(1);
pub const PRIMARY: NodeId = NodeId(1);
/// The append stream that is open on the primary.
pub const STREAM: StreamId = StreamId(1);
const SEGMENT: SegmentId = SegmentId(1);
const REPLICAS: [NodeId; 3] = [PRIMARY, NodeId(2), NodeId(3)];
const INCARNATION: Incarnation = Incarnation(1);

/// Returns metad's two updates. The first plans the segment, and the second opens it.
pub fn updates() -> [MetaUpdate; 2] {
    let spec = SegmentSpec {
        id: SEGMENT,
        topic: TopicId(1),
        range: RANGE,
        prior: None,
        attempt: 1,
        replicas: REPLICAS.to_vec(),
        ack_quorum: 2,
        begin_right: BeginRight::Root,
        config: TopicConfig {
            segment_bytes: 1 << 30,
            ..TopicConfig::default()
        },
    };
    let topic = TopicView {
        id: spec.topic,
        name: "costs".to_owned(),
        config: spec.config.clone(),
        ranges: vec![RANGE],
        deleted: false,
        has_grown: false,
    };
    let planned = SegmentView::new(spec.clone(), SegmentState::Planned);
    let mut open = SegmentView::new(spec, SegmentState::Open { start: Offset(0) });
    open.primary_incarnation = Some(INCARNATION);
    [(1, planned), (2, open)].map(|(version, view)| MetaUpdate {
        version,
        reset: false,
        items: vec![MetaItem::Topic(topic.clone()), MetaItem::from(view)],
    })
}

/// A primary and its two followers. Their messages arrive at once, and their disks sync at once.
pub struct Nodes {
    nodes: [Node; 3],
    /// The inputs that wait, each with its receiver.
    inputs: VecDeque<(NodeId, Input)>,
}

impl Nodes {
    /// Starts the nodes, and opens the segment and [`STREAM`].
    pub fn start() -> Nodes {
        let mut nodes = Nodes {
            nodes: REPLICAS.map(|id| Node::new(id, INCARNATION, Default::default(), Vec::new())),
            inputs: VecDeque::new(),
        };
        for id in REPLICAS {
            let verdict = Verdict {
                create_from: SegmentId(0),
                lost_below: SegmentId(0),
            };
            nodes.deliver(Tick(1), id, Input::Admitted(verdict));
        }
        for update in updates() {
            // The followers go first, so that they know the segment when the primary opens it.
            for id in REPLICAS.into_iter().rev() {
                nodes.deliver(Tick(1), id, Input::Meta(update.clone()));
            }
        }
        let stream = STREAM;
        let segment = SEGMENT;
        nodes.deliver(Tick(1), PRIMARY, Input::StreamOpen { stream, segment });
        nodes
    }

    /// Gives `input` to a node and carries out all that follows. Returns the number of acks.
    pub fn deliver(&mut self, now: Tick, receiver: NodeId, input: Input) -> u32 {
        let mut acks = 0;
        self.inputs.push_back((receiver, input));
        while let Some((id, input)) = self.inputs.pop_front() {
            let mut effects = Vec::new();
            self.nodes[id.0 as usize - 1].step(now, input, &(), &mut effects);
            for effect in effects {
                if let Effect::Persist { token, .. } = effect {
                    self.inputs.push_back((id, Input::Persisted { token }));
                } else if let Effect::Send {
                    to, msg, payload, ..
                } = effect
                {
                    let message = Input::Peer {
                        from: id,
                        segment: SEGMENT,
                        msg,
                        payload,
                        trace: None,
                    };
                    self.inputs.push_back((to, message));
                } else if let Effect::Reply { reply, .. } = effect {
                    acks += u32::from(matches!(reply, FromSegd::AppendAck { .. }));
                }
            }
        }
        acks
    }
}
