//! Builds the state of metad from which the model of one segment's objects starts.

use crate::small::bucket::{DIGEST, NODES};
use crate::small::metas::{SEGMENT, TOPIC, registration, topic_config};
use metad_core::{Command, CopyChange, CopyStep, RollBy, RollDecision};
use seamlog_wire::meta::NodeState;
use seamlog_wire::topic::{BucketMode, TopicConfig};
use seamlog_wire::{Incarnation, NodeId, Offset, SegmentId};

/// Returns the commands that seal the segment on one node, in a topic with a bucket. A later
/// segment and the head are on a third node, which is dead and so plays no part.
pub fn bootstrap() -> Vec<Command> {
    let incarnation = Incarnation(1);
    let further = NodeId(3);
    let ready = |segment, on| Command::MarkReady {
        segment,
        open_on: vec![on],
        incarnation,
        opening: Default::default(),
    };
    let register = |id| Command::RegisterNode(registration(id, incarnation));
    let mut commands = Vec::from_iter(NODES.into_iter().chain([further]).map(register));
    commands.push(Command::CreateTopic {
        id: TOPIC,
        name: "t".into(),
        config: TopicConfig {
            bucket: BucketMode::On,
            local_age_ms: 0,
            ..topic_config(1)
        },
        placements: vec![vec![NODES[0]]],
        owner: None,
    });
    commands.push(ready(SEGMENT, NODES[0]));
    for number in [1, 2] {
        let prior = SegmentId(number);
        let next = SegmentId(number + 1);
        let roll = RollDecision::new(prior, Offset(number), next, RollBy::Planned);
        let prepare = Command::Prepare {
            prior,
            attempt: 1,
            replicas: vec![further],
            trace: None,
        };
        commands.extend([prepare, ready(next, further), Command::CommitRoll(roll)]);
    }
    commands.push(Command::ChangeCopies(vec![CopyChange {
        segment: SEGMENT,
        holders_version: 0,
        step: CopyStep::SetDigest(DIGEST),
    }]));
    commands.push(Command::SetNodeState {
        id: further,
        incarnation,
        state: NodeState::Dead,
    });
    commands
}
