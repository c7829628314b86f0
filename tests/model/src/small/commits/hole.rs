//! Shows the hole that the protocol from before KIP-890 leaves (ADR 115).
//!
//! An `Add` and a batch of an aborted transaction both arrive during the next one, which writes
//! nothing to their range. A sound producer that has reconnected sends the same requests in the
//! same order, so the commit takes the aborted batch along.

use super::producer::Phase;
use super::{Commits, State, Step};
use crate::small::explore::{Protocol, SmallReport, explore, only_if};

/// Searches for that run, and reports it as a violation of T3. The producer may only reconnect
/// during its first `Add` and abandon its second batch, which keeps the search short.
pub fn late_add_and_late_batch() -> SmallReport {
    explore(Hole, 2)
}

struct Hole;

impl Protocol for Hole {
    type State = State;
    type Step = Step;

    fn start(&mut self) -> State {
        State {
            excuses_late_adds: false,
            ..Commits.start()
        }
    }

    fn steps(&self) -> [Vec<Step>; 2] {
        let [ordinary, _] = Commits.steps();
        [ordinary, vec![Step::Reconnect, Step::Rewind]]
    }

    fn take(&mut self, state: &mut State, step: Step) -> Option<()> {
        let phase = state.producer.phase;
        match step {
            Step::Reconnect => only_if(phase == Phase::Add && state.numbers[0].is_none())?,
            Step::Rewind => only_if(phase == Phase::Write(1))?,
            _ => {}
        }
        Commits.take(state, step)
    }

    fn is_goal(&self, state: &State) -> bool {
        Commits.is_goal(state)
    }
}
