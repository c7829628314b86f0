//! Shows the hole that the protocol from before KIP-890 leaves (ADR 115).
//!
//! An `Add` and a batch of an aborted transaction both arrive during the next one, which writes
//! nothing to their range. A sound producer that has reconnected sends the same requests in the
//! same order, so the commit takes the aborted batch along.

use super::{Commits, State, Step};
use crate::small::explore::{Protocol, SmallReport, explore};

/// Explores the model `commits` with only those two faults, and with no exception for them.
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

    fn steps() -> [Vec<Step>; 2] {
        let [ordinary, _] = Commits::steps();
        [ordinary, vec![Step::Reconnect, Step::Rewind]]
    }

    fn take(&mut self, state: &mut State, step: Step) -> Option<()> {
        Commits.take(state, step)
    }

    fn is_goal(&self, state: &State) -> bool {
        Commits.is_goal(state)
    }
}
