//! The report of a campaign, as a table or as JSON. `sim sum` adds up the JSON reports of a long
//! campaign that ran in parts.

use crate::campaign::Summary;
use crate::world::coverage::Situation;
use crate::world::plan::FaultMode;
use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::PathBuf;
use std::process::Command;

/// A campaign of at least this number of seeds fails if it misses a required situation.
pub const COVERAGE_MIN_SEEDS: u64 = 1_000;

/// The folders whose code determines a campaign's result.
const SOURCES: &[&str] = &[
    "tests/sim",
    "proto",
    "metad",
    "segd",
    "router",
    "client-sdk",
    "tools",
];

/// The result of a campaign, or of one part of a campaign.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CampaignReport {
    /// The version of the tested code, from [`commit`].
    pub commit: String,
    pub faults: FaultMode,
    /// The first seed of each part.
    pub from: Vec<u64>,
    /// Wall-clock time, summed over the parts.
    pub seconds: f64,
    #[serde(flatten)]
    pub summary: Summary,
}

impl CampaignReport {
    /// Fails if a seed violated a rule, or if a long campaign missed a required situation.
    pub fn verdict(&self) -> Result<()> {
        let summary = &self.summary;
        let failed = summary.violations.len();
        let seeds = summary.seeds;
        ensure!(failed == 0, "{failed} of {seeds} seeds violated a rule");
        let missing = summary.missing_coverage(self.faults);
        if summary.seeds >= COVERAGE_MIN_SEEDS && !missing.is_empty() {
            bail!("the campaign never saw: {}", missing.join("; "));
        }
        Ok(())
    }

    /// Adds up JSON reports. Fails if they differ in commit or fault mode, if their seeds overlap,
    /// or if one is a sum already.
    pub fn sum(files: &[PathBuf]) -> Result<CampaignReport> {
        let parts = files.iter().map(|file| crate::scenario::read_json(file));
        let mut parts = parts.collect::<Result<Vec<CampaignReport>>>()?;
        parts.sort_by_key(|part| part.from.clone());
        let mut end = 0;
        for part in &parts {
            match &part.from[..] {
                [first] if *first >= end => end = first + part.summary.seeds,
                from => bail!("the part from {from:?} is a sum or overlaps the previous part"),
            }
        }
        let mut parts = parts.into_iter();
        let mut sum = parts.next().context("name the files of the parts")?;
        for part in parts {
            let first = (&sum.commit, sum.faults);
            let other = (&part.commit, part.faults);
            ensure!(first == other, "the parts differ: {first:?} and {other:?}");
            sum.from.extend(part.from);
            sum.seconds += part.seconds;
            sum.summary.add(part.summary);
        }
        Ok(sum)
    }
}

/// Returns the last commit that changed the services or the simulator, followed by `+` if they have
/// uncommitted changes. Returns `unknown` if git cannot read the source tree.
pub fn commit() -> String {
    let git = |args: &[&str]| {
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
        let mut git = Command::new("git");
        git.args(args).arg("--").args(SOURCES).current_dir(root);
        let output = git.output().ok().filter(|output| output.status.success())?;
        Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    };
    let Some(commit) = git(&["log", "-1", "--format=%h", "--abbrev=12"]) else {
        return "unknown".to_owned();
    };
    let changed = git(&["status", "--porcelain", "--untracked-files=no"])
        .is_none_or(|lines| !lines.is_empty());
    if changed { commit + "+" } else { commit }
}

impl fmt::Display for CampaignReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let summary = &self.summary;
        let seeds = summary.seeds;
        let stats = &summary.stats;
        let in_seeds = &summary.in_seeds;
        writeln!(f, "{:<58} {:>14} {:>10}", "state", "times", "in seeds")?;
        for state in Situation::ALL {
            let times = stats.reached.count(*state);
            let in_seeds = in_seeds.count(*state);
            writeln!(f, "{:<58} {times:>14} {in_seeds:>10}", state.description())?;
        }
        let counts = serde_json::to_value(stats).map_err(|_| fmt::Error)?;
        let fields = counts.as_object().into_iter().flatten();
        for (name, count) in fields.filter(|(_, count)| count.is_u64()) {
            writeln!(f, "{:<58} {:>14}", name.replace('_', " "), count)?;
        }
        let hours = stats.simulated_us as f64 / 3.6e9;
        let rate = seeds as f64 * 60.0 / self.seconds.max(0.001);
        write!(
            f,
            "commit {}: {seeds} seeds, {} events, {hours:.1} simulated hours in {:.1} s \
             ({rate:.0} seeds a minute), {} violations",
            self.commit,
            stats.events,
            self.seconds,
            summary.violations.len()
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::Violation;

    fn part(from: u64, commit: &str) -> CampaignReport {
        let mut summary = Summary {
            seeds: 10,
            ..Summary::default()
        };
        summary.stats.acks = 7;
        summary.stats.reached.hit(Situation::Straggler);
        CampaignReport {
            commit: commit.to_owned(),
            faults: FaultMode::All,
            from: vec![from],
            seconds: 1.5,
            summary,
        }
    }

    fn sum(parts: &[CampaignReport], name: &str) -> Result<CampaignReport> {
        let dir = std::env::temp_dir().join(format!("sim-sum-{name}-{}", std::process::id()));
        std::fs::create_dir_all(&dir)?;
        let files: Vec<PathBuf> = (0..parts.len())
            .map(|n| dir.join(format!("{n}.json")))
            .collect();
        for (part, file) in parts.iter().zip(&files) {
            std::fs::write(file, serde_json::to_vec(part)?)?;
        }
        let sum = CampaignReport::sum(&files);
        std::fs::remove_dir_all(&dir)?;
        sum
    }

    #[test]
    fn parts_of_one_campaign_add_up() {
        let all = sum(&[part(10, "a"), part(0, "a")], "adds").expect("they fit");
        assert_eq!(
            (all.summary.seeds, all.summary.stats.acks, all.from),
            (20, 14, vec![0, 10])
        );
        assert_eq!(all.summary.stats.reached.count(Situation::Straggler), 2);
    }

    #[test]
    fn parts_that_do_not_belong_together_are_refused() {
        assert!(sum(&[part(0, "a"), part(10, "b")], "commits").is_err());
        assert!(sum(&[part(0, "a"), part(5, "a")], "overlap").is_err());
    }

    #[test]
    fn a_long_campaign_that_saw_too_little_fails_and_a_short_one_does_not() {
        let mut report = part(0, "a");
        assert!(report.verdict().is_ok());
        report.summary.seeds = COVERAGE_MIN_SEEDS;
        assert!(report.verdict().is_err());
        report.summary.seeds = 10;
        report.summary.violations.push(Violation {
            seed: 3,
            what: "R1".to_owned(),
        });
        assert!(report.verdict().is_err());
    }
}
