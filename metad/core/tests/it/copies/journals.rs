//! Tests of the question whether a node may give up its corrupt journal.

use super::fleet::Fleet;
use metad_core::{Answer, Input};
use seamlog_wire::NodeId;
use seamlog_wire::health::CheckAnswer::{No, Yes};
use seamlog_wire::health::NodeCheck;

fn ask(Fleet { rig, .. }: &mut Fleet, node: u32) -> NodeCheck {
    let reply = rig.reply();
    rig.input(Input::GiveUpJournal(NodeId(node), reply));
    rig.settle();
    let Answer::Checked(check) = rig.answer(reply) else {
        panic!("the leader refuses the question");
    };
    check
}

#[test]
fn a_single_copy_keeps_no_node_down() {
    // Node 1 has the sealed segment, and node 2 the open one.
    for node in [1, 2] {
        let mut fleet = Fleet::new(3, 1, 1);
        fleet.rig.kill(node);
        fleet.run(1000);
        let check = ask(&mut fleet, node);
        assert_eq!(
            (check.answer, check.unprotected),
            (Yes, vec!["t".to_owned()])
        );
    }
}

#[test]
fn two_replicas_of_an_open_segment_do_not_both_give_up_their_journals() {
    let mut fleet = Fleet::new(3, 3, 1);
    assert_eq!([1, 2].map(|node| ask(&mut fleet, node).answer), [Yes, No]);
}

#[test]
fn the_last_holder_of_a_sealed_segment_keeps_its_journal() {
    let mut fleet = Fleet::new(3, 3, 1);
    for node in [2, 3] {
        fleet.rig.kill(node);
    }
    fleet.run(1000);
    let why = ask(&mut fleet, 1).reasons.join("; ");
    assert!(why.contains("1 of the sealed segments"), "{why}");
}
