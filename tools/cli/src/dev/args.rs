//! The subcommands of `seam dev`, with their flags and help.

use clap::{Args, Subcommand};
use seamlog_wire::units::parse_duration;
use std::{ffi::OsString, path::PathBuf, time::Duration};

#[derive(Debug, Args)]
pub struct DevArgs {
    /// The cluster's directory, with its settings, certificates, data and logs.
    #[arg(long, global = true, default_value = ".seam")]
    #[arg(env = "SEAM_DEV_DIR", hide_env_values = true)]
    pub dir: PathBuf,
    #[command(subcommand)]
    pub command: DevCommand,
}

#[derive(Debug, Subcommand)]
pub enum DevCommand {
    /// Start a cluster and wait until it is ready.
    Up(super::up::UpArgs),
    /// Show the role, pid, state and addresses of every process.
    #[command(after_help = "Example:\n  seam dev status --json")]
    Status,
    /// Print the log of a process.
    #[command(after_help = "Examples:\n  seam dev logs segd-3 -n 100\n  seam dev logs metad -f")]
    Logs(LogsArgs),
    /// Crash a process with SIGKILL.
    #[command(after_help = "Example:\n  seam dev kill segd-3")]
    Kill(ProcessPattern),
    /// Freeze a process with SIGSTOP. It keeps its connections and answers nothing.
    #[command(after_help = "Example, for all metad members:\n  seam dev pause metad")]
    Pause(ProcessPattern),
    /// Let a paused process continue.
    #[command(after_help = "Example:\n  seam dev resume metad")]
    Resume(ProcessPattern),
    /// Stop a process with SIGTERM if it runs, start it, and wait until it is ready.
    #[command(after_help = "Examples:\n  seam dev restart router-1\n  seam dev restart console")]
    Restart {
        #[command(flatten)]
        target: ProcessPattern,
        /// Start the programs in this folder, such as those of another release, for this once.
        #[arg(long, value_name = "DIR")]
        programs: Option<PathBuf>,
    },
    /// Add or remove metad members, segd nodes and routers, even under load.
    #[command(after_help = "Examples:
  seam dev scale segd=7 router=3
  seam dev scale segd=5      moves all copies off segd-6 and segd-7, then deletes the two")]
    Scale {
        /// The new number of services of a role, such as segd=7 or router=3.
        #[arg(required = true, value_name = "ROLE=COUNT")]
        targets: Vec<seam_lab::ScaleTarget>,
    },
    /// Kill a segd node or metad member, delete all its data, and start it again.
    #[command(after_help = "Example:
  seam dev replace-disk segd-3    then `seam status` shows how the node is filled again")]
    ReplaceDisk {
        /// One process, such as segd-3 or metad-1.
        name: String,
    },
    /// Change settings of all services of a role, and restart these services one by one.
    #[command(
        after_help = "docs/reference/settings.md lists the keys. Sizes and times may have units.

Example:
  seam dev set segd.limits.repair_bytes_per_s=200MiB metad.repair.away_ms=30s"
    )]
    Set {
        #[arg(required = true, value_name = "ROLE.KEY=VALUE")]
        changes: Vec<seam_lab::SettingOverride>,
    },
    /// Set the round-trip time that is added to every connection to metad.
    #[command(after_help = "Examples:\n  seam dev rtt 20ms\n  seam dev rtt 0")]
    Rtt {
        /// The round-trip time, such as 20ms; 0 adds none.
        #[arg(value_parser = parse_duration, allow_hyphen_values = true)]
        rtt: Duration,
    },
    /// Drop all packets between a process and its peers.
    #[command(after_help = "Examples:
  seam dev cut segd-1                 from all peers, clients included
  seam dev cut segd-1 --from metad    the node keeps writing, and metad declares it dead
  seam dev cut segd-1 --way out       the node still receives, but nothing it sends arrives")]
    Cut {
        /// A process, a role, or all.
        name: String,
        /// Cut only from this peer: a process, a role, or client. Can be repeated.
        #[arg(long, value_name = "NAME")]
        from: Vec<String>,
        /// Which packets to drop.
        #[arg(long, value_enum, default_value_t)]
        way: seam_lab::Direction,
    },
    /// Drop a share of the packets at random.
    #[command(after_help = "Examples:
  seam dev loss 10            each packet is lost with a chance of 10 %
  seam dev loss 30 segd-2     only packets to and from segd-2")]
    Loss {
        /// The share of packets to drop, from 0 to 100.
        #[arg(value_parser = parse_percent)]
        percent: f64,
        /// A process, a role, or all.
        #[arg(default_value = "all")]
        name: String,
    },
    /// Make the disk of a process misbehave.
    #[command(after_help = "Examples:
  seam dev disk segd-1 lie        syncs report success and do nothing
  seam dev disk segd-1 slow 50    each write and each sync takes 50 ms longer
  seam dev disk segd-1 full       files cannot grow
  seam dev disk segd-1 fail       writes and syncs fail
  seam dev disk segd-1 status     show the active faults")]
    Disk {
        /// A process, a role, or all.
        name: String,
        /// The fault and its argument. It lasts until `seam dev heal`.
        #[arg(required = true)]
        fault: Vec<String>,
    },
    /// Kill processes and discard the data that their disks have not synced.
    #[command(after_help = "Examples:
  seam dev power-loss segd-1        then `seam dev restart segd-1`
  seam dev power-loss all --seed 7  a random part of the unsynced data survives")]
    PowerLoss {
        /// A process, a role, or all.
        name: String,
        /// Keep a random part of the unsynced data, chosen by this seed [default: keep none].
        #[arg(long, value_name = "N")]
        seed: Option<u64>,
    },
    /// Undo cut, loss and disk.
    #[command(after_help = "Example:\n  seam dev heal")]
    Heal,
    /// Run a program inside the network of a cluster started with --netns.
    #[command(after_help = "Example:\n  seam dev exec -- ping -c 3 10.83.3.1")]
    Exec {
        /// The program and its arguments.
        #[arg(last = true, required = true)]
        command: Vec<OsString>,
    },
    /// Replace the CA and all certificates while the cluster runs.
    #[command(after_help = "Example, under load:\n  loadgen bench & seam dev rotate-certs")]
    RotateCerts,
    /// Stop every process.
    #[command(after_help = "Examples:
  seam dev down            keeps data, certificates and logs for the next `seam dev up`
  seam dev down --wipe     deletes them

--wipe also deletes the bucket of a plain `seam dev up --bucket`, which is the folder `bucket` in
the cluster's directory. It leaves any other bucket as it is.")]
    Down {
        /// Also delete the cluster's data, certificates, settings, logs, network and own bucket.
        #[arg(long)]
        wipe: bool,
    },
}

#[derive(Debug, Args)]
pub struct ProcessPattern {
    /// A process (metad-1, segd-3, router-1, relay), a role (metad, segd, router), or all. For
    /// kill, pause and resume, all includes the relay.
    pub name: String,
}

#[derive(Debug, Args)]
pub struct LogsArgs {
    /// A process, a role, or all.
    pub name: String,
    /// Keep printing new lines.
    #[arg(short, long)]
    pub follow: bool,
    /// How many lines to print from the end of each log.
    #[arg(short = 'n', long, default_value_t = 50, value_name = "N")]
    pub lines: usize,
}

/// Arguments of the hidden `seam dev-relay`, the process that delays connections to metad.
#[derive(Debug, Args)]
pub struct RelayArgs {
    /// The relay's settings file.
    #[arg(long)]
    pub config: PathBuf,
}

/// Arguments of the hidden `seam dev-exec`, which runs a program as a daemon.
#[derive(Debug, Args)]
pub struct ExecArgs {
    /// The pid file to write before the program starts.
    #[arg(long)]
    pub pid_file: PathBuf,
    /// The program and its arguments.
    #[arg(last = true, required = true)]
    pub command: Vec<OsString>,
}

fn parse_percent(text: &str) -> Result<f64, &'static str> {
    match text.trim_end_matches('%').parse() {
        Ok(percent @ 0.0..=100.0) => Ok(percent),
        _ => Err("write a number from 0 to 100"),
    }
}

#[cfg(test)]
#[test]
fn a_percentage_is_a_number_up_to_100() {
    assert!(parse_percent("101").is_err() && parse_percent("x").is_err());
    assert_eq!(parse_percent("10%"), Ok(10.0));
}
