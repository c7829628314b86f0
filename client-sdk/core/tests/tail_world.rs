//! Runs the tail against routers that break, repeat, refuse, corrupt and skip, and a log that
//! retention trims. Every offset must be delivered once and in order, or reported once as trimmed.

#![allow(clippy::unwrap_used)]

use proptest::prelude::*;
use seamlog_sdk_core::tail::{Tail, TailEffect, TailFailure, TailInput, TailSettings};
use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::msg::TailFrom;
use seamlog_wire::{Machine, Offset, Tick};
use std::assert_matches;

/// One random event. While no stream is open, every step acts as `Wait`.
#[derive(Clone, Debug)]
enum Step {
    /// Serve the next batch.
    Serve,
    /// Serve the previous batch again.
    Repeat,
    /// Break the stream.
    Break,
    /// End the stream with a retryable error.
    Refuse,
    /// Leave out a batch.
    Skip,
    /// Serve a corrupt batch.
    Corruption,
    /// Retention deletes this many batches.
    Trim(usize),
    /// Advance the time to the tail's next deadline, and tick the tail.
    Wait,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => Just(Step::Serve),
        1 => Just(Step::Repeat),
        1 => Just(Step::Break),
        1 => Just(Step::Refuse),
        1 => Just(Step::Skip),
        1 => Just(Step::Corruption),
        1 => (1usize..4).prop_map(Step::Trim),
        3 => Just(Step::Wait),
    ]
}

struct World {
    now: Tick,
    /// The range reader under test.
    tail: Tail,
    /// Offsets at which batches begin; the last is the end.
    bounds: Vec<u64>,
    /// The index of the next batch to serve. `None` while no stream is open.
    serving: Option<usize>,
    /// The index of the first batch that the log still has.
    log_start: usize,
    /// The offsets that the tail delivered, in order.
    delivered: Vec<u64>,
    /// The offsets that the tail reported as trimmed.
    missed: Vec<u64>,
    /// Where each stream was asked to start.
    opens: Vec<TailFrom>,
    /// The tail has reported `Finish`.
    finished: bool,
    /// The error with which the tail has stopped, if any.
    failed: Option<TailFailure>,
}

impl World {
    fn input(&mut self, input: TailInput) {
        let mut out = Vec::new();
        self.tail.step(self.now, input, &(), &mut out);
        for effect in out {
            match effect {
                TailEffect::Open { from, .. } => self.opened(from),
                TailEffect::AskEnd => {
                    let end = self.bounds.last().map(|end| Offset(*end));
                    self.input(TailInput::EndKnown { end });
                }
                TailEffect::Deliver { first, next } => self.delivered.extend(first.0..next.0),
                TailEffect::Trimmed { from, start } => {
                    assert_eq!(start.0, self.bounds[self.log_start]);
                    self.missed.extend(from.0..start.0);
                }
                TailEffect::NoCopy(error) => panic!("no router said {error}"),
                TailEffect::Finish => self.finished = true,
                TailEffect::Fail(failure) => self.failed = Some(failure),
            }
        }
    }

    fn opened(&mut self, from: TailFrom) {
        self.opens.push(from);
        let earliest = self.bounds[self.log_start];
        let start = match from {
            TailFrom::Offset(offset) if offset.0 < earliest => return self.refuse_as_trimmed(),
            TailFrom::Earliest => earliest,
            TailFrom::Latest => *self.bounds.last().unwrap(),
            TailFrom::Offset(offset) => offset.0,
        };
        self.serving = self.bounds.iter().rposition(|bound| *bound <= start);
        self.input(TailInput::Opened {
            start: Offset(start),
        });
    }

    fn refuse_as_trimmed(&mut self) {
        self.serving = None;
        let start = Offset(self.bounds[self.log_start]);
        let error = WireError::trimmed(self.tail.next_offset().unwrap_or_default(), start);
        self.input(TailInput::Refused { error });
    }

    fn batch(&mut self, index: usize) {
        if let (Some(base), Some(next)) = (self.bounds.get(index), self.bounds.get(index + 1)) {
            let base = Offset(*base);
            let next = Offset(*next);
            self.input(TailInput::Batch { base, next });
        }
    }

    fn step(&mut self, step: &Step) {
        let Some(serving) = self.serving else {
            return self.wait();
        };
        if let Step::Trim(count) = step {
            self.log_start = (self.log_start + count).min(self.bounds.len() - 1);
            return;
        }
        // The router notices the trim when it next has something to send.
        if serving < self.log_start {
            return self.refuse_as_trimmed();
        }
        let left = match step {
            Step::Serve => {
                self.serving = Some((serving + 1).min(self.bounds.len() - 1));
                self.batch(serving);
                self.serving.take_if(|_| !self.tail.is_open());
                return;
            }
            Step::Repeat => return self.batch(serving.saturating_sub(1)),
            Step::Skip => {
                self.serving = Some((serving + 1).min(self.bounds.len() - 1));
                return;
            }
            Step::Wait | Step::Trim(_) => return self.wait(),
            Step::Break => broken(),
            Step::Refuse => TailInput::Refused {
                error: WireError::retry(ErrorCode::Unavailable, "not now"),
            },
            Step::Corruption => TailInput::Corrupt {
                detail: "crc".to_owned(),
            },
        };
        self.serving = None;
        self.input(left);
    }

    /// Returns the offsets that were delivered or reported as trimmed, sorted and with duplicates.
    fn known(&self) -> Vec<u64> {
        let mut known = [self.delivered.as_slice(), self.missed.as_slice()].concat();
        known.sort_unstable();
        known
    }

    fn wait(&mut self) {
        if let Some(deadline) = self.tail.next_deadline() {
            self.now = self.now.max(deadline);
            self.input(TailInput::Tick);
        }
    }
}

fn broken() -> TailInput {
    let detail = "broken".to_owned();
    TailInput::Broken { detail }
}

fn world(bounds: Vec<u64>, from: TailFrom) -> World {
    let tail = Tail::new(from, TailSettings::default());
    let mut world = World {
        now: Tick(1),
        tail,
        bounds,
        serving: None,
        log_start: 0,
        delivered: Vec::new(),
        missed: Vec::new(),
        opens: Vec::new(),
        finished: false,
        failed: None,
    };
    world.input(TailInput::Start);
    world
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, ..ProptestConfig::default() })]
    #[test]
    fn every_offset_once_and_in_order(
        sizes in prop::collection::vec(1u64..5, 1..40),
        steps in prop::collection::vec(step(), 0..200),
        start in 0u64..40,
    ) {
        let mut bounds = vec![0];
        sizes.iter().for_each(|size| bounds.push(bounds.last().unwrap() + size));
        let end = *bounds.last().unwrap();
        let start = start.min(end);
        let mut world = world(bounds, TailFrom::Offset(Offset(start)));
        steps.iter().for_each(|step| world.step(step));
        let known = world.known();
        prop_assert_eq!(Vec::from_iter(start..start + known.len() as u64), known);
        if world.failed.is_some() {
            return Ok(()); // Corrupt or skipped too often at one place.
        }
        // The faults end, and the rest must arrive. The stream is reopened first, because only a
        // later batch would reveal that the last one was skipped.
        world.serving = None;
        world.input(broken());
        for _ in 0..1_000 {
            if world.tail.next_offset() == Some(Offset(end)) && world.tail.is_open() {
                break;
            }
            world.wait();
            world.step(&Step::Serve);
        }
        prop_assert_eq!(world.known(), Vec::from_iter(start..end));
        prop_assert!(world.delivered.is_sorted_by(|a, b| a < b), "{:?}", world.delivered);
        world.input(TailInput::Ended { end: Offset(end) });
        prop_assert!(world.finished);
    }
}

#[test]
fn a_reader_from_latest_misses_nothing_that_was_written_during_a_break() {
    let mut world = world(vec![0, 5], TailFrom::Latest);
    assert_eq!(world.tail.next_offset(), Some(Offset(5)));
    world.bounds.push(9);
    world.input(broken());
    world.wait();
    assert_eq!(world.opens, [TailFrom::Latest, TailFrom::Offset(Offset(5))]);
    world.step(&Step::Serve);
    assert_eq!(world.delivered, [5, 6, 7, 8]);
}

#[test]
fn a_router_that_withholds_records_is_left() {
    let mut world = world(vec![0, 5, 9], TailFrom::Earliest);
    world.step(&Step::Serve);
    // The tail asks for the end, and then gives the records time to arrive.
    world.wait();
    assert_eq!((world.tail.stuck_total, world.opens.len()), (0, 1));
    world.wait();
    world.wait();
    assert_eq!((world.tail.stuck_total, world.opens.len()), (1, 2));
    world.step(&Step::Serve);
    assert_eq!(world.delivered, (0..9).collect::<Vec<_>>());
    // On an idle range the tail asks less and less often, and keeps its stream.
    let asked_at = world.now;
    for _ in 0..5 {
        world.wait();
    }
    assert!(world.now.since(asked_at) >= 31 * TailSettings::default().silence_us);
    assert_eq!((world.tail.stuck_total, world.opens.len()), (1, 2));
}

#[test]
fn a_hole_fails_the_tail_only_when_it_repeats() {
    let mut world = world(vec![0, 5, 9], TailFrom::Earliest);
    for _ in 0..TailSettings::default().strikes {
        assert_eq!(world.failed, None);
        world.wait();
        world.batch(1);
    }
    let (expected, found) = (Offset(0), Offset(5));
    assert_eq!(world.failed, Some(TailFailure::Hole { expected, found }));
    assert!(world.delivered.is_empty());
}

#[test]
fn an_unknown_topic_fails_the_tail_only_after_a_while() {
    let error = || WireError::refused(ErrorCode::UnknownTopic, "no such topic");
    let unknown = || TailInput::Refused { error: error() };
    let mut world = world(vec![0, 5], TailFrom::Earliest);
    world.tail = Tail::new(TailFrom::Earliest, TailSettings::default());
    world.input(unknown());
    assert_eq!(world.failed, None);
    world.now.0 += TailSettings::default().unknown_patience_us;
    world.input(unknown());
    assert_eq!(world.failed, Some(TailFailure::Refused(error())));
}

#[test]
fn a_tail_gives_up_only_if_it_has_a_limit() {
    let failure = |give_up_us| {
        let settings = TailSettings {
            give_up_us,
            ..TailSettings::default()
        };
        let mut world = world(vec![0], TailFrom::Earliest);
        world.tail = Tail::new(TailFrom::Earliest, settings);
        for _ in 0..40 {
            world.input(broken());
            world.wait();
        }
        world.failed
    };
    assert_eq!(failure(None), None);
    let limited = failure(Some(1_000_000));
    assert_matches!(limited, Some(TailFailure::Refused(_)));
}

#[test]
fn trimmed_records_are_reported_once_and_reading_resumes_at_the_log_start() {
    let mut world = world(vec![0, 3, 5, 9], TailFrom::Offset(Offset(0)));
    world.step(&Step::Serve);
    world.step(&Step::Trim(2));
    world.step(&Step::Serve);
    assert_eq!(world.missed, [3, 4]);
    world.wait();
    assert_eq!(world.opens.last(), Some(&TailFrom::Offset(Offset(5))));
    world.step(&Step::Serve);
    assert_eq!(world.delivered, [0, 1, 2, 5, 6, 7, 8]);
    assert_eq!(world.missed, [3, 4]);
}

#[test]
fn a_trim_before_the_first_record_is_no_loss_for_a_reader_from_earliest() {
    let mut world = world(vec![0, 3, 5], TailFrom::Earliest);
    world.step(&Step::Trim(1));
    world.step(&Step::Serve);
    world.wait();
    assert_eq!(
        world.opens,
        [TailFrom::Earliest, TailFrom::Offset(Offset(3))]
    );
    world.step(&Step::Serve);
    assert_eq!((world.delivered, world.missed), (vec![3, 4], vec![]));
}

/// Regression: a router that had not seen a trim resolved `Earliest` to the old log start, and segd
/// refused that offset. The tail then asked the same router for `Earliest` again, forever.
#[test]
fn earliest_gets_past_a_router_that_knows_an_old_start() {
    let mut tail = Tail::new(TailFrom::Earliest, TailSettings::default());
    let mut feed = |input| {
        let mut out = Vec::new();
        tail.step(Tick(0), input, &(), &mut out);
        out
    };
    let opens = |from| {
        [TailEffect::Open {
            from,
            elsewhere: false,
        }]
    };
    assert_eq!(feed(TailInput::Start), opens(TailFrom::Earliest));
    assert_eq!(feed(TailInput::Opened { start: Offset(0) }), []);
    let error = WireError::trimmed(Offset(0), Offset(3));
    assert_eq!(feed(TailInput::Refused { error }), [], "nothing is missed");
    assert_eq!(feed(TailInput::Tick), opens(TailFrom::Offset(Offset(3))));
    assert_eq!(feed(TailInput::Opened { start: Offset(3) }), []);
    let (first, next) = (Offset(3), Offset(5));
    assert_eq!(
        feed(TailInput::Batch { base: first, next }),
        [TailEffect::Deliver { first, next }]
    );
}

#[test]
fn a_log_start_below_the_next_offset_skips_nothing() {
    let mut world = world(vec![0, 3, 5], TailFrom::Offset(Offset(3)));
    let error = WireError::trimmed(Offset(1), Offset(2));
    world.input(TailInput::Refused { error });
    assert_eq!(world.tail.next_offset(), Some(Offset(3)));
    assert_eq!(world.failed, None);
    world.wait();
    world.step(&Step::Serve);
    assert_eq!((world.delivered, world.missed), (vec![3, 4], vec![]));
}

#[test]
fn a_missing_copy_is_reported_once_after_a_second_router_confirms_it() {
    let from = Offset(4);
    let end = Some(Offset(9));
    let error = WireError::retry(ErrorCode::NoCopy { from, end }, "none");
    let from = TailFrom::Offset(from);
    let mut tail = Tail::new(from, TailSettings::default());
    tail.step(Tick(0), TailInput::Start, &(), &mut Vec::new());
    for (second, is_reported) in [(3, false), (100, false), (103, true), (106, false)] {
        let now = Tick(second * 1_000_000);
        let mut out = Vec::new();
        tail.step(
            now,
            TailInput::Refused {
                error: error.clone(),
            },
            &(),
            &mut out,
        );
        tail.step(now.after_ms(1_000), TailInput::Tick, &(), &mut out);
        assert_eq!(
            out.pop(),
            Some(TailEffect::Open {
                from,
                elsewhere: true
            })
        );
        assert_eq!(
            out.pop(),
            is_reported.then(|| TailEffect::NoCopy(error.clone()))
        );
    }
}

#[test]
fn routers_that_each_wait_long_for_the_bucket_confirm_it_and_end_a_bounded_read() {
    let start = Offset(4);
    let mut out = Vec::new();
    let code = ErrorCode::NoCopy {
        from: start,
        end: None,
    };
    let settings = TailSettings {
        give_up_us: Some(30_000_000),
        ..TailSettings::default()
    };
    let mut tail = Tail::new(TailFrom::Offset(start), settings);
    tail.step(Tick(0), TailInput::Start, &(), &mut out);
    for second in 0..66 {
        let input = match second % 22 {
            0 => TailInput::Opened { start },
            20 => TailInput::Refused {
                error: WireError::retry(code, "the bucket hangs"),
            },
            21 => TailInput::Tick,
            _ => TailInput::Throttled,
        };
        tail.step(Tick(second * 1_000_000), input, &(), &mut out);
    }
    out.retain(|it| !matches!(it, TailEffect::Open { .. }));
    let is_right = matches!(out[..], [TailEffect::NoCopy(_), TailEffect::Fail(_)]);
    assert!(is_right, "{out:?}");
}

/// The router may be cut off together with an old primary.
#[test]
fn a_tail_that_has_been_open_does_not_believe_an_earlier_end() {
    let from = TailFrom::Offset(Offset(4));
    let now = Tick(0);
    let error = WireError::refused(ErrorCode::OffsetOutOfRange, "the end is 2");
    let mut tail = Tail::new(from, TailSettings::default());
    let mut out = Vec::new();
    let opened = TailInput::Opened { start: Offset(4) };
    let refused = TailInput::Refused { error };
    for input in [TailInput::Start, opened, refused, TailInput::Tick] {
        tail.step(now, input, &(), &mut out);
    }
    let elsewhere = true;
    assert_eq!(out.pop(), Some(TailEffect::Open { from, elsewhere }));
}

#[test]
fn a_throttled_tail_does_not_take_its_router_for_stuck() {
    let mut tail = Tail::new(TailFrom::Earliest, TailSettings::default());
    for input in [TailInput::Start, TailInput::Opened { start: Offset(0) }] {
        tail.step(Tick(0), input, &(), &mut Vec::new());
    }
    let mut effects = Vec::new();
    for second in 1..=100 {
        for input in [TailInput::Tick, TailInput::Throttled] {
            tail.step(Tick(second * 1_000_000), input, &(), &mut effects);
        }
    }
    assert!(effects.is_empty(), "{effects:?}");
}
