//! A range as its primary keeps it: the entries, the real producer table, and the pending acks.

use seamlog_wire::Offset;
use seamlog_wire::batch::{BatchHeader, Codec, EntryKind};
use seamlog_wire::txn::{Filter, Instance, Marker, Outcome};
use segd_core::table::{MarkerCheck, ProducerTable, ReuseGuard, SequenceCheck, claim};

#[derive(Clone, Copy, Hash, PartialEq, Eq)]
pub enum Written {
    /// A batch with one record of the producer's transaction `turn`.
    Batch {
        turn: usize,
        by: Instance,
        sequence: i32,
    },
    Marker(Marker),
}

/// Who gets the answer to a write.
#[derive(Clone, Copy, Hash, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ack {
    /// The batch is the one with this position in the transaction `turn`.
    Producer {
        turn: usize,
        position: usize,
    },
    Router {
        router: usize,
        number: u64,
    },
    Nobody,
}

#[derive(Clone, Default, Hash)]
pub struct Range {
    entries: Vec<Written>,
    committed: usize,
    table: ProducerTable,
    reuse: ReuseGuard,
    /// Each ack with the end that must be committed first.
    acks: Vec<(usize, Ack)>,
}

fn header(offset: usize, written: Written) -> BatchHeader {
    let (kind, producer, crc) = match written {
        Written::Batch { turn, by, sequence } => {
            let crc = (turn as u32) << 16 | sequence as u32;
            (EntryKind::Records, Some((by.id, by.epoch, sequence)), crc)
        }
        Written::Marker(marker) => (EntryKind::Marker(marker), None, 0),
    };
    BatchHeader {
        kind,
        base_offset: Offset(offset as u64),
        span: 1,
        length: 0,
        crc,
        compression: Codec::None,
        base_timestamp_ms: 0,
        max_timestamp_ms: 0,
        has_append_time: false,
        is_transactional: producer.is_some(),
        producer,
        record_count: producer.is_some().into(),
    }
}

impl Range {
    /// Takes a write as a primary does. Returns false if it refuses it.
    pub fn append(&mut self, written: Written, ack: Ack) -> bool {
        let header = header(self.entries.len(), written);
        let retry_end = match (header.marker(), claim(&header)) {
            (Some(marker), _) => match self.table.check_marker(&marker, header.base_offset) {
                MarkerCheck::Write => None,
                MarkerCheck::Acknowledge { end } => Some(end),
            },
            (None, _) if !self.reuse.admits(&self.table, &header) => return false,
            (None, claim) => match self
                .table
                .check_sequence(&claim.expect("a batch has a producer"))
            {
                SequenceCheck::New if self.table.check_transaction(&header).is_ok() => None,
                SequenceCheck::Duplicate { base_offset } => Some(base_offset.plus(1)),
                SequenceCheck::New
                | SequenceCheck::Fenced { .. }
                | SequenceCheck::OutOfSequence { .. } => return false,
            },
        };
        if retry_end.is_none() {
            self.entries.push(written);
            self.table.apply(&header);
        }
        let end = retry_end.map_or(self.entries.len(), |end| end.0 as usize);
        self.acks.push((end, ack));
        self.acks.sort();
        true
    }

    pub fn take_acks(&mut self) -> Vec<Ack> {
        let due = self.acks.extract_if(.., |(end, _)| *end <= self.committed);
        due.map(|(_, ack)| ack).collect()
    }

    pub fn owes(&self, ack: Ack) -> bool {
        self.acks.iter().any(|it| it.1 == ack)
    }

    /// Commits all entries, and passes the table on as a roll does.
    pub fn commit(&mut self) {
        self.committed = self.entries.len();
        self.table = ProducerTable::from_snapshot(&self.table.snapshot());
    }

    /// Continues with the table of a replica that has only the committed entries.
    pub fn recover(&mut self) {
        self.entries.truncate(self.committed);
        (self.table, self.reuse, self.acks) = Default::default();
        for (offset, written) in self.entries.iter().enumerate() {
            self.table.apply(&header(offset, *written));
        }
    }

    pub fn is_committed(&self) -> bool {
        self.committed == self.entries.len()
    }

    pub fn is_stable(&self) -> bool {
        self.is_committed() && self.table.open_from().is_none()
    }

    pub fn has_committed(&self, marker: Marker) -> bool {
        self.entries[..self.committed].contains(&Written::Marker(marker))
    }

    /// Returns the transaction of each batch in the open transaction.
    pub fn unmarked_turns(&self) -> Vec<usize> {
        let open = self
            .table
            .open_from()
            .map(|it| &self.entries[it.0 as usize..]);
        let turns = open.into_iter().flatten().filter_map(|it| match *it {
            Written::Batch { turn, .. } => Some(turn),
            Written::Marker(_) => None,
        });
        turns.collect()
    }

    pub fn hanging_abort(&self) -> Option<Marker> {
        self.table.states().iter().find_map(|it| it.hanging_abort())
    }

    /// Returns the transaction of each batch that a reader passes, and what the reader takes for
    /// its outcome. All entries must be committed.
    pub fn read(&self) -> Vec<(usize, Outcome)> {
        let mut filter = Filter::new(Offset(0), usize::MAX);
        let entries = self.entries.iter().enumerate();
        let headers = Vec::from_iter(entries.map(|(offset, it)| header(offset, *it)));
        assert!(headers.iter().all(|header| filter.scan(header)));
        let stable = self.table.open_from().unwrap_or(filter.scanned());
        assert_eq!(filter.decided_end(), stable, "T3: a reader stops elsewhere");
        let passed = self.entries.iter().zip(&headers).take(stable.0 as usize);
        Vec::from_iter(passed.filter_map(|(written, header)| match *written {
            Written::Batch { turn, .. } if filter.is_aborted(header) => {
                Some((turn, Outcome::Abort))
            }
            Written::Batch { turn, .. } => Some((turn, Outcome::Commit)),
            Written::Marker(_) => None,
        }))
    }
}
