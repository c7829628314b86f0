//! Histories that checks 6 to 10 must reject, and the evidence that they must report.

mod common;

use common::*;
use loadgen_history::{
    AppendOutcome, ChainSegment, Check, History, KEPT_PER_CHECK, Requirements, Violation, check,
};

#[test]
fn contiguous_6_a_tail_skips_repeats_and_swaps() {
    let verdict = spoiled(&[Check::Contiguous], |history| {
        history.tails[0].readings[0].deliveries.remove(40);
    });
    reports(&verdict, "tail 1 skipped from offset 40 to 41");

    let verdict = spoiled(&[Check::Contiguous], |history| {
        let reading = &mut history.tails[0].readings[0].deliveries;
        reading.insert(41, reading[40]);
    });
    reports(&verdict, "tail 1 went back from offset 41 to 40");

    let verdict = spoiled(&[Check::Contiguous], |history| {
        let reading = &mut history.tails[0].readings[0].deliveries;
        let (a, b) = (reading[40].at_us, reading[41].at_us);
        reading.swap(40, 41);
        (reading[40].at_us, reading[41].at_us) = (a.max(b), a.max(b));
    });
    // One record came too early and one too late.
    assert_eq!(verdict.findings.total(), 2, "{verdict:?}");
}

#[test]
fn contiguous_6_a_tail_misses_its_first_record_or_resumes_at_the_wrong_offset() {
    spoiled(&[Check::Contiguous], |history| {
        history.tails[0].readings[0].deliveries.remove(0);
    });
    let verdict = spoiled(&[Check::Contiguous], |history| {
        history.tails[1].readings[1].from -= 1
    });
    reports(&verdict, "tail 2 was reopened at *");
    reports(&verdict, "tail 2 skipped *");
}

#[test]
fn contiguous_6_the_final_read_has_a_hole() {
    let verdict = spoiled(&[Check::Present, Check::Contiguous], |history| {
        log(history).remove(77);
    });
    reports(&verdict, "the final read skipped from offset 77 to 78");
    reports(&verdict, "* at offset 77, where the log has none");
}

#[test]
fn committed_7_a_record_is_read_before_it_was_sent() {
    let verdict = spoiled(&[Check::Committed], |history| {
        let delivery = &mut history.tails[0].readings[0].deliveries[100];
        delivery.at_us -= 10 * STEP_US;
    });
    reports(&verdict, "tail 1 got * (offset 100) *, sent only at *");
}

#[test]
fn committed_7_a_record_that_was_read_disappears() {
    let verdict = spoiled(&[Check::Committed], |history| {
        // The append is indeterminate, so no acked record is lost.
        let last = log(history).len() - 1;
        append_at(history, last).outcome = AppendOutcome::Indeterminate;
        log(history).pop();
    });
    reports(&verdict, "tail 2 got *, but the log ends at *");
}

#[test]
fn committed_7_a_later_query_returns_an_end_below_a_record_that_was_read() {
    let verdict = spoiled(&[Check::Committed, Check::Monotone], |history| {
        history.queries.last_mut().expect("there are some").latest -= 100;
    });
    reports(&verdict, "tail 1 got offset *, but a query *");
}

#[test]
fn monotone_8_the_end_falls() {
    let mut history = good(310);
    history.tails.clear();
    all_appends(&mut history).for_each(|append| append.return_us = 1 << 40);
    history.queries[10].latest = history.queries[9].latest - 1;
    let verdict = check(&history, &Requirements::default());
    assert_eq!(verdict.findings.total(), 1, "{verdict:?}");
    reports(&verdict, "the end fell *");
}

#[test]
fn monotone_8_the_start_falls() {
    let verdict = spoiled(&[Check::Monotone], |history| {
        history.queries[3].earliest = 2
    });
    reports(&verdict, "the start fell from 2 at * to 0 at *");
}

#[test]
fn monotone_8_the_end_is_below_an_ack() {
    let verdict = spoiled(&[Check::Monotone], |history| {
        history.tails.clear();
        history.queries.drain(1..);
        let query = query(100 * STEP_US..101 * STEP_US, 50);
        history.queries.extend([query; 2]);
    });
    reports(&verdict, "* acked with offset 91 * returned the end 50");
}

#[test]
fn monotone_8_the_end_is_above_the_log_or_ahead_of_what_was_sent() {
    let verdict = spoiled(&[Check::Monotone], |history| {
        let end = history.final_read.end();
        history.queries.last_mut().expect("there are some").latest = end + 1;
    });
    reports(&verdict, "a query returned *, but the log ends at *");
    let verdict = spoiled(&[Check::Monotone], |history| {
        history.queries[2].latest = history.queries[3].latest
    });
    reports(&verdict, "the end * covers *, sent only at *");
}

fn last_chain(history: &mut History) -> &mut Vec<ChainSegment> {
    &mut history.chains.last_mut().expect("a chain").segments
}

#[test]
fn chain_9_a_gap_an_overlap_and_a_wrong_next() {
    for end in [79, 81] {
        let verdict = spoiled(&[Check::Chain], |history| {
            for chain in &mut history.chains {
                chain.segments[1].end = Some(end);
            }
        });
        reports(&verdict, "segment 101 * segment 102 follows at offset 80");
    }
    let verdict = spoiled(&[Check::Chain], |history| {
        last_chain(history)[5].next = Some(1)
    });
    reports(&verdict, "segment 105 has end * and successor 1, but *");
}

#[test]
fn chain_9_an_open_segment_in_the_middle() {
    let verdict = spoiled(&[Check::Chain], |history| {
        let segment = &mut last_chain(history)[5];
        (segment.end, segment.next) = (None, None);
    });
    reports(&verdict, "segment 105 has end none and *");
}

#[test]
fn chain_9_a_decided_segment_changes() {
    let verdict = spoiled(&[Check::Chain], |history| {
        let segments = last_chain(history);
        (segments[1].end, segments[2].start) = (Some(70), 70);
    });
    reports(&verdict, "the end of segment 101 changed from 80 to 70");
    let verdict = spoiled(&[Check::Chain], |history| {
        let segments = last_chain(history);
        segments.truncate(2);
        (segments[1].end, segments[1].next) = (None, None);
    });
    reports(&verdict, "the end of segment 101 changed from 80 to none");
    reports(&verdict, "segment 102 was in the chain at *");
}

#[test]
fn chain_9_only_a_merged_segment_takes_the_place_of_others() {
    for (is_merged, checks) in [(true, &[][..]), (false, &[Check::Chain])] {
        spoiled(checks, |history| {
            let segments = last_chain(history);
            let last = segments.remove(2);
            (segments[1].id, segments[1].is_merged) = (999, is_merged);
            (segments[1].end, segments[1].next) = (last.end, last.next);
            segments[0].next = Some(999);
        });
    }
}

#[test]
fn chain_9_a_record_lies_outside() {
    let verdict = spoiled(&[Check::Chain], |history| {
        let segments = last_chain(history);
        segments.pop();
        // The last segment now names a successor that is not in the chain.
        assert!(segments.last().is_some_and(|last| last.end.is_some()));
    });
    reports(&verdict, "* is outside the chain from 0 to *");
    spoiled(&[Check::Chain], |history| {
        last_chain(history).remove(0);
    });
}

#[test]
fn chain_9_ends_that_the_log_does_not_reach_or_that_lie_before_their_start() {
    let verdict = spoiled(&[Check::Chain], |history| {
        let end = history.final_read.end();
        let head = last_chain(history).last_mut().expect("a head");
        (head.end, head.next) = (Some(end + 5), Some(999));
    });
    reports(&verdict, "segment * ends at *, but the log ends at *");
    let verdict = spoiled(&[Check::Chain], |history| {
        let head = last_chain(history).last_mut().expect("a head");
        (head.end, head.next) = (Some(head.start - 1), Some(999));
    });
    reports(&verdict, "segment * ends at *, before its start at *");
}

#[test]
fn gaps_10_an_append_without_an_outcome_and_a_late_one() {
    let verdict = spoiled(&[Check::Gaps], |history| {
        history.sessions[1]
            .appends
            .iter_mut()
            .filter(|a| a.outcome == AppendOutcome::Failed)
            .for_each(|a| a.return_us += STEP_US);
        let indeterminate = history.sessions[2]
            .appends
            .iter_mut()
            .find(|a| a.outcome == AppendOutcome::Indeterminate);
        indeterminate.expect("there is one").outcome = AppendOutcome::Open;
    });
    reports(&verdict, "* of producer 3, sent at * never returned");
    reports(&verdict, "* of producer 2 took 2500 us; *");
}

#[test]
fn gaps_10_silences_longer_than_their_bound() {
    let verdict = spoiled(&[Check::Gaps], |history| {
        let tail = &mut history.tails[0].readings[0].deliveries;
        tail.iter_mut()
            .skip(100)
            .for_each(|delivery| delivery.at_us += 30 * STEP_US);
    });
    assert_eq!(verdict.findings.total(), 1, "{verdict:?}");
    reports(&verdict, "tail 1 stalled *; the bound is 20000 us");

    let history = good(310);
    let bound = Requirements {
        silence_us: Some(100),
        ..limits()
    };
    let calm = check(&history, &bound);
    reports(&calm, "the acks stalled from 1000 us to 2500 us; *");
    let in_fault = check(
        &history,
        &Requirements {
            fault_silence_us: Some(100),
            ..limits()
        },
    );
    let calm = calm.findings.total();
    let in_fault = in_fault.findings.total();
    assert!(
        in_fault > 0 && in_fault < calm,
        "{in_fault} in the fault, {calm} away from it"
    );
}

#[test]
fn gaps_10_a_tail_that_does_not_get_to_the_end() {
    let verdict = spoiled(&[Check::Gaps], |history| {
        let reading = &mut history.tails[0].readings[0].deliveries;
        reading.truncate(reading.len() - 1);
    });
    reports(&verdict, "tail 1 stopped before *");
}

#[test]
fn all_violations_are_counted_and_the_first_few_are_kept() {
    let mut history = good(310);
    log(&mut history).clear();
    let verdict = judge(&history);
    let acked = verdict.figures.acked;
    assert_eq!(verdict.findings.count(Check::Present), acked);
    let lost = |v: &&Violation| v.check() == Check::Present;
    let kept = verdict.findings.kept().iter().filter(lost).count();
    assert!(kept == KEPT_PER_CHECK && acked > KEPT_PER_CHECK as u64);
}
