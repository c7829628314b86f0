//! Plans saved as files in `tests/sim/bugbase`. A seed changes its meaning when the simulator
//! learns to draw new faults; a saved plan does not.

use crate::campaign::{Violation, run_plan};
use crate::world::plan::Plan;
use crate::world::trace::TraceMode;
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::path::Path;

/// The labels of the rules that have no invariant number. `docs/internals/testing.md` explains
/// them.
const NAMED_RULES: &[&str] = &[
    "liveness",
    "promise",
    "order",
    "outcome",
    "copies",
    "traffic",
    "precaution",
    "fetch",
    "commit",
    "leaders",
    "superseded",
    "generation",
    "deletion",
    "priority",
    "protocol",
    "once",
];

/// The number of seeds with which a scenario runs.
const SEEDS: usize = 5;

/// A plan that once violated a rule.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Scenario {
    /// A description of the failure.
    pub what: String,
    /// The trap that makes the plan fail. `None` if the plan showed a real bug, now fixed.
    pub trap: Option<String>,
    /// The violated rule, as [`rule_of`] returns it.
    pub breaks: String,
    pub plan: Plan,
}

impl Scenario {
    pub fn read(file: &Path) -> Result<Scenario> {
        read_json(file)
    }

    /// Runs the plan with its seed and a few later ones, up to the first violation. Small changes
    /// to the services shift all delays, so one seed may stop reaching the situation.
    pub fn find_violation(&self) -> Option<Violation> {
        (self.plan.seed..).take(SEEDS).find_map(|seed| {
            run_plan(
                Plan {
                    seed,
                    ..self.plan.clone()
                },
                TraceMode::Off,
            )
            .err()
        })
    }

    pub fn write(&self, file: &Path) -> Result<()> {
        let text = serde_json::to_string_pretty(self)? + "\n";
        std::fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))
    }
}

pub(crate) fn read_json<T: DeserializeOwned>(file: &Path) -> Result<T> {
    let bytes = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    serde_json::from_slice(&bytes).with_context(|| format!("cannot parse {}", file.display()))
}

/// Returns the first rule label in the panic message `what`: an invariant's number, or a name such
/// as `liveness`. If there is none, returns the first line, which holds the location of the panic.
pub fn rule_of(what: &str) -> String {
    let is_name = |name: &str| {
        let numbered = name
            .strip_prefix(['R', 'H', 'C', 'T', 'B', 'G'])
            .is_some_and(|number| number.parse::<u8>().is_ok());
        numbered || NAMED_RULES.contains(&name)
    };
    // metad writes " is broken:" after the label.
    let text = what.replace(" is broken:", ":");
    let mut words = text.split_whitespace();
    let rule = words.find_map(|word| word.strip_suffix(':').filter(|name| is_name(name)));
    rule.unwrap_or_else(|| what.lines().next().unwrap_or_default())
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{campaign, world::plan::FaultMode};

    #[test]
    fn the_rule_is_extracted_from_a_panic_message() {
        for (message, rule) in [
            ("assertion failed: R1: it was acked\n  left: 1", "R1"),
            ("after Trim { range: R1 }: R2 is broken: no hole (x)", "R2"),
            ("liveness: nothing: R1: x", "liveness"),
            ("index out of bounds", "panicked at a.rs:1:2:"),
        ] {
            assert_eq!(rule_of(&format!("panicked at a.rs:1:2:\n{message}")), rule);
        }
    }

    #[test]
    fn a_plan_that_was_written_and_read_runs_as_before() {
        for seed in 0..8 {
            let plan = Plan::draw(seed, FaultMode::All);
            let text = serde_json::to_string(&plan).expect("plain data");
            let again: Plan = serde_json::from_str(&text).expect("its own text");
            let hash = |plan| {
                campaign::run_plan(plan, TraceMode::Hash)
                    .expect("no rule is broken")
                    .trace_hash
            };
            assert_eq!(hash(plan), hash(again), "seed {seed}");
        }
    }
}
