//! `loadgen soak`: `verify` again and again, with faults drawn from a seed, until the time is over
//! or something was wrong; and an eye on what the processes take of the machine.

use crate::clock::Clock;
use crate::commands::verify::{self, VerifySettings};
use crate::commands::{CommandError, all_hold};
use crate::report::contract::{Claim, Environment, Report};
use crate::report::words;
use crate::target::Observed;
use crate::verify::faults::FaultKind;
use crate::verify::growth::Growth;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Faults of one round, one after the other. Then everything is read back and judged.
const FAULTS_A_ROUND: usize = 4;
/// What is frozen, cut or slow stays so for this long at least.
const PAUSE_MIN: Duration = Duration::from_secs(2);

/// Settings of `loadgen soak`; the command line explains each.
#[derive(Clone, Debug)]
pub struct SoakSettings {
    pub duration: Duration,
    pub seed: u64,
    /// Each round is one of these, with its own topic and faults.
    pub verify: VerifySettings,
}

/// Faults in an order of their own; each comes once before any comes again.
struct Deck {
    all: Vec<FaultKind>,
    left: Vec<FaultKind>,
}

impl Deck {
    fn draw(&mut self, random: &mut SmallRng) -> FaultKind {
        if self.left.is_empty() {
            self.left.clone_from(&self.all);
            self.left.shuffle(random);
        }
        self.left.pop().expect("there are faults to draw from")
    }
}

/// The report is that of the last round, with what holds of all. `after_round` takes away what a
/// good round made.
pub async fn run<T: Observed>(
    target: &Arc<T>,
    settings: &SoakSettings,
    dev: &lab::Lab,
    environment: Environment,
    after_round: impl AsyncFn(),
) -> Result<Report, CommandError> {
    let mut random = SmallRng::seed_from_u64(settings.seed);
    let mut deck = Deck {
        all: settings.verify.faults.clone(),
        left: Vec::new(),
    };
    let (begun, mut growth, mut totals) = (Instant::now(), Growth::default(), Totals::default());
    println!(
        "seed {}: {} kinds of faults for {} minutes",
        settings.seed,
        deck.all.len(),
        settings.duration.as_secs() / 60
    );
    loop {
        totals.rounds += 1;
        let verify = draw(settings, totals.rounds, &mut deck, &mut random);
        let clock = Clock::start();
        // Who is back before anybody took over is a case of its own: short pauses stay short.
        let work = verify::run_with(
            target,
            &verify,
            clock,
            Some(dev.clone()),
            false,
            environment.clone(),
        );
        let mut report = work.await?;
        let there = dev
            .processes()
            .map_err(|error| CommandError::Settings(error.to_string()))?;
        growth.look(&there);
        totals.add(&report);
        println!(
            "{}",
            line(begun.elapsed(), totals.rounds, &verify.faults, &report)
        );
        let is_over = begun.elapsed() >= settings.duration;
        if is_over || !all_hold(&report) {
            report.claims.push(nothing_grows(&growth));
            println!("{totals}");
            for (role, held) in growth.most() {
                println!("  a {role} held up to {held}");
            }
            return Ok(report);
        }
        after_round().await;
    }
}

fn draw(
    settings: &SoakSettings,
    round: u32,
    deck: &mut Deck,
    random: &mut SmallRng,
) -> VerifySettings {
    let template = &settings.verify;
    let faults = (0..FAULTS_A_ROUND.min(deck.all.len()))
        .map(|_| deck.draw(random))
        .collect();
    let pause = random.random_range(PAUSE_MIN..=template.pause.max(PAUSE_MIN));
    let topic = format!("{}-{round}", template.topic);
    VerifySettings {
        topic,
        faults,
        pause,
        rounds: 1,
        seed: random.random(),
        ..template.clone()
    }
}

fn line(elapsed: Duration, round: u32, faults: &[FaultKind], report: &Report) -> String {
    let names: Vec<String> = faults.iter().map(|kind| kind.to_string()).collect();
    let figures = report.verify.as_ref().map_or(String::new(), |found| {
        let silence = words::duration(found.figures.silences.fault_ack_us);
        format!(
            "{} acked, {} rolls, longest silence {silence}",
            found.records_acked, found.rolls
        )
    });
    let verdict = if all_hold(report) { "holds" } else { "FAILS" };
    let seconds = elapsed.as_secs();
    format!(
        "{:>4}:{:02}  round {round} {verdict}: {figures}; {}",
        seconds / 60,
        seconds % 60,
        names.join(", ")
    )
}

fn nothing_grows(growth: &Growth) -> Claim {
    let grown = growth.grown();
    let evidence = match &grown[..] {
        [] => format!(
            "{} processes were looked at more than once",
            growth.watched()
        ),
        some => some.join("; "),
    };
    Claim {
        name: "nothing_grows".to_owned(),
        metad_rtt_ms: None,
        holds: grown.is_empty(),
        inconclusive: false,
        evidence,
    }
}

#[derive(Default)]
struct Totals {
    rounds: u32,
    acked: u64,
    rolls: u64,
    faults: usize,
}

impl Totals {
    fn add(&mut self, report: &Report) {
        if let Some(found) = &report.verify {
            self.acked += found.records_acked;
            self.rolls += found.rolls;
            self.faults += found.faults.len();
        }
    }
}

impl std::fmt::Display for Totals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{} rounds: {} records acked, {} rolls, {} faults",
            self.rounds, self.acked, self.rolls, self.faults
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fault_comes_before_any_comes_again_and_a_seed_gives_one_order() {
        let draw = |seed| {
            let mut random = SmallRng::seed_from_u64(seed);
            let mut deck = Deck {
                all: FaultKind::all().to_vec(),
                left: Vec::new(),
            };
            (0..2 * FaultKind::all().len())
                .map(|_| deck.draw(&mut random))
                .collect::<Vec<_>>()
        };
        let drawn = draw(7);
        for half in drawn.chunks(FaultKind::all().len()) {
            let mut half = half.to_vec();
            half.sort_unstable();
            assert_eq!(half, FaultKind::all());
        }
        assert_eq!(drawn, draw(7));
        assert_ne!(drawn, draw(8));
    }
}
