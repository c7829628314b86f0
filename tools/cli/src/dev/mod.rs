//! `seam dev`: calls the [`lab`] crate and prints the results as text or JSON. No other module of
//! the command names that crate.

mod args;
mod names;
mod up;

pub use args::{DevArgs, ExecArgs, RelayArgs};
pub use names::stopped_line;
pub use seam_lab::enter_network;

use crate::output::Out;
use anyhow::{Result, ensure};
use args::{DevCommand, LogsArgs};
use names::{command_line, console_line, kafka_line, process_names};
use seam_lab::{DiskReply, Lab, ProcessEvent, Progress, ScaleReport, Shutdown, Signal};
use serde_json::{Value, json};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Runs one subcommand. Those that talk to the services first restart this process inside the
/// cluster's network, if it has one.
pub async fn run(args: DevArgs, out: &mut Out) -> Result<()> {
    let lab = &Lab::at(&args.dir)?;
    seam_ops::activity::set(match &args.command {
        DevCommand::Down { .. } => "waiting for the processes to stop",
        DevCommand::Restart { .. } | DevCommand::Set { .. } | DevCommand::ReplaceDisk { .. } => {
            "waiting for the processes to restart and be ready"
        }
        DevCommand::Logs(_) => "waiting for lines in the log",
        _ => "waiting for the local cluster's processes",
    });
    match args.command {
        DevCommand::Up(up) => up.run(lab, out).await,
        DevCommand::Down { wipe } => down(lab, wipe, out),
        DevCommand::Status => status(lab, out),
        DevCommand::Logs(args) => logs(lab, &args, out),
        DevCommand::Kill(target) => signal(lab, &target.name, Signal::Kill, out),
        DevCommand::Pause(target) => signal(lab, &target.name, Signal::Pause, out),
        DevCommand::Resume(target) => signal(lab, &target.name, Signal::Resume, out),
        DevCommand::Restart { target, .. } if target.name == "console" => {
            lab.restart_console()?;
            out.json_or_line(
                &json!({ "console": lab.console_url()? }),
                console_line(lab)?,
            )
        }
        DevCommand::Restart { target, programs } => {
            let other = programs.map(|dir| lab.with_programs(&dir)).transpose()?;
            restart(other.as_ref().unwrap_or(lab), &target.name, out).await
        }
        DevCommand::Exec { command } => lab.exec_in_network(&command),
        DevCommand::Scale { targets } => {
            lab.enter_network()?;
            let report = lab.scale(&targets, &Progress::on_stderr()).await?;
            // The console reads the routers and members from the client file only at its start.
            if lab.console_url()?.is_some() {
                lab.restart_console()?;
            }
            print_scaled(&report, out)
        }
        DevCommand::ReplaceDisk { name } => {
            lab.enter_network()?;
            print_event(
                &lab.replace_disk(&name).await?,
                "runs on an empty disk",
                out,
            )
        }
        DevCommand::Set { changes } => {
            lab.enter_network()?;
            let restarted = lab.set(&changes).await?;
            let count = seamlog_wire::units::count(restarted.len() as u64, "process");
            let text = format!("changed the settings and restarted {count}");
            out.json_or_line(&json!({ "restarted": restarted }), text)
        }
        DevCommand::Rtt { rtt } => {
            lab.set_rtt(rtt)?;
            let text = format!("metad is now {} ms away", rtt.as_millis());
            out.json_or_line(&json!({ "metad_rtt_ms": rtt.as_millis() }), text)
        }
        DevCommand::Cut { name, from, way } => {
            lab.cut(&name, &from, way)?;
            let text = format!("{name} is cut off until `seam dev heal`");
            out.json_or_line(&json!({ "done": "cut", "name": name }), text)
        }
        DevCommand::Loss { percent, name } => {
            lab.lose_packets(&name, percent)?;
            let text = format!("{name}: {percent} % of the packets are lost until `seam dev heal`");
            out.json_or_line(&json!({ "done": "lossy", "name": name }), text)
        }
        DevCommand::Disk { name, fault } => {
            print_disks(lab.disk_command(&name, &fault.join(" "))?, out)
        }
        DevCommand::PowerLoss { name, seed } => print_disks(lab.power_loss(&name, seed)?, out),
        DevCommand::Heal => {
            ensure!(lab.heal()?, "nothing to heal without --netns or --disks");
            out.json_or_line(&json!({ "done": "healed" }), "healed links and disks")
        }
        DevCommand::RotateCerts => {
            lab.enter_network()?;
            lab.rotate_certificates(&Progress::on_stderr()).await?;
            let text = "every process has a certificate of the new CA and trusts no other CA";
            out.json_or_line(&json!({ "rotated": process_names(lab)? }), text)
        }
    }
}

/// Runs the proxy that delays every connection to metad.
pub async fn relay(args: &RelayArgs) -> Result<()> {
    seam_lab::relay::run(&args.config).await
}

/// Writes the pid file and runs the program as a daemon.
pub fn exec(args: &ExecArgs) -> Result<()> {
    seam_lab::daemonize(&args.pid_file, &args.command)
}

fn down(lab: &Lab, wipe: bool, out: &mut Out) -> Result<()> {
    let bucket = lab.outside_bucket()?.filter(|_| wipe);
    let stopped = if wipe { lab.wipe()? } else { lab.stop()? };
    let mut names = Vec::new();
    let mut killed = Vec::new();
    let mut text = String::new();
    for (name, shutdown) in &stopped {
        names.push(name);
        if *shutdown == Shutdown::Forced {
            killed.push(name);
            text += &format!("{name} did not exit after SIGTERM and got SIGKILL\n");
        }
    }
    let count = seamlog_wire::units::count(names.len() as u64, "process");
    let up = command_line(lab, "up");
    text += &if wipe {
        format!("stopped {count} and deleted the cluster")
    } else {
        format!("stopped {count} and kept the data: `{up}` starts the cluster again")
    };
    if let Some(url) = bucket {
        text += &format!("; its bucket {url} stays");
    }
    let json = json!({ "stopped": names, "killed": killed, "wiped": wipe });
    out.json_or_line(&json, text)
}

fn status(lab: &Lab, out: &mut Out) -> Result<()> {
    let mut processes = Vec::new();
    for process in lab.processes()? {
        let service = process.service.as_ref();
        processes.push(json!({
            "name": process.name,
            "role": process.role,
            "pid": process.pid()?,
            "state": process.state()?,
            "addr": service.map(|service| service.listen),
            "metrics": service.map(|service| service.metrics),
            "kafka": service.and_then(|service| service.kafka),
            "zone": service.map(|service| &service.zone),
        }));
    }
    let topology = lab.topology()?;
    let rtt_ms = lab.rtt().as_secs_f64() * 1e3;
    if out.is_json() {
        return out.json(&json!({
            "dir": lab.root(),
            "config": lab.client_file(),
            "kafka": topology.kafka_addrs().first(),
            "console": lab.console_url()?,
            "metad_rtt_ms": rtt_ms,
            "netns": topology.netns.is_some(),
            "disks": topology.disks,
            "bucket": topology.bucket,
            "processes": processes,
        }));
    }
    let keys = ["name", "role", "pid", "state", "addr", "metrics", "zone"];
    let headings = ["NAME", "ROLE", "PID", "STATE", "ADDRESS", "METRICS", "ZONE"];
    let cell = |value: &Value| match value {
        Value::Null => "-".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let row = |process: &Value| keys.map(|key| cell(&process[key]));
    out.table(&headings, processes.iter().map(row))?;
    out.line(kafka_line(lab)?)?;
    out.line(console_line(lab)?)?;
    if let Some(url) = &topology.bucket {
        out.line(format!("the bucket is {url}"))?;
    }
    out.line(format!("round trip added to metad's links: {rtt_ms} ms"))
}

fn logs(lab: &Lab, args: &LogsArgs, out: &mut Out) -> Result<()> {
    let processes = lab.select(&args.name)?;
    let mut logs = Vec::new();
    for process in &processes {
        let label = (processes.len() > 1).then(|| format!("{} | ", process.name));
        let label = label.unwrap_or_default();
        let mut log = process.log();
        for line in log.last_lines(args.lines)? {
            out.line(format!("{label}{line}"))?;
        }
        logs.push((label, log));
    }
    if !args.follow {
        return Ok(());
    }
    loop {
        out.flush()?;
        std::thread::sleep(Duration::from_millis(100));
        for (label, log) in &mut logs {
            for line in log.new_lines()? {
                out.line(format!("{label}{line}"))?;
            }
        }
    }
}

fn signal(lab: &Lab, pattern: &str, signal: Signal, out: &mut Out) -> Result<()> {
    let done = match signal {
        Signal::Kill => "killed",
        Signal::Pause => "paused",
        Signal::Resume => "running",
    };
    let mut events = lab.signal(pattern, signal)?.into_iter();
    events.try_for_each(|event| print_event(&event, done, out))
}

async fn restart(lab: &Lab, pattern: &str, out: &mut Out) -> Result<()> {
    lab.enter_network()?;
    for (event, shutdown) in lab.restart(pattern).await? {
        let done = match shutdown {
            Shutdown::NotRunning(state) => &format!("started (it was {state})"),
            Shutdown::Clean => "restarted",
            Shutdown::Forced => "restarted, by SIGKILL: it did not exit after SIGTERM",
        };
        print_event(&event, done, out)?;
    }
    Ok(())
}

fn print_event(event: &ProcessEvent, done: &str, out: &mut Out) -> Result<()> {
    if !out.is_json() {
        return out.line(format!("{} {done} (pid {})", event.name, event.pid));
    }
    let unix = |time: SystemTime| time.duration_since(UNIX_EPOCH).unwrap_or_default();
    out.json_line(&json!({
        "name": event.name,
        "done": done,
        "pid": event.pid,
        "began_unix_us": unix(event.began).as_micros(),
        "ended_unix_us": unix(event.ended).as_micros(),
    }))
}

fn print_disks(replies: Vec<DiskReply>, out: &mut Out) -> Result<()> {
    replies.iter().try_for_each(|reply| {
        if out.is_json() {
            return out.json_line(reply);
        }
        let field = |(key, value)| format!("{key} {value}");
        let fields: Vec<_> = reply.disk.iter().map(field).collect();
        out.line(format!("{}: {}", reply.name, fields.join(", ")))
    })
}

fn print_scaled(report: &ScaleReport, out: &mut Out) -> Result<()> {
    let mut lines = Vec::new();
    for (verb, names) in [("added", &report.added), ("removed", &report.removed)] {
        lines.extend((!names.is_empty()).then(|| format!("{verb} {}", names.join(" "))));
    }
    if lines.is_empty() {
        lines.push("nothing to do: the cluster already has this size".to_owned());
    }
    out.json_or_line(&json!(report), lines.join("\n"))
}
