//! Tests the choice of leaders, replicas and coordinators.

use super::*;

pub fn seen_by(own: u32, others: &[u32]) -> Brokers {
    let router = |id: u32| RouterView {
        id,
        name: format!("router-{id}"),
        addr: format!("host-{id}:7000"),
        kafka_host: format!("host-{id}"),
        kafka_port: 9092,
        listeners: Vec::new(),
    };
    Brokers::new(router(own), others.iter().copied().map(router))
}

/// Returns the view of router 1, if the routers from 1 on are in these `zones`.
pub fn in_zones(zones: &[&str]) -> Brokers {
    let others = Vec::from_iter(2..=zones.len() as u32);
    seen_by(1, &others).in_zones(|router| Some(zones[router.id as usize - 1].to_owned()))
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
            let range = RangeId(number);
            let group = format!("group-{number}");
            assert_eq!(
                view.replicas(range, 2, None),
                views[0].replicas(range, 2, None)
            );
            assert_eq!(view.coordinator(&group), views[0].coordinator(&group));
            ranges += u32::from(view.replicas(range, 1, None) == [view.own().id]);
            groups += u32::from(view.coordinates(&group));
        }
        assert!(ranges > 240 && groups > 240, "{ranges}, {groups}");
        assert_eq!(view.controller().id, 1);
    }
}

#[test]
fn a_router_that_leaves_moves_only_its_own_ranges() {
    let before = seen_by(2, &[1, 3]);
    let after = seen_by(1, &[3]);
    assert_eq!(before.leaving().all(), after.all());
    for range in (0..100).map(RangeId) {
        let mut expected = before.replicas(range, 3, None);
        expected.retain(|id| *id != 2);
        assert_eq!(after.replicas(range, 2, None), expected);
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
        assert_eq!(
            seen_by(2, &[]).partition(RangeId(1), 3, copies, None),
            expected
        );
    }
}

#[test]
fn a_router_without_metad_leads_only_when_it_is_the_last() {
    let lost = [
        (1, vec![seamlog_wire::routers::Upstream::Metad]),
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

#[test]
fn a_zone_shares_its_leaders_and_the_replicas_name_those_of_the_others() {
    let view = in_zones(&["a", "a", "b", "b", "c"]);
    let mut first = 0;
    let without_zones = seen_by(1, &[2, 3, 4, 5]);
    for range in (0..300).map(RangeId) {
        let leaders = ["a", "b", "c"].map(|zone| view.leader_within(range, zone).unwrap());
        assert_eq!(leaders.map(|id| id.div_ceil(2)), [1, 2, 3]);
        first += u32::from(leaders[0] == 1);
        for zone in [None, Some("a"), Some("c"), Some("x")] {
            let mut replicas = view.replicas(range, 3, zone);
            assert_eq!(replicas[0], view.leader(range, zone));
            replicas.sort_unstable();
            assert_eq!(replicas, leaders);
        }
        for zone in [None, Some("x")] {
            assert_eq!(view.leader(range, zone), without_zones.leader(range, None));
        }
    }
    assert!((120..180).contains(&first), "{first}");
}

#[test]
fn a_router_that_has_withdrawn_does_not_lead_for_its_zone() {
    let lost = [
        (1, vec![seamlog_wire::routers::Upstream::Metad]),
        (2, Vec::new()),
    ];
    let mut withdrawals = Withdrawals::among(&Default::default(), &lost);
    withdrawals.hidden.clear();
    let view = in_zones(&["a", "b"]).with(Arc::new(withdrawals));
    assert_eq!(view.replicas(RangeId(1), 2, Some("a")), [2, 1]);
    assert_eq!(view.leader_within(RangeId(1), "a"), None);
}

/// Returns the partitions of each of 200 topics that have this many.
fn topics(count: u64) -> impl Iterator<Item = Vec<Partition>> {
    (0..200).map(move |topic| {
        let ranges = Vec::from_iter((0..count).map(|index| RangeId(topic * count + index)));
        Vec::from_iter(ranges.iter().map(|it| Partition::among(&ranges, *it)))
    })
}

fn balancing(routers: &[u32]) -> Brokers {
    seen_by(routers[0], &routers[1..]).at_level(LEVEL_OF_0_4)
}

#[test]
fn the_routers_lead_equal_shares_of_a_small_topic_once_all_of_them_can() {
    for (routers, count) in [(2, 2), (3, 3), (3, 4), (5, 2), (4, 32)] {
        let ids = Vec::from_iter(1..=routers);
        let is_even = |view: &Brokers, topic: &[Partition]| {
            let share = |id: &u32| {
                topic
                    .iter()
                    .filter(|it| view.leader(**it, None) == *id)
                    .count()
            };
            ids.iter().map(share).max() <= ids.iter().map(|id| share(id) + 1).min()
        };
        let new = balancing(&ids);
        let old = balancing(&ids).at_level(LEVEL_OF_0_4 - 1);
        assert!(topics(count).all(|topic| is_even(&new, &topic)));
        assert!(!topics(count).all(|topic| is_even(&old, &topic)));
    }
}

#[test]
fn a_change_of_the_routers_moves_few_leaders_of_small_topics() {
    for (with, without) in [
        (&[1, 2, 3][..], &[1, 3][..]),
        (&[1, 2, 3, 4, 5], &[1, 2, 3, 4]),
    ] {
        for count in [2, 4, 12, 32] {
            let before = balancing(with);
            let after = balancing(without);
            let has_moved = |it: &Partition| before.leader(*it, None) != after.leader(*it, None);
            let moved = topics(count).flatten().filter(has_moved).count() as u64;
            let least = 200 * count / with.len() as u64;
            assert!(moved <= least * 5 / 3, "{moved} for {least} of {count}");
        }
    }
}

#[test]
fn the_replicas_of_a_small_topic_include_the_leader_for_each_zone() {
    let view = in_zones(&["a", "a", "b", "b", "c", "c"]).at_level(LEVEL_OF_0_4);
    for partition in topics(4).flatten() {
        let mut leaders = ["a", "b", "c"].map(|zone| view.leader(partition, Some(zone)));
        let mut replicas = view.replicas(partition, 3, Some("b"));
        assert_eq!(replicas[0], leaders[1]);
        leaders.sort_unstable();
        replicas.sort_unstable();
        assert_eq!(replicas, leaders);
    }
}
