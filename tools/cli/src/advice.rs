//! Makes every error message suggest a command to run next, with the flag that selects the user's
//! cluster.

use crate::interrupt::Interrupted;
use clap::{ArgMatches, parser::ValueSource};
use seam_ops::OpsError;
use seamlog::{ConsumeError, ErrorCode, GroupAdminError};
use std::path::PathBuf;

/// Returns `word`, quoted for a shell if necessary.
fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "-_./=:,".contains(c);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', "'\\''")),
    }
}

/// Returns the command line of this process with `flag` added.
pub fn rerun_with(flag: &str) -> String {
    let mut words = vec!["seam".to_owned()];
    words.extend(
        std::env::args_os()
            .skip(1)
            .map(|word| quoted(&word.to_string_lossy())),
    );
    let end = words
        .iter()
        .position(|word| word == "--")
        .unwrap_or(words.len());
    words.insert(end, flag.to_owned());
    words.join(" ")
}

/// Returns the message for `error`, which ended the command that the user `typed`.
pub fn explain(error: &anyhow::Error, typed: &ArgMatches) -> String {
    let mut text = crate::output::error_line(error);
    if !text.contains("`seam ") && !text.contains("run: seam") && !error.is::<Interrupted>() {
        text += &format!("; see `{}`", next_command(error, typed));
    }
    let aim = |(index, part): (usize, &str)| match index {
        0 => part.to_owned(),
        _ => aimed(part, typed).unwrap_or_else(|| part.to_owned()),
    };
    Vec::from_iter(text.split('`').enumerate().map(aim)).join("`")
}

fn next_command(error: &anyhow::Error, typed: &ArgMatches) -> String {
    let code = error
        .chain()
        .find_map(|cause| match (cause.downcast_ref(), cause.downcast_ref()) {
            (Some(ConsumeError::UnknownTopic { .. } | ConsumeError::TopicDeleted { .. }), _) => {
                Some(ErrorCode::UnknownTopic)
            }
            (Some(ConsumeError::OffsetOutOfRange { .. }), _) => Some(ErrorCode::InvalidArgument),
            (Some(_), _) | (_, Some(GroupAdminError::Log { .. })) => Some(ErrorCode::Unavailable),
            (_, Some(GroupAdminError::Cluster(error))) => error.code(),
            _ => match cause.downcast_ref::<OpsError>() {
                Some(error) => error.code(),
                None => cause.downcast_ref().and_then(seamlog::Error::code),
            },
        });
    let path = std::iter::successors(typed.subcommand(), |(_, below)| below.subcommand());
    let path = Vec::from_iter(path.map(|(name, _)| name)).join(" ");
    match code {
        Some(_) if path.starts_with("metad") => "seam metad list".to_owned(),
        Some(ErrorCode::UnknownTopic | ErrorCode::UnknownRange | ErrorCode::AlreadyExists) => {
            "seam topic list".to_owned()
        }
        None | Some(ErrorCode::InvalidArgument) => format!("seam {path} --help"),
        Some(_) => "seam status".to_owned(),
    }
}

/// Adds the flag that makes `command` reach the same cluster as the `typed` one. Returns `None` if
/// it needs none, or is not a command.
fn aimed(command: &str, typed: &ArgMatches) -> Option<String> {
    let rest = command.strip_prefix("seam ")?;
    // A refused client hands this command to an admin, who has other settings.
    let is_for_an_admin = ["acl add", "acl remove", "quota set"]
        .iter()
        .any(|start| rest.starts_with(start));
    if is_for_an_admin
        || ["--config", "--dir", "--help"]
            .iter()
            .any(|flag| rest.contains(flag))
    {
        return None;
    }
    let given = |matches: &ArgMatches, flag| {
        let is_typed = matches.value_source(flag)? == ValueSource::CommandLine;
        matches
            .get_one::<PathBuf>(flag)
            .filter(|_| is_typed)
            .cloned()
    };
    let dev = typed.subcommand_matches("dev");
    let (flag, path, rest) = match (rest.strip_prefix("dev "), dev) {
        (Some(rest), Some(dev)) => ("dev --dir", given(dev, "dir")?, rest),
        (Some(rest), None) => {
            let config = typed.get_one::<PathBuf>("config")?;
            let config =
                Some(config).filter(|path| path.as_os_str() != crate::global::DEFAULT_CONFIG)?;
            (
                "dev --dir",
                seamlog::ClientConfig::load(config).ok()?.dev?.dir?,
                rest,
            )
        }
        (None, Some(dev)) => ("--config", given(dev, "dir")?.join("client.toml"), rest),
        (None, None) => ("--config", given(typed, "config")?, rest),
    };
    Some(["seam", flag, &quoted(&path.to_string_lossy()), rest].join(" "))
}

#[test]
fn an_error_names_a_command_for_the_same_cluster() {
    use seamlog_wire::{ErrorCode, WireError};
    let failed = |code| seamlog::Error::Request {
        what: "ask".into(),
        source: WireError::refused(code, "no").into(),
    };
    for (line, error, ending) in [
        (
            "seam topic create x",
            anyhow::anyhow!("no"),
            "`seam topic create --help`",
        ),
        (
            "seam consume x",
            failed(ErrorCode::UnknownTopic).into(),
            "`seam topic list`",
        ),
        (
            "seam nodes --config a$b",
            failed(ErrorCode::Unavailable).into(),
            "`seam --config 'a$b' status`",
        ),
        (
            "seam nodes drain segd-1",
            OpsError::from(failed(ErrorCode::Unavailable)).into(),
            "`seam status`",
        ),
        (
            "seam dev up --dir x",
            anyhow::anyhow!("run `seam dev down`"),
            "run `seam dev --dir x down`",
        ),
    ] {
        let text = explain(&error, &crate::command().get_matches_from(line.split(' ')));
        assert!(text.ends_with(ending), "{line}: {text}");
    }
}
