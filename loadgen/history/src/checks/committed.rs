//! Check 7: readers see only committed records. No record is read before it was sent, and neither
//! the final read nor a later query ends below a record that was read (invariants R6 and R7).

use crate::findings::Findings;
use crate::history::{OffsetQuery, TailHistory};
use crate::index::{Index, running_max};
use crate::violation::{Source, Violation};

pub fn check(index: &Index<'_>, findings: &mut Findings) {
    for (source, delivery) in index.history.deliveries() {
        let op = delivery.op();
        let offset = delivery.offset;
        if let Some(sent) = index.sent(op)
            && sent.invoke_us > delivery.at_us
        {
            let read_us = delivery.at_us;
            let invoke_us = sent.invoke_us;
            findings.add(Violation::ReadBeforeSent {
                source,
                op,
                offset,
                read_us,
                invoke_us,
            });
        }
        if offset >= index.end {
            findings.add(Violation::TakenBack {
                source,
                op,
                offset,
                end: index.end,
            });
        }
    }
    for tail in &index.history.tails {
        check_ends_cover_reads(tail, &index.queries, findings);
    }
}

fn check_ends_cover_reads(tail: &TailHistory, queries: &[&OffsetQuery], findings: &mut Findings) {
    let mut highest_read_before = running_max(tail.deliveries(), |d| d.at_us, |d| d.offset);
    for query in queries {
        let highest = highest_read_before(query.invoke_us);
        if let Some(read) = highest.filter(|read| read.offset >= query.latest) {
            findings.add(Violation::EndBelowRead {
                latest: query.latest,
                asked_us: query.invoke_us,
                source: Source::Tail(tail.client),
                offset: read.offset,
                read_us: read.at_us,
            });
        }
    }
}
