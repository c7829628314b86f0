//! Tests when a range is known to lack its quorum.

use crate::support::*;
use router_core::Chains;
use seamlog_wire::SegmentId;
use seamlog_wire::meta::{MetaItem, NodeState};

#[test]
fn a_range_lacks_its_quorum_only_if_it_can_neither_commit_nor_move() {
    // The replicas are on the nodes 10 to 12, and node 20 is a spare.
    for (ack_quorum, dead, connected, lacks) in [
        (2, &[10][..], None, false),
        (2, &[11, 20], None, false),
        (2, &[11, 12], None, true),
        (2, &[10, 12], None, true),
        (2, &[11, 12], Some(12), false),
        (3, &[11], None, false),
        (3, &[11, 20], None, true),
        (1, &[11, 12], None, false),
        (1, &[10], None, true),
    ] {
        let mut chains = Chains::default();
        let mut head = view(1, None, open(0));
        head.spec.ack_quorum = ack_quorum;
        let rest = [node(20, NodeState::Live), MetaItem::from(head)];
        apply(&mut chains, nodes_of(1).chain(rest));
        let deaths = dead.iter().map(|id| node(*id, NodeState::Dead));
        apply(&mut chains, deaths);
        let found = chains.lacks_quorum(SegmentId(1), &|node| Some(node.0) == connected);
        assert_eq!(found, lacks, "quorum {ack_quorum}, dead {dead:?}");
    }
}
