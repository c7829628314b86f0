//! Chooses the router that Kafka clients use for each range and each group (ADR 58).
//!
//! Each choice goes to the live router with the highest hash (rendezvous hashing). Routers that
//! see the same live routers therefore agree, and one that leaves moves only its own share. Two
//! releases run together during an upgrade, so the hash must not change. A router that has
//! withdrawn from a range or a group comes after all others there (ADR 86).

use router_core::chain::RangeCopies;
use router_core::withdrawals::Withdrawals;
use seam_group::log::topic_of;
use seam_wire::RangeId;
use seam_wire::mix::{Fnv, SplitMix64};
use seam_wire::routers::RouterView;
use std::cmp::Reverse;
use std::sync::Arc;

/// The ids from here on fill a list of replicas for which too few routers run. They name no broker.
const FIRST_PLACEHOLDER: u32 = 1_000_001;

/// A partition as Metadata shows it. The counts are those of the real copies.
#[derive(Debug, PartialEq, Eq)]
pub struct PartitionView {
    /// `None` if the partition is dead.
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
    withdrawals: Arc<Withdrawals>,
    has_withdrawn: bool,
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
            withdrawals: Arc::default(),
            has_withdrawn: false,
        }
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

    /// Returns the `count` ids that clients see as the replicas of `range`, and at least one. The
    /// first is its leader, and the next router takes over from it. Placeholders come last.
    pub fn replicas(&self, range: RangeId, count: u8) -> Vec<u32> {
        let withdrawn = self.withdrawals.of_range(range);
        let mut ids = Vec::from_iter(self.live.iter().map(|router| router.id));
        ids.sort_by_key(|id| Reverse(rank(range.0, *id, withdrawn)));
        let placeholders = (FIRST_PLACEHOLDER..).filter(|id| !ids.contains(id));
        let all = ids.iter().copied().chain(placeholders);
        all.take(count.max(1).into()).collect()
    }

    /// Describes a partition whose topic has `count` replicas. As in Kafka, a leader is in sync.
    pub fn partition(&self, range: RangeId, count: u8, copies: RangeCopies) -> PartitionView {
        let replicas = self.replicas(range, count);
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

#[cfg(test)]
mod tests {
    use super::*;

    fn seen_by(own: u32, others: &[u32]) -> Brokers {
        let router = |id: u32| RouterView {
            id,
            name: format!("router-{id}"),
            addr: format!("host-{id}:7000"),
            kafka_host: format!("host-{id}"),
            kafka_port: 9092,
        };
        Brokers::new(router(own), others.iter().copied().map(router))
    }

    #[test]
    fn all_routers_agree_and_each_gets_its_share() {
        let views = [
            seen_by(1, &[2, 3]),
            seen_by(2, &[3, 1]),
            seen_by(3, &[1, 2]),
        ];
        for view in &views {
            let (mut ranges, mut groups) = (0, 0);
            for number in 0..900 {
                let (range, group) = (RangeId(number), format!("group-{number}"));
                assert_eq!(view.replicas(range, 2), views[0].replicas(range, 2));
                assert_eq!(view.coordinator(&group), views[0].coordinator(&group));
                ranges += u32::from(view.replicas(range, 1) == [view.own().id]);
                groups += u32::from(view.coordinates(&group));
            }
            assert!(ranges > 240 && groups > 240, "{ranges}, {groups}");
            assert_eq!(view.controller().id, 1);
        }
    }

    #[test]
    fn a_router_that_leaves_moves_only_its_own_ranges() {
        let (before, after) = (seen_by(2, &[1, 3]), seen_by(1, &[3]));
        assert_eq!(before.leaving().all(), after.all());
        for range in (0..100).map(RangeId) {
            let mut expected = before.replicas(range, 3);
            expected.retain(|id| *id != 2);
            assert_eq!(after.replicas(range, 2), expected);
        }
    }

    #[test]
    fn one_router_shows_all_replicas_and_the_real_counts() {
        let all = [2, 1_000_001, 1_000_002];
        for (lacking, offline, is_dead, in_sync, online) in [
            (0, 0, false, 3, 3),
            (2, 1, false, 1, 2),
            (3, 3, false, 1, 1),
            (2, 2, true, 0, 1),
        ] {
            let copies = RangeCopies {
                lacking,
                offline,
                is_dead,
            };
            let expected = PartitionView {
                leader: (!is_dead).then_some(2),
                replicas: all.to_vec(),
                in_sync: all[..in_sync].to_vec(),
                offline: all[online..].to_vec(),
            };
            assert_eq!(seen_by(2, &[]).partition(RangeId(1), 3, copies), expected);
        }
    }

    #[test]
    fn a_router_without_metad_leads_only_when_it_is_the_last() {
        let lost = [
            (1, vec![seam_wire::routers::Upstream::Metad]),
            (2, Vec::new()),
        ];
        let withdrawals = Arc::new(Withdrawals::among(&Default::default(), &lost));
        for (others, leader) in [(&[2][..], 2), (&[], 1)] {
            let view = seen_by(1, others).with(withdrawals.clone());
            assert_eq!((view.all().len(), view.controller().id), (1, leader));
            assert_eq!(view.sends_away(&[RangeId(1)]), leader == 2);
        }
    }

    #[test]
    fn the_last_router_names_itself_while_it_stops() {
        assert!(seen_by(2, &[]).leaving().coordinates("billing"));
    }
}
