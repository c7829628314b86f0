//! Checks that from every state a successor can still become the head and commit.
//!
//! The search builds the state graph depth first. That keeps few whole states in memory, and a
//! search that hits its bound has finished most of the paths that it started. A crash or a lost
//! disk may lead into a state, but does not count as a way out of it.

use crate::check::write_path;
use crate::config::ModelConfig;
use crate::graph::{Graph, Reachability};
use crate::properties::{LIVE, head_can_commit};
use crate::roll::RollModel;
use crate::shared::hash_of;
use crate::state::ModelState;
use crate::step::Action;
use seamlog_wire::traps::{self, Trap};
use stateright::Model;
use std::collections::HashMap;
use std::fmt;
use std::time::Instant;

/// The most states in a graph. With their edges they take about 3 GiB.
const MAX_STATES: usize = 58_000_000;

/// The result of the liveness check of one configuration.
pub struct LivenessReport {
    config: ModelConfig,
    /// The wall-clock time of the check.
    seconds: f64,
    /// The number of distinct states found.
    states: usize,
    /// The number of steps explored.
    pub edges: usize,
    /// Whether the search explored every reachable state.
    pub exhausted: bool,
    /// How many states can and cannot make progress.
    pub reach: Reachability,
    /// The shortest path from the initial state to a stuck state. Empty if no state is stuck, or if
    /// the initial state is.
    path: Vec<Action>,
}

/// Searches for states from which no successor can come to commit. Stops after about `max_edges`
/// steps or `MAX_STATES` states. Activates `trap`, a deliberate bug, for the whole process.
pub fn check_liveness(config: ModelConfig, trap: Trap, max_edges: usize) -> LivenessReport {
    traps::activate(trap);
    let began = Instant::now();
    let model = RollModel { config, trap };
    let mut graph = Graph::default();
    let exhausted = explore(&model, &mut graph, max_edges);
    let reach = graph.reach();
    let mut state = ModelState::initial(&config);
    let mut path = Vec::new();
    for edge in reach.path_to_stuck.iter().flatten() {
        let (action, next) = model.next_steps(&state).swap_remove(*edge);
        state = next;
        path.push(action);
    }
    LivenessReport {
        config,
        seconds: began.elapsed().as_secs_f64(),
        states: graph.states(),
        edges: graph.edges(),
        exhausted,
        reach,
        path,
    }
}

/// Fills `graph`, and returns whether it holds every reachable state.
fn explore(model: &RollModel, graph: &mut Graph, max_edges: usize) -> bool {
    let first = ModelState::initial(&model.config);
    // Like the safety checker, this search identifies a state by its 64-bit hash.
    let mut ids = HashMap::from([(hash_of(&first), graph.add(head_can_commit(&first)))]);
    let mut todo = vec![(0, first)];
    let (mut actions, mut steps) = (Vec::new(), Vec::new());
    while graph.edges() < max_edges && graph.states() < MAX_STATES {
        let Some((id, state)) = todo.pop() else { break };
        model.actions(&state, &mut actions);
        for action in actions.drain(..) {
            let is_fault = matches!(action, Action::Crash { .. } | Action::LoseDisk { .. });
            if let Some(next) = model.next_state(&state, action) {
                let to = *ids.entry(hash_of(&next)).or_insert_with(|| {
                    let id = graph.add(head_can_commit(&next));
                    todo.push((id, next));
                    id
                });
                steps.push((to, is_fault));
            }
        }
        graph.set_edges(id, &steps);
        steps.clear();
    }
    todo.is_empty()
}

impl LivenessReport {
    /// Returns whether the search found no stuck state, even if it stopped at its bound.
    pub fn holds(&self) -> bool {
        self.reach.stuck == 0
    }
}

impl fmt::Display for LivenessReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = super::check::extent(self.exhausted);
        let verdict = if self.holds() { "live" } else { "STUCK" };
        writeln!(
            f,
            "{:<20} {verdict:<5} {end:<9} states {:>10} unique {:>10} unknown {:>7} {:>7.1} s",
            self.config.name, self.edges, self.states, self.reach.unknown, self.seconds
        )?;
        match self.reach.stuck {
            0 => Ok(()),
            stuck => write_path(f, &format!("{LIVE} ({stuck} stuck states)"), &self.path),
        }
    }
}
