//! Forwards the appends of one range to its head. segd assigns the offsets, and the shell owns the
//! connections. The forwarder keeps these rules:
//!
//! - It sends appends only to the head, in the order of their arrival, and answers each once.
//! - On `Moved` it resends the batches that the old primary did not accept, before any newer ones.
//! - When an upstream breaks, it resends the unanswered batches in their original order. It numbers
//!   those without a producer id for that.
//! - It sends nothing to a head that is known to lack its quorum.
//! - If metad announces a new head before the old primary sends `Moved`, it holds newer appends
//!   back for a bounded time. They would otherwise overtake older ones.

mod admit;
mod answer;
mod head;
mod inflight;
mod io;
mod no_quorum;
mod numbering;
mod pause;
mod stream;

pub use io::*;

use crate::Chains;
use admit::RefusedBatch;
use inflight::{BatchId, Inflight};
use numbering::Numbering;
use pause::PauseMeter;
use seamlog_wire::traps::{self, Trap};
use seamlog_wire::{Certainty, ErrorCode, Machine, NodeId, RangeId, SegmentId, Tick, WireError};
use std::collections::BTreeMap;
use stream::{ReopenBackoff, Upstream};

type Context<'a> = crate::Context<'a, Effect>;

/// The write side of one range at one router.
#[derive(Clone, Debug)]
pub struct RangeForwarder {
    range: RangeId,
    settings: ForwarderSettings,
    /// The batches whose clients have no answer yet.
    inflight: Inflight,
    /// The append streams to the head, to its candidates, and to old segments that owe acks.
    streams: BTreeMap<UpstreamId, Upstream>,
    /// The number of the next `UpstreamId`.
    next_up: u64,
    /// Maps an old segment to the successor that `Moved` named, until metad records that roll.
    moved_to: BTreeMap<SegmentId, SegmentId>,
    /// The newest successor that a `Moved` named, with its primary. Appends can thus follow a roll
    /// that metad has not told this router about (invariant R12).
    named_primary: Option<(SegmentId, NodeId)>,
    /// The backoff of each segment whose last upstream failed or moved, until it acks or is sealed.
    retries: BTreeMap<SegmentId, ReopenBackoff>,
    /// The earliest end of a backoff that keeps a needed upstream from opening; `None` if none
    /// does.
    reopen_at: Option<Tick>,
    /// The clients that had a batch with a producer id refused as `Overloaded`, until one of their
    /// batches is admitted or they leave.
    refused: BTreeMap<ClientStream, RefusedBatch>,
    /// The segment that gets appends: metad's head, or a later one that `Moved` named. `None`
    /// before the first input and while the range has no segment.
    head: Option<SegmentId>,
    lacks_quorum: bool,
    numbering: Numbering,
    pause: PauseMeter,
    counters: ForwarderCounters,
}

impl Machine for RangeForwarder {
    type Input = Input;
    type Effect = Effect;
    type Shared = Chains;

    fn take(&mut self, now: Tick, input: Input, chains: &Chains, out: &mut Vec<Effect>) {
        let cx = &mut Context { now, chains, out };
        match input {
            Input::Append(append) => {
                self.admit(cx, append);
                if self.head.is_none() {
                    self.follow_head(cx);
                }
            }
            Input::ClientGone { client } => {
                self.refused.remove(&client);
                self.inflight.abandon(client);
            }
            Input::UpstreamBroken { up } => {
                if self.streams.contains_key(&up) {
                    self.break_stream(cx, up, Certainty::Indeterminate);
                    self.follow_head(cx);
                }
            }
            Input::FromSegd { up, msg } => self.on_message(cx, up, msg),
            Input::ChainChanged => self.follow_head(cx),
            Input::Tick => {
                self.expire(cx);
                self.follow_head(cx);
            }
        }
    }

    fn settle(&mut self, now: Tick, _: &Chains, out: &mut Vec<Effect>) {
        if self.numbering.advance(now, &mut self.inflight) && !self.lacks_quorum {
            self.send_queued(out);
        }
        self.report_pause(out);
        #[cfg(debug_assertions)]
        self.assert_invariants();
    }

    fn next_deadline(&self) -> Option<Tick> {
        let streams = self.streams.values().filter_map(|stream| stream.give_up_at);
        streams
            .chain(self.inflight.next_deadline())
            .chain(self.reopen_at)
            .chain(self.numbering.retry_at)
            .min()
    }
}

impl RangeForwarder {
    /// Creates a forwarder without head or streams. Its first `ChainChanged` or append finds the
    /// head. `random` chooses its producer id, which no other forwarder of the range may have had.
    pub fn new(range: RangeId, settings: ForwarderSettings, random: u64) -> Self {
        RangeForwarder {
            range,
            settings,
            inflight: Inflight::default(),
            streams: BTreeMap::new(),
            next_up: 0,
            moved_to: BTreeMap::new(),
            named_primary: None,
            retries: BTreeMap::new(),
            reopen_at: None,
            refused: BTreeMap::new(),
            head: None,
            lacks_quorum: false,
            numbering: Numbering::new(random),
            pause: PauseMeter::default(),
            counters: ForwarderCounters::default(),
        }
    }

    /// Returns the segment that appends go to, if the range has one.
    pub fn head(&self) -> Option<SegmentId> {
        self.head
    }

    pub fn counters(&self) -> ForwarderCounters {
        self.counters
    }

    /// Returns the number of unanswered batches, queued or sent.
    pub fn inflight_batches(&self) -> usize {
        self.inflight.len()
    }

    /// Returns the bytes of all unanswered batches.
    pub fn inflight_bytes(&self) -> usize {
        self.inflight.bytes()
    }

    /// Counts the usable upstreams to segments other than the head, that is, to candidates.
    pub fn warm_streams(&self) -> usize {
        let usable = self.streams.values().filter(|stream| stream.usable());
        usable.filter(|up| Some(up.segment) != self.head).count()
    }

    /// Panics unless every append is answered, dropped, queued or on exactly one upstream.
    pub fn assert_invariants(&self) {
        self.inflight.assert_invariants();
        let mut sent = 0;
        for (up, stream) in &self.streams {
            assert!(stream.sent.iter().is_sorted_by(|a, b| a.0 < b.0));
            for (seq, id) in &stream.sent {
                assert_eq!(self.inflight.get(*id).sent_on, Some((*up, *seq)));
            }
            sent += stream.sent.len();
        }
        assert_eq!(sent, self.inflight.sent(), "a batch is lost: {self:?}");
        let answered = self.counters.acks + self.counters.failed + self.inflight.dropped();
        assert_eq!(
            self.counters.appends,
            answered + self.inflight.len() as u64,
            "an append was answered twice or never"
        );
    }

    /// Fails the batches that have reached their deadline.
    fn expire(&mut self, cx: &mut Context<'_>) {
        while let Some(id) = self.inflight.first_expired(cx.now) {
            self.counters.expired += 1;
            let error = if self.stop_waiting_for(id) {
                let detail = "the range's head did not answer within append_deadline_ms";
                WireError::unknown(ErrorCode::DeadlineExceeded, detail)
            } else {
                let detail = "the range had no reachable head within append_deadline_ms; try again";
                WireError::retry(ErrorCode::DeadlineExceeded, detail)
            };
            self.fail_batch(cx, id, error);
        }
    }

    /// Takes a batch that is about to fail off its upstream. Returns false if it is on none.
    fn stop_waiting_for(&mut self, id: BatchId) -> bool {
        let batch = self.inflight.get_mut(id);
        let Some((up, seq)) = batch.sent_on else {
            return false;
        };
        batch.may_exist = true;
        let stream = self
            .streams
            .get_mut(&up)
            .expect("a sent batch is on a stream");
        stream.remove(seq);
        if batch.stamp.is_some() {
            stream.overdue = stream.overdue.max(Some(seq));
        }
        true
    }

    /// Removes a batch and answers it with `error`. The error becomes indeterminate if an earlier
    /// copy of the batch may be in the log.
    fn fail_batch(&mut self, cx: &mut Context<'_>, id: BatchId, mut error: WireError) {
        let batch = self.inflight.remove(id);
        self.pause.on_failure(cx.now, id, batch.append.received);
        if batch.may_exist {
            error.certainty = Certainty::Indeterminate;
        }
        if traps::active(Trap::DoubtSaidDefinite) {
            error.certainty = Certainty::Definite;
        }
        self.fail(cx, &batch.append, error);
    }

    fn fail(&mut self, cx: &mut Context<'_>, append: &ClientAppend, error: WireError) {
        self.counters.failed += 1;
        let ClientAppend { client, seq, .. } = *append;
        cx.out.push(Effect::FailClient { client, seq, error });
    }
}
