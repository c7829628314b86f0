//! Presents the model to stateright.

use crate::actions;
use crate::config::ModelConfig;
use crate::ghost::Breach;
use crate::properties;
use crate::state::ModelState;
use crate::step::{Action, Step};
use segd_core::traps::Trap;
use stateright::{Model, Property};

/// One configuration of the model, with one trap or `Trap::None`.
pub struct RollModel {
    pub config: ModelConfig,
    /// The deliberate bug that the model's own steps commit. The caller must also activate it for
    /// the real machines.
    pub trap: Trap,
}

impl RollModel {
    /// Returns the state after `action`. If an assertion fails, returns the unchanged state marked
    /// as broken, and the panic message.
    pub fn try_step(&self, state: &ModelState, action: Action) -> (ModelState, Option<String>) {
        let step = Step {
            config: &self.config,
            layout: &self.config.layout,
            trap: self.trap,
            state: state.clone(),
        };
        match crate::panics::catch(|| step.take(action)) {
            Ok(next) => (next, None),
            Err(message) => {
                let mut broken = state.clone();
                broken.ghost.edit(|ghost| ghost.assertion_failed(&message));
                (broken, Some(message))
            }
        }
    }
}

impl Model for RollModel {
    type State = ModelState;
    type Action = Action;

    fn init_states(&self) -> Vec<ModelState> {
        vec![ModelState::initial(&self.config)]
    }

    fn actions(&self, state: &ModelState, out: &mut Vec<Action>) {
        if !state.ghost.saw(Breach::Assertion) {
            actions::actions(&self.config, self.trap, state, out);
        }
    }

    fn next_state(&self, state: &ModelState, action: Action) -> Option<ModelState> {
        let (next, _) = self.try_step(state, action);
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        properties::properties(self.config.witnesses)
    }
}
