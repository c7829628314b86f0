//! Tests whose commits count, also in transactions.

use super::*;
use seamlog_group::kafka::{PendingCommits, RangeCommit, TopicCommits};
use seamlog_wire::ProducerId;
use seamlog_wire::txn::{Ending, Instance, Marker, Origin, Outcome};

fn at(range: u32, offset: u64) -> TopicCommits {
    let commit = RangeCommit {
        range,
        offset: Some(Offset(offset)),
        metadata: String::new(),
    };
    TopicCommits::new(topic(), vec![commit])
}

fn commit(id: &str, epoch: u64, range: u32, offset: u64) -> Call {
    call(id, epoch, Action::Commit(vec![at(range, offset)]))
}

fn pending(id: &str, epoch: u64, range: u32, offset: u64) -> Call {
    let offsets = PendingCommits {
        by: Instance {
            id: ProducerId(1),
            epoch: 0,
        },
        origin: Origin::Counted(1),
        number: None,
        topics: vec![at(range, offset)],
    };
    call(id, epoch, Action::Pending(offsets))
}

fn marker(outcome: Outcome) -> GroupEntry {
    GroupEntry::Marker(Marker {
        producer: ProducerId(1),
        epoch: 0,
        ending: Ending::Decided { number: 1, outcome },
    })
}

#[test]
fn a_commit_counts_from_the_term_of_its_range_on_and_until_the_release() {
    for kind in [MemberKind::Sdk, MemberKind::Kafka] {
        let (mut world, a) = World::with(kind);
        world.ask(0, join(spec("b", kind)));
        world.ask(0, commit("a", a.epoch, 1, 5));
        world.ask(0, release("a", a.epoch, &[1]));
        world.ask(0, commit("a", a.epoch, 0, 3));
        for late in [commit("a", a.epoch, 1, 6), pending("a", a.epoch, 1, 6)] {
            assert_eq!(world.ask(1, late), refused(Refusal::NotOwner));
        }
        assert_eq!([0, 1].map(|it| world.committed(it)), [Some(3), Some(5)]);
    }
}

#[test]
fn a_kafka_client_with_its_latest_epoch_commits_anything_but_a_range_of_the_sdk() {
    for (kind, expected) in [(MemberKind::Kafka, Some(4)), (MemberKind::Sdk, None)] {
        let (mut world, _) = World::with(kind);
        let b = world.assigned(0, join(spec("b", MemberKind::Kafka)));
        world.ask(0, commit("b", b.epoch, 0, 9));
        world.ask(0, commit("b", b.epoch, 0, 4));
        assert_eq!(world.committed(0), expected);
    }
}

#[test]
fn only_a_seek_lowers_an_offset_of_the_sdk_and_it_fences_earlier_commits() {
    let (mut world, a) = World::with(MemberKind::Sdk);
    world.ask(0, commit("a", a.epoch, 0, 9));
    world.ask(0, commit("a", a.epoch, 0, 4));
    assert_eq!(world.committed(0), Some(9));
    let after = world.assigned(0, call("a", a.epoch, Action::Seek(at(0, 2))));
    assert_eq!(after.ranges[0].committed, Some(Offset(2)));
    assert!(after.ranges[0].term > a.ranges[0].term);
    let late = world.ask(0, commit("a", a.epoch, 0, 10));
    assert_eq!(late, refused(Refusal::NotOwner));
}

#[test]
fn the_next_owner_waits_for_a_transaction_and_starts_at_its_outcome() {
    for (outcome, start) in [(Outcome::Commit, 8), (Outcome::Abort, 2)] {
        let (mut world, a) = World::with(MemberKind::Sdk);
        assert_eq!(
            world.ask(0, pending("a", a.epoch, 0, 8)),
            MemberAnswer::Done
        );
        // The commit of the range's start lands late, and must not drop the pending offset.
        world.ask(0, commit("a", a.epoch, 0, 2));
        let seek = world.ask(0, call("a", a.epoch, Action::Seek(at(0, 0))));
        assert_eq!(seek, refused(Refusal::AskAgain));
        world.pass(0, SESSION_MS);
        let b = world.assigned(0, join(spec("b", MemberKind::Sdk)));
        assert_eq!(ranges(&b), [(1, false)]);
        let Router { coordinator, group } = &mut world.routers[0];
        assert_eq!(
            coordinator.watch(group, "b".into(), b.generation, "b"),
            None
        );
        world.log.push(marker(outcome));
        world.read(0);
        assert_eq!(world.settle(0), [("b", MemberAnswer::Done)]);
        let b = world.assigned(0, heartbeat("b", b.epoch));
        assert_eq!(b.ranges[0].committed, Some(Offset(start)));
    }
}

#[test]
fn a_forced_reset_restarts_the_sdks_members_and_removes_kafkas() {
    let reset = |force| GroupEntry::Reset {
        ticket: 0,
        force,
        topic: topic(),
        offsets: vec![(0, Offset(1))],
    };
    for kind in [MemberKind::Sdk, MemberKind::Kafka] {
        let (mut world, a) = World::with(kind);
        world.log.extend([reset(false), reset(true)]);
        assert_eq!(
            world.read(0),
            [ApplyOutcome::InUse(1), ApplyOutcome::Applied]
        );
        world.ask(0, commit("a", a.epoch, 0, 9));
        assert_eq!(world.committed(0), Some(1));
        match world.ask(0, heartbeat("a", a.epoch)) {
            MemberAnswer::Assigned(after) if kind == MemberKind::Sdk => {
                assert!(after.ranges[0].term > a.ranges[0].term);
                assert_eq!(after.ranges[1], a.ranges[1]);
            }
            other => assert_eq!(
                (kind, other),
                (MemberKind::Kafka, refused(Refusal::UnknownMember))
            ),
        }
    }
}
