//! Measures what a roll or a recovery costs this router's clients: its
//! [pause](seamlog_wire::roll::RollPause). No decision depends on it.

use super::{BatchId, Context, Effect, RangeForwarder};
use seamlog_wire::{SegmentId, Tick};

#[derive(Clone, Debug, Default)]
pub(super) struct PauseMeter {
    /// The last move of the head, while appends that have met it lack their answers.
    roll: Option<Roll>,
    /// The longest wait of an append that has failed since the last ack. A recovery may outlast the
    /// appends that it holds back.
    failed: Option<Wait>,
}

#[derive(Clone, Copy, Debug)]
struct Roll {
    next: SegmentId,
    /// The batches below this id have met the roll. `None` until the first ack from `next`.
    end: Option<BatchId>,
    longest: Option<Wait>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Wait {
    took_us: u64,
    ended: Tick,
}

impl PauseMeter {
    /// Counts the answer to the batch `id`, which the router received at `received`.
    fn count(&mut self, now: Tick, id: BatchId, received: Tick) -> Option<Wait> {
        let wait = Some(Wait {
            took_us: now.since(received),
            ended: now,
        });
        if let Some(roll) = &mut self.roll
            && roll.end.is_none_or(|end| id < end)
        {
            roll.longest = roll.longest.max(wait);
        }
        wait
    }

    pub fn on_failure(&mut self, now: Tick, id: BatchId, received: Tick) {
        self.failed = self.failed.max(self.count(now, id, received));
    }

    fn finish(&mut self, out: &mut Vec<Effect>) {
        if let Some(Roll { next, longest, .. }) = self.roll.take()
            && let Some(Wait { took_us, ended }) = longest
        {
            out.push(Effect::Paused {
                next,
                took_us,
                ended,
            });
        }
    }
}

impl RangeForwarder {
    /// Returns the new segment of the roll that the unanswered appends have met, if there is one.
    pub fn roll_under_way(&self) -> Option<SegmentId> {
        self.pause.roll.map(|roll| roll.next)
    }

    /// Makes `head` the head, and starts to measure the roll into it.
    pub(super) fn set_head(&mut self, cx: &mut Context<'_>, head: Option<SegmentId>) {
        match std::mem::replace(&mut self.head, head).zip(head) {
            Some((old, next)) if old < next => {
                self.pause.finish(cx.out);
                self.pause.roll = Some(Roll {
                    next,
                    end: None,
                    longest: self.pause.failed.take(),
                });
            }
            // A recovery has overruled the move, and the appends wait for that recovery.
            Some((old, next)) if old > next => self.pause.roll = None,
            Some(_) | None => {}
        }
    }

    /// Counts the ack that `segment` has given to the batch `id`.
    pub(super) fn measure_ack(&mut self, now: Tick, segment: SegmentId, id: BatchId) {
        let received = self.inflight.get(id).append.received;
        self.pause.failed = None;
        self.pause.count(now, id, received);
        if let Some(roll) = self.pause.roll.as_mut().filter(|it| it.next == segment) {
            roll.end.get_or_insert(self.inflight.next_id());
        }
    }

    /// Reports the pause once all appends that have met the roll have their answers.
    pub(super) fn report_pause(&mut self, out: &mut Vec<Effect>) {
        if let Some(end) = self.pause.roll.and_then(|roll| roll.end)
            && self.inflight.iter().next().is_none_or(|(id, _)| id >= end)
        {
            self.pause.finish(out);
        }
    }
}
