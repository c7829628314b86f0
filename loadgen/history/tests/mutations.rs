//! Property tests: the responsible check finds any small change to a correct history.

mod common;

use common::{STEP_US, all_appends, good, judge, swap_records};
use loadgen_history::{Append, AppendOutcome, Check, Delivery, History, Reading};
use proptest::prelude::*;
use proptest::sample::Index;

/// One change to a history. The `Index` chooses the record, segment or query to change.
#[derive(Clone, Debug)]
enum Mutation {
    /// A record is gone from the final read.
    DropFromLog(Index),
    /// A record is gone from a tail.
    DropFromTail(Index),
    /// A tail gets a record twice.
    Repeat(Index),
    /// A tail gets two adjacent records in the wrong order.
    SwapInTail(Index),
    /// Two adjacent records of the final read are swapped.
    SwapInLog(Index),
    /// The offset in an ack is too high by the given amount.
    MoveAck(Index, u64),
    /// A record that was not written is acked.
    AckUnwritten(Index),
    /// The append of a written record reports a definite failure.
    FailWritten(Index),
    /// The given bits of a record's hash are flipped in the final read.
    Alter(Index, u32),
    /// A record is written again at the end.
    WriteAgain(Index),
    /// The final read loses its records from the chosen one on.
    Cut(Index),
    /// A segment's end moves by one: up if `true`, else down.
    MoveBoundary(Index, bool),
    /// A query returns an end that is too low.
    LowerEnd(Index),
    /// A record comes to a tail before it was sent.
    ReadEarly(Index),
}

fn mutations() -> impl Strategy<Value = Mutation> {
    let at = any::<Index>;
    prop_oneof![
        at().prop_map(Mutation::DropFromLog),
        at().prop_map(Mutation::DropFromTail),
        at().prop_map(Mutation::Repeat),
        at().prop_map(Mutation::SwapInTail),
        at().prop_map(Mutation::SwapInLog),
        (at(), 1..50u64).prop_map(|(at, by)| Mutation::MoveAck(at, by)),
        at().prop_map(Mutation::AckUnwritten),
        at().prop_map(Mutation::FailWritten),
        (at(), 1..u32::MAX).prop_map(|(at, by)| Mutation::Alter(at, by)),
        at().prop_map(Mutation::WriteAgain),
        at().prop_map(Mutation::Cut),
        (at(), any::<bool>()).prop_map(|(at, up)| Mutation::MoveBoundary(at, up)),
        at().prop_map(Mutation::LowerEnd),
        at().prop_map(Mutation::ReadEarly),
    ]
}

fn appends(history: &mut History, wanted: impl Fn(&AppendOutcome) -> bool) -> Vec<&mut Append> {
    let all = all_appends(history);
    all.filter(|append| wanted(&append.outcome)).collect()
}

fn is_acked(outcome: &AppendOutcome) -> bool {
    matches!(outcome, AppendOutcome::Acked { .. })
}

/// Returns the index of any delivery except the last `spared` ones.
fn pick(reading: &Reading, at: &Index, spared: usize) -> usize {
    at.index(reading.deliveries.len() - spared)
}

/// Applies the mutation and returns the check that must find it.
fn mutate(history: &mut History, mutation: &Mutation) -> Check {
    let tail = &mut history.tails[0].readings[0];
    let log = &mut history.final_read;
    match mutation {
        Mutation::DropFromLog(at) => {
            let acked: Vec<u64> = appends(history, is_acked)
                .iter()
                .filter_map(|append| append.acked())
                .collect();
            let offset = acked[at.index(acked.len())];
            history.final_read.deliveries.remove(offset as usize);
            return Check::Present;
        }
        Mutation::DropFromTail(at) => drop(tail.deliveries.remove(pick(tail, at, 1)).offset),
        Mutation::Repeat(at) => {
            let at = pick(tail, at, 0);
            tail.deliveries.insert(at, tail.deliveries[at]);
        }
        Mutation::SwapInTail(at) => {
            let at = pick(tail, at, 1);
            tail.deliveries.swap(at, at + 1);
        }
        Mutation::SwapInLog(at) => {
            let at = pick(log, at, 1);
            swap_records(&mut log.deliveries, at, at + 1);
            return Check::Content;
        }
        Mutation::MoveAck(at, by) => {
            let mut acked = appends(history, is_acked);
            let at = at.index(acked.len());
            let offset = acked[at].acked().expect("acked") + by;
            acked[at].outcome = AppendOutcome::Acked { offset };
            return Check::Present;
        }
        Mutation::AckUnwritten(at) => {
            let end = history.final_read.end();
            let mut failed = appends(history, |outcome| *outcome == AppendOutcome::Failed);
            let at = at.index(failed.len());
            failed[at].outcome = AppendOutcome::Acked { offset: end };
            return Check::Present;
        }
        Mutation::FailWritten(at) => {
            let mut acked = appends(history, is_acked);
            let at = at.index(acked.len());
            acked[at].outcome = AppendOutcome::Failed;
            return Check::Known;
        }
        Mutation::Alter(at, by) => {
            let at = pick(log, at, 0);
            log.deliveries[at].hash ^= by;
            return Check::Known;
        }
        Mutation::WriteAgain(at) => {
            let again = Delivery {
                offset: log.end(),
                ..log.deliveries[pick(log, at, 0)]
            };
            log.deliveries.push(again);
            return Check::Known;
        }
        Mutation::Cut(at) => {
            let keep = pick(log, at, 5);
            log.deliveries.truncate(keep);
            return Check::Present;
        }
        Mutation::MoveBoundary(at, up) => {
            // All segments but the last are sealed.
            let at = at.index(history.chains[2].segments.len() - 1);
            let end = &mut history.chains[2].segments[at].end;
            *end = end.map(|end| if *up { end + 1 } else { end - 1 });
            return Check::Chain;
        }
        Mutation::LowerEnd(at) => {
            // Skip the first query, which saw an empty log. Subtract three, because the last
            // records below the end may have no ack.
            let at = 1 + at.index(history.queries.len() - 1);
            history.queries[at].latest -= 3;
            return Check::Monotone;
        }
        Mutation::ReadEarly(at) => {
            let at = pick(tail, at, 0);
            tail.deliveries[at].at_us = tail.deliveries[at].at_us.saturating_sub(3 * STEP_US);
            return Check::Committed;
        }
    }
    Check::Contiguous
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 512, ..ProptestConfig::default() })]

    #[test]
    fn every_mutation_is_found_by_its_check(records in 120..600u64, mutation in mutations()) {
        let mut history = good(records);
        let check = mutate(&mut history, &mutation);
        let verdict = judge(&history);
        prop_assert!(verdict.findings.count(check) > 0, "{check:?} missed it: {verdict:?}");
        prop_assert!(!verdict.holds());
    }

    #[test]
    fn an_indeterminate_append_may_be_in_the_log(records in 120..400u64, at in any::<Index>()) {
        let mut history = good(records);
        let mut acked = appends(&mut history, is_acked);
        let at = at.index(acked.len());
        acked[at].outcome = AppendOutcome::Indeterminate;
        let verdict = judge(&history);
        prop_assert!(verdict.holds(), "{verdict:?}");
    }

    #[test]
    fn a_good_history_of_any_length_holds(records in 120..800u64) {
        let verdict = judge(&good(records));
        prop_assert!(verdict.holds(), "{verdict:?}");
    }
}

/// A quadratic check would take hours on this history.
#[test]
fn no_check_is_quadratic() {
    let verdict = judge(&good(300_000));
    assert!(verdict.holds(), "{verdict:?}");
}
