//! Check 1: acks, tails and the final read agree on the record at each offset (invariants R2 and
//! R7).

use crate::findings::Findings;
use crate::index::Index;
use crate::violation::{Source, Violation, Witness};

pub fn check(index: &Index<'_>, findings: &mut Findings) {
    let witness = |source, op, hash| Witness { source, op, hash };
    let mut compare = |offset, first: Witness, second: Witness| {
        if (first.op, first.hash) != (second.op, second.hash) {
            findings.add(Violation::TwoContents {
                offset,
                first,
                second,
            });
        }
    };
    let acks = index.acks.iter().map(|ack| {
        let hash = index.sent(ack.op).map_or(0, |append| append.hash);
        (ack.offset, witness(Source::Ack, ack.op, hash))
    });
    let reads = index.history.deliveries();
    let reads = reads.map(|(source, d)| (d.offset, witness(source, d.op(), d.hash)));
    let mut not_in_log = Vec::new();
    for (offset, seen) in acks.chain(reads) {
        match index.record_at(offset) {
            Some(d) => compare(offset, witness(Source::FinalRead, d.op(), d.hash), seen),
            None => not_in_log.push((offset, seen)),
        }
    }
    // Where the final read has no record, the other witnesses must agree with each other.
    not_in_log.sort_by_key(|(offset, _)| *offset);
    for pair in not_in_log.windows(2).filter(|pair| pair[0].0 == pair[1].0) {
        compare(pair[0].0, pair[0].1, pair[1].1);
    }
}
