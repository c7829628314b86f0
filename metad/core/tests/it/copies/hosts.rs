//! Tests of nodes that share a host, and of the question whether a host may stop.

use super::fleet::*;
use metad_core::Input;
use seamlog_wire::health::CheckAnswer::{No, Unknown, Yes};
use seamlog_wire::health::HealthState::{Healing, Healthy, NeedsOperator};
use seamlog_wire::health::NodeCheck;
use seamlog_wire::space::SpaceLevel;
use seamlog_wire::topic::{Placement, TopicConfig};
use seamlog_wire::{Incarnation, NodeId};
use std::collections::BTreeSet;

/// Starts the next nodes in the zone of node `beside`, one on the host of each letter.
fn start_on(fleet: &mut Fleet, hosts: &str, beside: u32) {
    for host in hosts.chars() {
        let node = fleet.rig.meta.nodes().count() as u32 + 1;
        fleet.rig.hosts.insert(node, host.into());
        fleet.start_beside(node, beside);
    }
}

/// Returns a fleet with sealed segments of three copies, and a node in `rack-1` on the host of each
/// letter.
fn on_hosts(hosts: &str) -> Fleet {
    let mut fleet = Fleet::new(1, 1, 6);
    fleet.rig.hosts.insert(1, hosts[..1].into());
    fleet.rig.break_session(1);
    start_on(&mut fleet, &hosts[1..], 1);
    fleet.run(1500);
    fleet.set_replicas(3);
    fleet.heal(20_000);
    fleet.run(3000);
    fleet
}

/// Returns the fewest hosts that a sealed or open segment uses.
fn fewest_hosts(Fleet { rig, .. }: &Fleet) -> usize {
    let hosts = |ids: &[NodeId]| BTreeSet::from_iter(ids.iter().map(|id| &rig.hosts[&id.0])).len();
    let kept = rig.meta.segments().filter(|it| !it.state.is_discarded());
    kept.map(|view| hosts(&view.holders)).min().unwrap()
}

fn check(Fleet { rig, .. }: &Fleet, host: &str) -> NodeCheck {
    rig.planner.check_host(rig.now, &rig.meta, host).unwrap()
}

#[test]
fn every_policy_puts_the_replicas_on_different_hosts() {
    let mut fleet = on_hosts("aaaabbc");
    for placement in [
        Placement::Balanced,
        Placement::RoundRobin,
        Placement::Sticky,
    ] {
        let config = TopicConfig {
            placement,
            ranges: 8,
            ..TopicConfig::default()
        };
        let first = fleet.rig.meta.next_segment();
        fleet.rig.create(&format!("{placement:?}"), config);
        assert_eq!(fleet.rig.meta.next_segment().0, first.0 + 8);
        assert_eq!(fewest_hosts(&fleet), 3, "{placement:?}");
    }
}

#[test]
fn a_new_host_gets_a_copy_of_each_crowded_segment_and_then_nothing_moves() {
    let mut fleet = on_hosts("aabb");
    assert_eq!((fleet.health().state, fewest_hosts(&fleet)), (Healthy, 2));
    start_on(&mut fleet, "c", 1);
    fleet.disk(5).repairs_hang = true;
    fleet.run(6000);
    let health = fleet.health();
    assert_eq!((health.state, health.crowded), (Healing, health.sealed));
    fleet.disk(5).repairs_hang = false;
    fleet.heal(20_000);
    assert_eq!(fewest_hosts(&fleet), 3);

    fleet.run(5000);
    let settled = fleet.rig.segments();
    fleet.rig.new_leader();
    fleet.run(2 * REROLL_MS);
    assert_eq!(fleet.rig.segments(), settled);
}

#[test]
fn a_host_in_another_zone_takes_the_second_copy_of_a_host() {
    let mut fleet = on_hosts("aaa");
    start_on(&mut fleet, "bc", 9);
    fleet.heal(30_000);
    assert_eq!(fewest_hosts(&fleet), 3);
}

#[test]
fn repairs_and_rebalancing_keep_the_hosts_apart() {
    let mut fleet = on_hosts("abcc");
    start_on(&mut fleet, "aa", 1);
    let stays_apart = |fleet: &Fleet| assert_eq!(fewest_hosts(fleet), 3);
    fleet.until(20_000, |fleet| {
        stays_apart(fleet);
        fleet.held_by(5) > 0 && fleet.health().moving == 0
    });
    fleet.remove(3);
    fleet.until(30_000, |fleet| {
        stays_apart(fleet);
        fleet.held_by(3) == 0
    });
    assert_eq!(fleet.held_by(4), fleet.sealed().len());
}

#[test]
fn a_host_without_room_needs_an_operator() {
    let mut fleet = on_hosts("aabb");
    fleet.rig.space.entry(5).or_default().disk.level = SpaceLevel::Low;
    start_on(&mut fleet, "c", 1);
    fleet.run(5000);
    let health = fleet.health();
    assert_eq!((health.state, fleet.held_by(5)), (NeedsOperator, 0));
    assert_eq!(health.crowded_without_room, health.sealed + 1);
}

#[test]
fn a_host_may_stop_once_the_others_have_their_copies() {
    let mut fleet = on_hosts("aaa");
    assert!(check(&fleet, "a").reasons[0].contains("no other host"));
    start_on(&mut fleet, "bc", 1);
    (fleet.disk(4).repairs_hang, fleet.disk(5).repairs_hang) = (true, true);
    fleet.run(6000);
    let early = check(&fleet, "a");
    assert_eq!(early.answer, No);
    assert!(early.reasons[0].contains("sealed segments"), "{early:?}");
    (fleet.disk(4).repairs_hang, fleet.disk(5).repairs_hang) = (false, false);
    fleet.heal(30_000);
    assert_eq!(check(&fleet, "a").answer, Yes);
    fleet.rig.new_leader();
    assert_eq!(check(&fleet, "a").answer, Unknown);
}

#[test]
fn a_check_refuses_a_name_that_is_no_single_host() {
    let mut fleet = on_hosts("abc");
    start_on(&mut fleet, "a", 9);
    fleet.heal(30_000);
    let rig = &fleet.rig;
    for (host, why) in [("a", "several zones"), ("moon", "no node")] {
        let error = rig
            .planner
            .check_host(rig.now, &rig.meta, host)
            .unwrap_err();
        assert!(error.to_string().contains(why), "{error}");
    }
}

#[test]
fn only_the_registered_process_names_or_forgets_its_host() {
    let Fleet { rig, .. } = &mut on_hosts("abc");
    for (process, name, kept) in [(7, "x", Some("a")), (1, "", None)] {
        rig.input(Input::Host(NodeId(1), Incarnation(process), name.into()));
        assert_eq!(rig.planner.host_name(NodeId(1)), kept);
    }
}
