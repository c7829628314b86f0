//! Chooses the nodes for a segment's replicas. The choice is deterministic, and ties go to the
//! smaller node id. Among healthy nodes the zone counts most, and then the load (ADR 91).
//!
//! Normally only usable nodes get replicas. A roll must also succeed with fewer usable nodes than
//! replicas, so a request may allow other nodes as followers. They catch up when they return. If
//! usable nodes cannot even form the quorum, draining ones count as usable (ADR 47).

use crate::location::{HostId, Location, Neighbours};
use seamlog_wire::NodeId;
use seamlog_wire::space::SpaceLevel;
use seamlog_wire::topic::{Placement, TopicConfig};
use seamlog_wire::traps::{self, Trap};
use std::cmp::Reverse;
use thiserror::Error;

/// How suitable a node is for a new replica, from best to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fitness {
    #[default]
    Usable,
    /// The node works, but is being drained or removed, is about to stop, or an operator has
    /// reserved it for a stop or a wipe.
    Draining,
    /// The node has missed heartbeats or lost its session, but is not dead yet.
    Unresponsive,
    /// The node is declared dead. It can still become a follower if no better node is left.
    Dead,
    /// The node's disk is out of service. The node only fills a follower's place if no other node
    /// can, so that the other replicas go on.
    DiskFailed,
}

/// A range's *rate* is the bytes that it appends per second, plus a fixed cost for each batch. A
/// range below this rate is *idle*: it is placed by the nodes' numbers of ranges, not by their
/// load.
pub const IDLE_RATE: u64 = 4 << 10;

/// Returns how many times a range's rate counts on its replica at `position`. The primary also
/// receives the appends, and sends them on.
pub fn shares(position: usize) -> u64 {
    if position == 0 { 2 } else { 1 }
}

/// The ranges whose load is attributed to a node. Each range counts on only one set of nodes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Booked {
    /// Number of ranges whose primary is the node.
    pub primaries: u32,
    /// Number of ranges with a replica on the node, in any role.
    pub replicas: u32,
    /// The sum of their rates, each times its [`shares`].
    pub load: u64,
}

impl Booked {
    /// Counts the replica at `position` of a range with this rate.
    pub fn add(&mut self, position: usize, rate: u64) {
        self.primaries += u32::from(position == 0);
        self.replicas += 1;
        self.load += shares(position) * rate;
    }

    /// Takes back an [`Self::add`].
    pub fn remove(&mut self, position: usize, rate: u64) {
        self.primaries = self.primaries.saturating_sub((position == 0).into());
        self.replicas = self.replicas.saturating_sub(1);
        self.load = self.load.saturating_sub(shares(position) * rate);
    }
}

/// What placement knows about a node. Lists of these are in id order.
#[derive(Clone, Debug, Default)]
pub struct NodeLoad {
    pub id: NodeId,
    /// The node's failure domain, such as its rack.
    pub zone: String,
    /// The node's machine, if the node has named it.
    pub host: Option<HostId>,
    pub fitness: Fitness,
    /// metad has promised that the node may lose its disk at any moment.
    pub may_be_wiped: bool,
    /// Free disk space. `None` until the node's first heartbeat to this leader. An unknown disk
    /// does not count as full.
    pub free_bytes: Option<u64>,
    pub space: SpaceLevel,
    /// The node's recent write rate, or 0 without a heartbeat. It decides between nodes with
    /// equally many segments.
    pub write_bytes_per_s: u64,
    pub booked: Booked,
    /// The node's share of the load, in percent of that of a node that was never saturated.
    pub weight_percent: u64,
}

impl NodeLoad {
    /// Returns the node's load, scaled up by its weight.
    pub fn load(&self) -> u64 {
        self.load_with(0)
    }

    /// Like [`Self::load`], with the rate `more` added to the node.
    pub fn load_with(&self, more: u64) -> u64 {
        (self.booked.load + more).saturating_mul(100) / self.weight_percent.max(1)
    }
}

/// Returns the node `id` of a list.
pub fn find(nodes: &[NodeLoad], id: NodeId) -> Option<&NodeLoad> {
    Some(&nodes[nodes.binary_search_by_key(&id, |it| it.id).ok()?])
}

/// Calls `change` for each of `replicas`, with its position.
fn rebook(nodes: &mut [NodeLoad], replicas: &[NodeId], change: impl Fn(&mut Booked, usize)) {
    for (position, id) in replicas.iter().enumerate() {
        if let Ok(index) = nodes.binary_search_by_key(id, |it| it.id) {
            change(&mut nodes[index].booked, position);
        }
    }
}

/// Counts a range with this rate on `replicas`, of which the first is the primary.
pub fn add_load(nodes: &mut [NodeLoad], replicas: &[NodeId], rate: u64) {
    rebook(nodes, replicas, |it, position| it.add(position, rate));
}

/// Takes back an [`add_load`].
pub fn remove_load(nodes: &mut [NodeLoad], replicas: &[NodeId], rate: u64) {
    rebook(nodes, replicas, |it, position| it.remove(position, rate));
}

/// A segment to place.
#[derive(Clone, Debug)]
pub struct PlacementRequest<'a> {
    /// Gives the replica count, the placement policy and the segment size.
    config: &'a TopicConfig,
    /// The old segment's replicas, primary first. Empty for a range's first segment.
    prior: &'a [NodeId],
    /// At least this many replicas must be on usable nodes. Must be at least 1.
    pub min_usable: usize,
    /// Draining nodes count as usable where `min_usable` needs them.
    takes_stand_ins: bool,
    /// The number of nodes that round-robin placement skips for a range's first segment. Leave it 0
    /// unless `prior` is empty.
    pub rotation: usize,
    /// The range's rate. The nodes' loads must not include it.
    pub rate: u64,
    /// Nodes to choose last, because they have just failed to open a candidate. They still come
    /// before any unusable node. The list is in id order.
    pub avoid: Vec<NodeId>,
    /// Nodes to choose even after those in `avoid`.
    pub suspects: &'a [NodeId],
}

impl<'a> PlacementRequest<'a> {
    /// Requests a usable node for every replica.
    pub fn new(config: &'a TopicConfig, prior: &'a [NodeId]) -> Self {
        PlacementRequest {
            config,
            prior,
            min_usable: config.replicas.into(),
            takes_stand_ins: false,
            rotation: 0,
            rate: 0,
            avoid: Vec::new(),
            suspects: &[],
        }
    }

    /// Requests only the quorum that opens a segment, and takes draining nodes for it if need be.
    pub fn for_quorum(config: &'a TopicConfig, prior: &'a [NodeId]) -> Self {
        PlacementRequest {
            min_usable: config.quorum().open(),
            takes_stand_ins: !traps::active(Trap::PrecautionStops),
            ..PlacementRequest::new(config, prior)
        }
    }
}

/// Placement failed. The message counts the nodes by fitness, and names the remedy.
#[derive(Clone, Debug, Error)]
#[error("{0}")]
pub struct TooFewNodes(String);

/// Returns distinct nodes for all replicas, primary first. Fails if fewer than `min_usable` nodes
/// are usable, or if there are fewer nodes than replicas. Every policy takes nodes with a low or
/// full disk last.
pub fn place(
    nodes: &[NodeLoad],
    request: &PlacementRequest<'_>,
) -> Result<Vec<NodeId>, TooFewNodes> {
    let needed = usize::from(request.config.replicas);
    let (usable, spare) = pools(nodes, request);
    if usable.len() < request.min_usable || usable.len() + spare.len() < needed {
        let count = |fitness| nodes.iter().filter(|n| n.fitness == fitness).count();
        let allowed = usable.len() + spare.len();
        let needed = if allowed < needed {
            needed
        } else {
            request.min_usable
        };
        let remedy = if allowed < nodes.len() {
            "end the reservation for a wipe with `seam nodes release`"
        } else {
            "ask for fewer replicas"
        };
        return Err(TooFewNodes(format!(
            "{needed} usable segd nodes are needed, {} of {} are usable ({} draining, \
             {} unresponsive, {} dead, {} with a failed disk): start more, or {remedy}",
            usable.len(),
            nodes.len(),
            count(Fitness::Draining),
            count(Fitness::Unresponsive),
            count(Fitness::Dead),
            count(Fitness::DiskFailed)
        )));
    }
    let mut chosen = usable.clone();
    let best_space = usable.iter().map(|node| node.space).min();
    let old_primary = request.prior.first().copied();
    let is_suspect = |node: &&NodeLoad| request.suspects.contains(&node.id);
    let is_avoided = |node: &&NodeLoad| request.avoid.contains(&node.id) || is_suspect(node);
    match request.config.placement {
        Placement::Balanced => chosen.clear(),
        // Sticking to an avoided node would let one hanging disk block the roll forever.
        Placement::Sticky => chosen.retain(|n| {
            Some(n.id) == old_primary
                && n.fitness == Fitness::Usable
                && !is_avoided(n)
                && Some(n.space) == best_space
        }),
        Placement::RoundRobin => {
            // The nodes after the old primary come first.
            chosen.sort_by_key(|node| (Some(node.id) <= old_primary, node.id));
            chosen.rotate_left(request.rotation % usable.len());
            let in_turn = std::mem::take(&mut chosen);
            while chosen.len() < needed.min(in_turn.len()) {
                let unchosen = in_turn
                    .iter()
                    .filter(|n| chosen.iter().all(|c| c.id != n.id));
                let next = unchosen.min_by_key(|n| {
                    (
                        n.space == SpaceLevel::Full,
                        is_suspect(n),
                        is_avoided(n),
                        n.space,
                        n.fitness,
                        neighbours_of(n, &chosen),
                    )
                });
                chosen.extend(next);
            }
        }
    }
    for pool in [usable, spare] {
        while chosen.len() < needed
            && let Some(node) = best_node(&pool, request, &chosen)
        {
            chosen.push(node);
        }
    }
    Ok(chosen.into_iter().map(|node| node.id).collect())
}

/// Returns the nodes that count as usable, and those that may only fill the remaining places.
///
/// Both together have fewer nodes that may be wiped than the ack quorum, so every acknowledged
/// record outlives the wipes that metad has allowed (invariant H10).
fn pools<'a>(
    nodes: &'a [NodeLoad],
    request: &PlacementRequest<'_>,
) -> (Vec<&'a NodeLoad>, Vec<&'a NodeLoad>) {
    let can_ack = |n: &NodeLoad| n.space != SpaceLevel::Full && !request.suspects.contains(&n.id);
    let (mut usable, mut others): (Vec<&NodeLoad>, _) =
        nodes.iter().partition(|n| n.fitness == Fitness::Usable);
    others.sort_by_key(|n| (n.fitness, !can_ack(n), n.may_be_wiped, n.booked.replicas));
    let mut spare = Vec::new();
    let mut wipes = 0;
    for node in others {
        wipes += usize::from(node.may_be_wiped);
        if node.may_be_wiped && wipes >= request.config.quorum().ack {
            continue;
        }
        let acking = usable.iter().filter(|n| can_ack(n)).count();
        let is_needed =
            usable.len() < request.min_usable || (acking < request.min_usable && can_ack(node));
        if request.takes_stand_ins && node.fitness == Fitness::Draining && is_needed {
            usable.push(node);
        } else {
            spare.push(node);
        }
    }
    (usable, spare)
}

/// Returns whether a disk is known to lack room for two segments of this size.
pub(crate) fn is_tight(free_bytes: Option<u64>, segment_bytes: u64) -> bool {
    free_bytes.is_some_and(|free| free < segment_bytes.saturating_mul(2))
}

/// Counts the `chosen` nodes that share a zone with `node`, and those that share its host.
fn neighbours_of<'a>(node: &'a NodeLoad, chosen: &[&'a NodeLoad]) -> Neighbours {
    let location = |node: &'a NodeLoad| Location {
        zone: &node.zone,
        host: node.host,
    };
    location(node).neighbours(chosen.iter().copied().map(location))
}

/// Counts the pairs of `replicas` that share a zone, and those that share a host.
pub fn crowding(nodes: &[NodeLoad], replicas: &[NodeId]) -> Neighbours {
    let all = Vec::from_iter(replicas.iter().filter_map(|id| find(nodes, *id)));
    let each = (0..all.len()).map(|at| neighbours_of(all[at], &all[..at]));
    each.fold(Neighbours::default(), |sum, it| Neighbours {
        in_zone: sum.in_zone + it.in_zone,
        on_host: sum.on_host + it.on_host,
    })
}

/// Returns what speaks against a node, the worst first. Less is better.
pub fn drawbacks(node: &NodeLoad, request: &PlacementRequest<'_>) -> impl Ord + use<> {
    (
        node.fitness == Fitness::DiskFailed,
        node.space == SpaceLevel::Full,
        request.suspects.contains(&node.id),
        request.avoid.binary_search(&node.id).is_ok(),
        node.space,
        is_tight(node.free_bytes, request.config.segment_bytes),
        node.fitness,
    )
}

/// Returns the best node of `pool` that is not `chosen` yet. Among nodes with the same drawbacks,
/// an unused failure domain counts most, then load, the number of ranges, and free space.
fn best_node<'a>(
    pool: &[&'a NodeLoad],
    request: &PlacementRequest<'_>,
    chosen: &[&NodeLoad],
) -> Option<&'a NodeLoad> {
    let unchosen = pool.iter().filter(|n| chosen.iter().all(|c| c.id != n.id));
    unchosen.copied().min_by_key(|node| {
        let neighbours = neighbours_of(node, chosen);
        // Small differences do not count, so that a busy range spreads its segments over the disks.
        let load = (request.rate >= IDLE_RATE).then(|| {
            node.load_with(shares(chosen.len()) * request.rate / 2) / (request.rate / 4 + 1)
        });
        let Booked {
            primaries,
            replicas,
            ..
        } = node.booked;
        let segments = match chosen {
            [] => (primaries, replicas),
            _ => (replicas, primaries),
        };
        // Only powers of two count, because smaller differences are noise.
        let write_rate = node.write_bytes_per_s.checked_ilog2();
        let free = Reverse(node.free_bytes.and_then(u64::checked_ilog2));
        (
            drawbacks(node, request),
            neighbours,
            load,
            segments,
            write_rate,
            free,
            node.id,
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use Placement::*;

    /// Returns idle nodes with ids from 1, one for each letter. The letter is the failure domain.
    fn nodes_in(zones: &str) -> Vec<NodeLoad> {
        let node = |(id, zone): (u32, char)| NodeLoad {
            id: NodeId(id),
            zone: zone.into(),
            free_bytes: Some(1 << 40),
            weight_percent: 100,
            ..NodeLoad::default()
        };
        (1..).zip(zones.chars()).map(node).collect()
    }

    fn config(placement: Placement) -> TopicConfig {
        TopicConfig {
            placement,
            segment_bytes: 1 << 20,
            ..TopicConfig::default()
        }
    }

    fn placed(nodes: &[NodeLoad], policy: Placement, prior: &[u32]) -> Vec<u32> {
        let prior: Vec<_> = prior.iter().copied().map(NodeId).collect();
        let ids = place(nodes, &PlacementRequest::new(&config(policy), &prior));
        ids.expect("enough nodes").iter().map(|id| id.0).collect()
    }

    #[test]
    fn zones_come_before_load() {
        let mut nodes = nodes_in("aaabc");
        nodes[3].booked.replicas = 9;
        nodes[4].booked.replicas = 9;
        assert_eq!(placed(&nodes, Balanced, &[]), [1, 4, 5]);
    }

    #[test]
    fn load_comes_before_free_space_and_ties_go_by_id() {
        let mut nodes = nodes_in("abcde");
        add_load(&mut nodes, &[NodeId(1)], 0);
        assert_eq!(placed(&nodes, Balanced, &[]), [2, 3, 4]);
        nodes[1].free_bytes = Some(1 << 30);
        assert_eq!(placed(&nodes, Balanced, &[]), [3, 4, 5]);
    }

    #[test]
    fn a_busy_range_goes_by_load_and_weight_and_an_idle_one_by_count() {
        let config = config(Balanced);
        let mut nodes = nodes_in("abcde");
        add_load(&mut nodes, &[NodeId(1)], 8 << 20);
        for _ in 0..5 {
            add_load(&mut nodes, &[4, 5].map(NodeId), 0);
        }
        assert_eq!(placed(&nodes, Balanced, &[]), [2, 3, 1]);
        nodes[1].weight_percent = 10;
        let mut request = PlacementRequest::new(&config, &[]);
        request.rate = 1 << 20;
        let replicas = place(&nodes, &request).expect("enough nodes");
        assert_eq!(replicas, [3, 5, 4].map(NodeId));
    }

    #[test]
    fn a_full_disk_is_chosen_last() {
        let mut nodes = nodes_in("abcd");
        nodes[0].free_bytes = Some(1 << 20);
        assert_eq!(placed(&nodes, Balanced, &[]), [2, 3, 4]);
    }

    #[test]
    fn round_robin_starts_after_the_old_primary() {
        let nodes = nodes_in("aaaaa");
        assert_eq!(placed(&nodes, RoundRobin, &[1, 2, 3]), [2, 3, 4]);
        assert_eq!(placed(&nodes, RoundRobin, &[5, 1, 2]), [1, 2, 3]);
    }

    #[test]
    fn round_robin_skips_nodes_to_use_every_zone() {
        assert_eq!(placed(&nodes_in("aabbc"), RoundRobin, &[5]), [1, 3, 5]);
    }

    #[test]
    fn sticky_keeps_the_primary_while_it_is_usable() {
        let mut nodes = nodes_in("abcde");
        nodes[3].booked.primaries = 7;
        nodes[3].booked.replicas = 7;
        assert_eq!(placed(&nodes, Sticky, &[4, 1, 2])[0], 4);
        nodes[3].fitness = Fitness::Unresponsive;
        assert_ne!(placed(&nodes, Sticky, &[4, 1, 2])[0], 4);
    }

    #[test]
    fn sticky_leaves_a_node_that_just_failed_to_open_a_candidate() {
        let config = config(Sticky);
        let prior = [4, 1, 2].map(NodeId);
        let mut request = PlacementRequest::new(&config, &prior);
        request.avoid.push(NodeId(4));
        let replicas = place(&nodes_in("abcde"), &request).expect("enough nodes");
        assert_ne!(replicas[0], NodeId(4));
    }

    #[test]
    fn a_draining_node_stands_in_only_for_the_quorum_and_as_a_follower() {
        for policy in [Balanced, RoundRobin, Sticky] {
            for (suspects, position) in [(&[][..], None), (&[NodeId(2), NodeId(3)][..], Some(1))] {
                let config = config(policy);
                let mut nodes = nodes_in("aaaa");
                nodes[0].fitness = Fitness::Draining;
                let mut request = PlacementRequest::for_quorum(&config, &[NodeId(1)]);
                request.suspects = suspects;
                let replicas = place(&nodes, &request).expect("enough nodes");
                assert_eq!(replicas.iter().position(|id| id.0 == 1), position);
            }
        }
    }

    #[test]
    fn nodes_that_may_be_wiped_never_form_an_ack_quorum() {
        let config = config(Balanced);
        let mut nodes = nodes_in("aaaa");
        nodes[3].fitness = Fitness::Dead;
        for node in &mut nodes[..2] {
            (node.fitness, node.may_be_wiped) = (Fitness::Draining, true);
        }
        let request = PlacementRequest::for_quorum(&config, &[]);
        assert_eq!(
            place(&nodes, &request).expect("a quorum"),
            [3, 1, 4].map(NodeId)
        );
        nodes[2].fitness = Fitness::Dead;
        let error = place(&nodes, &request).expect_err("no safe quorum");
        assert!(error.to_string().contains("nodes release"), "{error}");
    }

    #[test]
    fn the_error_counts_the_unusable_nodes() {
        let mut nodes = nodes_in("aaaa");
        nodes[0].fitness = Fitness::Dead;
        nodes[1].fitness = Fitness::Draining;
        let result = place(&nodes, &PlacementRequest::new(&config(Balanced), &[]));
        let error = result.expect_err("too few nodes").to_string();
        assert!(error.contains("3 usable segd nodes are needed, 2 of 4 are"));
        assert!(error.contains("1 draining, 0 unresponsive, 1 dead"));
    }

    #[test]
    fn a_successor_may_use_a_follower_that_is_dead_or_has_a_failed_disk() {
        let config = config(Balanced);
        let mut nodes = nodes_in("aaa");
        let mut request = PlacementRequest::new(&config, &[]);
        request.min_usable = 2;
        nodes[0].fitness = Fitness::Dead;
        let replicas = place(&nodes, &request).expect("two usable nodes");
        assert_eq!(replicas, [2, 3, 1].map(NodeId));
        nodes[0].fitness = Fitness::DiskFailed;
        assert_eq!(
            place(&nodes, &request).expect("two working disks"),
            replicas
        );
    }
}
