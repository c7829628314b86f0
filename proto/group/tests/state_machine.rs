//! The state machine keeps its rules whatever is appended: any entry from any member, repeated,
//! late, or with an old generation.

#![allow(clippy::unwrap_used)]

use proptest::prelude::*;
use seamlog_group::entry::{Action, GroupEntry, MemberId, RangeOffset, Subscription};
use seamlog_group::replay::{LogRecord, Replay};
use seamlog_group::state::{ApplyOutcome, Group, RangeOwnership};
use seamlog_wire::{Offset, TopicId};

const RANGES: u32 = 5;

/// A recipe for the next entry. For a member's entry, the first number is the member's session.
#[derive(Clone, Copy, Debug)]
enum Write {
    /// Subscribes to topic "t", and also to "u" if the flag is set.
    Join(u64, bool),
    Heartbeat(u64),
    Leave(u64),
    /// Evicts the member with this session. The entry names the member's latest entry if the flag
    /// is set, and otherwise offset 0, which is usually stale.
    Evict(u64, bool),
    /// Session, number of generations that the author lags, range index, offset.
    Commit(u64, u64, u32, u64),
    /// Hands a range of "t" over. The parts are those of `Commit`; `None` commits nothing.
    Release(u64, u64, u32, Option<u64>),
    /// Whether the reset is forced, range index, offset.
    Reset(bool, u32, u64),
    /// A snapshot of the group's current state.
    Snapshot,
    /// A record that is not an entry.
    Foreign,
}

fn write() -> impl Strategy<Value = Write> {
    let member = || 0..6u64;
    prop_oneof![
        4 => (member(), any::<bool>()).prop_map(|(m, both)| Write::Join(m, both)),
        1 => member().prop_map(Write::Heartbeat),
        2 => member().prop_map(Write::Leave),
        2 => (member(), any::<bool>()).prop_map(|(m, latest)| Write::Evict(m, latest)),
        6 => (member(), 0..3u64, 0..RANGES + 1, 0..100u64)
            .prop_map(|(m, lag, range, offset)| Write::Commit(m, lag, range, offset)),
        6 => (member(), 0..3u64, 0..RANGES, prop::option::of(0..100u64))
            .prop_map(|(m, lag, range, offset)| Write::Release(m, lag, range, offset)),
        1 => (any::<bool>(), 0..RANGES, 0..100u64)
            .prop_map(|(force, range, offset)| Write::Reset(force, range, offset)),
        1 => Just(Write::Snapshot),
        1 => Just(Write::Foreign),
    ]
}

fn id(session: u64) -> MemberId {
    MemberId {
        session,
        rejoins: 0,
    }
}

fn subscription(topic: &str) -> Subscription {
    Subscription {
        topic: topic.to_owned(),
        id: TopicId(topic.as_bytes()[0].into()),
        ranges: RANGES,
    }
}

fn action(session: u64, act: Action) -> GroupEntry {
    let member = id(session);
    let seq = 0;
    GroupEntry::Member { member, seq, act }
}

fn join(session: u64, topics: Vec<Subscription>) -> GroupEntry {
    let join = Action::Join {
        label: "m".to_owned(),
        is_instance: false,
        session_timeout_ms: 1_000,
        topics,
    };
    action(session, join)
}

/// Builds the entry as an author who sees `group` would.
fn entry(write: Write, group: &Group) -> Option<GroupEntry> {
    let generation = |lag: u64| group.generation().saturating_sub(lag);
    let topic = "t".to_owned();
    Some(match write {
        Write::Join(member, true) => join(member, vec![subscription("t"), subscription("u")]),
        Write::Join(member, false) => join(member, vec![subscription("t")]),
        Write::Heartbeat(member) => action(member, Action::Heartbeat),
        Write::Leave(member) => action(member, Action::Leave),
        Write::Evict(session, latest) => {
            let member = id(session);
            let info = group.members().get(&member).filter(|_| latest);
            let last_seen = info.map_or(Offset(0), |it| it.last_seen);
            GroupEntry::Evict { member, last_seen }
        }
        Write::Commit(member, lag, range, offset) => {
            let commit = Action::Commit {
                generation: generation(lag),
                offsets: vec![RangeOffset {
                    topic,
                    range,
                    offset: Offset(offset),
                }],
            };
            action(member, commit)
        }
        Write::Release(member, lag, range, offset) => {
            let release = Action::Release {
                generation: generation(lag),
                topic,
                range,
                offset: offset.map(Offset),
            };
            action(member, release)
        }
        Write::Reset(force, range, offset) => GroupEntry::Reset {
            ticket: 0,
            force,
            topic: subscription("t"),
            offsets: vec![(range, Offset(offset))],
        },
        Write::Snapshot => GroupEntry::Snapshot {
            at: group.next(),
            group: group.clone(),
        },
        Write::Foreign => return None,
    })
}

fn apply(group: &mut Group, entry: Option<GroupEntry>) -> ApplyOutcome {
    group.apply(group.next(), 1, entry.as_ref())
}

/// Builds the entry and applies it at once.
fn submit(group: &mut Group, write: Write) -> ApplyOutcome {
    apply(group, entry(write, group))
}

/// Returns a group whose only member, session 0, owns all ranges of "t".
fn group_of_one() -> Group {
    let mut group = Group::default();
    submit(&mut group, Write::Join(0, false));
    group
}

/// Checks that only an owner commits, that offsets rise, and that a live owner releases first.
fn check_step(before: &Group, after: &Group, entry: Option<&GroupEntry>, outcome: &ApplyOutcome) {
    let author = match entry {
        Some(GroupEntry::Member { member, act, .. }) => Some((*member, act)),
        _ => None,
    };
    let reset =
        matches!(entry, Some(GroupEntry::Reset { .. })) && *outcome == ApplyOutcome::Applied;
    for (was, is) in before.ownerships("t").iter().zip(after.ownerships("t")) {
        if was.committed != is.committed && !reset {
            let (member, act) = author.expect("only members and resets commit");
            let generation = match act {
                Action::Commit { generation, .. } | Action::Release { generation, .. } => {
                    *generation
                }
                other => panic!("{other:?} commits"),
            };
            let by_owner = was.owner == Some(member) && generation >= was.term;
            assert!(by_owner, "{was:?} to {is:?} by {entry:?}");
            assert!(was.committed < is.committed, "{was:?} to {is:?}");
        }
        let is_live = |owner: &MemberId| after.members().contains_key(owner);
        if let Some(owner) = was.owner.filter(is_live).filter(|_| was.owner != is.owner) {
            let released = matches!(author, Some((id, Action::Release { .. })) if id == owner);
            assert!(released, "{was:?} to {is:?} by {entry:?}");
            assert_eq!(was.next_owner, is.owner, "{entry:?}");
        }
        assert!(is.term >= was.term, "a term goes back");
        let has_moved = is.owner.is_some() && is.owner != was.owner;
        assert!(!has_moved || is.term > was.term, "two owners share a term");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn only_owners_commit_and_hand_over(writes in prop::collection::vec(write(), 1..150)) {
        let mut group = Group::default();
        for (n, write) in (0u64..).zip(&writes) {
            let entry = entry(*write, &group);
            let before = group.clone();
            let outcome = group.apply(Offset(n), 10, entry.as_ref());
            group.assert_invariants();
            check_step(&before, &group, entry.as_ref(), &outcome);
        }
    }

    #[test]
    fn all_members_agree_wherever_in_the_log_they_began(
        writes in prop::collection::vec(write(), 1..150),
        trims in prop::collection::vec(0..150usize, 4),
    ) {
        let mut group = Group::default();
        let mut log: Vec<Vec<u8>> = Vec::new();
        let mut late: Option<Vec<u8>> = None;
        for (n, write) in (0u64..).zip(&writes) {
            let junk = || b"\x01\xffnonsense".to_vec();
            let mut value = entry(*write, &group).as_ref().map_or_else(junk, GroupEntry::encode);
            // A snapshot lands later than it was taken.
            if let Write::Snapshot = write {
                late = Some(value.clone());
            } else if let Some(snapshot) = late.take_if(|_| n % 3 == 0) {
                value = snapshot;
            }
            group.apply(Offset(n), value.len(), GroupEntry::decode(&value).ok().as_ref());
            log.push(value);
        }
        for trim in trims.into_iter().filter(|trim| *trim < log.len()) {
            let mut replay = Replay::new();
            for (n, value) in log.iter().enumerate().skip(trim) {
                let offset = Offset(n as u64);
                let value = value.clone().into();
                replay.take(&LogRecord { offset, timestamp_ms: 0, value }).unwrap();
            }
            let usable = |(n, value): (usize, &Vec<u8>)| match GroupEntry::decode(value) {
                Ok(GroupEntry::Snapshot { at, .. }) => n >= trim && at.0 >= trim as u64,
                _ => false,
            };
            if trim == 0 || log.iter().enumerate().any(usable) {
                prop_assert_eq!(replay.group(), Some(&group));
            } else {
                prop_assert!(replay.at_end().is_err());
            }
        }
    }
}

#[test]
fn a_heartbeat_prevents_an_eviction_and_an_evicted_member_cannot_commit() {
    let mut group = group_of_one();
    let overtaken = entry(Write::Evict(0, true), &group);
    submit(&mut group, Write::Heartbeat(0));
    assert_eq!(apply(&mut group, overtaken), ApplyOutcome::Stale);
    assert_eq!(
        submit(&mut group, Write::Evict(0, true)),
        ApplyOutcome::Applied
    );
    let late = Write::Commit(0, 0, 0, 7);
    assert_eq!(submit(&mut group, late), ApplyOutcome::NotAMember);
    assert_eq!(group.ownerships("t")[0].committed, None);
}

#[test]
fn the_release_of_a_cancelled_hand_over_moves_nothing() {
    let mut group = group_of_one();
    submit(&mut group, Write::Join(1, false));
    let is_moving = |it: &RangeOwnership| it.next_owner.is_some();
    let moving = group.ownerships("t").iter().position(is_moving).unwrap();
    let late = entry(Write::Release(0, 0, moving as u32, Some(9)), &group);
    // Before the release arrives, its hand-over is cancelled and another one begins.
    submit(&mut group, Write::Leave(1));
    submit(&mut group, Write::Join(2, false));
    assert_eq!(group.ownerships("t")[moving].next_owner, Some(id(2)));
    assert_eq!(apply(&mut group, late), ApplyOutcome::Stale);
    assert_eq!(group.ownerships("t")[moving].owner, Some(id(0)));
}

#[test]
fn a_reset_needs_an_idle_group_or_force_and_fences_older_commits() {
    let mut group = group_of_one();
    let reset = |force| Write::Reset(force, 0, 5);
    assert_eq!(submit(&mut group, reset(false)), ApplyOutcome::InUse(1));
    let in_flight = entry(Write::Commit(0, 0, 0, 90), &group);
    assert_eq!(submit(&mut group, reset(true)), ApplyOutcome::Applied);
    assert_eq!(apply(&mut group, in_flight), ApplyOutcome::Fenced(vec![0]));
    assert_eq!(group.ownerships("t")[0].committed, Some(Offset(5)));
}

#[test]
fn a_recreated_topic_starts_without_offsets() {
    let mut group = group_of_one();
    submit(&mut group, Write::Commit(0, 0, 0, 7));
    let mut recreated = subscription("t");
    (recreated.id, recreated.ranges) = (TopicId(500), 2);
    apply(&mut group, Some(join(1, vec![recreated])));
    let ownerships = group.ownerships("t");
    assert_eq!(ownerships.len(), 2);
    assert!(ownerships.iter().all(|it| it.committed.is_none()));
    // A member of the old topic can neither commit in the new one nor bring the old one back.
    assert_eq!(
        submit(&mut group, Write::Commit(0, 0, 0, 8)),
        ApplyOutcome::NotAMember
    );
    assert_eq!(
        submit(&mut group, Write::Join(0, false)),
        ApplyOutcome::Stale
    );
}

#[test]
fn a_full_group_fits_one_record_and_forgotten_topics_make_room() {
    let mut group = Group::default();
    let join_topic = |n: u32| {
        let topic = format!("t{n}");
        let id = TopicId(n as _);
        Some(join(
            u64::MAX - u64::from(n),
            vec![Subscription {
                topic,
                id,
                ranges: 100,
            }],
        ))
    };
    let full = (0..)
        .find(|n| apply(&mut group, join_topic(*n)) != ApplyOutcome::Applied)
        .unwrap();
    assert!(full >= 160, "{full}");
    assert!(entry(Write::Snapshot, &group).unwrap().encode().len() < 1 << 20);
    apply(
        &mut group,
        Some(GroupEntry::Forget {
            topics: vec![TopicId(0)],
        }),
    );
    assert_eq!(apply(&mut group, join_topic(full)), ApplyOutcome::Applied);
    group.assert_invariants();
}
