//! Names a local cluster and its processes in the output of `seam dev`.

use anyhow::Result;
use seam_lab::Lab;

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

/// Returns the line that names the address for Kafka clients, or says how to get one.
pub fn kafka_line(lab: &Lab) -> Result<String> {
    Ok(match lab.topology()?.kafka_addrs().first() {
        Some(addr) => format!("Kafka clients connect to {addr}"),
        None => "this cluster has no listener for Kafka clients; a new one has".to_owned(),
    })
}

/// Returns the line that names the console's address, or says why there is none.
pub fn console_line(lab: &Lab) -> Result<String> {
    Ok(match lab.console_url()? {
        Some(url) => format!("the console is at {url}"),
        None if lab.topology()?.netns.is_some() => seam_lab::NO_CONSOLE.to_owned(),
        None => format!(
            "`{}` starts the console",
            command_line(lab, "restart console")
        ),
    })
}
