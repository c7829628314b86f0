//! Builds the states of metad from which the model of the bucket starts.

use super::leader::{DIGEST, NODES};
use crate::small::metas::{SEGMENT, TOPIC, registration, topic_config};
use metad_core::{BucketStep, Command, CopyChange, CopyStep, Meta, RollBy, RollDecision};
use seam_wire::bucket::{DatedName, FetchedBackup, KeptBackup};
use seam_wire::identity::Lineage;
use seam_wire::meta::NodeState;
use seam_wire::topic::{BucketMode, TopicConfig};
use seam_wire::{Incarnation, NodeId, Offset, SegmentId};

/// Each backup comes this long after the one before, so metad keeps two.
const KEEP_MS: u64 = 24;

/// Returns the commands that seal the segment on one node, in a topic with a bucket. A later
/// segment and the head are on a third node, which is dead and so plays no part.
pub fn founding() -> Vec<Command> {
    let (incarnation, further) = (Incarnation(1), NodeId(3));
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
        let (prior, next) = (SegmentId(number), SegmentId(number + 1));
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

/// Returns the name of a backup of `meta`.
pub fn backup_name(meta: &Meta) -> DatedName {
    let point = meta.history_point().expect("it has had a term");
    DatedName {
        cluster: point.cluster,
        lineage: point.lineage,
        version: point.version,
        unix_ms: 0,
        tag: 0,
    }
}

/// Returns the command that records a backup of the state `saved` in the state `meta`.
pub fn record_backup(meta: &Meta, saved: &Meta) -> Command {
    let backup = KeptBackup {
        name: backup_name(saved),
        uptime_ms: meta.uptime_ms() + KEEP_MS,
        complete_until_ms: 0,
    };
    Command::Bucket(BucketStep::RecordBackup {
        backup,
        keep_ms: KEEP_MS,
    })
}

/// Returns the state of a cluster that is restored from the newest backup, which has `saved`.
pub fn restore(saved: &Meta) -> Meta {
    let (name, mut meta) = (backup_name(saved), saved.clone());
    let fetched = FetchedBackup {
        name,
        newest: name,
        backup: Default::default(),
    };
    let founding = meta.found_from_bucket(Lineage { number: 1, tag: 1 }, &fetched);
    founding.expect("B5: a backup can be restored");
    for node in NODES {
        let command = Command::RegisterNode(registration(node, Incarnation(2)));
        let outcome = meta.apply(&command).outcome;
        assert!(outcome.refusal().is_none(), "{command:?}: {outcome:?}");
    }
    meta
}
