//! Tests how ranges pass from one member to another.

use super::*;
use seamlog_group::entry::{self, MemberId};

fn listing(id: &str, epoch: u64, kept: &[u32]) -> Call {
    let kept = kept.iter().copied().map(range).collect();
    call(id, epoch, Action::Heartbeat(Released::AllBut(kept)))
}

#[test]
fn a_range_moves_at_its_release_and_the_other_keeps_its_term() {
    let (mut world, a) = World::with(MemberKind::Sdk);
    let b = world.assigned(1, join(spec("b", MemberKind::Sdk)));
    assert_eq!((ranges(&b), b.awaited), (vec![], 1));
    let told = world.assigned(0, heartbeat("a", a.epoch));
    assert_eq!(ranges(&told), [(0, false), (1, true)]);
    assert_eq!(world.assigned(1, heartbeat("b", b.epoch)).ranges, []);
    let after = world.assigned(0, release("a", a.epoch, &[1]));
    assert_eq!(after.ranges, a.ranges[..1]);
    let b = world.assigned(1, heartbeat("b", b.epoch));
    assert_eq!(ranges(&b), [(1, false)]);
    assert!(b.ranges[0].term > a.ranges[1].term);
}

#[test]
fn a_watch_ends_only_at_news_for_its_member() {
    let (mut world, a) = World::with(MemberKind::Sdk);
    let watch = |world: &mut World, id: &'static str, generation| {
        let Router { coordinator, group } = &mut world.routers[0];
        coordinator.watch(group, id.into(), generation, id)
    };
    let woken = |world: &mut World| {
        world.read(0);
        Vec::from_iter(world.settle(0).into_iter().map(|it| it.0))
    };
    assert_eq!(watch(&mut world, "a", a.generation), None);
    let b = world.assigned(1, join(spec("b", MemberKind::Sdk)));
    assert_eq!(woken(&mut world), ["a"]);
    assert_eq!(watch(&mut world, "a", a.generation), Some("a"));
    assert_eq!(watch(&mut world, "b", b.generation), None);
    world.ask(1, join(spec("c", MemberKind::Sdk)));
    assert!(woken(&mut world).is_empty());
    world.ask(1, call("a", a.epoch, Action::Leave { returns: false }));
    assert_eq!(woken(&mut world), ["b"]);
    assert_eq!(watch(&mut world, "nobody", 0), Some("nobody"));
}

#[test]
fn a_cycle_without_a_call_is_followed_by_one_that_wakes_the_watches() {
    let (mut world, a) = World::with(MemberKind::Sdk);
    let b = world.assigned(1, join(spec("b", MemberKind::Sdk)));
    world.assigned(1, release("a", a.epoch, &[1]));
    let b = world.assigned(1, heartbeat("b", b.epoch));
    let Router { coordinator, group } = &mut world.routers[1];
    assert_eq!(
        coordinator.watch(group, "b".into(), b.generation, "b"),
        None
    );
    let leave = call("a", a.epoch, Action::Leave { returns: false });
    coordinator.take(leave, "a");
    let mut answered = Vec::new();
    while world.routers[1].coordinator.deadline() <= Some(world.now) {
        let Cycle { entries, answers } = world.plan(1);
        answered.extend(answers.into_iter().map(|it| it.0));
        world.append(1, entries);
    }
    assert_eq!(answered, ["a", "b"]);
}

#[test]
fn a_repeated_release_or_join_leaves_the_next_term_alone() {
    let (mut world, first) = World::with(MemberKind::Sdk);
    let second = world.assigned(0, release("a", first.epoch, &[0]));
    assert!(second.ranges[0].term > first.ranges[0].term);
    assert_eq!(world.assigned(1, release("a", first.epoch, &[0])), second);
    assert_eq!(world.assigned(1, join(spec("a", MemberKind::Sdk))), second);
}

#[test]
fn a_kafka_client_releases_by_omission_only_what_it_was_told() {
    let (mut world, a) = World::with(MemberKind::Kafka);
    let unchanged = |is_waiting| MemberAnswer::Unchanged { is_waiting };
    assert_eq!(
        world.ask(0, listing("a", a.epoch, &[0, 1])),
        unchanged(false)
    );
    assert_eq!(world.assigned(0, listing("a", a.epoch, &[])), a);
    let b = world.assigned(0, join(spec("b", MemberKind::Kafka)));
    let before_it_had_ranges = world.routers[0].group.membership().members();
    let old_epoch = before_it_had_ranges.values().next().expect("a").joined;
    for stays in [listing("a", old_epoch, &[]), heartbeat("a", a.epoch)] {
        assert_eq!(ranges(&world.assigned(0, stays)), [(0, false), (1, true)]);
        assert_eq!(world.ask(0, heartbeat("b", b.epoch)), unchanged(true));
    }
    let after = world.assigned(0, listing("a", a.epoch, &[0]));
    assert!(after.epoch > a.epoch);
    assert_eq!(
        ranges(&world.assigned(0, heartbeat("b", b.epoch))),
        [(1, false)]
    );
}

#[test]
fn a_list_releases_a_range_also_at_a_router_that_has_not_read_its_revocation() {
    let (mut world, a) = World::with(MemberKind::Kafka);
    world.assigned(1, join(spec("b", MemberKind::Kafka)));
    let told = world.assigned(1, heartbeat("a", a.epoch));
    assert_eq!(ranges(&told), [(0, false), (1, true)]);
    let after = world.assigned(0, listing("a", a.epoch, &[0]));
    assert_eq!(ranges(&after), [(0, false)]);
}

#[test]
fn a_static_member_keeps_its_ranges_across_a_restart_and_fences_its_predecessor() {
    for kind in [MemberKind::Kafka, MemberKind::Sdk] {
        let instance = Some("worker-0".to_owned());
        let named = |id| MemberSpec {
            instance: instance.clone(),
            ..spec(id, kind)
        };
        let mut world = World::default();
        let old = world.assigned(0, join(named("old")));
        let other = world.assigned(0, join(spec("other", kind)));
        let old = world.assigned(0, release("old", old.epoch, &[1]));
        let other = world.assigned(0, heartbeat("other", other.epoch));
        if kind == MemberKind::Kafka {
            let early = world.ask(0, join(named("new")));
            assert_eq!(early, refused(Refusal::InstanceInUse));
            world.ask(0, call("old", 0, Action::Leave { returns: true }));
            let answer = world.ask(0, heartbeat("other", other.epoch));
            assert_eq!(answer, MemberAnswer::Unchanged { is_waiting: false });
        }
        let new = world.assigned(0, join(named("new")));
        assert_eq!(ranges(&new), [(0, false)]);
        assert!(new.ranges[0].term > old.ranges[0].term);
        let mut late = heartbeat("old", old.epoch);
        late.from.instance.clone_from(&instance);
        assert_eq!(world.ask(0, late), refused(Refusal::Replaced));
    }
}

#[test]
fn a_static_member_that_is_away_can_leave_for_good() {
    let mut world = World::default();
    let named = MemberSpec {
        instance: Some("worker-0".to_owned()),
        ..spec("a", MemberKind::Kafka)
    };
    world.assigned(0, join(named));
    for returns in [true, false] {
        let leave = call("a", 0, Action::Leave { returns });
        assert_eq!(world.ask(0, leave), MemberAnswer::Done);
    }
    assert!(world.routers[0].group.membership().members().is_empty());
}

#[test]
fn a_topic_that_grows_or_goes_changes_the_assignment_at_the_next_heartbeat() {
    let (mut world, a) = World::with(MemberKind::Sdk);
    let with = |epoch, topics| Call {
        wanted: Some((spec("a", MemberKind::Sdk), topics)),
        ..heartbeat("a", epoch)
    };
    let grown = Subscription {
        ranges: 3,
        ..topic()
    };
    let a = world.assigned(0, with(a.epoch, vec![grown]));
    assert_eq!(a.ranges.len(), 3);
    // The second router has not heard of the third range.
    assert_eq!(world.assigned(1, with(a.epoch, vec![topic()])), a);
    let a = world.assigned(0, with(a.epoch, vec![]));
    assert_eq!(ranges(&a), [(0, true), (1, true), (2, true)]);
    world.assigned(0, release("a", a.epoch, &[0, 1, 2]));
    assert!(world.routers[0].group.membership().topics().is_empty());
}

/// A member of release 0.3.0 stops at the first entry of a newer format.
#[test]
fn nothing_of_the_new_format_is_written_while_older_members_are_in_the_group() {
    let member = MemberId {
        session: 1,
        rejoins: 0,
    };
    let old = |act| GroupEntry::Member {
        member,
        seq: 0,
        act,
    };
    let mut world = World::default();
    world.log.push(old(entry::Action::Join {
        label: String::new(),
        is_instance: false,
        session_timeout_ms: SESSION_MS,
        topics: vec![topic()],
    }));
    world.read(0);
    let old_term = world.routers[0].group.ownerships("t")[0].term;
    let answer = world.ask(0, join(spec("a", MemberKind::Sdk)));
    assert_eq!(answer, refused(Refusal::OldMembers));
    assert_eq!(
        world.ask(0, heartbeat("a", 1)),
        refused(Refusal::UnknownMember)
    );
    world.pass(0, 10 * SESSION_MS);
    assert!(world.log.iter().all(|entry| entry.encode()[0] < 5));
    world.log.push(old(entry::Action::Leave));
    world.read(0);
    let new = world.assigned(0, join(spec("a", MemberKind::Sdk)));
    assert!(new.ranges[0].term > old_term);
    assert_eq!(world.log.last().expect("it has joined").encode()[0], 5);
}
