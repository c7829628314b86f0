//! The commands of `seam cluster` that write and install files. They need no running cluster.

use crate::output::{Out, warn};
use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use seam_hosts::{Host, MAX_NODES_PER_HOST, Plan, Slot, Tier, folder, join, revoke};
use serde_json::json;
use std::io::{IsTerminal, stdin};
use std::path::{Path, PathBuf};

#[derive(Clone, Debug, Subcommand)]
pub enum HostsCommand {
    /// Write the CA, the certificates and the settings of a new cluster, with an archive for each
    /// host. See docs/install/machines.md.
    #[command(after_help = "\
Examples:
  seam cluster init m1 m2 m3                          every host runs all three tiers
  seam cluster init m1=east m2=west m3=north          with zones
  seam cluster init m1 m2 m3 --kafka sasl             also for Kafka clients
  seam cluster init m1 m2 m3 --bucket s3://logs       topics may keep old records there
  seam cluster init m1 m2 m3 --per-host 4             every host has four disks
  seam cluster init m1 m2 m3 --journal-volume         every journal has its own volume
  seam cluster init m1 m2 m3 --segd d1,d2,d3,d4       segd runs on hosts of its own")]
    Init(Init),
    /// Install this host's archive from standard input, and start its services. Needs root.
    #[command(after_help = "Example:\n  ssh m1 sudo seam cluster join < cluster/m1.tar")]
    Join(Join),
    /// Write the archive of one more host, or give a host one more tier or more nodes.
    #[command(after_help = "\
Examples:
  seam cluster add-host m4
  seam cluster add-host m4=east --tiers segd,router
  seam cluster add-host m1 --per-host 2       m1 has got a second disk")]
    AddHost(AddHost),
    /// Write all archives again, with new certificates and with your changes to hosts.toml.
    #[command(after_help = "Example:\n  seam cluster renew")]
    Renew(Folder),
    /// Revoke certificates of the cluster's CA. A server ends their connections when it gets the
    /// new list.
    #[command(after_help = "\
Examples:
  seam cluster revoke billing                    all certificates of billing
  seam cluster revoke stolen.crt                 only this one
  seam cluster revoke billing --dir .seam/pki    on a local cluster")]
    Revoke(Revoke),
}

#[derive(Clone, Debug, Args)]
pub struct Revoke {
    /// The name of a holder, or the path of a PEM certificate.
    #[arg(value_name = "NAME|FILE")]
    which: String,
    #[command(flatten)]
    folder: Folder,
}

#[derive(Clone, Debug, Args)]
pub struct Folder {
    /// The cluster's folder, with hosts.toml and the CA.
    #[arg(long, default_value = "cluster")]
    dir: PathBuf,
}

#[derive(Clone, Copy, Debug, Args)]
pub struct Disks {
    /// The number of nodes on each host of segd, one for each disk. Mount the disks at
    /// /var/lib/seamlog/segd, /var/lib/seamlog/segd@2 and so on.
    #[arg(
        long,
        value_name = "N",
        default_value_t = 1,
        value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_NODES_PER_HOST))
    )]
    per_host: u16,
}

#[derive(Clone, Debug, Args)]
pub struct Init {
    /// DNS names or IP addresses. These hosts run each tier that has no flag.
    #[arg(
        value_name = "HOST[=ZONE]",
        value_delimiter = ',',
        required_unless_present = "segd"
    )]
    hosts: Vec<String>,
    /// The hosts of metad, with commas or spaces between them: an odd number.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', num_args = 1..)]
    metad: Vec<String>,
    /// The hosts of segd: at least three.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', num_args = 1..)]
    segd: Vec<String>,
    /// The hosts of the routers.
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', num_args = 1..)]
    router: Vec<String>,
    #[command(flatten)]
    disks: Disks,
    /// Each node keeps its journal on a volume of 8 GiB, and does not start without it. Mount that
    /// at /var/lib/seamlog/segd/journal, /var/lib/seamlog/segd@2/journal and so on.
    #[arg(long)]
    journal_volume: bool,
    /// Let the routers serve Kafka clients on TCP port 9092. `sasl` takes all logins, and `mtls`
    /// only a certificate. With `none`, all clients act as User:ANONYMOUS, which has no ACLs at
    /// first.
    #[arg(long, value_name = "AUTH", value_parser = ["sasl", "mtls", "none"])]
    kafka: Option<String>,
    /// The nodes' bucket: s3://NAME, gs://NAME, az://CONTAINER, or file:///FOLDER for a folder that
    /// all hosts of segd share. Its credentials belong in /etc/seamlog/bucket.env on those hosts.
    #[arg(long, value_name = "URL")]
    bucket: Option<String>,
    /// One more ACL to start with, such as "allow User:CN=shop write topic:orders". Repeat the
    /// flag for several.
    #[arg(long, value_name = "RULE")]
    first_rule: Vec<seamlog::unstable::policy::Acl>,
    #[command(flatten)]
    folder: Folder,
}

#[derive(Clone, Debug, Args)]
pub struct AddHost {
    /// A DNS name or an IP address. It needs a zone if the other hosts of segd have one.
    #[arg(value_name = "HOST[=ZONE]")]
    host: String,
    /// What it runs: metad, segd or router, with commas or spaces between them.
    #[arg(long, value_delimiter = ',', num_args = 1.., default_value = "segd")]
    tiers: Vec<Tier>,
    #[command(flatten)]
    disks: Disks,
    #[command(flatten)]
    folder: Folder,
}

#[derive(Clone, Debug, Args)]
pub struct Join {
    /// Accept an archive whose host is no address of this machine, as behind NAT.
    #[arg(long)]
    any_address: bool,
    /// The folder from which the units read their settings.
    #[arg(long, default_value = "/etc/seamlog", value_name = "DIR")]
    into: PathBuf,
}

impl HostsCommand {
    pub fn run(self, out: &mut Out) -> Result<()> {
        match self {
            HostsCommand::Init(init) => init.run(out),
            HostsCommand::Join(join) => join.run(out),
            HostsCommand::AddHost(add) => add.run(out),
            HostsCommand::Revoke(revoke) => revoke.run(out),
            HostsCommand::Renew(Folder { dir }) => {
                let plan = folder::renew(&dir)?;
                warn(&plan.warnings());
                let next = format!(
                    "The new certificates last {} days. Give clients their new archives, and \
                     type:\n{}",
                    folder::LEAF_DAYS,
                    joins(&dir, &plan.hosts)
                );
                print(&dir, &plan.hosts, &next, out)
            }
        }
    }
}

impl Init {
    fn run(self, out: &mut Out) -> Result<()> {
        let dir = &self.folder.dir;
        let own = [&self.metad, &self.segd, &self.router].map(Vec::as_slice);
        let mut plan = Plan::new(&self.hosts, own)?;
        plan.add_nodes(self.disks.per_host, |_| true);
        if self.journal_volume {
            plan.use_journal_volumes();
        }
        if let Some(auth) = &self.kafka {
            plan.serve_kafka(auth);
        }
        if let Some(url) = &self.bucket {
            plan.use_bucket(url)?;
        }
        if !self.first_rule.is_empty() {
            plan.start_with(self.first_rule.iter().map(ToString::to_string).collect());
        }
        let state = match folder::init(dir, &plan)? {
            true => "holds the keys to the cluster: keep it secret, and back it up",
            false => "already holds this cluster, and keeps its keys",
        };
        warn(&plan.warnings());
        warn(&folder::left_out_acls(dir, &plan)?);
        let credentials = match plan.bucket() {
            Some(url) if !url.starts_with("file:") => {
                "Unless the hosts of segd have a cloud role, give each the bucket's credentials in \
                 /etc/seamlog/bucket.env before it joins.\n"
            }
            _ => "",
        };
        let next = format!(
            "The folder {} {state}.\n{credentials}\
             Install the package on each host, and type:\n{}\n  \
             export SEAM_CONFIG={}\n  seam status --wait 2m\n\
             Give client.tar to applications, and monitor.tar to your monitoring.",
            dir.display(),
            joins(dir, &plan.hosts),
            std::path::absolute(dir.join(folder::ADMIN_SETTINGS))?.display()
        );
        print(dir, &plan.hosts, &next, out)
    }
}

impl AddHost {
    fn run(self, out: &mut Out) -> Result<()> {
        let dir = &self.folder.dir;
        let mut plan = folder::add_host(dir, &self.host, &self.tiers, self.disks.per_host)?;
        warn(&plan.warnings());
        plan.hosts
            .retain(|host| self.host.split('=').next() == Some(host.name.as_str()));
        let mut next = vec![
            "Install the package on the host, and type:".to_owned(),
            joins(dir, &plan.hosts),
        ];
        if self.tiers.contains(&Tier::Metad) {
            for member in plan.tier(Tier::Metad) {
                next.insert(
                    1,
                    format!("  seam metad add {} {}", member.name(), member.addr()),
                );
            }
            next.push("Then join all other hosts again, so that their files name it.".to_owned());
        }
        if self.tiers.contains(&Tier::Router) {
            next.push("Clients use the router once they have the new client.toml.".to_owned());
        }
        print(dir, &plan.hosts, &next.join("\n"), out)
    }
}

impl Revoke {
    fn run(self, out: &mut Out) -> Result<()> {
        let dir = &self.folder.dir;
        let done = revoke::run(dir, &self.which)?;
        let shown =
            |paths: &[PathBuf]| Vec::from_iter(paths.iter().map(|it| it.display().to_string()));
        let revoked = shown(&done.certificates);
        let skipped = shown(&done.skipped);
        let foreign = |file: &String| format!("{file} is from another CA, and is not revoked");
        warn(&Vec::from_iter(skipped.iter().map(foreign)));
        let mut lines = Vec::from_iter(revoked.iter().map(|file| format!("revoked {file}")));
        if let Some(name) = &done.reissued {
            lines.push(format!("{name} has a new key. Install its archive first."));
        }
        let crl = done.crl.display().to_string();
        lines.push(match &done.plan {
            Some(plan) => format!("Give the servers the list:\n{}", joins(dir, &plan.hosts)),
            None => format!("Each server that reads {crl} now ends these connections."),
        });
        let value = json!({ "revoked": revoked, "crl": crl, "reissued": done.reissued });
        out.json_or_line(&value, lines.join("\n"))
    }
}

impl Join {
    fn run(self, out: &mut Out) -> Result<()> {
        ensure!(
            !stdin().is_terminal(),
            "the archive comes from standard input; type `seam cluster join < HOST.tar`"
        );
        let joined = join::run(stdin().lock(), &self.into, self.any_address)?;
        warn(&joined.warnings);
        let units = |slots: &[Slot]| Vec::from_iter(slots.iter().map(|slot| slot.unit()));
        let [enabled, changed, pending, left] = [
            units(&joined.enabled),
            units(&joined.changed),
            units(&joined.pending),
            units(&joined.left),
        ];
        let mut lines = vec![format!(
            "installed the files, and enabled {}",
            enabled.join(", ")
        )];
        for unit in changed.iter().chain(&pending) {
            lines.push(format!(
                "new settings apply after `systemctl restart {unit}`"
            ));
        }
        for unit in &left {
            lines.push(format!(
                "the archive has nothing for {unit}, which stays as it is"
            ));
        }
        let value =
            json!({ "enabled": enabled, "changed": changed, "pending": pending, "left": left });
        out.json_or_line(&value, lines.join("\n"))
    }
}

/// Returns the lines that an operator types to join `hosts`.
fn joins(dir: &Path, hosts: &[Host]) -> String {
    let lines = hosts.iter().map(|host| {
        let archive = dir.join(host.archive());
        format!(
            "  ssh {} sudo seam cluster join < {}",
            host.name,
            archive.display()
        )
    });
    Vec::from_iter(lines).join("\n")
}

fn print(dir: &Path, hosts: &[Host], next: &str, out: &mut Out) -> Result<()> {
    let names = |host: &Host| Vec::from_iter(host.processes().map(|process| process.name()));
    if out.is_json() {
        let hosts = Vec::from_iter(hosts.iter().map(|host| {
            json!({
                "name": host.name,
                "zone": host.zone_or_name(),
                "processes": names(host),
                "archive": dir.join(host.archive()).display().to_string(),
            })
        }));
        return out.json(&json!({ "hosts": hosts }));
    }
    let rows = hosts.iter().map(|host| {
        [
            host.name.clone(),
            host.zone_or_name().to_owned(),
            names(host).join(" "),
        ]
    });
    out.table(&["HOST", "ZONE", "RUNS"], rows)?;
    out.line(format!("\n{next}"))
}
