//! The outbox is how a part of the planner acts outside itself. It lets the part propose commands,
//! answer callers, report traced steps, and have ranges reconciled. Effects leave in the order in
//! which the parts produced them.

mod proposals;

pub(super) use proposals::{Subject, Waiter};

use super::schedule::Schedule;
use super::{Answer, Context, Effect, ReplyId, Step};
use proposals::{Proposals, RollCall};
use seamlog_wire::{SegmentId, Tick};
use std::collections::BTreeMap;
use std::ops::Range;

/// The result of trying to provide a successor or a recovery agent.
pub(super) enum Provision {
    /// A suitable one exists already. A candidate counts even if it is still opening.
    Exists,
    /// The command that creates one is in flight.
    Proposed,
    /// The leader will create one when the limits on rolls let this roll start.
    Queued,
    /// None can be created now, for the given reason.
    Blocked(String),
}

/// The work that the parts have started and that is not finished.
#[derive(Debug, Default)]
pub(super) struct Outbox {
    /// Effects that the current call of `take` or `settle` has produced so far.
    effects: Vec<Effect>,
    proposals: Proposals,
    /// Unanswered `RollTopic` requests.
    roll_calls: BTreeMap<ReplyId, RollCall>,
    pub schedule: Schedule,
}

impl Outbox {
    /// Answers a waiting caller.
    pub fn reply(&mut self, id: ReplyId, answer: Answer) {
        self.effects.push(Effect::Reply { id, answer });
    }

    /// Emits a step of the roll or recovery that ends `segment`, if it is traced and `time` is
    /// known.
    pub fn trace_step(
        &mut self,
        cx: Context<'_>,
        segment: SegmentId,
        name: &'static str,
        time: Option<Range<Tick>>,
    ) {
        let trace = cx.meta.segments.get(&segment).and_then(|s| s.trace);
        if let (Some(trace), Some(time)) = (trace, time) {
            self.effects.push(Effect::Step(Step {
                trace,
                name,
                segment,
                time,
            }));
        }
    }

    /// Moves the effects so far to the end of `effects`.
    pub fn drain_into(&mut self, effects: &mut Vec<Effect>) {
        effects.append(&mut self.effects);
    }

    /// Answers all waiting callers and forgets the schedule. Keeps the token counter, so that an
    /// outcome of this term matches no later proposal.
    pub fn end_term(&mut self) {
        self.cancel_proposals();
        self.roll_calls.clear();
        self.schedule = Schedule::default();
    }
}
