//! Tests the state machine of coordinators' entries, alone and beside native members and operators.

use super::ApplyOutcome::{Applied, Full, InUse, OtherKind, Stale};
use super::{ApplyOutcome, Group};
use crate::admin::{GroupAnswer, Reset, Silence};
use crate::entry::{Action, GroupEntry, MemberId, Subscription, Writer};
use crate::kafka::{KafkaChange, KafkaMember, MAX_ROUND_BYTES, RangeCommit, Round, TopicCommits};
use crate::replay::{LogRecord, Replay};
use seamlog_wire::{Offset, TopicId};
use std::assert_matches;

fn apply(group: &mut Group, entry: &GroupEntry) -> ApplyOutcome {
    let bytes = entry.encode();
    assert_eq!(GroupEntry::decode(&bytes).as_ref(), Ok(entry));
    let outcome = group.apply(group.next(), bytes.len(), Some(entry));
    group.assert_invariants();
    outcome
}

fn write(group: &mut Group, writer: Writer, change: KafkaChange) -> ApplyOutcome {
    apply(group, &GroupEntry::Kafka { writer, change })
}

/// Returns a coordinator that has read all of the log so far.
fn take_over(group: &Group, id: u64) -> Writer {
    let read_until = group.next();
    Writer { id, read_until }
}

fn new_group() -> (Group, Writer) {
    (Group::default(), take_over(&Group::default(), 1))
}

fn topic(id: u64, ranges: u32) -> Subscription {
    let topic = "t".to_owned();
    let id = TopicId(id);
    Subscription { topic, id, ranges }
}

/// Commits `offset` in every range of `topic`.
fn commit_in(topic: Subscription, offset: Option<u64>, metadata: &str) -> KafkaChange {
    let commit = |range| RangeCommit {
        range,
        offset: offset.map(Offset),
        metadata: metadata.to_owned(),
    };
    let commits = (0..topic.ranges).map(commit).collect();
    KafkaChange::Offsets(vec![TopicCommits::new(topic, commits)])
}

fn commit(offset: u64) -> KafkaChange {
    commit_in(topic(1, 1), Some(offset), "note")
}

fn commit_of(group: &Group) -> Option<(Offset, &str)> {
    group.commit_of("t", TopicId(1), 0)
}

fn round(members: usize, assignment_bytes: usize) -> KafkaChange {
    let member = KafkaMember {
        assignment: vec![0u8; assignment_bytes].into(),
        ..KafkaMember::default()
    };
    KafkaChange::Round(Round {
        members: vec![member; members],
        ..Round::default()
    })
}

fn native(act: Action) -> GroupEntry {
    let (session, rejoins, seq) = (7, 0, 0);
    let member = MemberId { session, rejoins };
    GroupEntry::Member { member, seq, act }
}

fn join() -> GroupEntry {
    native(Action::Join {
        label: String::new(),
        is_instance: false,
        session_timeout_ms: 8_000,
        topics: vec![topic(1, 1)],
    })
}

fn snapshot(group: &Group) -> GroupEntry {
    let at = group.next();
    let group = group.clone();
    GroupEntry::Snapshot { at, group }
}

fn record(offset: u64, entry: &GroupEntry) -> LogRecord {
    LogRecord {
        offset: Offset(offset),
        timestamp_ms: 1_000,
        value: entry.encode().into(),
    }
}

#[test]
fn of_two_coordinators_only_the_one_that_writes_first_counts() {
    let (mut group, old) = new_group();
    assert_eq!(write(&mut group, old, commit(1)), Applied);
    let early = take_over(&group, 2);
    assert_eq!(write(&mut group, old, commit(2)), Applied);
    assert_eq!(write(&mut group, early, commit(3)), Stale);
    assert!(!group.has_superseded(old));
    let new = take_over(&group, 3);
    assert_eq!(write(&mut group, new, commit(4)), Applied);
    assert_eq!(write(&mut group, old, commit(5)), Stale);
    assert_eq!(commit_of(&group), Some((Offset(4), "note")));
}

#[test]
fn commits_go_back_follow_their_topic_and_can_be_deleted() {
    let (mut group, writer) = new_group();
    write(&mut group, writer, commit(9));
    write(&mut group, writer, commit_in(topic(1, 3), Some(2), ""));
    assert_eq!(commit_of(&group), Some((Offset(2), "")));
    write(&mut group, writer, commit(1));
    assert_eq!(group.commit_of("t", TopicId(1), 2), Some((Offset(2), "")));
    assert_eq!(group.commit_of("t", TopicId(2), 0), None);

    write(&mut group, writer, commit_in(topic(2, 1), Some(5), ""));
    assert_eq!(write(&mut group, writer, commit(9)), Stale);
    assert_eq!(group.commit_of("t", TopicId(2), 2), None);
    assert!(group.has_commits());
    write(&mut group, writer, commit_in(topic(2, 1), None, ""));
    assert!(group.topics().is_empty());
}

#[test]
fn the_kinds_take_turns_and_share_their_offsets() {
    let (mut group, writer) = new_group();
    write(&mut group, writer, round(1, 0));
    write(&mut group, writer, commit(5));
    assert_eq!(apply(&mut group, &join()), OtherKind);
    write(&mut group, writer, round(0, 0));
    assert_eq!(apply(&mut group, &join()), Applied);
    assert_eq!(write(&mut group, writer, round(1, 0)), OtherKind);
    assert_eq!(write(&mut group, writer, commit(6)), OtherKind);
    assert_eq!(commit_of(&group), Some((Offset(5), "")));
    apply(&mut group, &native(Action::Leave));
    assert_eq!(write(&mut group, writer, round(1, 0)), Applied);
}

#[test]
fn a_forced_reset_ends_the_round_and_fences_commits_in_flight() {
    let reset = |force| GroupEntry::Reset {
        ticket: 0,
        force,
        topic: topic(1, 1),
        offsets: vec![(0, Offset(2))],
    };
    let (mut group, writer) = new_group();
    write(&mut group, writer, round(2, 0));
    write(&mut group, writer, commit(5));
    assert_eq!(apply(&mut group, &reset(false)), InUse(2));
    let reader = take_over(&group, 2);
    assert_eq!(apply(&mut group, &reset(true)), Applied);
    assert!(group.kafka_members().is_empty() && group.has_superseded(reader));
    assert_eq!(write(&mut group, writer, commit(6)), Stale);
    assert_eq!(commit_of(&group), Some((Offset(2), "")));
}

#[test]
fn a_snapshot_carries_the_round_the_metadata_and_the_fence() {
    let (mut group, writer) = new_group();
    write(&mut group, writer, KafkaChange::Name("a b".into()));
    write(&mut group, writer, round(1, 3));
    write(&mut group, writer, commit(5));
    let taken = snapshot(&group);
    let mut replay = Replay::new();
    replay.take(&record(3, &taken)).unwrap();
    apply(&mut group, &taken);
    assert_eq!(replay.group(), Some(&group));
}

#[test]
fn a_commit_keeps_its_leader_epoch_until_the_next_one() {
    let (mut group, writer) = new_group();
    let KafkaChange::Offsets(mut topics) = commit(5) else {
        unreachable!()
    };
    topics[0].leader_epochs.insert(0, 9);
    for (change, epoch) in [(KafkaChange::Offsets(topics), Some(9)), (commit(6), None)] {
        write(&mut group, writer, change);
        assert_eq!(group.topics["t"].leader_epoch(0), epoch);
    }
}

#[test]
fn a_full_group_refuses_more_but_takes_replacements() {
    let (mut group, writer) = new_group();
    let too_large = write(&mut group, writer, round(1, MAX_ROUND_BYTES));
    assert_matches!(too_large, Full(_));
    let all = |bytes| commit_in(topic(1, 256), Some(1), &"m".repeat(bytes));
    assert_eq!(write(&mut group, writer, all(4096)), Applied);
    assert_eq!(write(&mut group, writer, all(4096)), Applied);
    assert_matches!(write(&mut group, writer, all(4097)), Full(_));
}

#[test]
fn a_coordinator_evicts_a_native_member_only_after_its_session() {
    let mut replay = Replay::new();
    replay.take(&record(0, &join())).unwrap();
    assert!(replay.overdue_evictions(9_000).is_empty());
    let evictions = replay.overdue_evictions(9_001);
    replay.take(&record(1, &evictions[0])).unwrap();
    assert!(replay.group().unwrap().members().is_empty());
}

#[test]
fn added_ranges_get_an_owner_and_start_at_offset_0() {
    let grow = |id, ranges| GroupEntry::Grow {
        topic: topic(id, ranges),
    };
    let mut group = Group::default();
    apply(&mut group, &join());
    let first = group.ownerships("t")[0];
    assert_eq!(apply(&mut group, &grow(1, 3)), Applied);
    let ownerships = group.ownerships("t").to_vec();
    assert_eq!((ownerships.len(), ownerships[0]), (3, first));
    assert_eq!(
        (ownerships[2].owner, ownerships[2].committed),
        (first.owner, Some(Offset(0)))
    );
    for late in [grow(1, 3), grow(1, 2), grow(2, 4)] {
        assert_eq!(apply(&mut group, &late), Stale);
    }
    assert_eq!(apply(&mut group, &grow(1, 1025)), Full("ranges in a topic"));
}

#[test]
fn of_a_deletion_and_a_new_member_only_the_first_in_the_log_counts() {
    let deletion = || KafkaChange::Round(Round::of_deleted_group());
    let (mut group, coordinator) = new_group();
    let deleter = take_over(&group, 2);
    let (mut with_native, mut with_kafka) = (group.clone(), group.clone());
    assert_eq!(apply(&mut with_native, &join()), Applied);
    assert_eq!(write(&mut with_native, deleter, deletion()), OtherKind);
    assert_eq!(write(&mut with_kafka, coordinator, round(1, 0)), Applied);
    assert_eq!(write(&mut with_kafka, deleter, deletion()), Stale);
    assert!(!with_native.is_deleted() && !with_kafka.is_deleted());

    let reset = Reset {
        force: true,
        topic: topic(1, 1),
        offsets: Vec::new(),
    };
    let late_reset = reset.entries(&group, 0).unwrap();
    assert_eq!(write(&mut group, deleter, deletion()), Applied);
    assert_eq!(apply(&mut group, &join()), OtherKind);
    assert_eq!(write(&mut group, coordinator, commit(1)), Stale);
    assert_eq!(apply(&mut group, &late_reset[0]), InUse(1));
    assert!(group.is_deleted());
}

#[test]
fn an_operator_evicts_only_a_member_that_stays_silent_for_its_session() {
    let mut group = Group::default();
    let end = Offset(1);
    apply(&mut group, &join());
    let first = |topic| GroupAnswer::unless_idle(&group, topic, None);
    assert_eq!(first(None), Some(GroupAnswer::Silent { end }));
    assert_eq!(first(Some("another")), None);
    let after = |waited_ms| Silence { end, waited_ms };
    assert_eq!(after(7_999).evictions(&group), []);
    assert_eq!(after(8_000).evictions(&group).len(), 1);
    apply(&mut group, &native(Action::Heartbeat));
    assert_eq!(after(8_000).evictions(&group), []);
    let answer = GroupAnswer::unless_idle(&group, None, Some(after(8_000)));
    assert_matches!(answer, Some(GroupAnswer::InUse { .. }));
}
