//! Tests where a tail looks for copies, and what it says when it finds none (invariant H12).

use crate::support::*;
use router_core::Chains;
use router_core::tail::{Effect, Input, RelaySettings, TailRelay};
use seamlog_wire::bucket::Object;
use seamlog_wire::meta::{MetaItem, NodeState};
use seamlog_wire::msg::FromSegd;
use seamlog_wire::{ErrorCode, Machine, NodeId, Offset, WireError};
use std::assert_matches;
use std::collections::BTreeSet;

/// Follows the range from offset 2 while each stream `breaks` or else stays silent. Returns the
/// error, its time in seconds, and the nodes that the tail tried.
fn read_in_vain(chains: &Chains, breaks: bool) -> (WireError, u64, BTreeSet<u32>) {
    let mut tail = TailRelay::new(RANGE, Offset(2), None, 0, RelaySettings::default());
    let mut now = 0;
    let mut input = Input::ChainChanged;
    let mut tried = BTreeSet::new();
    loop {
        let mut broken = None;
        for effect in step(&mut tail, now, input, chains) {
            if let Effect::Open { stream, node, .. } = effect {
                tried.insert(node.0);
                broken = breaks.then_some(Input::Broken { stream });
            } else if let Effect::Failed { error } = effect {
                return (error, now / 1_000_000, tried);
            }
        }
        input = broken.unwrap_or_else(|| {
            now = tail.next_deadline().unwrap().0;
            Input::Tick
        });
    }
}

#[test]
fn a_tail_tries_the_live_holders_and_then_names_all_of_them() {
    let mut moved = view(1, None, sealed(0, 9, 2));
    moved.holders = [30, 31, 32].map(NodeId).into();
    let chains = chains([MetaItem::from(moved), node(32, NodeState::Dead)]);
    for breaks in [true, false] {
        let (error, seconds, tried) = read_in_vain(&chains, breaks);
        let from = Offset(2);
        let end = Some(Offset(9));
        assert_eq!(
            (error.code, error.retryable),
            (ErrorCode::NoCopy { from, end }, true)
        );
        assert_eq!((seconds, tried), (3, [30, 31].into()));
        assert!(
            error
                .detail
                .contains("segd-30 (live), segd-31 (live), segd-32 (dead)")
        );
    }
}

#[test]
fn an_open_segment_lacks_copies_only_when_all_its_nodes_are_dead() {
    let mut chains = chains([segment(1, None, open(0)), node(10, NodeState::Dead)]);
    assert_eq!(read_in_vain(&chains, true).0.code, ErrorCode::Unavailable);
    apply(&mut chains, [11, 12].map(|id| node(id, NodeState::Dead)));
    let (error, seconds, _) = read_in_vain(&chains, true);
    let from = Offset(2);
    let end = None;
    assert_eq!((error.code, seconds), (ErrorCode::NoCopy { from, end }, 3));
}

#[test]
fn the_wait_for_a_copy_starts_again_when_a_recovery_ends() {
    let mut chains = chains([segment(1, None, open(0))]);
    apply(
        &mut chains,
        [10, 11, 12].map(|id| node(id, NodeState::Dead)),
    );
    let mut tail = TailRelay::new(RANGE, Offset(2), None, 0, RelaySettings::default());
    step(&mut tail, 0, Input::ChainChanged, &chains);
    apply(
        &mut chains,
        [segment(1, None, sealed(0, 9, 2)), node(11, NodeState::Live)],
    );
    let effects = step(&mut tail, 4_000_000, Input::ChainChanged, &chains);
    assert!(
        matches!(
            effects.last(),
            Some(Effect::Open {
                node: NodeId(11),
                ..
            })
        ),
        "{effects:?}"
    );
}

#[test]
fn a_reader_is_advised_to_give_records_up_only_when_all_holders_are_dead() {
    let mut chains = chains([segment(1, None, sealed(0, 9, 2))]);
    for id in [10, 11, 12] {
        apply(&mut chains, [node(id, NodeState::Dead)]);
        let detail = chains.no_copy(RANGE, Offset(2)).unwrap().detail;
        let says = ["no live node", "give the records up", "seam status"];
        let expected = [id == 12, id == 12, id != 12];
        assert_eq!(says.map(|it| detail.contains(it)), expected, "{detail}");
    }
}

/// Returns a sealed segment that has an object, and these holders.
fn uploaded(holders: &[u32]) -> MetaItem {
    let mut view = view(1, None, sealed(0, 9, 2));
    view.holders = holders.iter().copied().map(NodeId).collect();
    view.object = Some(Box::new(Object {
        version: 0,
        tag: 1,
        bytes: 100,
        footer_at: 50,
        largest_ms: 0,
        is_bad: false,
    }));
    MetaItem::from(view)
}

#[test]
fn a_tail_tries_all_holders_and_then_other_nodes_for_the_object() {
    for holders in [&[][..], &[30, 31]] {
        let (error, seconds, tried) = read_in_vain(&chains([uploaded(holders)]), true);
        assert!(matches!(error.code, ErrorCode::NoCopy { .. }) && seconds == 3);
        assert!(error.detail.contains("from the bucket"), "{error}");
        assert!(holders.iter().all(|it| tried.contains(it)) && tried.len() >= holders.len() + 3);
    }
}

#[test]
fn a_node_that_waits_for_the_bucket_is_not_left_and_the_next_gets_its_chance() {
    let chains = chains([uploaded(&[])]);
    let mut tail = TailRelay::new(RANGE, Offset(2), None, 0, RelaySettings::default());
    let [Effect::Open { stream, node, .. }] = step(&mut tail, 0, Input::ChainChanged, &chains)[..]
    else {
        panic!("the tail opens no stream");
    };
    for now_us in (0..20_000_000).step_by(250_000) {
        let msg = FromSegd::Waiting;
        let payload = Default::default();
        let waiting = Input::FromSegd {
            stream,
            msg,
            payload,
        };
        assert_eq!(step(&mut tail, now_us, Input::Tick, &chains), []);
        assert_eq!(step(&mut tail, now_us, waiting, &chains), []);
    }
    let effects = step(&mut tail, 20_000_000, Input::Broken { stream }, &chains);
    assert_matches!(effects[..], [_, Effect::Open { node: next, .. }] if next != node);
}
