//! Tests what a router says about the copies of a range.

use crate::support::*;
use seamlog_wire::meta::{MetaItem, NodeState};
use seamlog_wire::routers::{DegradedRange, RangePage};
use seamlog_wire::{NodeId, RangeId, SegmentId};

fn page(good_copies: u8, stuck: Option<u64>) -> RangePage {
    let degraded = vec![DegradedRange {
        range: RANGE,
        good_copies,
        stuck: stuck.map(SegmentId),
    }];
    RangePage {
        degraded,
        ..RangePage::default()
    }
}

#[test]
fn a_range_is_dead_only_without_a_primary_and_without_a_way_to_another() {
    for (dead, answers, told, expected) in [
        (&[][..], false, page(2, None), (1, 0, false)),
        (&[10], false, page(3, None), (1, 1, false)),
        (&[11, 12], false, page(3, None), (2, 2, false)),
        (&[10, 11], false, page(3, None), (2, 2, true)),
        (&[10], false, page(1, Some(1)), (2, 1, true)),
        (&[10], false, page(1, Some(9)), (2, 1, false)),
        (&[10, 11], true, page(1, Some(1)), (2, 0, false)),
    ] {
        let mut chains = chains([segment(1, None, open(0))]);
        apply(
            &mut chains,
            dead.iter().map(|id| node(*id, NodeState::Dead)),
        );
        chains.away = dead
            .iter()
            .filter(|_| !answers)
            .map(|id| NodeId(*id))
            .collect();
        chains.take_page(told);
        let found = chains.copies_of(RANGE);
        assert_eq!(
            (found.lacking, found.offline, found.is_dead),
            expected,
            "{dead:?}"
        );
    }
}

#[test]
fn a_page_replaces_only_its_own_span() {
    let mut chains = chains([segment(1, None, open(0))]);
    chains.take_page(page(2, None));
    for (next, lacking) in [(Some(RANGE), 1), (None, 0)] {
        chains.take_page(RangePage {
            next,
            ..RangePage::default()
        });
        assert_eq!(chains.copies_of(RANGE).lacking, lacking);
        assert_eq!(chains.next_page(), next.unwrap_or(RangeId(0)));
    }
}

#[test]
fn new_replicas_are_being_added_until_metad_has_counted_them() {
    let mut chains = chains([segment(1, None, open(0))]);
    chains.take_page(page(2, None));
    assert_eq!(chains.copies_to_add(RANGE), 0);
    chains.take_page(RangePage::default());
    let [mut topic, mut head] = [topic(), segment(1, None, open(0))];
    if let (MetaItem::Topic(topic), MetaItem::Segment(head)) = (&mut topic, &mut head) {
        topic.config.replicas = 5;
        head.spec.replicas.extend([NodeId(20), NodeId(21)]);
    }
    apply(&mut chains, [topic, head]);
    assert_eq!(chains.copies_to_add(RANGE), 2);
    for (told, adding) in [(page(4, None), 1), (RangePage::default(), 0)] {
        chains.take_page(told);
        assert_eq!(chains.copies_to_add(RANGE), adding);
    }
}
