//! Finds in a history when appends succeeded again after a fault.

use loadgen_history::ProducerHistory;
use std::ops::Range;

/// Returns the time of the earliest ack for a record that was both sent and acked in `period_us`.
///
/// The period should start when the victim was dead, so that the victim cannot have sent the ack.
pub fn first_ack_us(producers: &[ProducerHistory], period_us: Range<u64>) -> Option<u64> {
    let sent = producers.iter().flat_map(|producer| {
        let index = |us| producer.appends.partition_point(|a| a.invoke_us < us);
        producer.appends[..index(period_us.end)]
            .iter()
            .skip(index(period_us.start))
    });
    let acks_us = sent.filter_map(|append| append.acked().map(|_| append.return_us));
    acks_us.filter(|us| *us <= period_us.end).min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use loadgen_history::{Append, AppendOutcome};

    /// Returns a producer whose appends ran during the given periods and were all acked.
    fn producer(periods_us: [Range<u64>; 3]) -> ProducerHistory {
        let append = |period_us: Range<u64>| Append {
            sequence: 0,
            invoke_us: period_us.start,
            return_us: period_us.end,
            hash: 0,
            outcome: AppendOutcome::Acked { offset: 0 },
        };
        ProducerHistory {
            appends: periods_us.map(append).into(),
            ..ProducerHistory::default()
        }
    }

    #[test]
    fn only_acked_records_that_were_sent_after_the_kill_count() {
        let slow = producer([900..1_500, 1_005..1_020, 1_011..1_900]);
        let mut quick = producer([1_012..1_100, 1_013..1_800, 6_000..6_100]);
        quick.appends[0].outcome = AppendOutcome::Indeterminate;
        let both = [slow, quick];
        assert_eq!(first_ack_us(&both, 1_010..5_000), Some(1_800));
        assert_eq!(first_ack_us(&both, 5_600..9_000), Some(6_100));
        assert_eq!(first_ack_us(&both, 7_001..9_000), None);
    }
}
