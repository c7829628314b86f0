//! Tests what router 1 tells a connection while the list of routers changes.

use super::*;
use crate::leaders::Brokers;
use crate::leaders::tests::{in_zones, seen_by};

const NEWEST: RangeId = RangeId(999);

fn at(seconds: u64) -> Tick {
    Tick(seconds * 1_000_000)
}

/// Returns the history in which each list begins at its second.
fn history(lists: &[(u64, &Brokers)]) -> Arc<BrokerHistory> {
    let mut history = BrokerHistory::new(Arc::new(lists[0].1.clone()));
    for (second, list) in &lists[1..] {
        history.change(at(*second), Arc::new((*list).clone()), NEWEST);
    }
    Arc::new(history)
}

/// Returns a connection that was opened at the second `opened`, and has a request at `now`.
fn connection(opened: u64, now: u64, history: &Arc<BrokerHistory>) -> Steering {
    let mut steering = Steering::new(at(opened), history.clone());
    steering.begin(at(now), history.clone(), "app");
    steering
}

fn facts(range: RangeId, topic: u64, replicas: u8, offline: u8) -> impl Fn() -> Option<RangeFacts> {
    move || {
        let copies = RangeCopies {
            lacking: offline,
            offline,
            is_dead: false,
        };
        Some(RangeFacts {
            topic: TopicId(topic),
            partition: range.into(),
            replicas,
            copies,
        })
    }
}

fn led_by(list: &Brokers, id: u32) -> impl Iterator<Item = RangeId> {
    let ranges = (1..).map(RangeId);
    ranges.filter(move |range| list.leader(*range, None) == id)
}

fn first_led_by(list: &Brokers, id: u32) -> RangeId {
    led_by(list, id).next().unwrap()
}

#[test]
fn a_client_id_names_a_zone_as_a_word_of_its_own() {
    for (id, zone) in [
        ("zone=a", Some("a")),
        ("billing,zone=eu-1b,-consumer-2", Some("eu-1b")),
        ("billing zone=a", Some("a")),
        ("timezone=utc", None),
        ("", None),
    ] {
        assert_eq!(zone_in(id), zone);
    }
}

#[test]
fn a_change_is_recent_from_when_it_settles() {
    let one = seen_by(1, &[]);
    let two = seen_by(1, &[2]);
    let grown = history(&[(0, &one), (10, &two)]);
    let recent = [12, 13, 22, 23].map(|second| grown.settled_within(at(second), 10_000));
    assert_eq!(recent, [false, true, true, false]);
    assert!(!history(&[(0, &one)]).settled_within(at(1), 10_000));
}

#[test]
fn each_topic_is_refused_once_when_a_change_has_settled() {
    let one = seen_by(1, &[]);
    let two = seen_by(1, &[2]);
    let three = seen_by(1, &[2, 3]);
    let (kept, moved) = (first_led_by(&two, 1), first_led_by(&two, 2));
    let grown = history(&[(0, &one), (10, &two)]);
    let mut steering = connection(5, 12, &grown);
    assert!(!steering.refuses(facts(moved, 1, 3, 0)));
    steering.begin(at(13), grown.clone(), "app");
    assert!(!steering.refuses(facts(kept, 1, 3, 0)));
    let refusals = [1, 1, 2, 2].map(|topic| steering.refuses(facts(moved, topic, 3, 0)));
    assert_eq!(refusals, [true, false, true, false]);
    steering.begin(at(100), grown, "app");
    assert!(!steering.refuses(facts(moved, 1, 3, 0)));

    let again = history(&[(0, &one), (10, &two), (101, &three)]);
    steering.begin(at(104), again, "app");
    let answers = [(); 2].map(|()| steering.place_fetch(moved, "", facts(moved, 1, 3, 0)));
    assert_eq!(answers, [Some(Elsewhere::NotLeader), None]);
}

#[test]
fn a_client_that_reconnects_after_a_refusal_is_served() {
    let two = seen_by(1, &[2]);
    let grown = history(&[(0, &seen_by(1, &[])), (10, &two)]);
    let refuses =
        |opened| connection(opened, 14, &grown).refuses(facts(first_led_by(&two, 2), 1, 3, 0));
    assert_eq!([12, 13].map(refuses), [true, false]);
}

#[test]
fn a_client_with_a_zone_is_refused_by_its_own_leaders() {
    let one = in_zones(&["a"]);
    let two = in_zones(&["a", "b"]);
    let grown = history(&[(0, &one), (10, &two)]);
    for (id, leader, is_refused) in [("zone=a", 2, false), ("zone=b", 1, true)] {
        let mut steering = connection(5, 13, &grown);
        steering.begin(at(13), grown.clone(), id);
        let range = first_led_by(&two, leader);
        assert_eq!(steering.refuses(facts(range, 1, 3, 0)), is_refused);
    }
}

#[test]
fn one_batch_waits_for_all_partitions_that_a_router_has_gained() {
    let three = seen_by(1, &[2, 3]);
    let two = seen_by(1, &[2]);
    let is_gained = |range: &RangeId| three.leader(*range, None) == 3;
    let gained = Vec::from_iter(led_by(&two, 1).filter(is_gained).take(2));
    let shrunk = history(&[(0, &three), (10, &two)]);
    let mut steering = connection(5, 300, &shrunk);
    assert!(!steering.holds(first_led_by(&three, 1), || None));
    assert!(!steering.holds(first_led_by(&two, 2), || None));
    let newer = led_by(&two, 1).find(|it| *it > NEWEST && is_gained(it));
    assert!(!steering.holds(newer.unwrap(), || None));
    let waits = [gained[0], gained[0], gained[1]].map(|range| steering.holds(range, || None));
    assert_eq!(waits, [true, false, false]);
    assert!(!connection(5, 400, &shrunk).holds(gained[0], || None));
}

#[test]
fn a_router_that_has_started_has_gained_all_its_partitions() {
    let mut lists = vec![seen_by(0, &[])];
    lists.extend((1..40).map(|last| seen_by(1, &Vec::from_iter(2..=last))));
    let mut starts = Vec::from_iter(lists.iter().map(|list| (1, list)));
    let later = seen_by(1, &[2]);
    starts.push((60, &later));
    let range = first_led_by(&lists[39], 1);
    assert!(connection(70, 70, &history(&starts)).holds(range, || None));
    assert!(!connection(70, 70, &history(&starts[..2])).holds(range, || None));
}

#[test]
fn a_fetch_goes_to_an_online_replica_in_its_rack_unless_it_has_come_back() {
    let list = in_zones(&["a", "b", "c"]);
    let range = first_led_by(&list, 1);
    let steady = history(&[(0, &list)]);
    let last = list.replicas(range, 3, None)[2];
    let rack = list.zone(last).unwrap();
    let redirect = Elsewhere::PreferredReplica(last);
    let mut steering = connection(5, 5, &steady);
    for (rack, replicas, offline) in [("a", 3, 0), ("x", 3, 0), (rack, 2, 0), (rack, 3, 1)] {
        let facts = facts(range, 1, replicas, offline);
        assert_eq!(steering.place_fetch(range, rack, facts), None);
    }
    // librdkafka may fetch once more before it leaves.
    let sent = Some(redirect);
    for (second, answer) in [(5, sent), (5, sent), (6, None), (14, None), (15, sent)] {
        steering.begin(at(second), steady.clone(), "app");
        assert_eq!(
            steering.place_fetch(range, rack, facts(range, 1, 3, 0)),
            answer
        );
    }
}

#[test]
fn the_preferred_replica_refuses_no_fetch_of_its_rack() {
    let list = in_zones(&["a", "b"]);
    let grown = history(&[(0, &in_zones(&["a"])), (10, &list)]);
    let mut steering = connection(5, 13, &grown);
    let range = first_led_by(&list, 2);
    assert_eq!(
        steering.place_fetch(range, "a", facts(range, 1, 3, 0)),
        None
    );
}
