//! Check 2: a record that was acked before another record was sent has the lower offset.

use crate::findings::Findings;
use crate::index::{Index, running_max};
use crate::violation::Violation;

/// The later record needs no ack: its offset then comes from the final read.
pub fn check(index: &Index<'_>, findings: &mut Findings) {
    let written = index.history.appends().filter_map(|(op, append)| {
        let offset = append.acked().or_else(|| index.offset_of(op))?;
        Some((append.invoke_us, op, offset))
    });
    let mut written: Vec<_> = written.collect();
    written.sort_unstable();
    let mut highest_ack_before = running_max(&index.acks, |ack| ack.return_us, |ack| ack.offset);
    for (invoke_us, later, later_offset) in written {
        if let Some(ack) = highest_ack_before(invoke_us).filter(|ack| ack.offset >= later_offset) {
            findings.add(Violation::Overtaken {
                acked: ack.op,
                acked_offset: ack.offset,
                return_us: ack.return_us,
                later,
                later_offset,
                invoke_us,
            });
        }
    }
}
