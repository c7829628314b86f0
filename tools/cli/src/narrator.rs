//! Tells on standard error how far `produce` and `consume` are, and what they wait for.

use crate::units::count;
use seam_ops::activity::{self, QUIET, TICK, pause_after};
use std::io::{IsTerminal, stdin, stdout};
use std::time::{Duration, Instant};

/// What a command waits for while no record moves.
pub enum Awaited {
    /// Records that do not exist yet. This wait is normal, so it is reported only before the first
    /// record.
    Source(&'static str),
    /// The cluster. This wait is reported within a second, and then repeatedly.
    Cluster(String),
}

/// Decides which lines to print. All times count from its start.
#[derive(Default)]
struct Narrator {
    /// What happens to records, such as `written`.
    verb: &'static str,
    /// Whether the records themselves are on a terminal, where progress lines would disturb.
    shows_records: bool,
    records: u64,
    /// Since when the command waits for the cluster and no record moves, if it does.
    waits_since: Option<Duration>,
    /// When the last line was printed, and the number of records then.
    said: (Duration, u64),
    /// Whether the last line told of a wait for the cluster.
    is_stalled: bool,
}

impl Narrator {
    fn step(&mut self, now: Duration, records: u64, awaited: Awaited) -> Option<String> {
        let has_moved = std::mem::replace(&mut self.records, records) != records;
        let done = || format!("{} {}", count(records, "record"), self.verb);
        let since = self.waits_since.filter(|_| !has_moved).unwrap_or(now);
        self.waits_since = matches!(awaited, Awaited::Cluster(_)).then_some(since);
        let silent = now - self.said.0;
        let stood = now - since;
        let line = match awaited {
            Awaited::Cluster(what) if !has_moved => {
                if stood < QUIET || (self.is_stalled && silent < pause_after(stood)) {
                    return None;
                }
                self.is_stalled = true;
                format!("{}; waiting for {what}", done())
            }
            _ if std::mem::take(&mut self.is_stalled) => format!("{}; going on", done()),
            Awaited::Source(what) if records == 0 && self.said.0.is_zero() && now >= QUIET => {
                format!("waiting for {what}")
            }
            _ if !self.shows_records && records > self.said.1 && silent >= pause_after(now) => {
                let rate = (records - self.said.1) as f64 / silent.as_secs_f64();
                format!("{}, {rate:.0} a second", done())
            }
            _ => return None,
        };
        self.said = (now, records);
        Some(line)
    }
}

/// Which way the records go.
pub enum Flow {
    FromStdin,
    ToStdout,
}

/// Awaits `work` and tells of its progress. `look` returns the number of records so far, and what
/// the next one waits for.
pub async fn narrate<T>(
    flow: Flow,
    work: impl Future<Output = T>,
    mut look: impl FnMut() -> (u64, Awaited),
) -> T {
    activity::clear();
    let began = Instant::now();
    let mut narrator = Narrator::default();
    let mut work = std::pin::pin!(work);
    (narrator.verb, narrator.shows_records) = match flow {
        Flow::FromStdin => ("written", stdin().is_terminal()),
        Flow::ToStdout => ("read", stdout().is_terminal()),
    };
    let mut pause = TICK;
    loop {
        if let Ok(result) = tokio::time::timeout(pause, &mut work).await {
            return result;
        }
        let (records, awaited) = look();
        // Many readers may follow quiet topics on one machine, so they wake rarely.
        let is_following = matches!((&flow, &awaited), (Flow::ToStdout, Awaited::Source(_)));
        pause = if is_following && began.elapsed() > 2 * QUIET {
            pause_after(Duration::ZERO)
        } else {
            TICK
        };
        if let Some(line) = narrator.step(began.elapsed(), records, awaited) {
            activity::say(&line);
        }
    }
}

#[test]
fn an_outage_is_told_within_a_second_and_a_quiet_source_once() {
    let mut narrator = Narrator {
        verb: "written",
        ..Narrator::default()
    };
    let lines = (1..=10_000).filter_map(|tick: u32| {
        let (records, awaited) = match tick {
            ..=20 => (0, Awaited::Source("input")),
            21..=130 => (tick.min(60) - 20, Awaited::Cluster("acks".into())),
            _ => (41, Awaited::Source("input")),
        };
        Some(format!(
            "{tick}: {}",
            narrator.step(Duration::from_millis(100) * tick, records.into(), awaited)?
        ))
    });
    assert_eq!(
        Vec::from_iter(lines),
        [
            "5: waiting for input",
            "55: 35 records written, 7 a second",
            "65: 40 records written; waiting for acks",
            "115: 40 records written; waiting for acks",
            "131: 41 records written; going on"
        ]
    );
}
