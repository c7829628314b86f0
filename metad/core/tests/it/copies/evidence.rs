//! Tests that the copies which stay are read before the number of copies falls.

use super::checks::verified_answer;
use super::fleet::*;
use seamlog_wire::NodeId;
use seamlog_wire::admin::AdminChange;
use seamlog_wire::copies::CopyState;
use seamlog_wire::health::CheckAnswer;

/// Lowers the replica count from 3. Returns a holder of the first segment, and a node with a spare.
fn lowered_to(replicas: u8) -> (Fleet, u32, u32) {
    let mut fleet = Fleet::new(3, 3, 1);
    fleet.set_replicas(replicas);
    fleet.heal(6000);
    let holders = fleet.rig.view(1).holders;
    let spare = (1..=3).find(|node| !holders.contains(&NodeId(*node)));
    (fleet, holders[0].0, spare.unwrap())
}

#[test]
fn the_one_good_copy_stays_when_the_replica_count_falls() {
    for good in 1..=3 {
        let mut fleet = Fleet::new(3, 3, 1);
        for node in (1..=3).filter(|node| *node != good) {
            fleet.disk(node).rotten.push(FIRST);
            fleet.disk(node).repairs_hang = true;
        }
        fleet.set_replicas(1);
        fleet.run(SPARE_MS + 5000);
        assert_eq!(fleet.copies(FIRST), [good]);
        assert!(fleet.rig.view(1).holders.contains(&NodeId(good)));
    }
}

#[test]
fn rot_after_the_drop_is_found_before_the_spares_are_deleted() {
    let (mut fleet, holder, _) = lowered_to(1);
    fleet.disk(holder).rotten.push(FIRST);
    fleet.run(3 * SPARE_MS);
    assert!(fleet.disk(holder).rotten.is_empty());
    assert_eq!(fleet.copies(FIRST).len(), 1);
}

#[test]
fn a_drop_waits_for_the_slowest_reader_and_outdated_readings_are_repeated() {
    let events: [fn(&mut Fleet); 3] = [
        |fleet| _ = fleet.set_replicas(1),
        |fleet| fleet.rig.restart(1),
        |fleet| fleet.rig.new_leader(),
    ];
    for event in events {
        let mut fleet = Fleet::new(3, 3, 1);
        fleet.disk(2).links.verifying = true;
        fleet.set_replicas(2);
        fleet.run(3000);
        assert_eq!(fleet.rig.view(1).holders.len(), 3);
        fleet.disk(1).rotten.push(FIRST);
        event(&mut fleet);
        fleet.disk(2).links.verifying = false;
        fleet.until(5000, |fleet| fleet.rig.view(1).holders.len() < 3);
        assert!(fleet.disk(1).rotten.is_empty());
    }
}

#[test]
fn a_node_leaves_only_after_the_other_copies_are_read_and_repaired() {
    let mut fleet = Fleet::new(4, 3, 1);
    let holders = fleet.rig.view(1).holders;
    let leaving = holders[0];
    let rotten = holders[1].0;
    fleet.disk(rotten).rotten.push(FIRST);
    fleet.disk(rotten).repairs_hang = true;
    fleet.remove(leaving.0);
    fleet.run(8000);
    assert!(fleet.rig.view(1).holders.contains(&leaving));
    fleet.disk(rotten).repairs_hang = false;
    fleet.until(8000, |fleet| fleet.rig.meta.node(leaving).is_none());
}

#[test]
fn a_node_does_not_leave_with_the_last_good_copy_as_its_spare() {
    let (mut fleet, _, spare) = lowered_to(2);
    let holders = fleet.rig.view(1).holders;
    for holder in &holders {
        let disk = fleet.disk(holder.0);
        disk.copies.insert(FIRST, CopyState::Corrupt);
        disk.repairs_hang = true;
        fleet.exchange(holder.0);
    }
    fleet.remove(spare);
    // Only the repairs of the first segment hang, so the node can hand over all that it holds.
    for _ in 0..80 {
        fleet.step();
        for holder in &holders {
            let disk = fleet.disk(holder.0);
            let others = disk
                .repairs
                .extract_if(.., |repair| repair.segment != FIRST);
            disk.copies
                .extend(others.map(|repair| (repair.segment, GOOD)));
        }
    }
    assert!(fleet.held_by(spare) == 0 && fleet.rig.meta.node(NodeId(spare)).is_some());
    for holder in &holders {
        fleet.disk(holder.0).repairs_hang = false;
    }
    fleet.until(8000, |fleet| fleet.rig.meta.node(NodeId(spare)).is_none());
}

#[test]
fn the_wipe_of_a_spare_needs_a_reading_too() {
    let (mut fleet, _, spare) = lowered_to(2);
    let node = NodeId(spare);
    let drain = true;
    fleet.rig.call(AdminChange::DrainNode { node, drain });
    fleet.run(1000);
    for holder in fleet.rig.view(1).holders {
        fleet.disk(holder.0).rotten.push(FIRST);
        fleet.disk(holder.0).repairs_hang = true;
    }
    assert_eq!(verified_answer(&mut fleet, spare), CheckAnswer::No);
    assert_eq!(fleet.copies(FIRST), [spare]);
}
