//! Tests which routers withdraw from a range.

use crate::support::*;
use router_core::Chains;
use router_core::withdrawals::Withdrawals;
use seamlog_wire::NodeId;
use seamlog_wire::meta::MetaItem;
use seamlog_wire::routers::Upstream;

const METAD: u32 = 0;
const LOG: &str = "seam.group.g";

/// A group's log has a sealed segment on the nodes 10 to 12, and its head on 20 to 22.
fn two_segments() -> Chains {
    let MetaItem::Topic(mut log) = topic() else {
        unreachable!("it is a topic")
    };
    log.name = LOG.to_owned();
    chains([
        MetaItem::Topic(log),
        segment(1, None, sealed(0, 5, 2)),
        segment(2, Some(1), open(5)),
    ])
}

fn lost(ids: &[u32]) -> Vec<Upstream> {
    let upstream = |id: &u32| match *id {
        METAD => Upstream::Metad,
        id => Upstream::Node(NodeId(id)),
    };
    ids.iter().map(upstream).collect()
}

#[test]
fn a_router_withdraws_only_from_what_another_serves_better() {
    let rows: [[&[u32]; 4]; 8] = [
        [&[20], &[], &[1], &[]],
        [&[10, 11, 21, 22], &[], &[], &[]],
        [&[10, 11, 12], &[], &[1], &[]],
        [&[20], &[20], &[], &[]],
        [&[METAD], &[], &[1], &[1]],
        [&[METAD], &[METAD], &[], &[]],
        [&[METAD], &[20], &[2], &[]],
        [&[10, 11, 12], &[20], &[2], &[]],
    ];
    for [first, second, withdrawn, hidden] in rows {
        let found = Withdrawals::among(&two_segments(), &[(1, lost(first)), (2, lost(second))]);
        assert_eq!(found.of_range(RANGE), withdrawn, "{first:?}, {second:?}");
        assert_eq!(found.of_log(|| LOG.to_owned()), withdrawn);
        assert_eq!(found.hidden, hidden, "{first:?}, {second:?}");
    }
}

#[test]
fn an_isolated_router_keeps_what_can_commit_on_its_side() {
    for (gone, keeps) in [
        (&[][..], true),
        (&[21], true),
        (&[20], false),
        (&[21, 22], false),
    ] {
        let found = Withdrawals::in_isolation(&two_segments(), 1, &lost(gone), &[2]);
        assert_eq!(
            found.of_range(RANGE),
            if keeps { &found.presumed[..] } else { &[1] }
        );
        assert_eq!(found.presumed.is_empty(), gone.is_empty());
    }
}
