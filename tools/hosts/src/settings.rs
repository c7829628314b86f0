//! Writes the text of the settings files. Paths of certificates are relative to the file, so one
//! text works in the cluster's folder and on its host.

use crate::clients::{self, Client};
use crate::error::{Result, require};
use crate::{Host, Plan, Process, Tier};
use std::net::SocketAddr;
use toml::{Table, Value};

/// The path of the trusted CAs.
pub const CA: &str = "tls/ca.crt";
const KAFKA_PORT: u16 = 9092;
/// The threads of a node that shares its host. By default each node would start one for every core.
const THREADS_ON_A_SHARED_HOST: i64 = 4;
const HEADER: &str = "# `seam cluster` writes this file from hosts.toml, and overwrites changes.\n";

/// Returns the paths of the certificate and the key of `name`.
pub fn credentials(name: &str) -> [String; 2] {
    [format!("tls/{name}.crt"), format!("tls/{name}.key")]
}

/// Returns a server's settings. Fails if the operator's settings replace what the plan decides.
pub fn server(plan: &Plan, process: Process<'_>) -> Result<String> {
    let slot = process.slot;
    let tier = process.slot.tier;
    let has_ipv6 = plan.hosts.iter().any(Host::is_ipv6);
    let any = if has_ipv6 { "[::]" } else { "0.0.0.0" };
    let mut file = Table::new();
    if has_ipv6 || slot.port() != tier.port() {
        set(&mut file, "listen", format!("{any}:{}", slot.port()));
    }
    set(
        &mut file,
        "metrics_listen",
        format!("{any}:{}", slot.metrics_port()),
    );
    if tier != Tier::Router {
        set(&mut file, "data_dir", slot.state_dir());
    }
    let mut chosen = plan.settings.get(&tier).cloned().unwrap_or_default();
    if tier == Tier::Segd && !process.host.more_nodes.is_empty() {
        share_host(&mut chosen, process.host)?;
    }
    file.extend(chosen);
    for (key, value) in decided(plan, process) {
        let why = format!("the hosts decide {key}; remove it from [settings.{tier}] in hosts.toml");
        require(file.insert(key, value).is_none(), why)?;
    }
    if tier == Tier::Metad {
        clients::add_access(&mut file)?;
    }
    if let Some(Value::Table(kafka)) = file.get_mut("kafka") {
        add_kafka_addrs(kafka, process.host, any)?;
    }
    text(&file)
}

/// Adapts the operator's `settings` to a node that shares its host with others.
fn share_host(settings: &mut Table, host: &Host) -> Result<()> {
    for key in ["data_dir", "listen", "metrics_listen", "host"] {
        let why = format!(
            "{} has several nodes, so the hosts decide {key}; remove it from [settings.segd] in \
             hosts.toml",
            host.name
        );
        require(!settings.contains_key(key), why)?;
    }
    set(settings, "host", host.name.as_str());
    // The node refuses any other value when `join` lets it check the file.
    if let Value::Table(limits) = settings.entry("limits").or_insert(Table::new().into()) {
        limits
            .entry("threads")
            .or_insert(THREADS_ON_A_SHARED_HOST.into());
    }
    Ok(())
}

/// In the address of a further Kafka listener, this stands for the name of each router's host.
const HOST_IN_PATTERN: &str = "{host}";

/// Lets a Kafka listener advertise its host. It listens on `any`, unless the operator has chosen.
fn add_kafka_addrs(kafka: &mut Table, host: &Host, any: &str) -> Result<()> {
    require(
        !kafka.contains_key("advertise"),
        "the hosts decide kafka.advertise; remove it from [settings.router] in hosts.toml",
    )?;
    if !kafka.contains_key("listen") {
        set(kafka, "listen", format!("{any}:{KAFKA_PORT}"));
    }
    // The router refuses a malformed address when `join` lets it check the file.
    if let Some(Ok(listen)) = kafka["listen"].as_str().map(str::parse::<SocketAddr>) {
        set(kafka, "advertise", host.addr(listen.port()));
    }
    let further = kafka.get_mut("listeners").and_then(Value::as_table_mut);
    for (name, listener) in further.into_iter().flatten() {
        let pattern = listener.get("advertise").and_then(Value::as_str);
        let own = pattern.filter(|it| it.contains(HOST_IN_PATTERN));
        let own = own.map(|it| it.replace(HOST_IN_PATTERN, &host.name));
        let why = format!(
            "each router needs its own kafka.listeners.{name}.advertise; write it like \
             \"{HOST_IN_PATTERN}.example.com\" in hosts.toml"
        );
        require(own.is_some(), why)?;
        if let Some((table, own)) = listener.as_table_mut().zip(own) {
            set(table, "advertise", own);
        }
    }
    Ok(())
}

/// Returns the settings that say who a process is and where its peers are.
fn decided(plan: &Plan, process: Process<'_>) -> Table {
    let mut table = Table::new();
    set(&mut table, "name", process.name());
    set(&mut table, "tls", tls(&process.name()));
    match process.slot.tier {
        Tier::Metad => {
            let members = plan.tier(Tier::Metad).map(|member| {
                let mut entry = peer(member);
                set(&mut entry, "id", i64::from(member.number));
                entry
            });
            set(&mut table, "id", i64::from(process.number));
            set(&mut table, "members", Vec::from_iter(members));
        }
        Tier::Segd => {
            set(&mut table, "id", i64::from(process.number));
            set(&mut table, "advertise", process.addr());
            set(&mut table, "zone", process.host.zone_or_name());
            set(&mut table, "metad", peers(plan, Tier::Metad));
        }
        Tier::Router => {
            set(&mut table, "zone", process.host.zone_or_name());
            set(&mut table, "advertise", process.host.name.as_str());
            set(&mut table, "metad", peers(plan, Tier::Metad));
        }
    }
    table
}

/// Returns the settings of a client.
pub fn client(plan: &Plan, client: &Client) -> Result<String> {
    let mut file = Table::new();
    set(&mut file, "routers", peers(plan, Tier::Router));
    if client.dials_metad {
        set(&mut file, "metad", peers(plan, Tier::Metad));
    }
    set(&mut file, "tls", tls(client.name));
    text(&file)
}

fn text(file: &Table) -> Result<String> {
    Ok(format!("{HEADER}{}", toml::to_string(file)?))
}

fn peers(plan: &Plan, tier: Tier) -> Vec<Table> {
    plan.tier(tier).map(peer).collect()
}

fn peer(process: Process<'_>) -> Table {
    let mut table = Table::new();
    set(&mut table, "name", process.name());
    set(&mut table, "addr", process.addr());
    table
}

fn tls(name: &str) -> Table {
    let [cert, key] = credentials(name);
    let mut table = Table::new();
    set(&mut table, "ca", CA);
    set(&mut table, "cert", cert);
    set(&mut table, "key", key);
    table
}

pub fn set(table: &mut Table, key: &str, value: impl Into<Value>) {
    table.insert(key.to_owned(), value.into());
}
