//! Compares each record's outcome with the log.
//!
//! An acked record is in the log exactly once, at its offset (invariants R1 and R9). A record that
//! definitely failed is absent, and any other appears at most once. Each producer's records keep
//! their order. An accepted loss may drop the records in its gap. It also drops the producer table,
//! so earlier records may be written again after the gap.
//!
//! A Kafka producer without idempotence weakens these rules only for the records that it resends.

use super::SeenLog;
use bytes::Bytes;
use seamlog_wire::Offset;
use seamlog_wire::batch::LOSS_GAP;
use std::collections::{BTreeMap, BTreeSet};

/// The content of a simulated record, which identifies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RecordId {
    /// The index of the producer.
    pub producer: u8,
    /// The record's number at that producer, from 0.
    pub record: u32,
}

impl RecordId {
    /// Encodes the id in 5 bytes and pads it to a length of `bytes`.
    pub fn encode(self, bytes: usize) -> Vec<u8> {
        let mut out = vec![self.producer];
        out.extend_from_slice(&self.record.to_le_bytes());
        out.resize(bytes.max(5), 0xa5);
        out
    }

    /// Decodes the id from a record's value, or from the header of a tombstone.
    pub fn of(value: Option<&Bytes>, header: Option<&Bytes>) -> RecordId {
        let bytes = value.or(header).map_or(&[][..], |bytes| bytes);
        assert!(bytes.len() >= 5, "a record that nobody sent: {bytes:?}");
        RecordId {
            producer: bytes[0],
            record: u32::from_le_bytes([bytes[1], bytes[2], bytes[3], bytes[4]]),
        }
    }
}

/// The result that a producer received for a record.
#[derive(Clone, Debug, PartialEq, Eq)]
enum AppendResult {
    /// The producer has no result yet.
    Open,
    Acked(Offset),
    /// The append failed, and the record was definitely not written.
    Failed,
    /// The append failed, but the record may have been written.
    Unknown,
}

/// Why a Kafka producer sends a batch again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resend {
    /// The connection ended before the answer came.
    Unanswered,
    /// The router answered that the batch may be stored.
    InDoubt,
    /// The router answered that the batch is not stored.
    Refused,
}

#[derive(Clone, Debug)]
struct Record {
    /// The index of the range.
    range: u32,
    /// The simulated time of sending, in microseconds.
    sent_at: u64,
    /// Whether the record was sent after the faults ended, and therefore must not fail.
    is_probe: bool,
    /// Whether the delivery latency has been measured.
    is_delivered: bool,
    result: AppendResult,
    /// How often the record may be in the log.
    max_copies: usize,
    /// Whether the record must keep its place among those of its producer.
    keeps_order: bool,
}

#[derive(Clone, Copy, Debug)]
pub struct Ack {
    pub id: RecordId,
    pub offset: Offset,
    /// When the producer got the ack.
    pub at_us: u64,
}

#[derive(Default)]
pub struct Records {
    records: BTreeMap<RecordId, Record>,
    /// Each ack, with the index of its range.
    acks: Vec<(u32, Ack)>,
    /// For each producer, the number and offset of the record that was acked last.
    last_acked: BTreeMap<u8, (u32, Offset)>,
    /// (range index, first offset after the gap) of each accepted loss.
    losses: BTreeSet<(u32, Offset)>,
    /// For each acked record, (time of the ack, time since it was sent), in microseconds.
    pub ack_latencies: Vec<(u64, u64)>,
    /// The same for each record's first delivery.
    pub delivery_latencies: Vec<(u64, u64)>,
}

impl Records {
    /// Registers a record that a producer sends at time `now`.
    pub fn sent(&mut self, value: RecordId, range: u32, now: u64, is_probe: bool) {
        let record = Record {
            range,
            sent_at: now,
            is_probe,
            is_delivered: false,
            result: AppendResult::Open,
            max_copies: 1,
            keeps_order: true,
        };
        assert!(
            self.records.insert(value, record).is_none(),
            "{value:?} is sent once"
        );
    }

    /// Allows what a resend can cause: later records overtake this one, and each attempt that may
    /// be stored adds a copy.
    pub fn resent_without_idempotence(&mut self, value: RecordId, why: Resend) {
        let record = self.records.get_mut(&value).expect("it was sent before");
        record.keeps_order = false;
        match why {
            Resend::Unanswered | Resend::InDoubt => record.max_copies += 1,
            Resend::Refused => {}
        }
    }

    /// Records that metad has committed an accepted loss of the offsets from `end` on.
    pub fn loss_accepted(&mut self, range: u32, end: Offset) {
        self.losses.insert((range, end.plus(LOSS_GAP)));
    }

    /// Records an ack. Panics at a second outcome, or if the offset breaks the producer's order.
    pub fn acked(&mut self, now: u64, value: RecordId, offset: Offset) {
        let record = self
            .records
            .get_mut(&value)
            .expect("only what was sent is acked");
        assert_eq!(
            record.result,
            AppendResult::Open,
            "{value:?} has two outcomes"
        );
        record.result = AppendResult::Acked(offset);
        let range = record.range;
        let id = value;
        let at_us = now;
        self.acks.push((range, Ack { id, offset, at_us }));
        self.ack_latencies.push((now, now - record.sent_at));
        if record.keeps_order
            && let Some((last, at)) = self
                .last_acked
                .insert(value.producer, (value.record, offset))
        {
            let ordered = (last < value.record) == (at < offset);
            let apart = (range, at.min(offset).plus(1))..=(range, at.max(offset));
            assert!(
                ordered || self.losses.range(apart).next().is_some(),
                "order: producer {}: record {last} is at {at}, {} at {offset}",
                value.producer,
                value.record
            );
        }
    }

    pub fn acks(&self, range: u32) -> impl Iterator<Item = Ack> {
        let acks = self.acks.iter().filter(move |it| it.0 == range);
        acks.map(|it| it.1)
    }

    /// Measures the latency of a record's first delivery.
    pub fn delivered(&mut self, now: u64, value: RecordId) {
        if let Some(record) = self
            .records
            .get_mut(&value)
            .filter(|record| !record.is_delivered)
        {
            record.is_delivered = true;
            self.delivery_latencies.push((now, now - record.sent_at));
        }
    }

    /// Records a failure; `definite` means certainly not written. Panics for a probe.
    pub fn failed(&mut self, value: RecordId, definite: bool, why: &str) {
        let record = self
            .records
            .get_mut(&value)
            .expect("only what was sent fails");
        assert_eq!(
            record.result,
            AppendResult::Open,
            "{value:?} has two outcomes"
        );
        assert!(
            !record.is_probe,
            "liveness: after all was healed {value:?} failed: {why}"
        );
        record.result = if definite {
            AppendResult::Failed
        } else {
            AppendResult::Unknown
        };
    }

    /// Checks the complete `log` of a range against all outcomes. Offsets below `log_start` may be
    /// missing.
    pub fn check_log(&self, range: u32, log: &SeenLog, log_start: Offset) {
        let mut at: BTreeMap<RecordId, Vec<Offset>> = BTreeMap::new();
        let mut since_gap: BTreeMap<RecordId, usize> = BTreeMap::new();
        let mut last: BTreeMap<u8, u32> = BTreeMap::new();
        let mut due = Offset(0);
        for entry in log.entries() {
            let offset = entry.base;
            assert!(
                offset == due || offset <= log_start,
                "R2: a hole at {due} of range {range}, up to {offset}"
            );
            due = entry.next;
            let Some(value) = entry.value else {
                since_gap.clear();
                last.clear();
                continue;
            };
            let before = at.entry(value).or_default();
            let sent = self.records.get(&value);
            let copies = since_gap.entry(value).or_default();
            *copies += 1;
            assert!(
                *copies <= sent.map_or(1, |it| it.max_copies),
                "R9: {value:?} is at {before:?} and at {offset}"
            );
            before.push(offset);
            if sent.is_some_and(|it| !it.keeps_order) {
                continue;
            }
            let before = last.insert(value.producer, value.record);
            assert!(
                before < Some(value.record),
                "order: {value:?} at {offset} comes after {before:?} of its producer"
            );
        }
        for (value, record) in self
            .records
            .iter()
            .filter(|(_, record)| record.range == range)
        {
            let found = at.remove(value).unwrap_or_default();
            match &record.result {
                AppendResult::Acked(offset)
                    if *offset < log_start && found.len() < record.max_copies => {}
                AppendResult::Acked(offset) => assert!(
                    found.contains(offset) || log.is_in_gap(*offset),
                    "R1: {value:?} was acked at {offset}; the log has it at {found:?}"
                ),
                AppendResult::Failed => {
                    assert!(
                        found.is_empty(),
                        "outcome: {value:?} was said not to be written, and is at {found:?}"
                    )
                }
                AppendResult::Unknown => {}
                AppendResult::Open => panic!("liveness: {value:?} never had an outcome"),
            }
        }
        assert!(at.is_empty(), "records nobody sent: {at:?}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value(record: u32) -> RecordId {
        RecordId {
            producer: 1,
            record,
        }
    }

    fn records(fates: &[(u32, Option<u64>)]) -> Records {
        let mut records = Records::default();
        for (record, acked) in fates {
            records.sent(value(*record), 0, 0, false);
            match acked {
                Some(offset) => records.acked(1, value(*record), Offset(*offset)),
                None => records.failed(value(*record), true, "refused"),
            }
        }
        records
    }

    fn log(values: &[u32]) -> SeenLog {
        log_at(
            &values
                .iter()
                .enumerate()
                .map(|(offset, record)| (offset as u64, *record))
                .collect::<Vec<_>>(),
        )
    }

    fn log_at(values: &[(u64, u32)]) -> SeenLog {
        let mut log = SeenLog::default();
        values.iter().for_each(|(offset, record)| {
            assert_eq!(log.show(Offset(*offset), value(*record)), value(*record))
        });
        log
    }

    #[test]
    fn an_accepted_loss_may_drop_its_gap_and_repeat_earlier_records() {
        let mut log = log_at(&[(0, 0), (1, 1), (9, 0), (10, 2)]);
        log.add_gap(Offset(1), Offset(9));
        records(&[(0, Some(0)), (1, Some(1)), (2, Some(10))]).check_log(0, &log, Offset(0));
    }

    #[test]
    #[should_panic(expected = "R1")]
    fn an_accepted_loss_must_keep_the_records_before_its_gap() {
        let mut log = log_at(&[(0, 1)]);
        log.add_gap(Offset(1), Offset(9));
        records(&[(0, Some(0)), (1, None)]).check_log(0, &log, Offset(0));
    }

    #[test]
    fn a_log_with_exactly_the_acked_records_passes() {
        records(&[(0, Some(0)), (1, Some(1)), (2, None)]).check_log(0, &log(&[0, 1]), Offset(0));
    }

    #[test]
    #[should_panic(expected = "R1")]
    fn an_acked_record_that_is_missing_is_detected() {
        records(&[(0, Some(0)), (1, Some(1))]).check_log(0, &log(&[0]), Offset(0));
    }

    #[test]
    #[should_panic(expected = "R1")]
    fn an_acked_record_elsewhere_is_detected() {
        records(&[(0, Some(0)), (1, Some(1))]).check_log(0, &log(&[1]), Offset(0));
    }

    #[test]
    #[should_panic(expected = "R9")]
    fn a_record_twice_is_detected() {
        records(&[(0, Some(0))]).check_log(0, &log(&[0, 0]), Offset(0));
    }

    fn check_doubled_after(why: Resend) {
        let mut records = records(&[(0, Some(0)), (1, Some(1))]);
        records.resent_without_idempotence(value(0), why);
        records.check_log(0, &log(&[0, 1, 0]), Offset(0));
    }

    #[test]
    fn an_unanswered_record_without_idempotence_may_double() {
        check_doubled_after(Resend::Unanswered);
    }

    #[test]
    #[should_panic(expected = "R9")]
    fn a_refused_record_without_idempotence_must_not_double() {
        check_doubled_after(Resend::Refused);
    }

    #[test]
    #[should_panic(expected = "R2")]
    fn a_hole_is_detected() {
        records(&[(0, Some(0))]).check_log(0, &log_at(&[(0, 0), (2, 2)]), Offset(0));
    }

    #[test]
    #[should_panic(expected = "outcome")]
    fn a_refused_record_that_is_there_is_detected() {
        records(&[(0, Some(0)), (1, None)]).check_log(0, &log(&[0, 1]), Offset(0));
    }

    #[test]
    #[should_panic(expected = "order")]
    fn records_out_of_order_are_detected() {
        let mut records = Records::default();
        records.sent(value(0), 0, 0, false);
        records.sent(value(1), 0, 0, false);
        records.acked(1, value(0), Offset(5));
        records.acked(1, value(1), Offset(4));
    }

    /// Found by seed 4203918: the first record's ack was lost, and then the producer table.
    #[test]
    fn behind_an_accepted_loss_an_earlier_record_may_be_written_again() {
        let mut records = Records::default();
        records.sent(value(0), 0, 0, false);
        records.sent(value(1), 0, 0, false);
        records.acked(1, value(1), Offset(4));
        records.loss_accepted(0, Offset(3));
        records.acked(2, value(0), Offset(3 + LOSS_GAP));
    }

    #[test]
    #[should_panic(expected = "nobody sent")]
    fn an_invented_record_is_detected() {
        records(&[(0, Some(0))]).check_log(0, &log(&[0, 7]), Offset(0));
    }
}
