//! Tests the assignors, and the bound on a snapshot's size.

use super::*;
use crate::entry::GroupEntry;
use crate::state::{ApplyOutcome, Group, MAX_RANGES};
use proptest::prelude::*;

fn apply(group: &mut Group, change: Change) -> ApplyOutcome {
    group.apply(group.next(), 1, Some(&GroupEntry::Membership(change)))
}

/// `topics` has each topic's id and number of ranges.
fn join(id: usize, assignor: Assignor, topics: &[(u64, u32)]) -> Change {
    let topics = Vec::from_iter(topics.iter().map(|&(id, ranges)| Subscription {
        topic: format!("topic-{id}"),
        id: TopicId(id),
        ranges,
    }));
    let spec = MemberSpec {
        id: format!("{id:036}"),
        instance: None,
        kind: MemberKind::Kafka,
        client_id: "client".into(),
        client_host: "192.0.2.1".into(),
        session_timeout_ms: u64::MAX,
        rebalance_timeout_ms: Some(u64::MAX),
        assignor: Some(assignor),
        names: topics.iter().map(|it| it.topic.clone()).collect(),
        pattern: None,
    };
    Change::Join { spec, topics }
}

/// Applies a run of the assignor, and returns the number of ranges that it has moved.
fn assign(group: &mut Group) -> usize {
    let targets = group.membership().assign();
    let moves = targets.moves.len();
    apply(group, Change::Assign(targets));
    group.assert_invariants();
    moves
}

fn loads(group: &Group) -> BTreeMap<MemberKey, usize> {
    let holdings = group.membership().holdings().into_iter();
    holdings.map(|(key, it)| (key, it.awaited.len())).collect()
}

fn any_topics() -> impl Strategy<Value = Vec<(u64, u32)>> {
    prop::collection::vec(1..12u32, 1..6).prop_map(|ranges| (0..).zip(ranges).collect())
}

proptest! {
    #[test]
    fn equal_members_get_equal_loads_and_only_the_newcomers_or_leavers_ranges_move(
        topics in any_topics(),
        members in 1..12usize,
        leaver: prop::sample::Index,
    ) {
        let group = &mut Group::default();
        let is_even = |loads: &BTreeMap<_, usize>| {
            loads.values().all(|a| loads.values().all(|b| *a <= b + 1))
        };
        for id in 0..members {
            apply(group, join(id, Assignor::Uniform, &topics));
            let moves = assign(group);
            let loads = loads(group);
            prop_assert!(is_even(&loads), "{:?}", loads);
            prop_assert_eq!(Some(&moves), loads.values().last());
        }
        let (member, load) = loads(group).into_iter().nth(leaver.index(members)).unwrap();
        let last_seen = group.membership().members()[&member].last_seen;
        apply(group, Change::Evict { member, last_seen });
        prop_assert_eq!(assign(group), if members > 1 { load } else { 0 });
        prop_assert!(is_even(&loads(group)));
    }

    #[test]
    fn with_different_topics_no_range_could_go_to_a_member_with_two_fewer(
        topics in any_topics(),
        choices in prop::collection::vec(0..32u8, 1..8),
    ) {
        let group = &mut Group::default();
        for (id, choice) in choices.into_iter().enumerate() {
            let mut chosen = topics.clone();
            chosen.retain(|(topic, _)| choice >> topic & 1 == 1);
            apply(group, join(id, Assignor::Uniform, &chosen));
            assign(group);
            let loads = loads(group);
            for (key, range) in group.membership().ranges() {
                for (other, member) in group.membership().members() {
                    let is_fair = loads[&range.target.unwrap()] < loads[other] + 2;
                    prop_assert!(is_fair || !member.topics.contains(&key.topic));
                }
            }
        }
    }
}

#[test]
fn a_newcomer_gets_its_share_of_each_topic() {
    let group = &mut Group::default();
    for id in 0..2 {
        apply(group, join(id, Assignor::Uniform, &[(1, 4), (2, 4)]));
        assign(group);
    }
    for holdings in group.membership().holdings().values() {
        let topics = holdings.awaited.iter().map(|(key, _)| key.topic.0);
        assert_eq!(Vec::from_iter(topics), [1, 1, 2, 2]);
    }
}

#[test]
fn the_range_assignor_gives_a_member_the_same_indices_in_each_topic() {
    let group = &mut Group::default();
    for (id, assignor) in [Assignor::Uniform, Assignor::Range, Assignor::Range]
        .iter()
        .enumerate()
    {
        apply(group, join(id, *assignor, &[(1, 4), (2, 4)]));
        assign(group);
    }
    let holdings = group.membership().holdings().into_values();
    let indices = holdings.map(|it| Vec::from_iter(it.awaited.iter().map(|it| it.0.range)));
    assert_eq!(
        Vec::from_iter(indices),
        [&[0, 1, 0, 1][..], &[2, 2], &[3, 3]]
    );
}

#[test]
fn targets_apply_despite_a_later_join_but_not_after_another_run() {
    let group = &mut Group::default();
    apply(group, join(0, Assignor::Uniform, &[(1, 2)]));
    let targets = Change::Assign(group.membership().assign());
    apply(group, join(1, Assignor::Uniform, &[(1, 2)]));
    assert_eq!(apply(group, targets.clone()), ApplyOutcome::Applied);
    assert!(group.membership().needs_targets());
    assert_eq!(apply(group, targets), ApplyOutcome::Stale);
}

#[test]
fn a_group_that_is_full_of_members_or_of_ranges_fits_into_its_snapshot() {
    let full_of = |topic_of: fn(usize) -> u64| {
        let mut group = Group::default();
        let joins = (0..).map(|id| join(id, Assignor::Uniform, &[(topic_of(id), MAX_RANGES)]));
        let mut outcomes = joins.map(|it| apply(&mut group, it));
        let refusal = outcomes.find(|it| *it != ApplyOutcome::Applied).unwrap();
        let mut worst = group.membership().clone();
        let key = Some(MemberKey(u32::MAX.into()));
        for range in worst.topics.values_mut().flat_map(|it| &mut it.ranges) {
            (range.owner, range.target) = (key, key);
            (range.term, range.revoked) = (u32::MAX.into(), u32::MAX.into());
        }
        assert!(seamlog_wire::codec::store(&worst).len() <= worst.bytes().min(MAX_BYTES));
        refusal
    };
    assert_eq!(full_of(|_| 1), ApplyOutcome::Full("members"));
    let limit = ApplyOutcome::Full("subscribed topics and ranges");
    assert_eq!(full_of(|id| id as u64), limit);
}
