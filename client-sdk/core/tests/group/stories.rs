//! Single situations of a member, over a network without faults.

use crate::process::{RANGES, ROUTERS, SESSION_MS, key, topic};
use crate::router::append;
use crate::world::World;
use seamlog_group::entry::{Action, GroupEntry, MemberId, RangeOffset};
use seamlog_group::state::ApplyOutcome;
use seamlog_sdk_core::group::GroupError;
use seamlog_sdk_core::group::member::Input;
use seamlog_wire::{Machine, Offset};

fn with_members(count: usize) -> World {
    let mut world = World::new(1);
    for _ in 0..count {
        world.spawn(true);
        world.idle(97);
    }
    world
}

#[test]
fn a_dead_member_holds_its_ranges_for_one_session_timeout() {
    let mut world = with_members(1);
    world.processes.clear();
    world.spawn(true);
    world.idle(SESSION_MS - 150);
    assert!(world.processes[0].positions.is_empty());
    world.idle(200);
    assert_eq!(world.processes[0].positions.len(), RANGES as usize);
}

#[test]
fn a_stuck_router_costs_no_lease() {
    for offset_ms in [0, 300, 600, 900] {
        let mut world = with_members(1);
        world.idle(offset_ms);
        world.stuck = Some(world.processes[0].router);
        for _ in 0..2 * SESSION_MS {
            world.idle(1);
            assert!(world.processes[0].has_lease(world.now));
        }
    }
}

#[test]
fn a_range_moves_without_a_wait_for_a_heartbeat_and_the_others_keep_their_terms() {
    let mut world = with_members(1);
    let before = world.processes[0].positions.clone();
    world.spawn(true);
    world.idle(20);
    let [old, new] = [0, 1].map(|at| &world.processes[at].positions);
    assert_eq!((old.len(), new.len()), (3, 3));
    assert!(old.iter().all(|(range, it)| it.term == before[range].term));
    assert!(new.iter().all(|(range, it)| it.term > before[range].term));
}

#[test]
fn idle_members_send_only_heartbeats_and_all_at_one_time() {
    let mut world = with_members(10);
    world.idle(SESSION_MS);
    let sent = |world: &World| world.processes.iter().map(|it| it.streams).sum::<u64>();
    let before = sent(&world);
    world.idle(SESSION_MS);
    assert_eq!(sent(&world) - before, 10 * 3);
    let mut due = world.processes.iter().map(|it| it.member.next_deadline());
    let first = due.next().unwrap();
    assert!(due.all(|it| it == first));
}

#[test]
fn a_member_starts_soon_after_a_lagging_router_has_learned_of_its_topic() {
    let mut world = World::new(1);
    world.routers.iter_mut().for_each(|it| it.topic = None);
    world.spawn(true);
    world.idle(50);
    assert!(world.processes[0].member.is_joined());
    (0..ROUTERS).for_each(|at| world.routers[at].topic = Some(topic()));
    world.idle(100);
    assert_eq!(world.processes[0].positions.len(), RANGES as usize);
}

#[test]
fn a_member_that_closes_during_its_join_leaves_nothing_behind() {
    let mut world = World::new(1);
    world.spawn(true);
    world.processes[0].input(world.now, Input::Close);
    world.idle(20);
    assert!(world.processes[0].has_stopped);
    assert!(world.truth.has_membership() && !world.truth.has_members());
}

#[test]
fn a_member_waits_for_those_of_0_3_and_takes_their_offsets_and_terms_over() {
    let mut world = World::new(1);
    let member = MemberId {
        session: 1,
        rejoins: 0,
    };
    let old = |world: &mut World, act| {
        let seq = world.truth.next().0;
        append(&mut world.truth, &GroupEntry::Member { member, seq, act })
    };
    let join = Action::Join {
        label: "old".into(),
        is_instance: false,
        session_timeout_ms: SESSION_MS,
        topics: vec![topic()],
    };
    old(&mut world, join.clone());
    world.delivered.insert(key(0), (0..5).collect());
    let old_term = world.truth.ownerships("t")[0].term;
    world.spawn(true);
    world.idle(SESSION_MS);
    let group = "g".to_owned();
    assert_eq!(world.processes[0].waits, [GroupError::OldMembers { group }]);

    let commit = Action::Commit {
        generation: world.truth.generation(),
        offsets: vec![RangeOffset {
            topic: "t".into(),
            range: 0,
            offset: Offset(5),
        }],
    };
    assert_eq!(old(&mut world, commit), ApplyOutcome::Applied);
    old(&mut world, Action::Leave);
    world.idle(SESSION_MS / 4);
    let position = &world.processes[0].positions[&key(0)];
    assert!(position.start == Offset(5) && position.term > old_term);
    assert_eq!(old(&mut world, join), ApplyOutcome::OtherKind);
}
