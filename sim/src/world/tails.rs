//! Serves tails and end queries at simulated node `n`, as segd's shell does. A tail gets the
//! committed batches and then the decided end.

use super::World;
use super::event::{Proc, What};
use super::net::{Frame, PipeId};
use super::segd::Shown;
use super::trace::trace;
use bytes::Bytes;
use seam_wire::error::{ErrorCode, WireError};
use seam_wire::msg::FromSegd;
use seam_wire::{Offset, SegmentId};

/// The most bytes per read. It is small so that a tail needs several reads.
const CHUNK_BYTES: usize = 1_500;

/// A tail that a node is serving.
#[derive(Clone, Copy, Debug)]
pub struct TailServe {
    pub segment: SegmentId,
    /// The next offset to send. `None` means the segment's start.
    pub next: Option<Offset>,
    /// The offset at which the tail stops (exclusive). `None` means the segment's end.
    pub until: Option<Offset>,
    /// Whether the tail is pausing between two chunks, to simulate a slow reader.
    pub waits: bool,
}

impl World {
    /// Opens a tail for `from..until` on `pipe` and sends the available records, or sends an error.
    pub(super) fn serve_tail(
        &mut self,
        n: u8,
        pipe: PipeId,
        segment: SegmentId,
        from: Option<Offset>,
        until: Option<Offset>,
    ) {
        match self.serving(n, segment, from) {
            Ok(shown) => {
                let opened = FromSegd::TailOpened { start: shown.start };
                self.tell_tail(n, pipe, opened, Bytes::new());
                let tail = TailServe {
                    segment,
                    next: from,
                    until,
                    waits: false,
                };
                self.segd(n).tails.insert(pipe, tail);
                self.pump_tail(n, pipe);
            }
            Err(error) => self.end_tail(n, pipe, FromSegd::Error { error }),
        }
    }

    /// Sends the segment's bounds, or an error, and closes `pipe`.
    pub(super) fn answer_committed(&mut self, n: u8, pipe: PipeId, segment: SegmentId) {
        let answer = match self.serving(n, segment, None) {
            Ok(shown) => FromSegd::Committed {
                start: shown.start,
                committed: shown.committed.max(shown.start.unwrap_or_default()),
                end: shown.decision.map(|decision| decision.end),
            },
            Err(error) => FromSegd::Error { error },
        };
        self.end_tail(n, pipe, answer);
    }

    fn serving(
        &mut self,
        n: u8,
        segment: SegmentId,
        next: Option<Offset>,
    ) -> Result<Shown, WireError> {
        let segd = self.segd(n);
        let log_start = segd.trimmed.get(&segment).copied();
        let retry = |code, detail: String| Err(WireError::retry(code, detail));
        match (segd.shown.get(&segment), next.zip(log_start)) {
            (Some(shown), _) if shown.serves => Ok(*shown),
            (Some(_), _) => retry(ErrorCode::NotPrimary, format!("may not serve {segment}")),
            (None, Some((next, start))) if next < start => Err(WireError::trimmed(next, start)),
            (None, _) => retry(ErrorCode::UnknownSegment, format!("{segment} is not here")),
        }
    }

    fn tell_tail(&mut self, n: u8, pipe: PipeId, msg: FromSegd, payload: Bytes) {
        trace!(self, "segd-{} tail {pipe:?} {msg:?}", n + 1);
        self.send(pipe, Proc::Segd(n), Frame::FromSegd(msg, payload));
    }

    fn end_tail(&mut self, n: u8, pipe: PipeId, last: FromSegd) {
        self.tell_tail(n, pipe, last, Bytes::new());
        self.segd(n).tails.remove(&pipe);
        self.close(pipe, Proc::Segd(n));
    }

    /// Sends every tail of `segment` what has become available: records, the end or an error.
    pub(super) fn pump_tails(&mut self, n: u8, segment: SegmentId) {
        for (pipe, tail) in self.segd(n).tails.clone() {
            if tail.segment == segment {
                self.pump_tail(n, pipe);
            }
        }
    }

    /// Ends the pause of a throttled tail and sends its next chunk.
    pub(super) fn step_tail(&mut self, n: u8, pipe: PipeId) {
        if let Some(tail) = self.segd(n).tails.get_mut(&pipe) {
            tail.waits = false;
            self.pump_tail(n, pipe);
        }
    }

    fn pump_tail(&mut self, n: u8, pipe: PipeId) {
        while let Some(mut tail) = self.segd(n).tails.get(&pipe).copied() {
            let shown = match self.serving(n, tail.segment, tail.next) {
                Ok(_) if tail.waits => return,
                Ok(shown) => shown,
                Err(error) => return self.end_tail(n, pipe, FromSegd::Error { error }),
            };
            let Some(start) = shown.start else { return };
            let next = tail.next.unwrap_or(start);
            if next < start {
                let detail = format!("{} holds offsets from {start}, not {next}", tail.segment);
                let error = WireError::refused(ErrorCode::OffsetOutOfRange, detail);
                return self.end_tail(n, pipe, FromSegd::Error { error });
            }
            tail.next = Some(next);
            self.segd(n).tails.insert(pipe, tail);
            let end = tail.until.unwrap_or(shown.committed).min(shown.committed);
            if next < end {
                let (base, through, payload) =
                    self.segd(n)
                        .disk
                        .read(tail.segment, next, Some(end), CHUNK_BYTES);
                assert!(
                    base <= next && through > next,
                    "R6: committed {next}..{end} of {} is not here",
                    tail.segment
                );
                tail.next = Some(through);
                self.segd(n).tails.insert(pipe, tail);
                self.tell_tail(n, pipe, FromSegd::Records { next: through }, payload);
                if self.plan.load.tail_step_us > 0 {
                    tail.waits = true;
                    self.segd(n).tails.insert(pipe, tail);
                    let at = self.now + self.plan.load.tail_step_us;
                    return self.at(at, Proc::Segd(n), What::TailStep { pipe });
                }
                continue;
            }
            if tail.until.is_some_and(|until| next >= until) {
                self.segd(n).tails.remove(&pipe);
                return self.close(pipe, Proc::Segd(n));
            }
            if let Some(decision) = shown.decision.filter(|decision| next >= decision.end) {
                self.oracle.decided.ends(tail.segment, decision);
                let (end, next) = (decision.end, decision.next);
                self.end_tail(n, pipe, FromSegd::End { end, next });
            }
            return;
        }
    }
}
