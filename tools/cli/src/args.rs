//! The top level of the command line: the subcommands and their help.

use crate::cmd::{
    access, bucket, cluster, completion, console, consume, group, metad, nodes, observe, produce,
    quota, range, ready, roll, routers, status, topic, txn,
};
use crate::dev;
use crate::global::Global;
use clap::{Parser, Subcommand};

const EXAMPLES: &str = "\
Try it on this machine:
  seam dev up                                        a local cluster: 3 metad, 5 segd, 3 routers
  seam topic create events --segment-bytes 4MiB      use small segments, so that rolls happen soon
  seq 1000000 | seam produce events                  write one record per line
  seam consume events --from earliest --count 3      read the first three records
  seam topic describe events                         show the segments and their nodes
  seam roll events                                   move the write head now
  seam status                                        check the cluster's health
  seam dev down --wipe                               stop the cluster and delete its data";

/// The command line of Seamlog, a distributed log that changes segments without pausing writes.
#[derive(Debug, Parser)]
#[command(name = "seam", version, after_help = EXAMPLES, max_term_width = 100)]
pub struct Cli {
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub enum CliCommand {
    /// Create, list, describe, alter or delete topics.
    #[command(subcommand)]
    Topic(topic::TopicCommand),
    /// Write standard input to a topic, one record per line.
    Produce(produce::Produce),
    /// Print a topic's records, one per line.
    Consume(consume::Consume),
    /// List, describe, reset or delete consumer groups.
    #[command(subcommand)]
    Group(group::GroupCommand),
    /// List, describe or abort transactions.
    #[command(subcommand)]
    Txn(txn::TxnCommand),
    /// Issue an application's credentials, or show and set whether the ACLs are enforced.
    #[command(subcommand)]
    Access(access::AccessCommand),
    /// Add, remove or list the ACLs that say who may do what.
    #[command(subcommand)]
    Acl(access::AclCommand),
    /// Manage the users who log in with a password.
    #[command(subcommand)]
    User(access::UserCommand),
    /// Move a topic's write head to a new segment now, or explain how it moved.
    Roll(roll::RollCommandArgs),
    /// Accept a loss of records so that a stuck range can continue.
    #[command(subcommand)]
    Range(range::RangeCommand),
    /// List, set or remove the quotas of principals.
    #[command(subcommand)]
    Quota(quota::QuotaCommand),
    /// Show the cluster's bucket, flush the newest records into it, or adopt it after a restore.
    #[command(subcommand)]
    Bucket(bucket::BucketCommand),
    /// List the segd nodes; check, drain or remove one.
    Nodes(nodes::Nodes),
    /// List the routers with their zones and loads, or remove one.
    Routers(routers::Routers),
    /// Show the health of metad, the routers and the nodes, and which segments lack copies.
    Status(status::Status),
    /// Ask one process whether it is ready, so that the next one may stop.
    Ready(ready::Ready),
    /// Show rates, lag, rolls, repairs and disks, live.
    Top(observe::Top),
    /// Serve a page for the browser, with the cluster, its rolls, records and groups, live.
    Console(console::Console),
    /// Print or serve the metrics of topics and consumer groups, for Prometheus.
    Metrics(observe::Metrics),
    /// List, add or remove the members of metad.
    #[command(subcommand)]
    Metad(metad::MetadCommand),
    /// Set up hosts, scale the cluster, or finish an upgrade.
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Run a cluster of real processes on this machine.
    Dev(dev::DevArgs),
    /// Print completions for a shell.
    Completion(completion::ShellCompletion),
    /// Run the proxy that delays every connection to metad; started by `seam dev up`.
    #[command(hide = true)]
    DevRelay(dev::RelayArgs),
    /// Write a pid file and run a service of a local cluster; used by `seam dev up`.
    #[command(hide = true)]
    DevExec(dev::ExecArgs),
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_well_formed() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_visible_command_says_what_it_does_and_shows_an_example() {
        fn check(command: &clap::Command, path: &str) {
            for sub in command.get_subcommands().filter(|sub| !sub.is_hide_set()) {
                let path = format!("{path} {}", sub.get_name());
                assert!(sub.get_about().is_some(), "{path} has no description");
                let group = sub.get_subcommands().next().is_some();
                let help = sub
                    .get_after_help()
                    .cloned()
                    .unwrap_or_default()
                    .to_string();
                assert!(group || help.contains(&path), "{path} has no example");
                check(sub, &path);
            }
        }
        check(&Cli::command(), "seam");
    }

    #[test]
    fn global_flags_work_in_any_position() {
        for line in [
            "seam --json nodes",
            "seam nodes --json",
            "seam topic list --json --config x",
            "seam dev status --json",
        ] {
            let cli = Cli::try_parse_from(line.split(' ')).expect(line);
            assert!(cli.global.json, "{line}");
        }
    }
}
