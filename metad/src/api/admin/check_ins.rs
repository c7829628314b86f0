//! Keeps each router's last check-in, for other routers and for operators (ADR 86, 94). In a
//! check-in, a router reports its load and which processes it cannot reach.
//!
//! Only the leader gets them, and it keeps them in memory. It decides nothing from them.

use parking_lot::Mutex;
use seamlog_wire::admin::{NodeInfo, NodeStatus};
use seamlog_wire::routers::{CheckIn, CutFrom, RelayedRouter, RouterCut, RouterLoad};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A check-in counts for this long.
const VALID_FOR: Duration = Duration::from_millis(2_500);
/// The most ranges that one answer covers. The leader holds its lock while it looks at them.
const PAGE_RANGES: usize = 1024;
/// The most ranges that the answers to all routers cover together, counting one answer for each.
const ROUND_RANGES: usize = 8 * PAGE_RANGES;

/// Returns how many ranges one answer covers in a cluster with this many routers.
pub fn page_ranges(routers: usize) -> usize {
    PAGE_RANGES.min(ROUND_RANGES / routers.max(1))
}

#[derive(Default)]
pub struct CheckIns(Mutex<BTreeMap<String, (Instant, CheckIn)>>);

impl CheckIns {
    /// Stores `check_in`, and returns the check-ins of the other routers that it asks for.
    pub fn exchange(&self, now: Instant, mut check_in: CheckIn) -> Vec<RelayedRouter> {
        let unheard = BTreeSet::from_iter(std::mem::take(&mut check_in.unheard));
        let mut all = self.0.lock();
        all.retain(|_, (at, _)| now < *at + VALID_FOR);
        all.insert(check_in.router.clone(), (now, check_in));
        let relay = |name: String| {
            // A router that has given up its Kafka listener may still be registered as a broker.
            let (at, theirs) = all.get(&name).filter(|(_, it)| it.ranges_from.is_some())?;
            Some(RelayedRouter {
                name,
                contacts: theirs.contacts.clone(),
                age_ms: (now - *at).as_millis() as u64,
            })
        };
        unheard.into_iter().filter_map(relay).collect()
    }

    /// Drops the check-in of a removed router, so that no list shows it as running.
    pub fn forget(&self, router: &str) {
        self.0.lock().remove(router);
    }

    /// Returns the loads of the routers that have checked in lately, by name.
    pub fn loads(&self, now: Instant) -> Vec<RouterLoad> {
        let all = self.0.lock();
        let valid = all.values().filter(|(at, _)| now < *at + VALID_FOR);
        valid.filter_map(|(_, it)| it.load.clone()).collect()
    }

    /// Returns the broken links of one `kind` that routers have reported. Leaves out those to a
    /// node that the leader does not hear either, because they are no router's fault.
    pub fn cuts(
        &self,
        now: Instant,
        nodes: &[NodeInfo],
        kind: fn(&CheckIn) -> &[RouterCut],
    ) -> Vec<RouterCut> {
        let runs = |node: &&NodeInfo| !matches!(node.state, NodeStatus::Dead | NodeStatus::Silent);
        let running = BTreeSet::from_iter(nodes.iter().filter(runs).map(|node| &node.name));
        let all = self.0.lock();
        let valid = all.values().filter(|(at, _)| now < *at + VALID_FOR);
        let cuts = valid
            .flat_map(|(_, it)| kind(it))
            .filter(|cut| match &cut.from {
                CutFrom::Node(name) => running.contains(name),
                CutFrom::Metad | CutFrom::Router(_) => true,
            });
        BTreeSet::from_iter(cuts).into_iter().cloned().collect()
    }
}

#[test]
fn a_check_in_counts_for_a_while_and_blames_no_router_for_a_dead_node() {
    let all = CheckIns::default();
    let start = Instant::now();
    let nodes = [("a", NodeStatus::Live), ("b", NodeStatus::Dead)].map(|(name, state)| NodeInfo {
        name: name.into(),
        state,
        ..Default::default()
    });
    let cuts = ["a", "b"].map(|name| RouterCut {
        router: "one".into(),
        from: CutFrom::Node(name.into()),
    });
    let check_in = |router: &str, cuts: &[RouterCut]| CheckIn {
        router: router.into(),
        cuts: cuts.to_vec(),
        unheard: vec!["one".into(), "three".into()],
        ranges_from: Some(seamlog_wire::RangeId(0)),
        ..Default::default()
    };
    all.exchange(start, check_in("one", &cuts));
    for (now, count) in [(start + VALID_FOR / 2, 1), (start + VALID_FOR, 0)] {
        assert_eq!(all.cuts(now, &nodes, |it| &it.cuts), cuts[..count]);
        assert_eq!(all.exchange(now, check_in("two", &[])).len(), count);
    }
}

#[test]
fn a_router_without_a_kafka_listener_shows_its_load_and_is_no_broker() {
    let all = CheckIns::default();
    let start = Instant::now();
    let check_in = CheckIn {
        router: "one".into(),
        unheard: vec!["one".into()],
        load: Some(RouterLoad::default()),
        ..Default::default()
    };
    assert_eq!(all.exchange(start, check_in), []);
    assert_eq!(all.loads(start), [RouterLoad::default()]);
    assert_eq!(all.loads(start + VALID_FOR), []);
}
