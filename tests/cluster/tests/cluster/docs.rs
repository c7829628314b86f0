//! Runs the commands that README.md and the pages below docs/ show.
//!
//! All `sh` blocks of a page run in order, in one shell, in an empty directory, with the built
//! programs on the `PATH`. Any failing command fails the test. The first line of a block can exempt
//! it: see [`NOT_RUN`] and [`NEEDS_ROOT`]. `SEAM_PAGE=topics` runs only pages with that text in
//! their path.

use crate::rig::{Background, Cluster};
use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use std::process::{Command, Stdio};
use std::{env, fs, path::Path, time::Instant};

/// Marks a block that never runs here. The reason must follow.
const NOT_RUN: &str = "# Not run by the docs test: ";
/// Marks a block that runs only if the test runs as root.
const NEEDS_ROOT: &str = "# Needs root";

/// Joins the runnable shell blocks of a Markdown page.
fn script(page: &str, is_root: bool) -> String {
    let mut lines = page.lines();
    let mut script = String::new();
    while lines.any(|line| matches!(line.trim(), "```sh" | "```bash" | "```shell")) {
        let block = Vec::from_iter(lines.by_ref().take_while(|line| line.trim() != "```"));
        let is_marked = |mark| block[0].trim().starts_with(mark);
        if !is_marked(NOT_RUN) && (is_root || !is_marked(NEEDS_ROOT)) {
            script += &(block.join("\n") + "\n");
        }
    }
    script
}

/// Runs `script` and removes its clusters. On failure, returns its commands and their output.
fn run(script: &str) -> Result<(), String> {
    let sandbox = Cluster::not_started();
    let log = tempfile::NamedTempFile::new().expect("a file");
    let programs = seam_lab::program_dir().expect("the test has a path");
    let path = format!("{}:{}", programs.display(), env::var("PATH").expect("set"));
    let mut shell = Background::start(
        Command::new("timeout")
            .args(["240", "bash", "-eo", "pipefail", "-c"])
            .arg(format!("exec 2>&1; set -x\n{script}"))
            .current_dir(sandbox.scratch())
            .env_clear()
            .env("PATH", path)
            .stdin(Stdio::null())
            .stdout(log.reopen().expect("writable")),
    );
    let code = shell.exit_code();
    // `timeout` leads a process group, which holds the page's background jobs, if any.
    let _ = kill_process_group(Pid::from_child(&shell.0), Signal::KILL);
    match code {
        Some(0) => Ok(()),
        _ => Err(String::from_utf8_lossy(&fs::read(log).expect("readable")).into()),
    }
}

/// Returns the Markdown files at any depth below `folder`. All paths are relative to `root`.
fn pages(root: &Path, folder: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root.join(folder)).expect("a folder") {
        let entry = entry.expect("readable");
        let name = format!("{folder}/{}", entry.file_name().display());
        if entry.path().is_dir() {
            found.extend(pages(root, &name));
        } else if name.ends_with(".md") {
            found.push(name);
        }
    }
    found.sort();
    found
}

#[test]
fn the_commands_in_the_documents_work() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let names = pages(&root, "docs");
    assert!(names.len() > 20, "the search finds too little: {names:?}");
    let filter = env::var("SEAM_PAGE").unwrap_or_default();
    let mut ran = 0;
    let mut failed = Vec::new();
    for name in names.into_iter().chain(["README.md".to_owned()]) {
        if !name.contains(&filter) {
            continue;
        }
        let page = fs::read_to_string(root.join(&name)).expect("readable");
        let script = script(&page, geteuid().is_root());
        let began = Instant::now();
        ran += script.lines().count();
        let result = run(&script);
        println!("{name} took {:.1?}", began.elapsed());
        failed.extend(result.err().map(|log| format!("{name} failed:\n{log}")));
    }
    assert!(failed.is_empty(), "{}", failed.join("\n"));
    assert!(ran > 0, "no page has a command");
}

#[test]
fn only_marked_blocks_are_skipped_and_any_failing_command_counts() {
    let page = |mark: &str| format!("```text\nno\n```\n```sh\n{mark}\nfalse | cat\ntrue\n```\n");
    let passes = |mark: &str, is_root| run(&script(&page(mark), is_root)).is_ok();
    assert!(!passes("true", false));
    assert!(passes(&format!("{NOT_RUN}it builds"), true));
    assert!(!passes(NOT_RUN, true), "a mark needs a reason");
    assert!(passes(NEEDS_ROOT, false) && !passes(NEEDS_ROOT, true));
}
