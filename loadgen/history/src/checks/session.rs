//! Check 3: the records of one producer have offsets in the order in which it sent them. This holds
//! for the acks, and for the final read, which also has records without an ack.

use crate::findings::Findings;
use crate::history::RecordId;
use crate::index::Index;
use crate::violation::{Source, Violation};
use std::collections::BTreeMap;

pub fn check(index: &Index<'_>, findings: &mut Findings) {
    for session in &index.history.sessions {
        let mut highest: Option<(RecordId, u64)> = None;
        for (later, append) in session.records() {
            let Some(offset) = append.acked() else {
                continue;
            };
            match highest {
                Some((earlier, earlier_offset)) if earlier_offset >= offset => {
                    let source = Source::Ack;
                    findings.add(Violation::OutOfOrder {
                        source,
                        earlier,
                        earlier_offset,
                        later,
                        later_offset: offset,
                    });
                }
                Some(_) | None => highest = Some((later, offset)),
            }
        }
    }
    let mut newest: BTreeMap<u32, (RecordId, u64)> = BTreeMap::new();
    for delivery in index.log.iter() {
        let op = delivery.op();
        // Check 5 reports second copies and records that nobody sent.
        if index.offset_of(op) != Some(delivery.offset) {
            continue;
        }
        match newest.get(&op.client) {
            Some((later, later_offset)) if later.sequence > op.sequence => {
                findings.add(Violation::OutOfOrder {
                    source: Source::FinalRead,
                    earlier: op,
                    earlier_offset: delivery.offset,
                    later: *later,
                    later_offset: *later_offset,
                });
            }
            Some(_) | None => drop(newest.insert(op.client, (op, delivery.offset))),
        }
    }
}
