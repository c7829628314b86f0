//! `loadgen tenants`: measures what a noisy tenant, strangers and many ACLs cost a gentle writer.

use super::topic_prefix;
use crate::cli::{ClusterArgs, LoadArgs, PairArgs, TopicArgs};
use crate::drive::topic::{LoadedTopic, OpenLoop};
use crate::measure::sample::Side;
use crate::neighbour::{Neighbour, Noise};
use crate::report::claim::JudgedClaim;
use crate::report::contract::{Environment, RunReport};
use crate::report::ratio::{Bound, PairedRatio};
use crate::{clock::RunClock, cluster::ClusterTarget, old_readers::MIB, progress, target::Target};
use anyhow::Result;
use seam_lab::{Lab, LabRole};
use seamlog::unstable::{Operator, TopicConfig};
use seamlog_transport::{Role, pki::DevCa};
use seamlog_wire::policy::{
    Acl, AclFilter, MAX_ACLS, MAX_CHANGES, Operation, PolicyChange, Quota, ResourceType,
};
use std::time::Duration;

const SETTLE_US: u64 = 1_000_000;
const SEGMENT_BYTES: u64 = 64 << 20;
/// The appends in flight while the run measures the throughput.
const WINDOW: usize = 256;
/// The principal of the noisy tenant.
const NEIGHBOUR: &str = "User:CN=loadgen-neighbour";
/// Every ACL of a run names topics that start so.
const PREFIX: &str = "loadgen-tenants-";

const AFTER_HELP: &str = "\
The run needs a cluster from `seam dev up --router 1`. It measures how fast a second tenant can
write, and gives it a quota of a tenth of that. Then it compares in pairs:
  - a gentle writer's p99 alone, and while that tenant writes at full speed;
  - the same beside compressed zeros, silent sockets, and sockets that announce huge requests;
  - the throughput of appends with --acls ACLs, and with only the cluster's own.
At its end the run removes its ACLs and its quota.

Examples:
  loadgen tenants --json tenants.json
  loadgen tenants --pairs 3 --duration 3s";

#[derive(clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct TenantsArgs {
    #[command(flatten)]
    pub cluster: ClusterArgs,
    /// The number of ACLs to which the run fills the cluster's list.
    #[arg(long, alias = "rules", value_name = "N", default_value_t = MAX_ACLS as u64)]
    #[arg(value_parser = clap::value_parser!(u64).range(..=MAX_ACLS as u64))]
    acls: u64,
    #[command(flatten)]
    turns: PairArgs,
    #[command(flatten)]
    load: LoadArgs,
    #[command(flatten)]
    topic: TopicArgs,
}

type Topic = LoadedTopic<seamlog::Producer>;

/// Runs the measurements on the cluster of `lab`. The caller must then call [`clean_up`].
pub async fn run(
    target: &ClusterTarget,
    args: &TenantsArgs,
    lab: Lab,
    machine: Environment,
) -> Result<RunReport> {
    seamlog_service::descriptors::raise_limit();
    let clock = RunClock::start();
    let admin = target.client.operator();
    let config = TopicConfig {
        retention_bytes: 4 * SEGMENT_BYTES,
        ..args.topic.config(SEGMENT_BYTES)
    };
    clean_up(&admin).await?;
    let neighbour = add_neighbour(target, &lab, &config).await?;
    let name = topic_prefix() + "-gentle";
    target.create_topic(&name, &config).await?;
    let mut topic = LoadedTopic::open(target, &name, clock, &args.load).await?;
    let mut ratios = beside_noise(args, &admin, &neighbour, &mut topic).await?;
    ratios.push(with_acls(args, &admin, &mut topic).await?);

    let load = args.load.describe(args.turns.rate, clock);
    let mut report = RunReport::new("tenants", &config, load, machine);
    report.claims = ratios.iter().filter_map(PairedRatio::claim).collect();
    let verified = JudgedClaim::verified("verified", topic.integrity(), topic.errors.count);
    report.claims.push(verified);
    report.ratios = ratios;
    Ok(report)
}

/// Removes the ACLs and the quota of this run, or of one that was killed.
pub async fn clean_up(admin: &Operator) -> Result<()> {
    let mut acls = admin.list_acls(AclFilter::default()).await?;
    acls.retain(|acl| acl.name.starts_with(PREFIX));
    change_acls(admin, &acls, PolicyChange::RemoveAcl).await?;
    admin.set_quota(NEIGHBOUR, Quota::default()).await?;
    Ok(())
}

async fn change_acls(
    admin: &Operator,
    acls: &[Acl],
    change: fn(Acl) -> PolicyChange,
) -> Result<()> {
    for some in acls.chunks(MAX_CHANGES) {
        admin
            .change_policy(some.iter().cloned().map(change).collect())
            .await?;
    }
    Ok(())
}

/// Gives the neighbour a certificate, a topic, and the right to write to it.
async fn add_neighbour(
    target: &ClusterTarget,
    lab: &Lab,
    settings: &TopicConfig,
) -> Result<Neighbour> {
    let topic = format!("{PREFIX}{:08x}", rand::random::<u32>());
    target.create_topic(&topic, settings).await?;
    let acl = Acl::allow(NEIGHBOUR, Operation::Write, ResourceType::Topic, &topic);
    change_acls(&target.client.operator(), &[acl], PolicyChange::AddAcl).await?;
    let mut config = lab.client_config()?;
    let name = NEIGHBOUR.trim_start_matches("User:CN=");
    config.tls = DevCa::load(lab.pki_dir())?
        .issue(name, Role::Client)?
        .into();
    config.metad.clear();
    let topology = lab.topology()?;
    let mut ports = topology.kafka_addrs();
    ports.extend(topology.of(LabRole::Metad).map(|metad| metad.listen));
    Ok(Neighbour {
        config,
        topic,
        ports,
    })
}

async fn p99_ms(topic: &mut Topic, turn: OpenLoop) -> f64 {
    let block = topic.open_loop(turn).await;
    block.latencies(Side::Append).summary().p99_us as f64 / 1e3
}

/// Returns what each noise costs the gentle writer, and how closely the neighbour meets its quota.
async fn beside_noise(
    args: &TenantsArgs,
    admin: &Operator,
    neighbour: &Neighbour,
    topic: &mut Topic,
) -> Result<Vec<PairedRatio>> {
    let turn = args.turns.turn(&args.load, SETTLE_US);
    progress::announce("the neighbour without a quota", None);
    let idle = tokio::time::sleep(Duration::from_micros(turn.duration_us));
    let quota_mib = neighbour.during(Noise::Writes, idle).await?.1 / 10.0;
    let quota = Quota {
        producer_byte_rate: Some((quota_mib * MIB) as u64),
        ..Quota::default()
    };
    admin.set_quota(NEIGHBOUR, quota).await?;

    let noises = [
        (Noise::Writes, "a_quota_spares_p99", "a tenant at its quota"),
        (Noise::Bombs, "bombs_spare_p99", "compressed zeros"),
        (Noise::SilentSockets, "silence_spares_p99", "silent sockets"),
        (Noise::HugeLengths, "lengths_spare_p99", "huge lengths"),
    ];
    let mut ratios = Vec::from_iter(noises.map(|(_, name, what)| {
        let figures = format!("The gentle writer's p99 in ms, beside {what} : alone");
        PairedRatio::new(name, figures, Bound::AtMost(2.0))
    }));
    let figures = "MiB/s, the neighbour's writes : its quota";
    let mut held = PairedRatio::new("the_quota_holds", figures, Bound::AtMost(1.1));
    progress::announce("a gentle writer beside noise", None);
    for _ in 0..args.turns.pairs {
        let alone = p99_ms(topic, turn).await;
        for ((noise, ..), ratio) in noises.into_iter().zip(&mut ratios) {
            let (beside, written) = neighbour.during(noise, p99_ms(topic, turn)).await?;
            ratio.pairs.push((beside, alone));
            if let Noise::Writes = noise {
                held.pairs.push((written, quota_mib));
            }
        }
    }
    let reached = PairedRatio {
        name: "the_quota_is_reached",
        bound: Bound::AtLeast(0.9),
        ..held.clone()
    };
    ratios.extend([held, reached]);
    Ok(ratios)
}

async fn with_acls(args: &TenantsArgs, admin: &Operator, topic: &mut Topic) -> Result<PairedRatio> {
    let present = admin.list_acls(AclFilter::default()).await?.len() as u64;
    let acls = Vec::from_iter((present..args.acls).map(|number| {
        // Half of the ACLs concern the writer, and a third are prefixes.
        let principal = ["User:*", NEIGHBOUR][number as usize % 2];
        let name = format!("{PREFIX}{number}{}", ["*", "", ""][number as usize % 3]);
        Acl::allow(principal, Operation::Write, ResourceType::Topic, &name)
    }));
    let figures = format!("Acked records, with {} ACLs : with {present}", args.acls);
    let mut ratio = PairedRatio::new("rules_cost_appends_nothing", figures, Bound::AtLeast(0.95));
    progress::announce(&format!("appends with {} ACLs", args.acls), None);
    let duration_us = args.turns.turn(&args.load, SETTLE_US).duration_us;
    for _ in 0..args.turns.pairs {
        change_acls(admin, &acls, PolicyChange::AddAcl).await?;
        let with = topic.closed_loop(WINDOW, duration_us).await;
        change_acls(admin, &acls, PolicyChange::RemoveAcl).await?;
        let without = topic.closed_loop(WINDOW, duration_us).await;
        let acks = [with, without].map(|block| block.acks_after(SETTLE_US) as f64);
        ratio.pairs.push(acks.into());
    }
    Ok(ratio)
}
