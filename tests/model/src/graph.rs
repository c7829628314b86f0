//! A compact state graph that finds the states from which no goal is reachable.
//!
//! It propagates backwards from the goals, so cycles need no special care. If the search stopped at
//! its bound, unexplored states and the states that lead to them count as unknown.

/// Marks an edge as a fault. A path to a goal must not use such an edge.
const FAULT: u32 = 1 << 31;
/// The value in `Graph::first` for a state whose edges have not been explored.
const UNEXPLORED: u32 = u32::MAX;

/// States are numbered in order of discovery. State 0 is the initial state.
#[derive(Default)]
pub struct Graph {
    /// For each state, the index of its first edge in `edges`, or `UNEXPLORED`.
    first: Vec<u32>,
    /// For each state, the number of its edges.
    count: Vec<u16>,
    /// The target state of each edge, possibly with the `FAULT` bit.
    edges: Vec<u32>,
    /// For each state, whether it is a goal.
    goals: Vec<bool>,
}

/// The states of a graph, counted by whether they can reach a goal without a fault.
pub struct Reachability {
    /// States that are a goal or can reach one.
    pub live: usize,
    /// States that reach no known goal, but are unexplored or reach an unexplored state.
    pub unknown: usize,
    /// States that can never reach a goal.
    pub stuck: usize,
    /// The shortest path from state 0 to a stuck state, as the index of the edge to take in each
    /// state. It may contain faults, and is empty if state 0 is stuck. `None` if no state is stuck.
    pub path_to_stuck: Option<Vec<usize>>,
}

impl Graph {
    /// Adds an unexplored state and returns its number.
    pub fn add(&mut self, is_goal: bool) -> u32 {
        let id = self.first.len() as u32;
        assert!(id < FAULT, "too many states");
        self.first.push(UNEXPLORED);
        self.count.push(0);
        self.goals.push(is_goal);
        id
    }

    /// Stores all edges of `state`, each as (target state, whether the step is a fault). The state
    /// then counts as explored, even without edges.
    pub fn set_edges(&mut self, state: u32, steps: &[(u32, bool)]) {
        self.first[state as usize] = u32::try_from(self.edges.len()).expect("under 2^32 edges");
        self.count[state as usize] = u16::try_from(steps.len()).expect("a state has few steps");
        for &(to, is_fault) in steps {
            self.edges.push(if is_fault { to | FAULT } else { to });
        }
    }

    pub fn states(&self) -> usize {
        self.first.len()
    }

    pub fn edges(&self) -> usize {
        self.edges.len()
    }

    fn steps(&self, state: usize) -> &[u32] {
        match self.first[state] {
            UNEXPLORED => &[],
            first => &self.edges[first as usize..][..usize::from(self.count[state])],
        }
    }

    /// Returns for each state whether it can reach a goal without a fault.
    pub fn live_states(&self) -> Vec<bool> {
        let mut live = self.goals.clone();
        self.spread(&mut live);
        live
    }

    /// Classifies every state as live, unknown or stuck.
    pub fn reach(&self) -> Reachability {
        let mut open = self.live_states();
        let live = count(&open);
        (0..self.states())
            .filter(|state| self.first[*state] == UNEXPLORED)
            .for_each(|state| open[state] = true);
        self.spread(&mut open);
        let unknown = count(&open) - live;
        let stuck = self.states() - live - unknown;
        Reachability {
            live,
            unknown,
            stuck,
            path_to_stuck: (stuck > 0).then(|| self.path_to(|state| !open[state])),
        }
    }

    /// Marks every state that leads to a marked state. Most edges point to higher numbers, so a few
    /// passes from last to first are enough and no reverse edges are needed.
    fn spread(&self, marked: &mut [bool]) {
        let mut moved = true;
        while moved {
            moved = false;
            for state in (0..self.states()).rev() {
                let leads_on = |to: &u32| to & FAULT == 0 && marked[*to as usize];
                if !marked[state] && self.steps(state).iter().any(leads_on) {
                    marked[state] = true;
                    moved = true;
                }
            }
        }
    }

    /// Returns the shortest path from state 0 to a matching state. The path may contain faults.
    fn path_to(&self, matches: impl Fn(usize) -> bool) -> Vec<usize> {
        const UNVISITED: u32 = u32::MAX;
        let mut from = vec![UNVISITED; self.states()];
        let mut queue = std::collections::VecDeque::from([0]);
        while let Some(state) = queue.pop_front() {
            if matches(state) {
                return self.path_back(&from, state);
            }
            for to in self.steps(state).iter().map(|to| (to & !FAULT) as usize) {
                if to != 0 && from[to] == UNVISITED {
                    from[to] = state as u32;
                    queue.push_back(to);
                }
            }
        }
        unreachable!("every state was found from the first one")
    }

    fn path_back(&self, from: &[u32], mut state: usize) -> Vec<usize> {
        let mut path = Vec::new();
        while state != 0 {
            let before = from[state] as usize;
            let mut edges = self.steps(before).iter();
            let edge = edges.position(|to| (to & !FAULT) as usize == state);
            path.push(edge.expect("it was reached over this edge"));
            state = before;
        }
        path.reverse();
        path
    }
}

fn count(marked: &[bool]) -> usize {
    marked.iter().filter(|marked| **marked).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a graph from each state's edges (`None`: unexplored). The last state is the goal.
    fn graph(steps: &[Option<&[(u32, bool)]>]) -> Graph {
        let mut graph = Graph::default();
        for state in 0..steps.len() {
            graph.add(state + 1 == steps.len());
        }
        for (state, steps) in steps.iter().enumerate() {
            if let Some(steps) = steps {
                graph.set_edges(state as u32, steps);
            }
        }
        graph
    }

    #[test]
    fn a_cycle_is_stuck_only_without_an_exit() {
        let way_out = graph(&[
            Some(&[(1, false)]),
            Some(&[(0, false), (2, false)]),
            Some(&[]),
        ])
        .reach();
        assert_eq!((way_out.live, way_out.unknown, way_out.stuck), (3, 0, 0));
        // 1 and 2 lead to each other only.
        let steps: [Option<&[(u32, bool)]>; 4] = [
            Some(&[(3, false), (1, false)]),
            Some(&[(2, false)]),
            Some(&[(1, false)]),
            Some(&[]),
        ];
        let round = graph(&steps).reach();
        assert_eq!((round.live, round.unknown, round.stuck), (2, 0, 2));
        assert_eq!(round.path_to_stuck, Some(vec![1]));
    }

    #[test]
    fn a_fault_does_not_count_as_an_exit() {
        let reach = graph(&[Some(&[(1, false)]), Some(&[(2, true)]), Some(&[])]).reach();
        assert_eq!(
            (reach.live, reach.stuck, reach.path_to_stuck),
            (1, 2, Some(vec![]))
        );
    }

    #[test]
    fn unexplored_states_are_unknown_and_dead_ends_are_stuck() {
        let reach = graph(&[Some(&[(1, false), (2, true)]), None, Some(&[]), Some(&[])]).reach();
        assert_eq!((reach.live, reach.unknown, reach.stuck), (1, 2, 1));
        assert_eq!(
            reach.path_to_stuck,
            Some(vec![1]),
            "a fault may lead into it"
        );
    }
}
