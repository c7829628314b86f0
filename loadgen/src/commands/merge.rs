//! `loadgen merge`: reads the reports of a load's shares, from files or from the logs of pods.

use crate::cli::PictureArgs;
use crate::report::{bench::merge::merge, contract::RunReport};
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};

/// The JSON of every report begins so.
const REPORT_START: &str = r#"{"schema":"#;

const AFTER_HELP: &str = "\
It adds the counts and the histograms of all shares, and judges the whole load. It needs the report
of each share once. A report is one line of its input, and it skips all other lines. So it also
reads the logs of pods that ran with `--json -`.

Examples:
  loadgen merge 0.json 1.json 2.json --html run.html
  kubectl logs -l job-name=monday --tail=-1 | loadgen merge - --json run.json";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct MergeArgs {
    /// The files that `loadgen bench --share … --json` wrote. `-` is the standard input.
    #[arg(required = true, value_name = "REPORT")]
    pub reports: Vec<PathBuf>,
    /// Write the merged report to this file. `-` is the standard output.
    #[arg(long, value_name = "FILE")]
    pub json: Option<PathBuf>,
    #[command(flatten)]
    pub pictures: PictureArgs,
    /// Exit with 0 even if a claim does not hold.
    #[arg(long)]
    pub no_fail: bool,
}

pub fn run(args: &MergeArgs) -> Result<RunReport> {
    let mut reports = Vec::new();
    for path in &args.reports {
        let text = if path == Path::new("-") {
            std::io::read_to_string(std::io::stdin())
        } else {
            std::fs::read_to_string(path)
        };
        let text = text.context(format!("cannot read {path:?}"))?;
        for line in text.lines().filter(|line| line.starts_with(REPORT_START)) {
            let invalid = format!("a report in {path:?} is cut off, or of another version");
            reports.push(serde_json::from_str(line).context(invalid)?);
        }
    }
    Ok(merge(reports)?)
}
