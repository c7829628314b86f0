//! Places the first segments of all ranges of a new topic.
//!
//! Each choice weighs every node, which takes too long for a thousand ranges on a thousand nodes.
//! The nodes of a large cluster are therefore split into groups with the same mix of zones, called
//! *hands* as in a card game. The ranges go to the hands round-robin. A hand is skipped if its best
//! placement is worse than that of the whole cluster.

use crate::placement::{
    NodeLoad, PlacementRequest, TooFewNodes, add_load, crowding, drawbacks, find, place,
};
use seamlog_wire::NodeId;

/// Up to this many pairs of a range and a node, each choice weighs every node.
const FEW_PAIRS: usize = 65_536;
/// A hand has at least this many nodes.
const HAND: usize = 32;

/// Returns the replicas for each of `ranges` ranges. `nodes` must be in id order.
pub fn place_ranges(
    mut nodes: Vec<NodeLoad>,
    mut request: PlacementRequest<'_>,
    ranges: usize,
) -> Result<Vec<Vec<NodeId>>, TooFewNodes> {
    let flaws = |nodes: &[NodeLoad], request: &PlacementRequest<'_>, replicas: &[NodeId]| {
        let chosen = replicas.iter().filter_map(|id| find(nodes, *id));
        let worst = chosen.map(|node| drawbacks(node, request)).max();
        (worst, crowding(nodes, replicas))
    };
    let mut hands: Vec<Vec<NodeLoad>> = Vec::new();
    if ranges * nodes.len() > FEW_PAIRS {
        let least = flaws(&nodes, &request, &place(&nodes, &request)?);
        hands = deal(&nodes);
        hands.retain(|hand| {
            place(hand, &request).is_ok_and(|it| flaws(hand, &request, &it) == least)
        });
    }
    // If most hands fall short, the few others would get all ranges.
    if hands.is_empty() || hands.len() * HAND * 2 < nodes.len() {
        hands = vec![std::mem::take(&mut nodes)];
    }
    let count = hands.len();
    let place_range = |index: usize| {
        let hand = &mut hands[index % count];
        request.rotation = index / count;
        place(hand, &request).inspect(|replicas| add_load(hand, replicas, 0))
    };
    (0..ranges).map(place_range).collect()
}

/// Splits the nodes into hands with the same mix of zones and loads. Each hand is in id order.
fn deal(nodes: &[NodeLoad]) -> Vec<Vec<NodeLoad>> {
    let mut deck = Vec::from_iter(nodes);
    deck.sort_by_key(|node| (node.fitness, &node.zone, node.booked.replicas));
    let mut hands = vec![Vec::new(); (nodes.len() / HAND).max(1)];
    let count = hands.len();
    for (index, node) in deck.into_iter().enumerate() {
        hands[index % count].push(node.clone());
    }
    for hand in &mut hands {
        hand.sort_by_key(|node| node.id);
    }
    hands
}
