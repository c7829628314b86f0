//! Chooses the router that Kafka clients use for each range and each group (ADR 58).
//!
//! Each choice goes to the live router with the highest hash (rendezvous hashing). Routers that see
//! the same live routers therefore agree, and one that leaves moves only what it led. Two releases
//! run together during an upgrade, so the hash must not change. A router that has withdrawn from a
//! range or a group, because it is cut off from nodes or metad, ranks last there (ADR 86). A client
//! that names a zone gets its leaders from the routers there (ADR 93). From format level 5 on, the
//! leaders of a small topic are evened out (ADR 112).

mod balance;
#[cfg(test)]
pub(crate) mod tests;

pub use balance::Partition;

use router_core::chain::RangeCopies;
use router_core::withdrawals::Withdrawals;
use seamlog_group::log::topic_of;
use seamlog_wire::RangeId;
use seamlog_wire::codec::LEVEL_OF_0_4;
use seamlog_wire::mix::{Fnv, SplitMix64};
use seamlog_wire::routers::RouterView;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The ids from here on fill a list of replicas for which too few routers run. They name no broker.
const FIRST_PLACEHOLDER: u32 = 1_000_001;

/// A partition as Metadata shows it. The ids name routers, but the lists' lengths count the real
/// copies on the nodes.
#[derive(Debug, PartialEq, Eq)]
pub struct PartitionView {
    /// `None` if the range has no primary, and gets none until a node returns or an operator acts.
    pub leader: Option<u32>,
    pub replicas: Vec<u32>,
    pub in_sync: Vec<u32>,
    pub offline: Vec<u32>,
}

/// The live routers, as one router sees them. There is always at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Brokers {
    own: RouterView,
    /// Ordered by id.
    live: Vec<RouterView>,
    /// By id.
    zones: BTreeMap<u32, String>,
    withdrawals: Arc<Withdrawals>,
    has_withdrawn: bool,
    balances: bool,
}

impl Brokers {
    /// Creates the view of the router `own`, which hears from the `others`.
    pub fn new(own: RouterView, others: impl IntoIterator<Item = RouterView>) -> Self {
        let mut live = Vec::from_iter(others);
        live.push(own.clone());
        live.sort_by_key(|router| router.id);
        Brokers {
            own,
            live,
            zones: BTreeMap::new(),
            withdrawals: Arc::default(),
            has_withdrawn: false,
            balances: false,
        }
    }

    /// Gives each router the zone that `zone_of` knows for it.
    #[must_use]
    pub fn in_zones(mut self, zone_of: impl Fn(&RouterView) -> Option<String>) -> Self {
        let known = |router: &RouterView| Some((router.id, zone_of(router)?));
        self.zones = self.live.iter().filter_map(known).collect();
        self
    }

    /// Evens the leaders of small topics out, if all routers of a cluster at this level do.
    #[must_use]
    pub fn at_level(mut self, level: u32) -> Self {
        self.balances = level >= LEVEL_OF_0_4;
        self
    }

    /// Returns the zone of the router `id`, which clients see as its rack.
    pub fn zone(&self, id: u32) -> Option<&str> {
        self.zones.get(&id).map(String::as_str)
    }

    /// Applies `withdrawals`. They may be older than the live routers, so they never remove all.
    #[must_use]
    pub fn with(mut self, withdrawals: Arc<Withdrawals>) -> Self {
        let is_shown = |router: &RouterView| !withdrawals.hidden.contains(&router.id);
        if self.live.iter().any(is_shown) {
            self.live.retain(is_shown);
        }
        self.has_withdrawn = withdrawals.include(self.own.id);
        self.withdrawals = withdrawals;
        self
    }

    /// Returns whether this router has withdrawn from any range.
    pub fn has_withdrawn(&self) -> bool {
        self.has_withdrawn
    }

    /// Returns whether a client that uses `ranges` must leave this router for another.
    pub fn sends_away(&self, ranges: &[RangeId]) -> bool {
        let is_left = |withdrawn: &[u32]| {
            withdrawn.contains(&self.own.id)
                && self.live.iter().any(|it| !withdrawn.contains(&it.id))
        };
        is_left(&self.withdrawals.hidden)
            || ranges
                .iter()
                .any(|it| is_left(self.withdrawals.of_range(*it)))
    }

    /// Returns the view of this router while it stops: it names only the others, if there are any.
    #[must_use]
    pub fn leaving(&self) -> Self {
        let mut left = self.clone();
        if left.live.len() > 1 {
            left.live.retain(|router| router.id != self.own.id);
        }
        left
    }

    /// Returns whether another router is live.
    pub fn has_others(&self) -> bool {
        self.live.iter().any(|router| router.id != self.own.id)
    }

    /// Returns this router.
    pub fn own(&self) -> &RouterView {
        &self.own
    }

    /// Returns the live routers, ordered by id.
    pub fn all(&self) -> &[RouterView] {
        &self.live
    }

    /// Returns the router to which clients send their changes of topics. Any other takes them too.
    pub fn controller(&self) -> &RouterView {
        let is_current = |it: &&RouterView| !self.withdrawals.outdated.contains(&it.id);
        self.live.iter().find(is_current).unwrap_or(&self.live[0])
    }

    /// Returns the router that leads `partition` for the clients that name `zone`.
    pub fn leader(&self, partition: impl Into<Partition>, zone: Option<&str>) -> u32 {
        let rank = self.ranking(partition.into(), zone);
        let highest = self.live.iter().map(|it| it.id).max_by_key(rank);
        highest.expect("at least one router is live")
    }

    /// Like [`Self::leader`], but returns `None` if no router in `zone` serves `partition`.
    pub fn leader_within(&self, partition: impl Into<Partition>, zone: &str) -> Option<u32> {
        let leader = (!zone.is_empty()).then(|| self.leader(partition, Some(zone)))?;
        (self.zone(leader) == Some(zone)).then_some(leader)
    }

    /// Returns a function that ranks a router's id as the leader of `partition`.
    fn ranking(&self, partition: Partition, zone: Option<&str>) -> impl Fn(&u32) -> [u64; 4] {
        let is_near = move |id: &u32| zone.is_some() && self.zone(*id) == zone;
        let ids = self.live.iter().map(|it| it.id);
        let has_near = ids.clone().any(|id| is_near(&id));
        let candidates = ids.filter(|id| !has_near || is_near(id));
        let chosen = self
            .balances
            .then(|| partition.even_leader(candidates))
            .flatten();
        let range = partition.range;
        let withdrawn = self.withdrawals.of_range(partition.range);
        move |id| {
            let (serves, weight) = rank(range.0, *id, withdrawn);
            [
                serves.into(),
                is_near(id).into(),
                (chosen == Some(*id)).into(),
                weight,
            ]
        }
    }

    /// Returns the `count` ids that the clients of `zone` see as the replicas of `partition`, and
    /// at least one. The leader is first, and the leaders for the other zones follow, so that a
    /// consumer finds its preferred replica there. Placeholders come last.
    pub fn replicas(
        &self,
        partition: impl Into<Partition>,
        count: u8,
        zone: Option<&str>,
    ) -> Vec<u32> {
        let partition = partition.into();
        let withdrawn = self.withdrawals.of_range(partition.range);
        let rank = self.ranking(partition, zone);
        let mut ids = Vec::from_iter(self.live.iter().map(|router| router.id));
        ids.sort_by_key(|id| Reverse(rank(id)));
        // A zone with several routers has its own balance, which may choose another of them.
        let shares_zone = |id: &u32| {
            self.zones
                .values()
                .filter(|it| Some(it.as_str()) == self.zone(*id))
                .count()
                > 1
        };
        let yields = |id: &u32| shares_zone(id) && self.leader(partition, self.zone(*id)) != *id;
        ids[1..].sort_by_cached_key(yields);
        let mut seen = BTreeSet::new();
        let repeats_zone = |id: &u32| self.zone(*id).is_some_and(|zone| !seen.insert(zone));
        let repeats = Vec::from_iter(ids.iter().copied().filter(repeats_zone));
        ids.sort_by_cached_key(|id| (withdrawn.contains(id), repeats.contains(id)));
        let placeholders = (FIRST_PLACEHOLDER..).filter(|id| !ids.contains(id));
        let all = ids.iter().copied().chain(placeholders);
        all.take(count.max(1).into()).collect()
    }

    /// Describes a partition whose topic has `count` replicas. As in Kafka, a leader is in sync.
    pub fn partition(
        &self,
        partition: impl Into<Partition>,
        count: u8,
        copies: RangeCopies,
        zone: Option<&str>,
    ) -> PartitionView {
        let replicas = self.replicas(partition, count, zone);
        let without = |some: u8| replicas.len().saturating_sub(some.into());
        let in_sync = if copies.is_dead {
            0
        } else {
            without(copies.lacking).max(1)
        };
        PartitionView {
            leader: (!copies.is_dead).then_some(replicas[0]),
            in_sync: replicas[..in_sync].to_vec(),
            offline: replicas[without(copies.offline).max(in_sync)..].to_vec(),
            replicas,
        }
    }

    /// Returns the router that coordinates the group with this name.
    pub fn coordinator(&self, group: &str) -> &RouterView {
        let key = Fnv::default().write(group.as_bytes()).finish();
        let withdrawn = self.withdrawals.of_log(|| topic_of(group));
        let highest = self
            .live
            .iter()
            .max_by_key(|it| rank(key, it.id, withdrawn));
        highest.expect("at least one router is live")
    }

    /// Returns whether this router coordinates the group with this name.
    pub fn coordinates(&self, group: &str) -> bool {
        self.coordinator(group).id == self.own.id
    }
}

fn rank(key: u64, router: u32, withdrawn: &[u32]) -> (bool, u64) {
    (!withdrawn.contains(&router), weight(key, router))
}

/// No two routers have the same weight for one key, because SplitMix64 is a permutation.
fn weight(key: u64, router: u32) -> u64 {
    SplitMix64(SplitMix64(key).next_u64() ^ u64::from(router)).next_u64()
}
