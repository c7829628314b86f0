//! Tests how a tail finds out whether a silent stream on an open segment withholds records.

use crate::support::*;
use crate::tail_model::relay;
use bytes::Bytes;
use router_core::Chains;
use router_core::tail::*;
use seamlog_wire::msg::FromSegd;
use seamlog_wire::{Machine, NodeId, Offset, SegmentId};

const SEGMENT: SegmentId = SegmentId(1);
const ASK: Effect = Effect::AskEnd {
    segment: SEGMENT,
    node: NodeId(10),
};

/// Returns the effects of closing the first stream and reading `segment` from offset 5.
fn reopen(segment: u32) -> [Effect; 2] {
    let open = Effect::Open {
        stream: TailStream(1),
        segment: SegmentId(segment.into()),
        node: NodeId(segment * 10),
        from: Some(Offset(5)),
        mode: seamlog_wire::msg::TailMode::Live,
    };
    let stream = TailStream(0);
    [Effect::Close { stream }, open]
}

struct IdleTail {
    /// The time in microseconds.
    now: u64,
    chains: Chains,
    tail: TailRelay,
}

impl IdleTail {
    /// Returns a tail that has read an open segment up to offset 5.
    fn reading() -> IdleTail {
        let mut idle = IdleTail {
            now: 1_000_000,
            chains: chains([segment(1, None, open(0))]),
            tail: relay(0, None, 0),
        };
        idle.feed(Input::ChainChanged);
        idle.hear(FromSegd::Records { next: Offset(5) }, batch(0, 5));
        idle
    }

    fn feed(&mut self, input: Input) -> Vec<Effect> {
        step(&mut self.tail, self.now, input, &self.chains)
    }

    fn hear(&mut self, msg: FromSegd, payload: Bytes) -> Vec<Effect> {
        self.feed(Input::FromSegd {
            stream: TailStream(0),
            msg,
            payload,
        })
    }

    /// Advances to the relay's next deadline, and returns the effects of the tick.
    fn wait(&mut self) -> Vec<Effect> {
        self.now = self.tail.next_deadline().expect("a timer runs").0;
        self.feed(Input::Tick)
    }

    /// Answers the relay's query with the high watermark and the segment's decided end.
    fn answer(&mut self, committed: u64, end: Option<u64>) {
        let segment = SEGMENT;
        let bounds = Some((Offset(committed), end.map(Offset)));
        assert_eq!(self.feed(Input::Committed { segment, bounds }), []);
    }
}

/// The stream withholds either a record or the segment's end.
#[test]
fn a_reader_that_makes_no_progress_while_records_wait_looks_again() {
    for (committed, end) in [(6, None), (5, Some(5))] {
        let mut idle = IdleTail::reading();
        assert_eq!(idle.wait(), [ASK]);
        idle.answer(committed, end);
        assert_eq!(idle.wait(), reopen(1));
        assert_eq!(idle.tail.counters().stuck, 1);
    }
}

#[test]
fn records_that_arrive_around_the_query_restart_the_timer() {
    let mut idle = IdleTail::reading();
    idle.wait();
    idle.answer(6, None);
    idle.hear(FromSegd::Records { next: Offset(6) }, batch(5, 1));
    assert_eq!(idle.wait(), [ASK]);
    // The relay ignores an answer that records have overtaken.
    idle.hear(FromSegd::Records { next: Offset(7) }, batch(6, 1));
    idle.answer(9, None);
    assert_eq!(idle.wait(), [ASK]);
    assert_eq!(idle.tail.counters().stuck, 0);
}

#[test]
fn an_idle_range_is_asked_ever_less_often() {
    let mut idle = IdleTail::reading();
    for seconds in [3, 6, 12, 24, 48, 60, 60] {
        let before = idle.now;
        assert_eq!(idle.wait(), [ASK]);
        assert_eq!(idle.now - before, seconds * 1_000_000);
        idle.answer(5, None);
    }
    assert_eq!(idle.tail.counters(), RelayCounters::default());
}

/// After an accepted loss, an empty segment may have no replica left that could send its `End`.
#[test]
fn a_segment_without_anything_for_the_reader_is_passed_over() {
    let mut idle = IdleTail::reading();
    idle.chains = chains([
        segment(1, None, sealed(0, 5, 2)),
        segment(2, Some(1), sealed(5, 5, 3)),
        segment(3, Some(2), open(5)),
    ]);
    let end = Offset(5);
    let next = SegmentId(2);
    let effects = idle.hear(FromSegd::End { end, next }, Bytes::new());
    assert_eq!(effects, reopen(3));
}
