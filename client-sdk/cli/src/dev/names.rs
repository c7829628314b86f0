//! Names a local cluster and its processes in the output of `seam dev`.

use anyhow::Result;
use lab::Lab;

pub fn process_names(lab: &Lab) -> Result<Vec<String>> {
    let processes = lab.processes()?.into_iter();
    Ok(processes.map(|process| process.name).collect())
}

/// Returns the command line `seam dev VERB` for this cluster, with `--dir` unless it is `.seam`.
pub fn command_line(lab: &Lab, verb: &str) -> String {
    match std::path::absolute(".seam") {
        Ok(default) if default == lab.root() => format!("seam dev {verb}"),
        _ => format!("seam dev {verb} --dir {}", lab.root().display()),
    }
}
