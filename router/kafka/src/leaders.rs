//! Chooses the router that Kafka clients use for each range and each group (ADR 58).
//!
//! Each choice goes to the live router with the highest hash (rendezvous hashing). Routers that
//! see the same live routers therefore agree, and one that leaves moves only its own share. Two
//! releases run together during an upgrade, so the hash must not change.

use seam_wire::RangeId;
use seam_wire::mix::{Fnv, SplitMix64};
use seam_wire::routers::RouterView;
use std::cmp::Reverse;

/// The live routers, as one router sees them. There is always at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Brokers {
    own: RouterView,
    /// Ordered by id.
    live: Vec<RouterView>,
}

impl Brokers {
    /// Creates the view of the router `own`, which hears from the `others`.
    pub fn new(own: RouterView, others: impl IntoIterator<Item = RouterView>) -> Self {
        let mut live = Vec::from_iter(others);
        live.push(own.clone());
        live.sort_by_key(|router| router.id);
        Brokers { own, live }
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
        &self.live[0]
    }

    /// Returns the ids of up to `count` routers that clients see as the replicas of `range`. The
    /// first is its leader, and the next takes over from it. The list is never empty.
    pub fn replicas(&self, range: RangeId, count: u8) -> Vec<u32> {
        let mut ids = Vec::from_iter(self.live.iter().map(|router| router.id));
        ids.sort_by_key(|id| Reverse(weight(range.0, *id)));
        ids.truncate(count.max(1).into());
        ids
    }

    /// Returns the router that coordinates the group with this name.
    pub fn coordinator(&self, group: &str) -> &RouterView {
        let key = Fnv::default().write(group.as_bytes()).finish();
        let highest = self.live.iter().max_by_key(|router| weight(key, router.id));
        highest.expect("at least one router is live")
    }

    /// Returns whether this router coordinates the group with this name.
    pub fn coordinates(&self, group: &str) -> bool {
        self.coordinator(group).id == self.own.id
    }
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
            assert_eq!(after.replicas(range, 3), expected);
        }
    }

    #[test]
    fn the_last_router_names_itself_while_it_stops() {
        assert!(seen_by(2, &[]).leaving().coordinates("billing"));
    }
}
