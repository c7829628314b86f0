//! Tests of segments that lie in too few zones, and of the question whether a zone may stop.

use super::fleet::*;
use crate::rig::{Rig, SEGMENT_BYTES};
use seamlog_wire::NodeId;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::health::CheckAnswer::{No, Yes};
use seamlog_wire::health::HealthState::{Healing, Healthy, NeedsOperator};
use seamlog_wire::health::{CheckFor, NodeCheck};
use seamlog_wire::space::SpaceLevel;

/// Returns a fleet with four sealed segments on the nodes 1, 4 and 5, which are all in `rack-1`.
fn in_one_zone() -> Fleet {
    let mut fleet = Fleet::new(1, 1, 3);
    fleet.start_beside(4, 1);
    fleet.start_beside(5, 1);
    fleet.run(1500);
    fleet.set_replicas(3);
    fleet.heal(10_000);
    fleet.run(3000);
    fleet
}

fn check(Fleet { rig, .. }: &Fleet, zone: &str) -> NodeCheck {
    rig.planner.check_zone(rig.now, &rig.meta, zone).unwrap()
}

fn head_uses(rig: &Rig, node: u32) -> bool {
    let head = rig.view(rig.head().unwrap().0);
    head.spec.replicas.contains(&NodeId(node))
}

#[test]
fn the_cluster_is_healthy_only_when_a_new_zone_has_every_segment() {
    let mut fleet = in_one_zone();
    assert!(check(&fleet, "rack-1").reasons[0].contains("no other zone"));
    fleet.start_blank(2);
    fleet.disk(2).repairs_hang = true;
    fleet.run(6000);
    let health = fleet.health();
    assert_eq!((health.state, health.under_replicated), (Healing, 0));
    assert_eq!(health.crowded, health.sealed);
    assert!(head_uses(&fleet.rig, 2));
    let unreadable = format!("{} of the sealed segments", health.sealed);
    assert!(check(&fleet, "rack-1").reasons[0].starts_with(&unreadable));

    fleet.disk(2).repairs_hang = false;
    fleet.until(5000, |fleet| fleet.health().state == Healthy);
    for view in fleet.sealed() {
        assert!(fleet.copies(view.spec.id).contains(&2), "{view:?}");
    }
    fleet.heal(10_000);
    assert_eq!(fleet.held_by(2), fleet.sealed().len());
    assert_eq!(check(&fleet, "rack-2").answer, Yes);
    let large = check(&fleet, "rack-1");
    assert_eq!((large.answer, large.reasons.len()), (No, 1));
    assert!(large.reasons[0].contains("open segments"));
}

#[test]
fn a_zone_that_returns_repairs_only_what_it_missed() {
    let mut fleet = Fleet::new(3, 3, 6);
    fleet.start_beside(4, 1);
    fleet.rig.kill(2);
    fleet.until(AWAY_MS + 15_000, |fleet| fleet.held_by(2) == 0);
    fleet.heal(10_000);
    fleet.rig.restart(2);
    fleet.rig.settle();
    assert_ne!(fleet.health().state, Healthy, "before the node's list");
    fleet.heal(20_000);
    let sealed = fleet.sealed().len();
    assert!(fleet.held_by(2) == sealed && head_uses(&fleet.rig, 2));
    assert!(fleet.disk(2).ordered <= sealed - 6);
}

#[test]
fn a_zone_without_room_needs_an_operator() {
    let mut fleet = in_one_zone();
    fleet.rig.space.entry(2).or_default().disk.level = SpaceLevel::Low;
    fleet.start_blank(2);
    fleet.run(5000);
    let health = fleet.health();
    assert_eq!((health.state, fleet.held_by(2)), (NeedsOperator, 0));
    assert_eq!(health.crowded_without_room, health.sealed + 1);
    fleet.rig.space.entry(2).or_default().disk.level = SpaceLevel::Ok;
    fleet.heal(20_000);
    assert_eq!(fleet.held_by(2), fleet.sealed().len());
}

#[test]
fn a_zone_whose_repairs_fail_needs_an_operator_and_heals_when_they_work() {
    let mut fleet = in_one_zone();
    fleet.start_blank(2);
    fleet.disk(2).repairs_fail = true;
    fleet.until(PATIENCE_MS + 3000, |fleet| fleet.health().failing > 0);
    assert_eq!(fleet.health().state, NeedsOperator);
    fleet.run(PATIENCE_MS);
    fleet.disk(2).repairs_fail = false;
    fleet.heal(40_000);
    assert_eq!(fleet.held_by(2), fleet.sealed().len());
}

#[test]
fn a_zone_may_not_stop_while_a_node_of_another_is_reserved() {
    let mut fleet = Fleet::new(3, 3, 2);
    assert_eq!(check(&fleet, "rack-1").answer, Yes);
    fleet.rig.call(AdminChange::CheckNode {
        node: NodeId(2),
        purpose: CheckFor::Stop,
        reserve: true,
    });
    fleet.step();
    let answers = ["rack-1", "rack-2"].map(|zone| check(&fleet, zone).answer);
    assert_eq!(answers, [No, Yes]);
    let rig = &fleet.rig;
    assert!(rig.planner.check_zone(rig.now, &rig.meta, "moon").is_err());
}

#[test]
fn a_head_that_could_only_swap_one_zone_for_another_needs_an_operator() {
    let mut fleet = in_one_zone();
    fleet.start_blank(2);
    fleet.run(6000);
    fleet.rig.free_bytes.insert(2, 1);
    fleet.start_blank(3);
    fleet.run(6000);
    let health = fleet.health();
    assert_eq!(
        (health.state, health.crowded_without_room),
        (NeedsOperator, 1)
    );
    fleet.rig.free_bytes.clear();
    fleet.heal(20_000);
    assert!(head_uses(&fleet.rig, 2) && head_uses(&fleet.rig, 3));
}

#[test]
fn spreading_leaves_a_fifth_of_a_small_disk_free() {
    let mut fleet = in_one_zone();
    fleet.start_blank(2);
    fleet.disk(2).bytes = Some(SEGMENT_BYTES * 5 / 2);
    fleet.run(15_000);
    let health = fleet.health();
    assert_eq!((health.state, fleet.held_by(2)), (NeedsOperator, 2));
    assert_eq!(health.crowded_without_room, health.sealed - 2);
}
