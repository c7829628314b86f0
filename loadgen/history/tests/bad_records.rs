//! Histories that checks 1 to 5 must reject, and the evidence that they must report.

mod common;

use common::*;
use loadgen_history::Check::{Committed, Content, Known, Monotone, Present, RealTime, Session};
use loadgen_history::{
    AppendOutcome, Delivery, FOREIGN, History, Reading, RecordId, Requirements, check,
};

/// Returns all readings of all tails, and the final read.
fn all_readings(history: &mut History) -> impl Iterator<Item = &mut Reading> {
    let tails = history.tails.iter_mut().flat_map(|t| &mut t.readings);
    tails.chain([&mut history.final_read])
}

fn all_deliveries(history: &mut History) -> impl Iterator<Item = &mut Delivery> {
    all_readings(history).flat_map(|reading| &mut reading.deliveries)
}

/// Adds `record` at the end of the log, and delivers it to every tail.
fn write_at_end(history: &mut History, record: Delivery) {
    let offset = history.final_read.end();
    for reading in all_readings(history).filter(|reading| reading.end() == offset) {
        reading.deliveries.push(Delivery { offset, ..record });
    }
}

/// Swaps the records at two offsets in the first half of the log: in acks, tails and final read.
fn swap_everywhere(history: &mut History, a: usize, b: usize) {
    append_at(history, a).outcome = AppendOutcome::Acked { offset: b as u64 };
    append_at(history, b).outcome = AppendOutcome::Acked { offset: a as u64 };
    for reading in all_readings(history).filter(|reading| reading.from == 0) {
        swap_records(&mut reading.deliveries, a, b);
    }
}

/// Returns the first offset from 101 on whose append was indeterminate.
fn indeterminate_offset(history: &mut History) -> usize {
    let found =
        (101..200).find(|at| append_at(history, *at).outcome == AppendOutcome::Indeterminate);
    found.expect("a good history has one")
}

#[test]
fn content_1_a_tail_gets_different_content() {
    let verdict = spoiled(&[Content, Known], |history| {
        history.tails[0].readings[0].deliveries[50].hash ^= 1;
    });
    reports(&verdict, "offset 50 * in the final read, but * in tail 1");
    reports(&verdict, "tail 1 got * at offset 50 with hash *");
}

#[test]
fn content_1_one_offset_was_acked_twice() {
    let violated = [Content, RealTime, Session, Present, Known, Monotone];
    let verdict = spoiled(&violated, |history| {
        append_at(history, 200).outcome = AppendOutcome::Acked { offset: 50 };
        history.queries.push(query(1 << 30..1 << 30, 40));
        history.tails.clear();
        log(history)[200].hash ^= 1;
    });
    reports(&verdict, "offset 50 holds *, but * in the acks");
}

#[test]
fn content_1_beyond_the_log_witnesses_are_compared_with_each_other() {
    let verdict = spoiled(&[Content, Present, Known, Committed], |history| {
        history.tails[0].readings[0].deliveries[283].hash ^= 1;
        // Two producers get an ack for the same offset.
        append_at(history, 284).outcome = AppendOutcome::Acked { offset: 285 };
        log(history).truncate(281);
    });
    reports(&verdict, "offset 283 holds * in tail 1, but * in tail 2");
    reports(&verdict, "offset 285 * in the acks, but * in the acks");
}

#[test]
fn real_time_2_a_record_lies_before_one_that_was_acked_before_it_was_sent() {
    // Different producers sent the records at offsets 60 and 67, 7 ms apart.
    let verdict = spoiled(&[RealTime, Session, Committed, Monotone], |history| {
        swap_everywhere(history, 60, 67);
        history.queries.push(query(61 * STEP_US..62 * STEP_US, 61));
    });
    reports(&verdict, "* has offset 60, but * acked with offset 67 *");
}

#[test]
fn real_time_2_also_holds_for_an_indeterminate_append() {
    let mut history = good(310);
    let offset = indeterminate_offset(&mut history);
    let op = log(&mut history)[offset].op();
    swap_records(log(&mut history), offset, 0);
    reports(&judge(&history), &format!("{op}, * has offset 0, but *"));
}

#[test]
fn session_3_two_records_of_a_producer_are_the_wrong_way_round() {
    let mut history = good(310);
    // All records are sent at the same time, so real time does not order them.
    all_appends(&mut history).for_each(|append| append.invoke_us = STEP_US);
    for query in &mut history.queries {
        (query.latest, query.invoke_us) = (0, 0);
    }
    assert!(check(&history, &untimed_limits()).holds());
    swap_everywhere(&mut history, 60, 63);
    let verdict = check(&history, &untimed_limits());
    assert_violated(&verdict, &[Session]);
    reports(&verdict, "in the acks, *, after *");
    reports(&verdict, "in the final read, * is at 63, after *");
}

#[test]
fn session_3_the_final_read_shows_the_wrong_order_of_records_without_an_ack() {
    let mut history = good(310);
    all_appends(&mut history).for_each(|append| {
        append.invoke_us = STEP_US;
        append.outcome = AppendOutcome::Indeterminate;
    });
    history.queries.clear();
    history.tails.clear();
    swap_records(log(&mut history), 60, 63);
    let verdict = check(&history, &Requirements::default());
    assert_violated(&verdict, &[Session]);
    assert_eq!(verdict.findings.total(), 1);
}

#[test]
fn present_4_the_end_of_the_log_is_cut() {
    let verdict = spoiled(&[Present, Committed], |history| {
        let cut = log(history).len() - 5;
        log(history).truncate(cut);
    });
    assert_eq!(verdict.findings.count(Present), 5);
    reports(&verdict, "*, where the log has none");
}

#[test]
fn present_4_another_record_is_at_the_acked_offset() {
    let verdict = spoiled(&[Content, Present, Known], |history| {
        let other = log(history)[10];
        let held = &mut log(history)[150];
        *held = Delivery {
            sequence: other.sequence,
            client: other.client,
            hash: other.hash,
            ..*held
        };
        // A second record is wrong only in its ack.
        append_at(history, 100).outcome = AppendOutcome::Acked { offset: 99 };
    });
    reports(&verdict, "* at offset 150, where the log has record *");
    reports(&verdict, "* twice, at offsets 10 and 150");
}

#[test]
fn known_5_a_record_that_nobody_sent() {
    for (client, sequence) in [(FOREIGN, 0), (2, 9_999), (77, 0)] {
        let verdict = spoiled(&[Known], |history| {
            let mut record = log(history)[0];
            (record.client, record.sequence) = (client, sequence);
            write_at_end(history, record);
        });
        let op = RecordId { client, sequence };
        reports(&verdict, &format!("* got {op} *, but nobody sent it"));
    }
}

#[test]
fn known_5_content_differs_from_what_was_sent() {
    let verdict = spoiled(&[Content, Present, Known], |history| {
        for delivery in all_deliveries(history).filter(|d| d.offset == 33) {
            delivery.hash ^= 0x80;
        }
    });
    assert_eq!(verdict.findings.count(Known), 1, "{verdict:?}");
    reports(&verdict, "the final read got * at offset 33 with hash *");
}

#[test]
fn known_5_a_retry_was_written_again() {
    let verdict = spoiled(&[Known], |history| {
        let last = *log(history).last().expect("not empty");
        write_at_end(history, last);
    });
    assert_eq!(verdict.figures.end, 289);
    reports(&verdict, "* twice, at offsets 287 and 288");
}

#[test]
fn known_5_an_indeterminate_append_was_written_twice() {
    let verdict = spoiled(&[Known], |history| {
        let offset = indeterminate_offset(history);
        let record = log(history)[offset];
        write_at_end(history, record);
    });
    reports(&verdict, "* twice, at offsets * and 288");
}

#[test]
fn known_5_a_record_that_definitely_failed_is_in_the_log() {
    let verdict = spoiled(&[Known], |history| {
        append_at(history, 120).outcome = AppendOutcome::Failed;
    });
    reports(&verdict, "* definitely failed, but is at offset 120");
}
