//! Checks the commands that messages, help texts, comments and documents quote.

use clap::{Command, CommandFactory, error::ErrorKind};
use std::{fs, path::Path};

/// Returns the commands of `program` in `text`: those in backticks, those after `run:`, and
/// examples that begin a line or follow a pipe.
fn quoted<'t>(text: &'t str, program: &str) -> Vec<&'t str> {
    let start = format!("{program} ");
    let commands = text.match_indices(&start).filter_map(|(at, _)| {
        let (before, rest) = text.split_at(at);
        let is_example = ["\n", "\n  ", "| ", "run: "]
            .iter()
            .any(|mark| before.ends_with(mark));
        let own_ends: &[_] = match before.ends_with('`') {
            true => &["`", "\")"],
            false if is_example => &["`", "\n", "  ", "\"", " #", " \\", ";", ")"],
            false => return None,
        };
        let ends = own_ends.iter().chain(&[" |", " >", " 2>", " <", " &"]);
        Some(ends.fold(rest, |rest, end| {
            rest.split_once(end).map_or(rest, |(head, _)| head)
        }))
    });
    commands.collect()
}

/// Returns why `line` is no command. It may stop early, as in "`seam topic alter --replicas`
/// changes it", and a placeholder may stand for any value.
fn fault(command: &Command, line: &str) -> Option<String> {
    let is_placeholder = |word: &str| {
        word.contains(['{', '$', '…'])
            || word == "..."
            || word.chars().all(|c| c.is_uppercase() || "=.,".contains(c))
    };
    let mut words = Vec::from_iter(
        line.split_whitespace()
            .filter(|word| !word.starts_with("//")),
    );
    loop {
        let error = command.clone().try_get_matches_from(&words).err()?;
        let text = error.to_string();
        let is_blamed = |word: &&str| is_placeholder(word) && text.contains(&format!("'{word}'"));
        match (error.kind(), words.iter().position(is_blamed)) {
            (
                ErrorKind::DisplayHelp
                | ErrorKind::DisplayVersion
                | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
                | ErrorKind::MissingSubcommand
                | ErrorKind::MissingRequiredArgument,
                _,
            ) => return None,
            _ if text.contains("a value is required") => return None,
            (ErrorKind::InvalidSubcommand, Some(_)) => return None,
            (ErrorKind::UnknownArgument, Some(at)) if words[at].starts_with('{') => {
                words.remove(at);
            }
            (ErrorKind::InvalidValue | ErrorKind::ValueValidation, Some(at)) => {
                let flag = usize::from(words[at - 1].starts_with('-'));
                words.drain(at - flag..=at);
            }
            _ => return text.lines().next().map(String::from),
        }
    }
}

/// Checks all Rust and Markdown files below `dir`, and returns the number of commands.
fn check(dir: &Path, command: &Command, faults: &mut Vec<String>) -> usize {
    let mut count = 0;
    for entry in fs::read_dir(dir).expect("a folder").flatten() {
        let path = entry.path();
        let name = entry.file_name().display().to_string();
        if path.is_dir() && name != "target" && !name.starts_with('.') {
            count += check(&path, command, faults);
        } else if name.ends_with(".rs") || name.ends_with(".md") {
            let file = fs::read_to_string(&path).expect("text");
            let text =
                String::from_iter(file.split("\\\n").map(str::trim_start)).replace("\\n", "\n");
            for line in quoted(&text, command.get_name()) {
                count += 1;
                faults.extend(fault(command, line).map(|why| format!("{path:?}: {line}: {why}")));
            }
        }
    }
    count
}

fn assert_all_parse(command: Command) {
    for wrong in ["rol", "roll --rang {index}", "roll --wait soon"] {
        assert!(
            fault(&command, &format!("{} {wrong}", command.get_name())).is_some(),
            "{wrong}"
        );
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut faults = Vec::new();
    assert!(
        check(&root, &command, &mut faults) > 20,
        "the search finds too little"
    );
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[test]
fn every_quoted_seam_command_parses() {
    assert_all_parse(seam_cli::command());
}

#[test]
fn every_quoted_loadgen_command_parses() {
    assert_all_parse(loadgen::cli::Cli::command());
}
