//! Tests which holder of a sealed segment a tail reads if one is in the router's zone.

use crate::support::*;
use crate::tail_model::relay;
use router_core::Chains;
use router_core::tail::{Effect, Input};
use seamlog_wire::NodeId;
use seamlog_wire::meta::{MetaItem, MetaUpdate, NodeState, SegmentState};

/// Returns metadata in which only node 11 shares the router's zone. It comes as a snapshot.
fn with_near_node(first: SegmentState) -> Chains {
    let mut near = node(11, NodeState::Live);
    if let MetaItem::Node(view) = &mut near {
        view.zone = "near".to_owned();
    }
    let mut chains = Chains::default();
    chains.zone = "near".to_owned();
    let items = nodes_of(1).chain([near, topic(), segment(1, None, first)]);
    chains.apply(MetaUpdate {
        version: 1,
        reset: true,
        items: items.collect(),
    });
    chains
}

/// Returns the first three nodes that a tail tries if each stream breaks.
fn tried(chains: &Chains, rotation: u64) -> Vec<u32> {
    let mut tail = relay(0, None, rotation);
    let mut nodes = Vec::new();
    let mut input = Input::Tick;
    for now_us in (0..10).map(|round| round * 500_000) {
        let effects = step(&mut tail, now_us, input, chains);
        input = Input::Tick;
        for effect in effects {
            if let Effect::Open { stream, node, .. } = effect {
                nodes.push(node.0);
                input = Input::Broken { stream };
            }
        }
    }
    nodes[..3].to_vec()
}

#[test]
fn the_holder_in_the_zone_goes_first_and_the_others_follow() {
    let chains = with_near_node(sealed(0, 5, 2));
    for rotation in 0..3 {
        assert_eq!(tried(&chains, rotation), [11, 12, 10]);
    }
}

#[test]
fn the_zone_outranks_neither_the_primary_nor_a_slow_node() {
    assert_eq!(tried(&with_near_node(open(0)), 1), [10; 3]);
    let mut chains = with_near_node(sealed(0, 5, 2));
    chains.avoided.insert(NodeId(11));
    assert!(!tried(&chains, 1).contains(&11));
}
