//! Tests when a coordinator evicts a member, and what it writes before it answers.

use super::*;
use std::assert_matches;

#[test]
fn a_silent_member_is_evicted_at_its_session_timeout_and_no_sooner() {
    let (mut world, first) = World::with(MemberKind::Sdk);
    world.pass(0, SESSION_MS - 1);
    assert_eq!(world.removals, []);
    world.pass(0, 1);
    assert_eq!(world.removals, [("a".into(), Removal::SessionTimeout)]);
    let late = world.ask(0, heartbeat("a", first.epoch));
    assert_eq!(late, refused(Refusal::UnknownMember));
    let again = world.assigned(0, join(spec("a", MemberKind::Sdk)));
    assert!(again.ranges[0].term > first.ranges[0].term);
    let late = world.ask(0, heartbeat("a", first.epoch));
    assert_eq!(late, refused(Refusal::FencedEpoch));
}

#[test]
fn a_member_of_another_router_stays_and_its_eviction_that_lands_late_is_ignored() {
    for kind in [MemberKind::Sdk, MemberKind::Kafka] {
        let (mut world, first) = World::with(kind);
        for _ in 0..30 {
            world.pass(1, SESSION_MS / 9);
            world.ask(0, heartbeat("a", first.epoch));
        }
        world.pass(1, SESSION_MS * 2 / 3);
        world.now = world.now.after_ms(SESSION_MS);
        let eviction = world.plan(1).entries;
        assert_matches!(eviction[..], [GroupEntry::Membership(Change::Evict { .. })]);
        world.ask(0, heartbeat("a", first.epoch));
        world.append(1, eviction);
        assert_eq!(world.removals, []);
    }
}

#[test]
fn a_stalled_log_does_not_count_as_silence() {
    let (mut world, _) = World::with(MemberKind::Sdk);
    world.now = world.now.after_ms(SESSION_MS * 2 / 3);
    let probe = world.plan(0).entries;
    assert_eq!(probe, [barrier()]);
    world.now = world.now.after_ms(10 * SESSION_MS);
    world.append(0, probe);
    world.pass(0, SESSION_MS / 3 - 1);
    assert_eq!(world.removals, []);
}

#[test]
fn a_router_that_has_read_nothing_takes_a_member_over_and_moves_no_range() {
    for kind in [MemberKind::Sdk, MemberKind::Kafka] {
        let (mut world, first) = World::with(kind);
        world.now = world.now.after_ms(10 * SESSION_MS);
        match world.ask(1, heartbeat("a", first.epoch)) {
            MemberAnswer::Assigned(again) => assert_eq!(again, first),
            other => assert_eq!(other, MemberAnswer::Unchanged { is_waiting: false }),
        }
    }
}

#[test]
fn each_lease_costs_an_entry_and_a_kafka_client_only_one_for_each_third_of_its_timeout() {
    for (kind, entries) in [(MemberKind::Sdk, 9), (MemberKind::Kafka, 3)] {
        let (mut world, first) = World::with(kind);
        let before = world.log.len();
        for _ in 0..9 {
            world.pass(0, SESSION_MS / 9);
            world.ask(0, heartbeat("a", first.epoch));
        }
        assert_eq!(world.log.len() - before, entries);
    }
}

#[test]
fn a_router_that_lags_behind_an_eviction_gives_no_lease() {
    let (mut world, first) = World::with(MemberKind::Sdk);
    world.pass(1, SESSION_MS);
    let answer = world.ask(0, heartbeat("a", first.epoch));
    assert_eq!(answer, refused(Refusal::UnknownMember));
}

#[test]
fn only_a_kafka_client_is_removed_for_keeping_a_revoked_range() {
    for (kind, is_removed) in [(MemberKind::Kafka, true), (MemberKind::Sdk, false)] {
        let (mut world, first) = World::with(kind);
        world.ask(0, join(spec("b", kind)));
        world.assigned(0, heartbeat("a", first.epoch));
        world.pass(0, REBALANCE_MS - 1);
        world.assigned(0, heartbeat("a", first.epoch));
        world.pass(0, 1);
        let answer = world.ask(0, heartbeat("a", first.epoch));
        assert_eq!(answer == refused(Refusal::UnknownMember), is_removed);
        let removal = ("a@".to_owned(), Removal::RebalanceTimeout);
        assert_eq!(
            world.removals,
            Vec::from_iter(is_removed.then_some(removal))
        );
    }
}
