//! One reader of committed records reads a short log, while a compaction replaces its front.
//!
//! The filter, the key map and the rewriter are the real ones. Each read may bring the entry from
//! before the compaction or from after it, because a feed can lag behind the swap. The check is the
//! invariant T3, and the goal is the log's end.

use super::explore::{Protocol, only_if};
use crate::shared::Shared;
use bytes::Bytes;
use seamlog_wire::batch::{self, BatchBuilder, BatchHeader, EntryKind};
use seamlog_wire::compaction::CompactionRules;
use seamlog_wire::txn::{Ending, Filter, Marker, Outcome};
use seamlog_wire::{Offset, ProducerId};
use segd_core::compaction::{KeyMap, Rewriter};

const VALID: &str = "the model writes valid entries";

pub struct Reads {
    /// The number of free steps that build the log. Markers for all that is open follow them.
    pub writes: u8,
}

/// The entries before the compaction, or after it.
#[derive(Clone, Copy, Debug)]
pub enum Version {
    Before,
    After,
}

#[derive(Clone, Copy, Debug)]
pub enum Step {
    WritePlain,
    Write(usize),
    /// The first producer writes in its next epoch, which aborts what it has open.
    WriteInNewEpoch,
    End(usize, Outcome),
    Scan(Version),
    Deliver(Version),
    /// A compaction takes this many entries. It counts as the fault, so that it happens once.
    Compact(usize),
}

#[derive(Clone, Default, Hash)]
struct Log {
    /// Each entry has one offset.
    before: Vec<Bytes>,
    after: Vec<Bytes>,
    /// Whether a reader must get a record at each offset.
    is_shown: Vec<bool>,
    /// The epoch of each producer, and the offsets of its open transaction.
    producers: [(i16, Vec<usize>); 2],
}

#[derive(Clone, Hash)]
pub struct State {
    log: Shared<Log>,
    filter: Filter,
    next: Offset,
}

impl Log {
    fn push(&mut self, entry: Bytes, is_shown: bool) {
        let offset = Offset(self.before.len() as u64);
        self.before
            .push(batch::stamped(entry, offset).expect(VALID));
        self.is_shown.push(is_shown);
    }

    /// Each record has a key of its own, so a compaction keeps all committed ones.
    fn write(&mut self, producer: Option<usize>) {
        let stamp = producer.map(|it| (ProducerId(it as u64), self.producers[it].0, 0));
        let mut builder = BatchBuilder::default().producer(stamp);
        let at = self.before.len();
        let pushed = builder.push(0, Some(&[at as u8]), Some(&[]), &[]);
        let plain = pushed.and_then(|()| builder.build()).expect(VALID);
        match producer {
            Some(producer) => {
                self.producers[producer].1.push(at);
                self.push(batch::in_transaction(plain), false);
            }
            None => self.push(plain, true),
        }
    }

    fn end(&mut self, producer: usize, outcome: Outcome) {
        let ((epoch, open), number) = (&mut self.producers[producer], self.before.len() as u64);
        for at in open.drain(..) {
            self.is_shown[at] = outcome == Outcome::Commit;
        }
        let marker = batch::marker(&Marker {
            producer: ProducerId(producer as u64),
            epoch: *epoch,
            ending: Ending::Decided { number, outcome },
        });
        self.push(marker.expect(VALID), false);
    }

    fn compact(&mut self, inputs: usize) {
        let zero = Offset(0);
        let end = Offset(inputs as u64);
        let rules = CompactionRules {
            floor: zero,
            clean: zero,
            horizon: zero,
            max_keys: 100,
        };
        let front = Bytes::from(self.before[..inputs].concat());
        let mut map = KeyMap::new(rules, |key| key[0].into());
        map.add(front.clone()).expect(VALID);
        if map.rewind() {
            map.add(front.clone()).expect(VALID);
        }
        let mut rewriter = Rewriter::new(map, zero, end);
        let outputs = [rewriter.rewrite(front), rewriter.cover_until(end)];
        let outputs = outputs
            .into_iter()
            .flat_map(|it| batch::split(it.expect(VALID)));
        self.after = outputs.map(|it| it.expect(VALID)).collect();
        self.after.extend_from_slice(&self.before[inputs..]);
    }

    fn entry_at(&self, version: Version, offset: Offset) -> Option<(BatchHeader, &Bytes)> {
        let entries = match version {
            Version::Before => &self.before,
            Version::After => &self.after,
        };
        let mut all = entries
            .iter()
            .map(|it| (BatchHeader::parse(it).expect(VALID), it));
        all.find(|(header, _)| header.next_offset() > offset)
    }
}

impl Reads {
    fn is_written(&self, log: &Log) -> bool {
        log.before.len() >= self.writes.into() && log.producers.iter().all(|it| it.1.is_empty())
    }
}

impl Protocol for Reads {
    type State = State;
    type Step = Step;

    fn start(&mut self) -> State {
        State {
            log: Shared::new(Log::default()),
            // With room for one outcome, the filter is often full.
            filter: Filter::new(Offset(0), 1),
            next: Offset(0),
        }
    }

    fn steps(&self) -> [Vec<Step>; 2] {
        use Step::*;
        let mut ordinary = vec![WritePlain, WriteInNewEpoch];
        for (producer, version) in [(0, Version::Before), (1, Version::After)] {
            ordinary.extend([Write(producer), Scan(version), Deliver(version)]);
            ordinary.extend([Outcome::Commit, Outcome::Abort].map(|it| End(producer, it)));
        }
        [ordinary, Vec::from_iter((1..8).map(Compact))]
    }

    fn take(&mut self, state: &mut State, step: Step) -> Option<()> {
        let State { log, filter, next } = state;
        let is_free = log.before.len() < self.writes.into();
        let is_written = self.is_written(log);
        match step {
            Step::WritePlain => only_if(is_free).map(|()| log.edit(|it| it.write(None))),
            Step::Write(n) => only_if(is_free).map(|()| log.edit(|it| it.write(Some(n)))),
            Step::WriteInNewEpoch => {
                only_if(is_free && !log.producers[0].1.is_empty())?;
                log.edit(|it| {
                    it.producers[0] = (it.producers[0].0 + 1, Vec::new());
                    it.write(Some(0));
                });
                Some(())
            }
            Step::End(n, outcome) => {
                only_if(!log.producers[n].1.is_empty()).map(|()| log.edit(|it| it.end(n, outcome)))
            }
            Step::Compact(inputs) => {
                only_if(is_written && inputs <= log.before.len())?;
                log.edit(|it| it.compact(inputs));
                Some(())
            }
            Step::Scan(version) => {
                only_if(is_written)?;
                let _ = filter.scan(&log.entry_at(version, filter.scanned())?.0);
                filter.advance(*next);
                Some(())
            }
            Step::Deliver(version) => {
                only_if(*next < filter.decided_end())?;
                let passed = filter.pass(log.entry_at(version, *next)?.1, *next, None);
                let passed = passed.expect(VALID);
                let mut headers = batch::headers(&passed.entries).flatten();
                let has_record = headers.any(|it| it.kind == EntryKind::Records);
                for offset in next.0..passed.next.0 {
                    let is_shown = log.is_shown[offset as usize];
                    assert_eq!(has_record, is_shown, "T3: a wrong outcome at {offset}");
                }
                *next = passed.next;
                filter.advance(*next);
                Some(())
            }
        }
    }

    fn is_goal(&self, state: &State) -> bool {
        self.is_written(&state.log) && state.next.0 == state.log.before.len() as u64
    }
}
