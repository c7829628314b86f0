//! Writes a run's report, page and picture to the terminal and to files.

use crate::{cli::PictureArgs, html, report::contract::RunReport};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::{Path, PathBuf};

/// This value of `--json` means the standard output.
const STDOUT: &str = "-";

/// Prints the report, and writes its JSON. If that takes the standard output, the text goes to the
/// standard error.
pub fn publish(
    report: &RunReport,
    render: fn(&RunReport) -> String,
    json: Option<&Path>,
) -> Result<()> {
    if json == Some(Path::new(STDOUT)) {
        eprint!("{}", render(report));
        return write_json(Path::new(STDOUT), report);
    }
    print!("{}", render(report));
    if let Some(path) = json {
        write_json(path, report)?;
        println!("Report: {}", path.display());
    }
    Ok(())
}

pub fn write_json(path: &Path, report: &RunReport) -> Result<()> {
    let line = serde_json::to_string(report)? + "\n";
    if path == Path::new(STDOUT) {
        let written = std::io::Write::write_all(&mut std::io::stdout(), line.as_bytes());
        return written.context("cannot write to the standard output");
    }
    write(path, &line)
}

/// Writes the page and the picture of a `bench` report.
pub fn draw(pictures: &PictureArgs, report: &RunReport) -> Result<()> {
    if let Some(path) = &pictures.html {
        write(path, &html::render(report))?;
        eprintln!("Page: {}", path.display());
    }
    if let Some((path, bench)) = pictures.svg.as_ref().zip(report.bench.as_ref()) {
        write(path, &html::course(bench))?;
        eprintln!("Picture: {}", path.display());
    }
    Ok(())
}

/// Works like [`prepare_outputs`] for a single file.
pub fn ensure_writable(path: &Option<PathBuf>) -> Result<()> {
    prepare_outputs([], path)
}

/// Fails if loadgen cannot write one of `outputs`, or if that would replace an input or another
/// output. A bad path thus fails before the run and not after it. It changes no file.
pub fn prepare_outputs<'a>(
    inputs: impl IntoIterator<Item = &'a PathBuf>,
    outputs: impl IntoIterator<Item = &'a PathBuf>,
) -> Result<()> {
    let mut taken = Vec::from_iter(inputs.into_iter().flat_map(fs::canonicalize));
    for path in outputs.into_iter().filter(|it| *it != Path::new(STDOUT)) {
        let is_new = fs::symlink_metadata(path).is_err();
        let file = fs::File::options().create(true).append(true).open(path);
        let is_device = !file
            .context(format!("cannot write {path:?}"))?
            .metadata()?
            .is_file();
        if is_device {
            continue;
        }
        let real = fs::canonicalize(path)?;
        if is_new {
            fs::remove_file(path)?;
        }
        ensure!(
            !taken.contains(&real),
            "{path:?} is named twice; choose another file"
        );
        taken.push(real);
    }
    Ok(())
}

pub fn write(path: &Path, text: &str) -> Result<()> {
    fs::write(path, text).context(format!("cannot write {path:?}"))
}
