//! Check 5: every record that is read was sent with that content and is in the log only once. A
//! record whose append definitely failed is not in the log (invariant R9).

use crate::findings::Findings;
use crate::history::AppendOutcome;
use crate::index::Index;
use crate::violation::{Source, Violation};

pub fn check(index: &Index<'_>, findings: &mut Findings) {
    for (source, delivery) in index.history.deliveries() {
        let offset = delivery.offset;
        let op = delivery.op();
        // Report a bad record once, for the final read, and not again for every tail.
        if source != Source::FinalRead && index.contains(offset, op, delivery.hash) {
            continue;
        }
        let Some(sent) = index.sent(op) else {
            findings.add(Violation::Phantom {
                source,
                offset,
                op,
                hash: delivery.hash,
            });
            continue;
        };
        if sent.hash != delivery.hash {
            let sent_hash = sent.hash;
            let read_hash = delivery.hash;
            findings.add(Violation::Altered {
                source,
                offset,
                op,
                sent_hash,
                read_hash,
            });
        }
        if sent.outcome == AppendOutcome::Failed {
            findings.add(Violation::FailedButThere { op, offset });
        }
    }
    for delivery in index.log.iter() {
        let op = delivery.op();
        // An acked record belongs at its acked offset, any other record at its first offset.
        let acked = index.sent(op).and_then(|append| append.acked());
        let acked = acked.filter(|at| index.record_at(*at).is_some_and(|found| found.op() == op));
        if let Some(belongs) = acked.or(index.offset_of(op))
            && belongs != delivery.offset
        {
            findings.add(Violation::Twice {
                op,
                offset: belongs,
                again: delivery.offset,
            });
        }
    }
}
