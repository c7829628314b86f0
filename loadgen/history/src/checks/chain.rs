//! Check 9: in the chain that metad describes, every segment starts where the previous one ends,
//! decided ends never change, segments leave only from the front or into a merged one, and every
//! acked record lies in a segment (invariants R3 and R5).

use crate::findings::Findings;
use crate::history::{ChainSegment, ChainSnapshot};
use crate::index::Index;
use crate::violation::Violation;
use std::collections::{BTreeMap, BTreeSet};

/// Checks the links in every snapshot, compares consecutive snapshots unless their calls
/// overlapped, and compares the last one with the acks and the final read. Ignores acks below the
/// log start.
pub fn check(index: &Index<'_>, findings: &mut Findings) {
    let mut chains: Vec<&ChainSnapshot> = index.history.chains.iter().collect();
    chains.sort_by_key(|chain| chain.return_us);
    chains.iter().for_each(|chain| check_links(chain, findings));
    for pair in chains.windows(2) {
        // Calls that overlapped in time may have been served in either order.
        if pair[0].return_us < pair[1].invoke_us {
            check_only_grew(pair[0], pair[1], findings);
        }
    }
    if let Some(last) = chains.last() {
        check_matches_log(last, index, findings);
    }
}

fn check_links(chain: &ChainSnapshot, findings: &mut Findings) {
    for pair in chain.segments.windows(2) {
        let [before, after] = [pair[0], pair[1]];
        if before.end != Some(after.start) || before.next != Some(after.id) {
            findings.add(Violation::ChainBroken {
                segment: before.id,
                end: before.end,
                next: before.next,
                following: after.id,
                start: after.start,
            });
        }
    }
    for &ChainSegment { id, start, end, .. } in &chain.segments {
        if let Some(end) = end.filter(|end| *end < start) {
            findings.add(Violation::SegmentInverted {
                segment: id,
                start,
                end,
            });
        }
    }
}

fn check_only_grew(before: &ChainSnapshot, after: &ChainSnapshot, findings: &mut Findings) {
    let now: BTreeMap<u64, &ChainSegment> = after.segments.iter().map(|s| (s.id, s)).collect();
    let start = after.segments.first().map_or(0, |first| first.start);
    let earlier = BTreeSet::from_iter(before.segments.iter().map(|it| it.id));
    let is_new_merge = |it: &&ChainSegment| it.is_merged && !earlier.contains(&it.id);
    let merged = Vec::from_iter(after.segments.iter().filter(is_new_merge));
    for was in &before.segments {
        let Some(is) = now.get(&was.id) else {
            let covers = |it: &&ChainSegment| it.start <= was.start && was.end <= it.end;
            // Retention may delete whole segments, oldest first.
            let is_trimmed = was.end.is_some_and(|end| end <= start) && !after.segments.is_empty();
            if !is_trimmed && !merged.iter().any(covers) {
                findings.add(Violation::SegmentVanished {
                    segment: was.id,
                    told_us: before.return_us,
                    asked_us: after.invoke_us,
                });
            }
            continue;
        };
        let mut same = |what: &str, before: Option<u64>, after: Option<u64>| {
            if let Some(before) = before.filter(|_| before != after) {
                findings.add(Violation::SegmentChanged {
                    segment: was.id,
                    what: what.to_owned(),
                    before,
                    after,
                });
            }
        };
        same("start", Some(was.start), Some(is.start));
        same("end", was.end, is.end);
        if !merged.iter().any(|it| Some(it.id) == is.next) {
            same("next", was.next, is.next);
        }
    }
}

fn check_matches_log(chain: &ChainSnapshot, index: &Index<'_>, findings: &mut Findings) {
    let (Some(first), Some(head)) = (chain.segments.first(), chain.segments.last()) else {
        return;
    };
    let start = first.start;
    let end = head.end.unwrap_or(u64::MAX);
    for ack in &index.acks {
        let is_trimmed = ack.offset < index.start;
        if !is_trimmed && !(start..end).contains(&ack.offset) {
            findings.add(Violation::OutsideChain {
                op: ack.op,
                offset: ack.offset,
                start,
                end,
            });
        }
    }
    for segment in &chain.segments {
        if let Some(decided_end) = segment.end.filter(|end| *end > index.end) {
            findings.add(Violation::ChainBeyondLog {
                segment: segment.id,
                decided_end,
                end: index.end,
            });
        }
    }
}
