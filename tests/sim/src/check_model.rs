//! `sim model`: runs the checks of the crate [`model`] and prints their results.

use anyhow::{Context, bail};
use model::{ALL, SMALL, SmallModel, TRAP_BOUND, TrapCase, Until, check, check_liveness, named};
use segd_core::traps::Trap;

/// The options of `sim model`.
#[derive(Clone, Debug, clap::Args)]
pub struct ModelArgs {
    /// A configuration to check; may be repeated [default: all].
    #[arg(long, value_name = "NAME")]
    config: Vec<String>,
    /// Explore every state instead of stopping at each configuration's bound. The safety check of a
    /// trap keeps its bound. The small models get one more fault.
    #[arg(long, conflicts_with = "max_states")]
    all: bool,
    /// Stop each configuration after generating this number of states.
    #[arg(long, value_name = "COUNT")]
    max_states: Option<usize>,
    /// Switch on a known bug from `--list`. Also selects a configuration, unless one is given.
    #[arg(long, value_name = "TRAP")]
    trap: Option<String>,
    /// The number of threads. One checks liveness and at least one checks safety. With a trap, only
    /// the check that catches it runs.
    #[arg(long, default_value_t = 2)]
    threads: usize,
    /// List the configurations and the traps.
    #[arg(long)]
    list: bool,
}

/// Checks the selected configurations and prints the results, or only lists them with `--list`.
/// Fails if a property is violated, even by a trap, or if a configuration never reaches a situation
/// that it must reach.
pub fn run(mut args: ModelArgs) -> anyhow::Result<()> {
    if args.list {
        list();
        return Ok(());
    }
    let trap = args.trap.as_deref().map(crate::traps::named).transpose()?;
    if check_small(&mut args, trap)? {
        return Ok(());
    }
    let case = trap.map(|trap| TrapCase::of(trap).context("the model lacks this trap: see --list"));
    let trap = trap.unwrap_or(Trap::None);
    let case = case.transpose()?;
    let find = |name: &String| named(name).context(format!("unknown {name:?}: see --list"));
    let configs = match (&args.config[..], case) {
        ([], Some(case)) => vec![case.config],
        ([], None) => ALL.to_vec(),
        (names, _) => names.iter().map(find).collect::<Result<_, _>>()?,
    };
    let mut faults = 0;
    for config in configs {
        let default_bound = if args.all { usize::MAX } else { config.bound };
        let bound = args.max_states.unwrap_or(default_bound);
        let until = match case {
            Some(case) => Until::AllFailed(case.breaks, args.max_states.unwrap_or(TRAP_BOUND)),
            None if args.all => Until::Exhausted,
            None => Until::AnyFailed(bound),
        };
        // A trap needs only the check that catches it. Otherwise both checks run in parallel.
        let (report, liveness) = match case.map(|case| case.breaks_liveness()) {
            Some(true) => (None, Some(check_liveness(config, trap, bound))),
            Some(false) => (Some(check(config, trap, until, args.threads)), None),
            None => {
                let liveness = std::thread::spawn(move || check_liveness(config, trap, bound));
                let report = check(config, trap, until, args.threads.max(2) - 1);
                let liveness = liveness.join().expect("panics in steps are caught");
                (Some(report), Some(liveness))
            }
        };
        if let Some(report) = report {
            print!("{report}");
            faults += report.failures.len() + report.unseen.len();
        }
        if let Some(liveness) = liveness {
            print!("{liveness}");
            faults += usize::from(!liveness.holds());
        }
    }
    if faults > 0 {
        bail!("{faults} properties do not hold or were never reached");
    }
    Ok(())
}

/// Checks the selected small models, and takes them out of `args`. Returns whether nothing
/// else was selected.
fn check_small(args: &mut ModelArgs, trap: Option<Trap>) -> anyhow::Result<bool> {
    if let Some(model) = trap
        .and_then(SmallModel::catching)
        .filter(|_| args.config.is_empty())
    {
        args.config.push(model.name.to_owned());
    }
    let has_selection = !args.config.is_empty();
    segd_core::traps::activate(trap.unwrap_or(Trap::None));
    for model in SMALL {
        let is_named = args
            .config
            .extract_if(.., |name| name == model.name)
            .count()
            > 0;
        if is_named || (!has_selection && trap.is_none()) {
            let report = (model.check)(args.all.into());
            println!("{:<20} {report}", model.name);
            anyhow::ensure!(report.failure.is_none(), "a property does not hold");
        }
    }
    Ok(has_selection && args.config.is_empty())
}

fn list() {
    for model in SMALL {
        println!("{:<20} {}", model.name, model.about);
    }
    for config in ALL {
        println!("{:<20} {}", config.name, config.about);
    }
    for model in SMALL {
        for (trap, rule) in model.catches {
            println!("{:<26} breaks in {}: {rule}", trap.name(), model.name);
        }
    }
    for trap in Trap::ALL {
        if let Some(TrapCase { config, breaks }) = TrapCase::of(*trap) {
            let breaks = breaks.join("; ");
            println!("{:<26} breaks in {}: {breaks}", trap.name(), config.name);
        }
    }
}
