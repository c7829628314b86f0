//! A small model of segments and replicas around one tail relay, with rolls, broken streams, silent
//! or lying replicas, late metadata and retention.

use crate::support::*;
use bytes::Bytes;
use router_core::Chains;
use router_core::tail::*;
use seamlog_wire::batch::headers;
use seamlog_wire::meta::{MetaItem, SegmentState};
use seamlog_wire::msg::{FromSegd, TailMode};
use seamlog_wire::{ErrorCode, Machine, Offset, SegmentId, WireError};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

#[derive(Default)]
struct ModelSegment {
    /// The first offset; 0 for a candidate.
    start: u64,
    /// The committed batches, in offset order.
    batches: Vec<Bytes>,
    /// The successor, once the segment is sealed.
    next: Option<u64>,
}

impl ModelSegment {
    fn end(&self) -> u64 {
        self.batches.last().map_or(self.start, end_of)
    }
}

/// One tail stream, as the replica sees it.
pub struct ModelStream {
    segment: u64,
    /// The replica's position in its segment; 0 is the primary. Replica 2 never sends records.
    pub node: u64,
    pub mode: TailMode,
    /// The next offset to send. `None` stands for the segment's start.
    at: Option<u64>,
    /// True once the replica sends nothing more, after its last message or because it is stuck.
    ended: bool,
    /// True if the segment was already trimmed when the stream opened.
    late: bool,
    /// The messages and payloads on their way to the router.
    from: VecDeque<(FromSegd, Bytes)>,
}

/// The relay under test and the range that it reads.
pub struct World {
    /// The time in microseconds.
    pub now: u64,
    /// Every segment and candidate so far, by id from 1.
    segments: BTreeMap<u64, ModelSegment>,
    /// The ready candidates of the head.
    candidates: Vec<u64>,
    /// The id of the segment that really takes appends.
    head: u64,
    /// The high watermark of the range.
    pub end: u64,
    /// While true, replicas sometimes skip or repeat batches or overstate their end, and queries
    /// sometimes fail. True from the start until `heal`.
    pub faulty: bool,
    /// The relay's open read streams.
    pub streams: BTreeMap<TailStream, ModelStream>,
    /// The updates that metad has committed and the router has not received.
    unpublished: VecDeque<Vec<MetaItem>>,
    /// The router's copy of the metadata, which lacks `unpublished`.
    chains: Chains,
    pub tail: TailRelay,
    /// The exclusive end of a bounded tail; `None` if it follows for ever.
    until: Option<u64>,
    /// The first offset and the exclusive end of each delivered batch, across restarts.
    pub delivered: Vec<(u64, u64)>,
    /// The end that the tail finished at, or the error that it failed with. `None` while it runs.
    /// After `Trimmed` the world restarts the tail at the log start and clears this.
    pub result: Option<Result<u64, WireError>>,
    /// The id of the first segment that is not trimmed.
    first: u64,
    /// The ids of the segments that retention has deleted.
    trimmed: BTreeSet<u64>,
    /// For each `Trimmed` error: the offset that the tail needed, and the log start.
    pub missed: Vec<(u64, u64)>,
}

/// Returns a relay with default settings. `rotation` selects its first replica.
pub fn relay(from: u64, until: Option<u64>, rotation: u64) -> TailRelay {
    // The model has no client that would open the tail again after `NoCopy`.
    let settings = RelaySettings {
        no_copy_us: u64::MAX,
        ..RelaySettings::default()
    };
    TailRelay::new(RANGE, Offset(from), until.map(Offset), rotation, settings)
}

impl World {
    /// Creates a range with the empty open segment 1, and a tail that has opened its stream.
    pub fn new(from: u64, until: Option<u64>) -> Self {
        let mut world = World {
            now: 0,
            segments: BTreeMap::from([(1, ModelSegment::default())]),
            candidates: Vec::new(),
            head: 1,
            end: 0,
            faulty: true,
            streams: BTreeMap::new(),
            unpublished: VecDeque::new(),
            chains: chains([segment(1, None, open(0))]),
            tail: relay(from, until, from),
            until,
            delivered: Vec::new(),
            result: None,
            first: 1,
            trimmed: BTreeSet::new(),
            missed: Vec::new(),
        };
        world.feed(Input::ChainChanged);
        world
    }

    /// Replaces the relay, as when the client opens a new tail.
    pub fn restart(&mut self, tail: TailRelay) {
        (self.tail, self.result) = (tail, None);
        self.streams.clear();
        self.feed(Input::ChainChanged);
    }

    /// Advances the clock by `micros` and gives the relay a tick. Panics if its timer is still due.
    pub fn tick(&mut self, micros: u64) {
        self.now += micros;
        self.feed(Input::Tick);
        let due = self.tail.next_deadline();
        assert!(due.is_none_or(|at| at.0 > self.now), "the timer spins");
    }

    /// Returns the microseconds until the relay's next deadline, if it has one; 0 if that has
    /// passed.
    pub fn due_in(&self) -> Option<u64> {
        Some(self.tail.next_deadline()?.0.saturating_sub(self.now))
    }

    pub fn feed(&mut self, input: Input) {
        for effect in step(&mut self.tail, self.now, input, &self.chains) {
            assert!(self.result.is_none(), "{effect:?} follows the end");
            self.carry_out(effect);
        }
        // After `Trimmed` the client continues at the log start.
        if let Some(Err(error)) = &self.result
            && let ErrorCode::Trimmed { start } = error.code
        {
            assert!(
                !error.retryable && self.tail.next_offset() < start,
                "{error}"
            );
            assert!(start.0 <= self.segments[&self.first].start, "{error}");
            assert!(self.streams.is_empty(), "a stream outlives its tail");
            self.missed.push((self.tail.next_offset().0, start.0));
            self.restart(relay(start.0, None, start.0));
        }
    }

    fn carry_out(&mut self, effect: Effect) {
        match effect {
            Effect::Open {
                stream,
                segment,
                node,
                from,
                mode,
            } => {
                let sealed = self.segments[&segment.0].next.is_some();
                let node = u64::from(node.0) - segment.0 * 10;
                assert!(sealed || node == 0, "read an open segment's follower");
                let new = ModelStream {
                    segment: segment.0,
                    node,
                    mode,
                    at: from.map(|offset| offset.0),
                    ended: false,
                    late: self.trimmed.contains(&segment.0),
                    from: [(FromSegd::TailOpened { start: None }, Bytes::new())].into(),
                };
                assert!(self.streams.insert(stream, new).is_none());
            }
            Effect::Close { stream } => drop(self.streams.remove(&stream)),
            Effect::Deliver { next, payload } => {
                for header in headers(&payload) {
                    let header = header.unwrap();
                    self.delivered
                        .push((header.base_offset.0, header.next_offset().0));
                }
                assert_eq!(self.delivered.last().unwrap().1, next.0);
            }
            Effect::AskEnd { segment, node } => {
                assert_eq!(u64::from(node.0), segment.0 * 10, "not the primary");
                let of = &self.segments[&segment.0];
                let bounds = (Offset(of.end()), of.next.map(|_| Offset(of.end())));
                // Some queries fail.
                let bounds = (!self.faulty || !self.now.is_multiple_of(7)).then_some(bounds);
                self.feed(Input::Committed { segment, bounds });
            }
            Effect::Finished { end } => self.result = Some(Ok(end.0)),
            Effect::Failed { error } => self.result = Some(Err(error)),
        }
    }

    /// Commits `records` more records to the head.
    pub fn append(&mut self, records: u64) {
        let head = self.segments.entry(self.head).or_default();
        head.batches.extend(batches(self.end, self.end + records));
        self.end += records;
    }

    /// Prepares a candidate for the head. `publish` tells the router.
    pub fn prepare(&mut self) {
        let id = self.segments.len() as u64 + 1;
        self.segments.insert(id, ModelSegment::default());
        self.candidates.push(id);
        let items = nodes_of(id).chain([segment(id, Some(self.head), ready())]);
        self.unpublished.push_back(items.collect());
    }

    /// Seals the head, moves to the newest candidate and reclaims the others. Does nothing without
    /// a candidate. `publish` tells the router.
    pub fn switch(&mut self) {
        let Some(next) = self.candidates.pop() else {
            return;
        };
        let (old, end) = (self.head, self.end);
        let start = self.segments[&old].start;
        self.segments.get_mut(&old).unwrap().next = Some(next);
        self.segments.get_mut(&next).unwrap().start = end;
        self.head = next;
        let mut items = vec![
            segment(old, None, sealed(start, end, next)),
            segment(next, Some(old), open(end)),
        ];
        for other in self.candidates.drain(..) {
            items.push(segment(other, Some(old), SegmentState::Reclaiming));
        }
        self.unpublished.push_back(items);
    }

    /// Trims the first segment of the chain, if it is sealed. `publish` tells the router.
    pub fn trim(&mut self) {
        let old = self.first;
        let Some(next) = self.segments[&old].next else {
            return;
        };
        let start = self.segments[&old].start;
        let end = self.segments[&next].start;
        self.first = next;
        self.trimmed.insert(old);
        for state in [trimmed(start, end, next), SegmentState::Reclaimed] {
            self.unpublished.push_back(vec![segment(old, None, state)]);
        }
    }

    /// Delivers metad's oldest pending update to the router.
    pub fn publish(&mut self) {
        if let Some(items) = self.unpublished.pop_front() {
            apply(&mut self.chains, items);
            self.feed(Input::ChainChanged);
        }
    }

    /// Makes stream `id`'s replica queue its next message, if it has one, for `hear`. It sends
    /// up to `1 + how % 3` batches. While `faulty`, it lies if `how % 16` is 0 or 1.
    pub fn serve(&mut self, id: TailStream, how: u8) {
        let faulty = self.faulty;
        let Some(stream) = self.streams.get_mut(&id).filter(|stream| !stream.ended) else {
            return;
        };
        let segment = &self.segments[&stream.segment];
        let begun = stream.segment == self.head || segment.next.is_some();
        if !begun || stream.node == 2 {
            return;
        }
        let at = stream.at.unwrap_or(segment.start);
        let end = segment.end();
        if self.trimmed.contains(&stream.segment) && (stream.late || at < end) {
            let log_start = Offset(self.segments[&self.first].start);
            let error = if Offset(at) < log_start {
                WireError::trimmed(Offset(at), log_start)
            } else {
                WireError::retry(ErrorCode::UnknownSegment, "not here")
            };
            stream
                .from
                .push_back((FromSegd::Error { error }, Bytes::new()));
            stream.ended = true;
            return;
        }
        if at >= end {
            if let Some(next) = segment.next {
                // A lying replica claims a record that it never sent.
                let end = Offset(end + u64::from(faulty && how.is_multiple_of(16)));
                let next = SegmentId(next);
                stream
                    .from
                    .push_back((FromSegd::End { end, next }, Bytes::new()));
                stream.ended = true;
            }
            return;
        }
        let mut first = segment.batches.partition_point(|batch| end_of(batch) <= at);
        if faulty && how.is_multiple_of(16) {
            first = (first + 1).min(segment.batches.len() - 1);
        } else if faulty && how % 16 == 1 {
            first = first.saturating_sub(1);
        }
        let last = (first + 1 + usize::from(how % 3)).min(segment.batches.len());
        let payload: Bytes = segment.batches[first..last].concat().into();
        let next = end_of(&segment.batches[last - 1]);
        stream.at = Some(next);
        stream
            .from
            .push_back((FromSegd::Records { next: Offset(next) }, payload));
    }

    /// Makes stream `id`'s replica suggest `mode`, behind the messages that are on their way.
    pub fn suggest(&mut self, id: TailStream, mode: TailMode) {
        if let Some(stream) = self.streams.get_mut(&id).filter(|stream| !stream.ended) {
            stream
                .from
                .push_back((FromSegd::SuggestMode { mode }, Bytes::new()));
        }
    }

    /// Delivers the next message on `stream` to the relay, if the relay reads that stream now.
    pub fn hear(&mut self, stream: TailStream) {
        if self.tail.reads(stream)
            && let Some(open) = self.streams.get_mut(&stream)
            && let Some((msg, payload)) = open.from.pop_front()
        {
            self.feed(Input::FromSegd {
                stream,
                msg,
                payload,
            });
        }
    }

    /// Returns open stream number `n`, modulo their count, or an unused id if none is open.
    pub fn nth(&self, n: u8) -> TailStream {
        let stream = self.streams.keys().cycle().nth(n.into());
        stream.copied().unwrap_or(TailStream(u64::MAX))
    }

    /// Breaks stream `id` and tells the relay. The messages on their way are lost.
    pub fn break_one(&mut self, id: TailStream) {
        self.streams.remove(&id);
        self.feed(Input::Broken { stream: id });
    }

    /// Makes one random move: `op` selects it, and `a` and `b` are its parameters.
    pub fn step(&mut self, op: u8, a: u8, b: u8) {
        let id = self.nth(a);
        match (op % 27, self.streams.get_mut(&id)) {
            (0..=3, _) => self.append(1 + u64::from(a % 5)),
            (4..=8, _) => self.serve(id, b),
            (9..=13, _) => self.hear(id),
            (14..=15, _) => self.prepare(),
            (16..=17, _) => self.switch(),
            (18..=19, _) => self.publish(),
            (20, _) => self.break_one(id),
            (21, _) => self.tick(1_500_000),
            (22, Some(stream)) if self.tail.reads(id) => {
                let error = WireError::retry(ErrorCode::Unavailable, "going down");
                stream.from = [(FromSegd::Error { error }, Bytes::new())].into();
                self.hear(id);
            }
            (23, _) if self.until.is_none() => self.trim(),
            (24, _) => self.suggest(id, [TailMode::Live, TailMode::CatchUp][usize::from(b % 2)]),
            (25, Some(stream)) => stream.ended = true,
            _ => self.tick(u64::from(a) * 1_000),
        }
    }

    /// Switches faults off for good, publishes all updates, and runs until the tail reaches offset
    /// `target` or ends. Panics if that takes 2,000 rounds.
    pub fn heal(&mut self, target: u64) {
        self.faulty = false;
        while !self.unpublished.is_empty() {
            self.publish();
        }
        for _ in 0..2_000 {
            if self.tail.is_closed() || self.tail.next_offset().0 >= target {
                return;
            }
            let ids: Vec<TailStream> = self.streams.keys().copied().collect();
            for id in ids {
                self.serve(id, 2);
                self.hear(id);
            }
            self.tick(self.due_in().unwrap_or(0).clamp(1_000, 300_000));
        }
        panic!("the tail does not reach {target}: {:#?}", self.tail);
    }

    /// Checks that the batches from offset `from` on were delivered once and in order, with no gaps
    /// but those reported as trimmed. Returns the offset reached.
    pub fn check(&self, from: u64) -> u64 {
        let skip = |at, (from, start): &(u64, u64)| if *from == at { *start } else { at };
        let mut due = self.missed.iter().fold(from, skip);
        for (at, (base, end)) in self.delivered.iter().enumerate() {
            let continues = *base == due || (at == 0 && (*base..*end).contains(&due));
            assert!(continues, "{due} is missing in {:?}", self.delivered);
            due = self.missed.iter().fold(*end, skip);
        }
        due
    }
}

fn end_of(batch: &Bytes) -> u64 {
    headers(batch).next().unwrap().unwrap().next_offset().0
}
