//! Builds the state of metad from which the model of a swap starts.

use crate::small::bucket::{DIGEST, NODES};
use crate::small::metas::{SEGMENT, TOPIC, registration, topic_config};
use metad_core::{Command, CopyChange, CopyStep, FormatLevel, RollBy, RollDecision};
use seamlog_wire::codec::LEVEL_OF_0_3;
use seamlog_wire::topic::{BucketMode, Cleanup, TopicConfig};
use seamlog_wire::{Incarnation, Offset, SegmentId};

/// Each sealed segment has this many records.
const RECORDS: u64 = 2;
/// Each sealed segment is full, so each input of a compaction gets an output of its own.
const SEGMENT_BYTES: u64 = 1 << 20;

/// Returns the commands that seal this many segments on the first node, in a compacted topic with a
/// bucket. A compaction takes all but the last of them.
pub fn bootstrap(segments: u64) -> Vec<Command> {
    let incarnation = Incarnation(1);
    let holder = NODES[0];
    let ready = |segment| Command::MarkReady {
        segment,
        open_on: vec![holder],
        incarnation,
        opening: Default::default(),
    };
    let mut commands = vec![Command::RaiseLevel(FormatLevel {
        number: LEVEL_OF_0_3,
        release: String::new(),
    })];
    commands.extend(NODES.map(|id| Command::RegisterNode(registration(id, incarnation))));
    commands.push(Command::CreateTopic {
        id: TOPIC,
        name: "t".into(),
        config: TopicConfig {
            bucket: BucketMode::On,
            cleanup: Cleanup::Compact,
            segment_bytes: SEGMENT_BYTES,
            ..topic_config(1)
        },
        placements: vec![vec![holder]],
        owner: None,
    });
    commands.push(ready(SEGMENT));
    for number in 1..=segments {
        let prior = SegmentId(number);
        let next = SegmentId(number + 1);
        let prepare = Command::Prepare {
            prior,
            attempt: 1,
            replicas: vec![holder],
            trace: None,
        };
        let roll = Command::CommitRoll(RollDecision {
            bytes: SEGMENT_BYTES,
            ..RollDecision::new(prior, Offset(number * RECORDS), next, RollBy::Planned)
        });
        let digest = Command::ChangeCopies(vec![CopyChange {
            segment: prior,
            holders_version: 0,
            step: CopyStep::SetDigest(DIGEST),
        }]);
        commands.extend([prepare, ready(next), roll, digest]);
    }
    commands
}
