//! Relays one tail across any number of segments, each record once and in order (invariant R6).
//! The shell turns `Earliest` and `Latest` into offsets beforehand.
//!
//! The *relay* is the state machine of one tail. It reads from one replica at a time. It also holds
//! a stream open on each ready candidate, so that it continues in the new segment after a roll
//! without a round trip.

mod io;
mod mode;
mod payload;
mod receive;
mod replica;
mod silence;
mod successors;
mod window;

pub use io::*;
pub use window::TailWindow;

use crate::Chains;
use seamlog_wire::msg::TailMode;
use seamlog_wire::{Machine, NodeId, Offset, RangeId, SegmentId, Tick, WireError};
use silence::SilenceTimer;
use std::collections::BTreeMap;
use successors::Successor;

type Context<'a> = crate::Context<'a, Effect>;

/// The replica that the relay reads now.
#[derive(Clone, Copy, Debug)]
struct SourceReplica {
    segment: SegmentId,
    node: NodeId,
    stream: TailStream,
    /// The relay chose the node for a sealed segment although pings show it as silent or slow, and
    /// so does not leave it for that reason.
    last_resort: bool,
    /// Decides when silence on `stream` makes the relay ask for the high watermark or leave.
    silence: SilenceTimer,
}

#[derive(Clone, Copy, Debug)]
enum RelayState {
    /// The relay has no stream to read and looks for a replica.
    Searching {
        /// The segment to continue in. With `None` the relay looks its offset up in the chain.
        segment: Option<SegmentId>,
        /// The end of the backoff, if one runs.
        retry_at: Option<Tick>,
    },
    Reading(SourceReplica),
    /// The tail has finished or failed.
    Closed,
}

impl RelayState {
    /// Searching without a backoff.
    fn searching(segment: Option<SegmentId>) -> Self {
        let retry_at = None;
        RelayState::Searching { segment, retry_at }
    }
}

/// One tail at one router. The shell may pass its records to several clients.
#[derive(Clone, Debug)]
pub struct TailRelay {
    range: RangeId,
    settings: RelaySettings,
    /// The first offset that the client has not received.
    next_offset: Offset,
    /// The exclusive end of a bounded tail. With `None` the tail follows the range for ever.
    until: Option<Offset>,
    state: RelayState,
    mode: TailMode,
    /// A live tail does not begin to catch up before this time.
    live_until: Tick,
    /// The streams opened in advance, by the candidate that they read.
    successors: BTreeMap<SegmentId, Successor>,
    /// The number of the next `TailStream`.
    next_stream: u64,
    /// Selects a replica, modulo their number. It rises each time the relay leaves a failing one.
    rotation: u64,
    /// Selects the node that reads from the bucket. It stays across segments, and rises when that
    /// node fails.
    object_turn: usize,
    /// Counts the replicas left since the last delivery or move to a successor.
    failures: u32,
    /// Since when no replica has served the tail; it fails `patience_us` later. `None` while one
    /// does, and before the first input.
    unserved_since: Option<Tick>,
    /// When the unserved tail fails with `NoCopy`, and whether its segment was sealed when that
    /// wait began. `None` unless the segment may lack copies.
    no_copy_at: Option<(Tick, bool)>,
    /// The last known reason for leaving a replica. Cleared when one serves the tail again.
    last_error: Option<WireError>,
    counters: RelayCounters,
}

impl Machine for TailRelay {
    type Input = Input;
    type Effect = Effect;
    type Shared = Chains;

    fn take(&mut self, now: Tick, input: Input, chains: &Chains, out: &mut Vec<Effect>) {
        let cx = &mut Context { now, chains, out };
        match input {
            Input::FromSegd {
                stream,
                msg,
                payload,
            } => self.on_message(cx, stream, msg, payload),
            Input::Broken { stream } => self.on_broken(cx, stream, None),
            Input::NoBulk { stream } => self.on_no_bulk(cx, stream),
            Input::Tick => self.check_silence(cx),
            Input::Committed { segment, bounds } => self.on_committed(now, segment, bounds),
            Input::ChainChanged => {}
            Input::Resumed => self.restart_silence_timer(now),
        }
    }

    fn settle(&mut self, now: Tick, chains: &Chains, out: &mut Vec<Effect>) {
        let cx = &mut Context { now, chains, out };
        if let Some(end) = self.until
            && self.next_offset >= end
            && !self.is_closed()
        {
            self.close(cx, Effect::Finished { end });
        }
        self.notice_seal(cx);
        self.find_replica(cx);
        self.open_successors(cx);
    }

    fn next_deadline(&self) -> Option<Tick> {
        match self.state {
            RelayState::Searching { retry_at, .. } => {
                let patience_us = self.settings.patience_us;
                let give_up = self.unserved_since.map(|at| at.after_us(patience_us));
                retry_at
                    .into_iter()
                    .chain(give_up)
                    .chain(self.no_copy_at.map(|(at, _)| at))
                    .min()
            }
            RelayState::Reading(source) => {
                let retries = self.successors.values().filter_map(Successor::retry_at);
                retries.chain(source.silence.due(&self.settings)).min()
            }
            RelayState::Closed => None,
        }
    }
}

impl TailRelay {
    /// Creates a tail of `range` from offset `from`, up to but excluding `until` if given.
    /// Different values of `rotation` spread tails over the replicas. The first input opens a
    /// stream.
    pub fn new(
        range: RangeId,
        from: Offset,
        until: Option<Offset>,
        rotation: u64,
        settings: RelaySettings,
    ) -> Self {
        TailRelay {
            range,
            settings,
            next_offset: from,
            until,
            state: RelayState::searching(None),
            mode: TailMode::Live,
            live_until: Tick::default(),
            successors: BTreeMap::new(),
            next_stream: 0,
            rotation,
            object_turn: 0,
            failures: 0,
            unserved_since: None,
            no_copy_at: None,
            last_error: None,
            counters: RelayCounters::default(),
        }
    }

    /// Returns true if the shell should read `stream` now. The shell reads only the first message
    /// of a candidate's stream; the rest waits in the stream's flow-control window until the roll.
    pub fn reads(&self, stream: TailStream) -> bool {
        self.source().is_some_and(|source| source.stream == stream)
            || self.successors.values().any(|next| next.is_opening(stream))
    }

    /// Returns the first offset that the client has not received.
    pub fn next_offset(&self) -> Offset {
        self.next_offset
    }

    /// Returns the segment that the relay reads, or `None` while it has no stream.
    pub fn segment(&self) -> Option<SegmentId> {
        self.source().map(|source| source.segment)
    }

    /// Returns true once the tail has finished or failed.
    pub fn is_closed(&self) -> bool {
        matches!(self.state, RelayState::Closed)
    }

    pub fn counters(&self) -> RelayCounters {
        self.counters
    }

    fn source(&self) -> Option<SourceReplica> {
        match self.state {
            RelayState::Reading(source) => Some(source),
            RelayState::Searching { .. } | RelayState::Closed => None,
        }
    }

    /// Closes the stream that the relay reads, if any, and enters `state`.
    fn stop_reading(&mut self, cx: &mut Context<'_>, state: RelayState) {
        if let Some(SourceReplica { stream, .. }) = self.source() {
            cx.out.push(Effect::Close { stream });
        }
        self.state = state;
    }

    fn fail(&mut self, cx: &mut Context<'_>, error: WireError) {
        self.close(cx, Effect::Failed { error });
    }

    /// Closes all streams and emits `last` as the final effect.
    fn close(&mut self, cx: &mut Context<'_>, last: Effect) {
        self.stop_reading(cx, RelayState::Closed);
        self.drop_successors(cx, |_| true);
        cx.out.push(last);
    }
}
