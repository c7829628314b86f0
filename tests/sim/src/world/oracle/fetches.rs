//! Checks each answer to a Kafka fetch. Its records join those of the SDK's consumers, so all
//! readers must agree on each offset (invariant R7).

use super::RecordId;
use crate::world::World;
use crate::world::coverage::Situation;
use kafka_protocol::records::Record;
use seamlog_wire::Offset;
use std::ops::Range;

impl World {
    /// Checks the answer to a fetch at `from`, and returns the next offset to fetch.
    pub(in crate::world) fn check_fetch(
        &mut self,
        range: u32,
        from: Offset,
        records: &[Record],
        watermark: Option<Offset>,
    ) -> Offset {
        let mut next = from;
        // The first batch may start below the offset that the client asks for.
        for record in records.iter().skip_while(|it| it.offset < from.0 as i64) {
            let offset = Offset(record.offset as u64);
            let due = self.oracle.readers.first_kept(range, next);
            if record.control {
                let skipped = due.min(offset)..offset.plus(1);
                self.oracle.readers.stepped_over(range, skipped);
                self.reached(Situation::KafkaLossFetched, true);
            } else {
                assert!(
                    (next..=due).contains(&offset),
                    "fetch: a member was due {next} of range {range} and got {offset}"
                );
                self.reached(Situation::KafkaRemovedFetched, offset > next);
                let header = record.headers.values().flatten().next();
                let id = RecordId::of(record.value.as_ref(), header);
                self.oracle.readers.shown(range, offset, id);
                self.stats.deliveries += 1;
            }
            next = offset.plus(1);
        }
        assert!(
            next == from || watermark.is_none_or(|end| next <= end),
            "fetch: range {range} has records up to {next} and the watermark {watermark:?}"
        );
        self.reached(Situation::KafkaFetched, next > from);
        next
    }

    /// Checks the watermark of a partition that has delivered `fetched` without an error. Its
    /// router had acknowledged the offsets below `acked` before the fetch was sent.
    pub(in crate::world) fn check_watermark(
        &mut self,
        range: u32,
        fetched: Range<Offset>,
        watermark: Offset,
        acked: Offset,
        had_room: bool,
    ) {
        assert!(
            !fetched.is_empty() || !had_room || watermark <= fetched.start,
            "fetch: range {range} is empty at {} below its watermark {watermark}",
            fetched.start
        );
        assert!(
            watermark >= acked,
            "fetch: range {range} has the watermark {watermark} after an ack up to {acked}"
        );
        self.reached(Situation::KafkaFetchBehindAck, fetched.end < acked);
    }

    /// Checks what a search for the timestamp of `record` has found: that record or an earlier one.
    pub(in crate::world) fn check_search(
        &mut self,
        range: u32,
        record: &Record,
        found: (i64, i64),
    ) {
        let readers = &self.oracle.readers;
        let at = record.offset;
        if readers.keeps(range, Offset(at as u64)) {
            assert!(
                (0..=at).contains(&found.0) && found.1 >= record.timestamp,
                "fetch: a search for the timestamp at {at} of range {range} finds {found:?}"
            );
            self.reached(Situation::KafkaSearched, true);
        }
    }

    /// Checks the error `OFFSET_OUT_OF_RANGE`, after which a client skips or repeats records. A
    /// member asks for no offset above those that the group has read.
    pub(in crate::world) fn check_out_of_range(&mut self, range: u32, from: Offset) {
        let start = self.oracle.readers.log_start(range);
        assert!(
            from < start,
            "fetch: a router calls {from} out of range, and range {range} starts at {start}"
        );
        self.reached(Situation::KafkaOvertaken, true);
    }
}
