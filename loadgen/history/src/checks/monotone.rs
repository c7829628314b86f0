//! Check 8: the log start and the high watermark that queries return never decrease in real time.
//! The end covers every record acked before the query, and no record that was not yet sent
//! (invariant R7).

use crate::findings::Findings;
use crate::index::{Index, running_max};
use crate::violation::Violation;

pub fn check(index: &Index<'_>, findings: &mut Findings) {
    check_never_decreases(index, findings);
    let mut highest_ack_before = running_max(&index.acks, |ack| ack.return_us, |ack| ack.offset);
    for query in &index.queries {
        let (latest, asked_us, told_us) = (query.latest, query.invoke_us, query.return_us);
        if let Some(ack) = highest_ack_before(asked_us).filter(|ack| ack.offset >= latest) {
            findings.add(Violation::EndBelowAck {
                latest,
                asked_us,
                op: ack.op,
                offset: ack.offset,
                return_us: ack.return_us,
            });
        }
        if latest > index.end {
            findings.add(Violation::EndAboveLog {
                latest,
                told_us,
                end: index.end,
            });
        }
        let last = latest.checked_sub(1).and_then(|last| index.record_at(last));
        if let Some((op, sent)) = last.and_then(|last| Some((last.op(), index.sent(last.op())?)))
            && sent.invoke_us > told_us
        {
            findings.add(Violation::EndAheadOfSend {
                latest,
                told_us,
                op,
                invoke_us: sent.invoke_us,
            });
        }
    }
}

fn check_never_decreases(index: &Index<'_>, findings: &mut Findings) {
    let mut answered = index.queries.clone();
    answered.sort_by_key(|query| query.return_us);
    let mut end_before = running_max(&answered, |q| q.return_us, |q| q.latest);
    let mut start_before = running_max(&answered, |q| q.return_us, |q| q.earliest);
    for query in &index.queries {
        let start = start_before(query.invoke_us);
        let end = end_before(query.invoke_us);
        if let Some(before) = end.filter(|before| before.latest > query.latest) {
            findings.add(Violation::EndFell {
                latest: before.latest,
                told_us: before.return_us,
                later_latest: query.latest,
                asked_us: query.invoke_us,
            });
        }
        if let Some(before) = start.filter(|before| before.earliest > query.earliest) {
            findings.add(Violation::StartFell {
                earliest: before.earliest,
                told_us: before.return_us,
                later_earliest: query.earliest,
                asked_us: query.invoke_us,
            });
        }
    }
}
