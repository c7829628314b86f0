//! Decides which routers withdraw from which ranges, because another serves them better (ADR 86). A
//! router that *withdraws* from a range leaves its Kafka clients to the other routers.
//!
//! The result depends only on the metadata and on what each router says it has *lost*: the nodes,
//! or metad, that it cannot reach although another router does. Routers that hear of each other
//! therefore agree, and at least one keeps each range.

use crate::Chains;
use seamlog_wire::meta::SegmentView;
use seamlog_wire::routers::Upstream;
use seamlog_wire::topic::is_internal;
use seamlog_wire::{NodeId, RangeId};
use std::collections::BTreeMap;

/// Each list has the broker ids of routers. All are empty while no router has lost anything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Withdrawals {
    /// These withdraw from each range that has no exception, new ones included.
    usual: Vec<u32>,
    exceptions: BTreeMap<RangeId, Vec<u32>>,
    /// The ranges of the groups' logs among the exceptions, by topic.
    logs: BTreeMap<String, RangeId>,
    /// These have lost metad.
    pub outdated: Vec<u32>,
    /// These have lost metad and keep no range, so clients should ask them nothing.
    pub hidden: Vec<u32>,
    /// A router that hears neither metad nor these presumes them alive, and sends clients there.
    pub presumed: Vec<u32>,
}

/// What a router lacks to serve a range. The fields go from the most to the least severe.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Handicap {
    primary: bool,
    metad: bool,
    /// It has lost all live holders of a sealed segment.
    old_records: bool,
}

fn has(lost: &[Upstream], node: NodeId) -> bool {
    lost.binary_search(&Upstream::Node(node)).is_ok()
}

impl Withdrawals {
    /// Compares the live `routers`, each with the sorted list of what it has lost. It looks at all
    /// segments, but only if a router has lost a node.
    pub fn among(chains: &Chains, routers: &[(u32, Vec<Upstream>)]) -> Self {
        let lacks_metad = |lost: &[Upstream]| lost.first() == Some(&Upstream::Metad);
        let worse = |handicap: &dyn Fn(&[Upstream]) -> Handicap| {
            let least = routers.iter().map(|(_, lost)| handicap(lost)).min();
            let worse = routers
                .iter()
                .filter(|(_, lost)| Some(handicap(lost)) > least);
            Vec::from_iter(worse.map(|(id, _)| *id))
        };
        let outdated = routers.iter().filter(|(_, lost)| lacks_metad(lost));
        let mut found = Withdrawals {
            usual: worse(&|lost| Handicap {
                primary: chains.live_nodes().all(|node| has(lost, node.id)),
                metad: lacks_metad(lost),
                old_records: false,
            }),
            outdated: outdated.map(|(id, _)| *id).collect(),
            ..Withdrawals::default()
        };
        if routers
            .iter()
            .flat_map(|(_, lost)| lost)
            .any(|it| *it != Upstream::Metad)
        {
            found.add_exceptions(chains, &|head| {
                let sealed = Vec::from_iter(chains.sealed_segments(head.spec.range));
                worse(&|lost| Handicap {
                    primary: has(lost, head.spec.primary()),
                    metad: lacks_metad(lost),
                    old_records: !lost.is_empty()
                        && sealed.iter().any(|it| is_out_of_reach(chains, it, lost)),
                })
            });
        }
        let lists = || found.exceptions.values().chain([&found.usual]);
        let hidden = found
            .outdated
            .iter()
            .filter(|id| lists().all(|it| it.contains(id)));
        found.hidden = hidden.copied().collect();
        found
    }

    /// Decides for the router `own`, which hears neither metad nor the `others`. These may be dead,
    /// so it keeps each range whose primary and ack quorum it reaches.
    pub fn in_isolation(chains: &Chains, own: u32, lost: &[Upstream], others: &[u32]) -> Self {
        let (gone, kept): (Vec<_>, Vec<_>) = chains.live_nodes().partition(|it| has(lost, it.id));
        if gone.is_empty() {
            return Withdrawals::default();
        }
        let withdrawn = |serves| if serves { others.to_vec() } else { vec![own] };
        let mut found = Withdrawals {
            usual: withdrawn(kept.len() > gone.len()),
            outdated: vec![own],
            presumed: others.to_vec(),
            ..Withdrawals::default()
        };
        found.add_exceptions(chains, &|SegmentView { spec, .. }| {
            let reached = spec.replicas.iter().filter(|node| !has(lost, **node));
            withdrawn(!has(lost, spec.primary()) && reached.count() >= spec.quorum().ack)
        });
        found
    }

    /// Asks `withdrawn` about the head of each range.
    fn add_exceptions(&mut self, chains: &Chains, withdrawn: &dyn Fn(&SegmentView) -> Vec<u32>) {
        for topic in chains.current_topics() {
            for &range in &topic.ranges {
                let head = chains.head(range).and_then(|id| chains.segment(id));
                let Some(routers) = head.map(withdrawn).filter(|it| *it != self.usual) else {
                    continue;
                };
                self.exceptions.insert(range, routers);
                if is_internal(&topic.name) {
                    self.logs.insert(topic.name.clone(), range);
                }
            }
        }
    }

    /// Returns the routers that withdraw from `range`.
    pub fn of_range(&self, range: RangeId) -> &[u32] {
        self.exceptions.get(&range).unwrap_or(&self.usual)
    }

    /// Returns the routers that withdraw from the group whose log has the name `topic()`.
    pub fn of_log(&self, topic: impl FnOnce() -> String) -> &[u32] {
        let logs = Some(&self.logs).filter(|logs| !logs.is_empty());
        let range = logs.and_then(|logs| logs.get(&topic()));
        range.map_or(&self.usual, |range| self.of_range(*range))
    }

    /// Returns whether `router` withdraws from anything.
    pub fn include(&self, router: u32) -> bool {
        self.usual.contains(&router) || self.exceptions.values().any(|it| it.contains(&router))
    }
}

/// Returns whether a sealed segment has live holders, and all of them are `lost`.
fn is_out_of_reach(chains: &Chains, segment: &SegmentView, lost: &[Upstream]) -> bool {
    let mut live = segment
        .holders
        .iter()
        .filter(|id| chains.is_alive(**id))
        .peekable();
    live.peek().is_some() && live.all(|id| has(lost, *id))
}
