//! Finds what keeps segments from leaving a node or from reaching the bucket, for the commands that
//! wait for that.

use super::{Finding, Survey};
use crate::copies_view::abridged;
use seamlog::unstable::ClusterHealth;
use seamlog_wire::finding::FindingCode::*;
use std::collections::BTreeSet;

/// Returns the worst finding that holds up the rolls or moves away from the nodes `node_ids`.
pub(crate) fn obstacle(health: ClusterHealth, node_ids: &[u32]) -> Option<Finding> {
    let going = health.nodes.iter().filter(|it| node_ids.contains(&it.id));
    let going = Vec::from_iter(going.map(|node| node.name.clone()));
    let mut survey = Survey::default();
    survey.note_health(health);
    let (mut lost, mut found): (Vec<_>, Vec<_>) = survey
        .record_findings()
        .into_iter()
        .partition(|it| matches!(it.code, RangeStuck | SegmentsUnreadable));
    let own = lost.extract_if(.., |it| it.needs.iter().any(|name| going.contains(name)));
    let topics = BTreeSet::from_iter(own.flat_map(|finding| finding.subjects));
    if !topics.is_empty() {
        let topics = abridged(Vec::from_iter(topics));
        let summary = format!("the nodes that work lack records of {topics}");
        let remedy = "bring the absent nodes back. Only if they are gone for good, run \
                      `seam topic delete NAME`, or see `seam range accept-loss --help`; \
                      `seam status` names the ranges";
        return Some(Finding::new(SegmentsUnreadable, summary, remedy));
    }
    let harmless = [
        RecordsLost,
        UnderReplicated,
        SegmentsCrowded,
        SingleCopy,
        ZoneIndispensable,
        BucketFailing,
        BucketReadOnly,
        BucketBehind,
        ObjectsCorrupt,
        BucketPublic,
        ManySegments,
    ];
    found.retain(|finding| !harmless.contains(&finding.code));
    found.into_iter().chain(lost).min_by_key(|it| it.code)
}

/// Returns the finding that holds up uploads and backups, or else the rolls before them.
pub(crate) fn bucket_obstacle(health: ClusterHealth) -> Option<Finding> {
    let mut survey = Survey::default();
    survey.note_health(health);
    let causes = [
        BucketFailing,
        BucketBehind,
        RangeStuck,
        RangeUnserved,
        RecoveryFailing,
        RecoveryWaiting,
        RollFailing,
        NoPlacement,
        SegmentsUnreadable,
        CopiesDiffer,
    ];
    let found = survey.record_findings();
    let first = |code| found.iter().find(|finding| finding.code == code).cloned();
    causes.into_iter().find_map(first)
}
