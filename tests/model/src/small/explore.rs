//! Visits every state of a small model, breadth first. Checks its assertions, that every kind of
//! step is taken, and that every state can reach the goal without another fault.

use crate::graph::Graph;
use crate::shared::hash_of;
use std::collections::{HashMap, HashSet, VecDeque};
use std::fmt;
use std::hash::Hash;
use std::mem::{Discriminant, discriminant};

/// A model that [`explore`] can check.
pub trait Protocol {
    type State: Clone + Hash;
    /// An enum. Each listed variant must be possible in some state.
    type Step: Copy + fmt::Debug;

    fn start(&mut self) -> Self::State;
    /// Returns the ordinary steps and the faults.
    fn steps(&self) -> [Vec<Self::Step>; 2];
    /// Changes `state`, or returns `None` if the step is impossible there. Panics at a violation.
    fn take(&mut self, state: &mut Self::State, step: Self::Step) -> Option<()>;
    /// Returns whether `state` is a goal. Ordinary steps must lead from every state to some goal.
    fn is_goal(&self, state: &Self::State) -> bool;
}

/// Ends a step with `?` unless `condition` holds.
pub fn only_if(condition: bool) -> Option<()> {
    condition.then_some(())
}

/// The result of exploring one model.
pub struct SmallReport {
    /// The number of distinct states that were found.
    pub states: usize,
    /// The first violation, with the steps that lead to it. `None` if all states are fine.
    pub failure: Option<String>,
}

/// Explores all runs with at most `max_faults` faults. Stops at the first panic, and reports it as
/// the failure.
pub fn explore<P: Protocol>(model: P, max_faults: u8) -> SmallReport {
    let mut search = Search {
        model,
        graph: Graph::default(),
        ids: HashMap::new(),
        origins: Vec::new(),
        queue: VecDeque::new(),
        latest: None,
        taken: HashSet::new(),
    };
    let failure = crate::panics::catch(|| search.run(max_faults))
        .err()
        .map(|message| {
            let back = std::iter::successors(search.latest, |(id, _)| search.origins[*id as usize]);
            let mut path = Vec::from_iter(back.map(|(_, step)| step));
            path.reverse();
            format!("{message}\nafter {path:?}")
        });
    SmallReport {
        states: search.graph.states(),
        failure,
    }
}

struct Search<P: Protocol> {
    model: P,
    /// Has only the edges of ordinary steps.
    graph: Graph,
    /// The number of each state, by its hash.
    ids: HashMap<u64, u32>,
    /// By state number, the state and the step from which it was first reached. `None` for the
    /// start.
    origins: Vec<Option<(u32, P::Step)>>,
    /// The states whose ordinary steps are still to be taken, with their numbers.
    queue: VecDeque<(u32, P::State)>,
    /// The step that is being taken, with the number of its state. A failure's path ends with it.
    latest: Option<(u32, P::Step)>,
    /// The kinds of steps that were possible at least once.
    taken: HashSet<Discriminant<P::Step>>,
}

impl<P: Protocol> Search<P> {
    /// Visits the states in the order of their number of faults, so that none needs two visits.
    fn run(&mut self, max_faults: u8) {
        let ([ordinary, faults], start) = (self.model.steps(), self.model.start());
        self.add(start);
        let mut sources = self.drain(&ordinary, max_faults > 0);
        for faults_left in (0..max_faults).rev() {
            // One source at a time keeps the queue short, whose states take most of the memory.
            for (id, state) in std::mem::take(&mut sources) {
                for fault in &faults {
                    self.follow(id, &state, *fault);
                }
                sources.extend(self.drain(&ordinary, faults_left > 0));
            }
        }
        let stuck = self.graph.live_states().iter().position(|is_live| !is_live);
        self.latest = stuck.and_then(|id| self.origins[id]);
        assert!(stuck.is_none(), "liveness: the goal is out of reach");
        for step in ordinary.iter().chain(&faults) {
            assert!(
                self.taken.contains(&discriminant(step)),
                "{step:?} is never possible"
            );
        }
    }

    /// Takes the `ordinary` steps until the queue is empty. Returns the states that it has visited
    /// if `keeps` is set.
    fn drain(&mut self, ordinary: &[P::Step], keeps: bool) -> Vec<(u32, P::State)> {
        let mut visited = Vec::new();
        while let Some((id, state)) = self.queue.pop_front() {
            let targets = ordinary
                .iter()
                .filter_map(|step| self.follow(id, &state, *step));
            let edges = Vec::from_iter(targets.map(|to| (to, false)));
            self.graph.set_edges(id, &edges);
            visited.extend(keeps.then_some((id, state)));
        }
        visited
    }

    /// Takes a step, if it is possible, and returns the number of the next state.
    fn follow(&mut self, id: u32, state: &P::State, step: P::Step) -> Option<u32> {
        self.latest = Some((id, step));
        let mut next = state.clone();
        self.model.take(&mut next, step)?;
        self.taken.insert(discriminant(&step));
        Some(self.add(next))
    }

    fn add(&mut self, state: P::State) -> u32 {
        *self.ids.entry(hash_of(&state)).or_insert_with(|| {
            let id = self.graph.add(self.model.is_goal(&state));
            self.origins.push(self.latest);
            self.queue.push_back((id, state));
            id
        })
    }
}

impl fmt::Display for SmallReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.failure {
            None => write!(f, "holds in all {} states, and none is stuck", self.states),
            Some(failure) => write!(f, "FAILS after {} states: {failure}", self.states),
        }
    }
}
