//! Checks the safety properties of one configuration with stateright.

use crate::config::ModelConfig;
use crate::roll::RollModel;
use crate::step::Action;
use segd_core::traps::{self, Trap};
use stateright::{Checker, Expectation, HasDiscoveries, Model};
use std::fmt;
use std::time::Instant;

/// The result of the safety check of one configuration.
pub struct SafetyReport {
    pub config: ModelConfig,
    /// The number of states generated, counting a state again each time a step leads to it.
    pub states: usize,
    /// The number of distinct states.
    pub unique: usize,
    /// The number of states on the longest explored path.
    pub depth: usize,
    /// The wall-clock time of the check.
    pub seconds: f64,
    /// Whether the checker explored every reachable state without a failure.
    pub exhausted: bool,
    /// One failure for each violated property, shortest path first.
    pub failures: Vec<Failure>,
    /// The names of the configuration's witnesses (situations that it must reach) that no explored
    /// state satisfied.
    pub unseen: Vec<&'static str>,
}

/// A violated property.
pub struct Failure {
    pub property: &'static str,
    /// The actions that lead from the initial state to the violation.
    pub path: Vec<Action>,
    /// The panic message, if the last action made an assertion fail.
    pub assertion: Option<String>,
}

/// When the checker stops, if it does not run out of states first.
pub enum Until {
    /// At the first failure. There is no bound on states. Only this mode searches depth first.
    Exhausted,
    /// At the first failure, or after generating this number of states.
    AnyFailed(usize),
    /// When all the named properties have failed, or after generating this number of states.
    AllFailed(&'static [&'static str], usize),
}

/// Explores `config` and checks each state. Activates `trap`, a deliberate bug, for the whole
/// process, and leaves it active.
pub fn check(config: ModelConfig, trap: Trap, until: Until, threads: usize) -> SafetyReport {
    traps::activate(trap);
    let began = Instant::now();
    let (finish, bound) = match until {
        Until::Exhausted => (HasDiscoveries::AnyFailures, usize::MAX),
        Until::AnyFailed(bound) => (HasDiscoveries::AnyFailures, bound),
        Until::AllFailed(all, bound) => {
            (HasDiscoveries::AllOf(all.iter().copied().collect()), bound)
        }
    };
    let builder = RollModel { config, trap }.checker().threads(threads);
    let builder = builder.finish_when(finish).target_state_count(bound);
    // Depth first keeps few states in memory. Breadth first finds the shortest paths.
    if let Until::Exhausted = until {
        report(bound, began, &builder.spawn_dfs().join())
    } else {
        report(bound, began, &builder.spawn_bfs().join())
    }
}

fn report(bound: usize, began: Instant, checker: &impl Checker<RollModel>) -> SafetyReport {
    let mut found = checker.discoveries();
    let roll = checker.model();
    let (mut failures, mut unseen) = (Vec::new(), Vec::new());
    for property in roll.properties() {
        match (property.expectation, found.remove(property.name)) {
            (Expectation::Sometimes, None) => unseen.push(property.name),
            (Expectation::Always, Some(path)) => {
                let path = path.into_actions();
                let mut state = roll.init_states().remove(0);
                let mut assertion = None;
                for action in &path {
                    (state, assertion) = roll.try_step(&state, *action);
                }
                failures.push(Failure {
                    property: property.name,
                    path,
                    assertion,
                });
            }
            _ => {}
        }
    }
    failures.sort_by_key(|failure| (failure.path.len(), failure.property));
    SafetyReport {
        config: roll.config,
        states: checker.state_count(),
        unique: checker.unique_state_count(),
        depth: checker.max_depth(),
        seconds: began.elapsed().as_secs_f64(),
        exhausted: failures.is_empty() && checker.state_count() < bound,
        failures,
        unseen,
    }
}

/// Returns "exhausted" for a complete search, and otherwise "bounded".
pub fn extent(exhausted: bool) -> &'static str {
    if exhausted { "exhausted" } else { "bounded" }
}

/// Prints a violated property and the numbered steps that lead to the violation.
pub fn write_path(f: &mut fmt::Formatter<'_>, property: &str, path: &[Action]) -> fmt::Result {
    writeln!(f, "  broken: {property}, {} steps", path.len())?;
    let mut steps = (1..).zip(path);
    steps.try_for_each(|(nth, action)| writeln!(f, "    {nth:>3} {action:?}"))
}

impl fmt::Display for SafetyReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let end = extent(self.exhausted);
        let holds = self.failures.is_empty();
        let verdict = if holds { "holds" } else { "FAILS" };
        let rate = self.unique as f64 / self.seconds * 60.0;
        writeln!(
            f,
            "{:<20} {verdict} {end:<9} states {:>10} unique {:>10} depth {:>3} {:>7.1} s, \
             {rate:.0} unique a minute",
            self.config.name, self.states, self.unique, self.depth, self.seconds
        )?;
        for failure in &self.failures {
            write_path(f, failure.property, &failure.path)?;
            if let Some(message) = &failure.assertion {
                writeln!(f, "    {message}")?;
            }
        }
        for name in &self.unseen {
            writeln!(f, "  not reached: {name}")?;
        }
        Ok(())
    }
}
