//! Check 4: the final read has every acked record, unchanged and at its acked offset (invariant
//! R1).

use crate::findings::Findings;
use crate::index::Index;
use crate::violation::Violation;

/// Ignores records below the start of the final read, which retention may have deleted.
pub fn check(index: &Index<'_>, findings: &mut Findings) {
    for (op, append) in index.history.appends() {
        if let Some(offset) = append.acked().filter(|offset| *offset >= index.start)
            && !index.contains(offset, op, append.hash)
        {
            findings.add(Violation::Lost {
                op,
                offset,
                instead: index.record_at(offset).map(|found| found.op()),
            });
        }
    }
}
