//! Names a local cluster and its processes in the output of `seam dev`.

use anyhow::Result;
use seam_lab::{Lab, ProcessState};
use seamlog::ClientConfig;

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

/// Returns the line that says how to start the cluster of `config`, if it is local and stopped.
pub fn stopped_line(config: &ClientConfig) -> Option<String> {
    let lab = Lab::at(config.dev.as_ref()?.dir.as_ref()?).ok()?;
    for process in lab.processes().ok()? {
        if process.state().ok()?.is_alive() {
            return None;
        }
    }
    let up = command_line(&lab, "up");
    Some(format!("the local cluster is stopped: `{up}` starts it"))
}

/// Returns the line that names a running router's address for Kafka clients, or says why there is
/// none.
pub fn kafka_line(lab: &Lab) -> Result<String> {
    for process in lab.processes()? {
        if let Some(addr) = process.service.as_ref().and_then(|service| service.kafka)
            && process.state()? == ProcessState::Running
        {
            return Ok(format!("Kafka clients connect to {addr}"));
        }
    }
    Ok(match lab.topology()?.kafka_addrs().is_empty() {
        true => "this cluster has no listener for Kafka clients; a new one has".to_owned(),
        false => "no router runs, so Kafka clients cannot connect".to_owned(),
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
