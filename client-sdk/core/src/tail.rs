//! Reads one range across stream failures. The machine sees only the offsets of each batch; the
//! shell keeps the bytes.
//!
//! - Each offset is delivered at most once and in order. Records below the next offset are dropped.
//!   A batch that starts above it shows a hole and is never delivered.
//! - After a failure the tail resumes at the offset after the last delivered record.
//! - If retention deleted undelivered records, the tail reports that once and resumes at the log
//!   start.
//! - If no node has the next record, the tail reports that once and keeps trying.

use seamlog_wire::error::{ErrorCode, WireError};
use seamlog_wire::msg::TailFrom;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Machine, Offset, Tick, backoff};

/// The timeouts and retry limits of a tail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TailSettings {
    /// The first backoff before a failed stream is reopened. It doubles up to `retry_max_us`. The
    /// first reopening after a batch does not wait.
    pub retry_min_us: u64,
    pub retry_max_us: u64,
    /// How long to retry while routers do not know the topic or range. Their metadata may lag.
    pub unknown_patience_us: u64,
    /// The tail fails once it has seen this many holes or corrupt batches at the same offset.
    pub strikes: u32,
    /// After this long without a batch, the tail asks for the range's high watermark. The interval
    /// doubles up to `silence_max_us` while the range has no new records.
    pub silence_us: u64,
    pub silence_max_us: u64,
    /// How long the stream may stay silent once the tail knows that there are new records. Then the
    /// tail moves to another router.
    pub stuck_us: u64,
    /// The tail stops at the first failure that comes this long after an earlier one, with no batch
    /// in between. `None` retries forever.
    pub give_up_us: Option<u64>,
    /// The tail reports `NoCopy` when it hears it twice within this time. A single router may be
    /// cut off, and a restarting node is back before the second answer.
    pub no_copy_window_us: u64,
}

impl Default for TailSettings {
    fn default() -> Self {
        TailSettings {
            retry_min_us: 20_000,
            retry_max_us: 1_000_000,
            unknown_patience_us: 2_000_000,
            strikes: 4,
            silence_us: 15_000_000,
            silence_max_us: 240_000_000,
            stuck_us: 2_000_000,
            give_up_us: None,
            no_copy_window_us: 15_000_000,
        }
    }
}

/// An event for the tail. Stream events refer to the stream that was opened last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TailInput {
    /// Opens the first stream.
    Start,
    /// The router has opened the stream and sends records from `start` on.
    Opened { start: Offset },
    /// A batch with the offsets `base..next` arrived.
    Batch { base: Offset, next: Offset },
    /// The router has sent all records below `end`, and ends a stream that waits for no new ones.
    Ended { end: Offset },
    /// The router ended the stream with an error, or the shell could not reach a router.
    Refused { error: WireError },
    /// The stream or its connection broke.
    Broken { detail: String },
    /// A batch failed its checksum or could not be decoded.
    Corrupt { detail: String },
    /// The answer to `AskEnd`: the high watermark, or `None` if the query failed.
    EndKnown { end: Option<Offset> },
    /// The router has records, and a quota, an open transaction or the bucket holds them back.
    Throttled,
    /// The timer fired.
    Tick,
}

/// An action for the shell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TailEffect {
    /// Drop the current stream and open a new one. If `elsewhere` is true, avoid the last router.
    Open { from: TailFrom, elsewhere: bool },
    /// Ask a router for the range's high watermark, and answer with `EndKnown`.
    AskEnd,
    /// Give the application the records `first..next` of the batch that just arrived.
    Deliver { first: Offset, next: Offset },
    /// Report that retention deleted the undelivered records `from..start`. The tail resumes at
    /// `start`.
    Trimmed { from: Offset, start: Offset },
    /// Report this `NoCopy` error. The tail keeps trying at the same offset.
    NoCopy(WireError),
    /// The tail has delivered all requested records and stops.
    Finish,
    /// The tail stops with an error.
    Fail(TailFailure),
}

/// Why a tail stopped early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TailFailure {
    /// The error is not retryable, or the retries have lasted for `give_up_us`.
    Refused(WireError),
    /// Routers repeatedly skipped from offset `expected` to `found`.
    Hole { expected: Offset, found: Offset },
    /// The batch at offset `at` repeatedly arrived corrupt.
    Corrupt { at: Offset, detail: String },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TailPhase {
    /// `Start` has not come yet.
    New,
    /// The tail waits for the shell to open a stream.
    Opening,
    Open(SilenceCheck),
    /// The stream failed. The tail reopens it at `until`, at another router if `elsewhere`.
    Backoff {
        until: Tick,
        elsewhere: bool,
    },
    /// The tail has finished or failed.
    Stopped,
}

/// The progress of finding out whether a silent stream is idle or stuck. A batch restarts it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SilenceCheck {
    /// The tail asks for the high watermark `wait_us` after `since`.
    Idle { since: Tick, wait_us: u64 },
    /// The tail has asked, after waiting for `waited_us`.
    Asking { waited_us: u64 },
    /// The range has undelivered records. The stream counts as stuck at `until`.
    Behind { until: Tick },
}

/// The reader of one range.
#[derive(Clone, Debug)]
pub struct Tail {
    settings: TailSettings,
    /// Where the application asked to start.
    from: TailFrom,
    phase: TailPhase,
    /// The next offset to deliver. `None` until a router has resolved `Earliest` or `Latest`.
    next: Option<Offset>,
    /// The reader asked for `Earliest` and has no record yet, so a trim makes it miss nothing.
    at_earliest: bool,
    /// A router has opened a stream, so `next` is not above the high watermark.
    has_opened: bool,
    /// Stream failures since the last batch or trim. The first is retried at once, and each further
    /// one doubles the backoff.
    failures: u32,
    /// Holes and corrupt batches since the last delivery.
    strikes: u32,
    /// Since when routers answer that the topic or range is unknown. An opened stream clears it.
    unknown_since: Option<Tick>,
    /// Time of the first failure since the last batch. `give_up_us` runs from here. Opening a
    /// stream does not clear it, because a router may open every stream and then send nothing.
    failing_since: Option<Tick>,
    /// The offset and the time of the last `NoCopy` error.
    no_copy_heard: Option<(Offset, Tick)>,
    /// The last offset for which the tail has reported `NoCopy`.
    no_copy_reported: Option<Offset>,
    /// How many streams the tail has left because they were silent although records were waiting.
    pub stuck_total: u64,
}

impl Machine for Tail {
    type Input = TailInput;
    type Effect = TailEffect;
    type Shared = ();

    fn take(&mut self, now: Tick, input: TailInput, _: &(), out: &mut Vec<TailEffect>) {
        let expected = self.next.unwrap_or_default();
        match input {
            _ if self.phase == TailPhase::Stopped => {}
            TailInput::Opened { .. } if self.phase != TailPhase::Opening => {}
            TailInput::Batch { .. } | TailInput::Ended { .. } | TailInput::Throttled
                if !self.is_open() => {}
            TailInput::Opened { start: found }
            | TailInput::Batch { base: found, .. }
            | TailInput::Ended { end: found }
                if self.next.is_some() && found > expected =>
            {
                self.strike(now, TailFailure::Hole { expected, found }, out);
            }
            TailInput::Start => self.open(false, out),
            TailInput::Opened { start } => {
                self.next.get_or_insert(start);
                self.has_opened = true;
                self.unknown_since = None;
                self.wait_for_batch(now, self.settings.silence_us);
            }
            TailInput::Batch { base, next } => self.on_batch(now, base, next, out),
            TailInput::Ended { .. } => self.stop(TailEffect::Finish, out),
            TailInput::Refused { error } => self.on_refused(now, error, out),
            TailInput::Broken { detail } => {
                let error = WireError::retry(ErrorCode::Unavailable, detail);
                self.retry(now, true, error, out);
            }
            TailInput::Corrupt { detail } => {
                let at = expected;
                self.strike(now, TailFailure::Corrupt { at, detail }, out);
            }
            TailInput::EndKnown { end } => self.on_end_known(now, end),
            TailInput::Throttled => {
                match &mut self.no_copy_heard {
                    // The next router waits for the same bucket, perhaps longer than the window.
                    Some((from, at)) if *from >= expected => *at = now,
                    Some(_) | None => self.failing_since = None,
                }
                self.wait_for_batch(now, self.settings.silence_us);
            }
            TailInput::Tick if self.next_deadline().is_none_or(|due| now < due) => {}
            TailInput::Tick => self.on_deadline(now, out),
        }
    }

    /// A tail leaves no work for later.
    fn settle(&mut self, _: Tick, _: &(), _: &mut Vec<TailEffect>) {}

    fn next_deadline(&self) -> Option<Tick> {
        match self.phase {
            TailPhase::Backoff { until, .. } => Some(until),
            TailPhase::Open(SilenceCheck::Idle { since, wait_us }) => Some(since.after_us(wait_us)),
            TailPhase::Open(SilenceCheck::Behind { until }) => Some(until),
            TailPhase::Open(_) | TailPhase::New | TailPhase::Opening | TailPhase::Stopped => None,
        }
    }
}

impl Tail {
    /// Creates a tail that opens its first stream, at `from`, when it gets [`TailInput::Start`].
    pub fn new(from: TailFrom, settings: TailSettings) -> Self {
        let next = match from {
            TailFrom::Offset(offset) => Some(offset),
            TailFrom::Earliest | TailFrom::Latest => None,
        };
        Tail {
            settings,
            from,
            phase: TailPhase::New,
            next,
            at_earliest: from == TailFrom::Earliest,
            has_opened: false,
            failures: 0,
            strikes: 0,
            unknown_since: None,
            failing_since: None,
            no_copy_heard: None,
            no_copy_reported: None,
            stuck_total: 0,
        }
    }

    /// Returns the next offset to deliver, once it is known.
    pub fn next_offset(&self) -> Option<Offset> {
        self.next
    }

    /// Whether a stream is open, which the shell should read.
    pub fn is_open(&self) -> bool {
        matches!(self.phase, TailPhase::Open(_))
    }

    fn open(&mut self, elsewhere: bool, out: &mut Vec<TailEffect>) {
        self.phase = TailPhase::Opening;
        let repeated = u64::from(traps::active(Trap::TailRepeats));
        let from = self.next.map_or(self.from, |next| {
            TailFrom::Offset(Offset(next.0.saturating_sub(repeated)))
        });
        out.push(TailEffect::Open { from, elsewhere });
    }

    fn wait_for_batch(&mut self, since: Tick, wait_us: u64) {
        self.phase = TailPhase::Open(SilenceCheck::Idle { since, wait_us });
    }

    fn on_batch(&mut self, now: Tick, base: Offset, next: Offset, out: &mut Vec<TailEffect>) {
        let first = self.next.expect("an open tail knows its offset");
        self.failures = 0;
        self.failing_since = None;
        self.wait_for_batch(now, self.settings.silence_us);
        if traps::active(Trap::TailRepeats) && base < first {
            let next = next.min(first);
            out.push(TailEffect::Deliver { first: base, next });
        }
        if next > first {
            self.next = Some(next);
            self.at_earliest = false;
            self.strikes = 0;
            out.push(TailEffect::Deliver { first, next });
        }
    }

    fn on_refused(&mut self, now: Tick, error: WireError, out: &mut Vec<TailEffect>) {
        if let ErrorCode::Trimmed { start } = error.code {
            // A log start that is not above our offset comes from a router that is wrong or lags.
            let applies = self.next.map_or(self.at_earliest, |next| next < start);
            if applies {
                if let Some(from) = self.next.filter(|_| !self.at_earliest) {
                    out.push(TailEffect::Trimmed { from, start });
                }
                // A reader from `Earliest` also resumes at this exact offset, because the router
                // may still resolve `Earliest` to the old log start.
                self.next = Some(start);
                self.failures = 0;
            }
            return self.retry(now, !applies, error, out);
        }
        if let ErrorCode::NoCopy { from, .. } = error.code
            && let Some((earlier, at)) = self.no_copy_heard.replace((from, now))
            && earlier == from
            && now.since(at) <= self.settings.no_copy_window_us
            && self.no_copy_reported.replace(from) != Some(from)
        {
            out.push(TailEffect::NoCopy(error.clone()));
        }
        let router_may_lag = error.code.is_unknown_topic_or_range() && {
            let since = *self.unknown_since.get_or_insert(now);
            now.since(since) < self.settings.unknown_patience_us
        };
        // A router that is cut off together with an old primary knows only an earlier end.
        let router_is_behind = self.has_opened && error.code == ErrorCode::OffsetOutOfRange;
        if router_may_lag || router_is_behind || error.retryable {
            return self.retry(now, !router_may_lag, error, out);
        }
        self.stop(TailEffect::Fail(TailFailure::Refused(error)), out);
    }

    fn on_deadline(&mut self, now: Tick, out: &mut Vec<TailEffect>) {
        match self.phase {
            TailPhase::Backoff { elsewhere, .. } => self.open(elsewhere, out),
            TailPhase::Open(SilenceCheck::Idle { wait_us, .. }) => {
                self.phase = TailPhase::Open(SilenceCheck::Asking { waited_us: wait_us });
                out.push(TailEffect::AskEnd);
            }
            TailPhase::Open(SilenceCheck::Behind { .. }) => {
                self.stuck_total += 1;
                let detail = "the router sent nothing although records are waiting".to_owned();
                self.take(now, TailInput::Broken { detail }, &(), out);
            }
            TailPhase::Open(_) | TailPhase::New | TailPhase::Opening | TailPhase::Stopped => {}
        }
    }

    fn on_end_known(&mut self, now: Tick, end: Option<Offset>) {
        let TailPhase::Open(SilenceCheck::Asking { waited_us }) = self.phase else {
            return; // A batch or a failure came meanwhile.
        };
        if end > self.next {
            let until = now.after_us(self.settings.stuck_us);
            self.phase = TailPhase::Open(SilenceCheck::Behind { until });
        } else {
            self.wait_for_batch(now, backoff(waited_us, self.settings.silence_max_us, 1));
        }
    }

    /// Counts a hole or a corrupt batch. One router may be at fault, so the tail tries others
    /// first.
    fn strike(&mut self, now: Tick, failure: TailFailure, out: &mut Vec<TailEffect>) {
        self.strikes += 1;
        if self.strikes >= self.settings.strikes {
            return self.stop(TailEffect::Fail(failure), out);
        }
        let error = WireError::retry(ErrorCode::Internal, format!("{failure:?}"));
        self.retry(now, true, error, out);
    }

    /// Starts a backoff, or fails with `error` if `give_up_us` has passed.
    fn retry(&mut self, now: Tick, elsewhere: bool, error: WireError, out: &mut Vec<TailEffect>) {
        let failing_us = now.since(*self.failing_since.get_or_insert(now));
        if self.settings.give_up_us.is_some_and(|us| failing_us >= us) {
            let detail = format!("no records for {} ms: {}", failing_us / 1_000, error.detail);
            let failure = TailFailure::Refused(WireError { detail, ..error });
            return self.stop(TailEffect::Fail(failure), out);
        }
        let (min_us, max_us) = (self.settings.retry_min_us, self.settings.retry_max_us);
        let doublings = self.failures.checked_sub(1);
        let until = now.after_us(doublings.map_or(0, |count| backoff(min_us, max_us, count)));
        self.failures = self.failures.saturating_add(1);
        self.phase = TailPhase::Backoff { until, elsewhere };
    }

    fn stop(&mut self, last_effect: TailEffect, out: &mut Vec<TailEffect>) {
        self.phase = TailPhase::Stopped;
        out.push(last_effect);
    }
}
