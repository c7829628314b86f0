//! `seam routers`: lists the routers with their loads, and removes a stopped router's registration
//! as a Kafka broker.

use crate::global::Global;
use crate::output::{Out, or_dash};
use crate::session;
use crate::units::bytes_rough;
use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use seamlog::unstable::{RouterLoad, RouterView};
use serde_json::{Value, json};

#[derive(Debug, Args)]
pub struct Routers {
    #[command(subcommand)]
    command: Option<RoutersCommand>,
}

#[derive(Debug, Subcommand)]
enum RoutersCommand {
    /// Show the zone, the load and the addresses of each router. This is the default.
    #[command(after_help = "\
The list has the running routers, and those that have served Kafka clients. A connection is busy if
it carries about 8 KiB/s or more. The load is a dash if a router does not run or does not reach
metad.

Examples:
  seam routers list")]
    List,
    /// Forget a router that has stopped for good. One that still runs registers again.
    #[command(after_help = "\
Examples:
  seam routers remove router-3")]
    Remove {
        /// The name in the router's certificate.
        name: String,
    },
}

impl Routers {
    /// Runs the command. `Remove` fails for an unknown name.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::admin(global).await?;
        let routers = admin.list_routers().await?;
        match self.command {
            None | Some(RoutersCommand::List) => {
                print(&join(&routers, &admin.health().await?.routers), out)
            }
            Some(RoutersCommand::Remove { name }) => {
                ensure!(
                    routers.iter().any(|router| router.name == name),
                    "{name} is not registered as a Kafka broker: see `seam routers`. Other routers \
                     leave that list by themselves once they stop"
                );
                admin.remove_router(&name).await?;
                let text = format!("{name} is removed; if it still runs, it registers again");
                out.json_or_line(&json!({ "removed": name }), text)
            }
        }
    }
}

/// What metad knows of one router. At least one of `broker` and `load` is set.
struct Row<'a> {
    name: &'a str,
    broker: Option<&'a RouterView>,
    load: Option<&'a RouterLoad>,
}

/// Returns the routers that are Kafka brokers, in their order, and then the other running routers.
fn join<'a>(brokers: &'a [RouterView], loads: &'a [RouterLoad]) -> Vec<Row<'a>> {
    let broker_of = |name: &str| brokers.iter().find(|it| it.name == name);
    let others = loads
        .iter()
        .map(|it| &it.name)
        .filter(|name| broker_of(name).is_none());
    let names = brokers.iter().map(|it| &it.name).chain(others);
    Vec::from_iter(names.map(|name| Row {
        name,
        broker: broker_of(name),
        load: loads.iter().find(|it| it.name == *name),
    }))
}

impl Row<'_> {
    fn addr(&self) -> Option<&String> {
        let registered = self.broker.map(|it| &it.addr);
        self.load.and_then(|it| it.addr.as_ref()).or(registered)
    }

    fn json(&self) -> Value {
        let Row { name, broker, load } = *self;
        json!({
            "id": broker.map(|it| it.id),
            "name": name,
            "addr": self.addr(),
            "kafka_host": broker.map(|it| &it.kafka_host),
            "kafka_port": broker.map(|it| it.kafka_port),
            "kafka_listeners": broker.map(|it| &it.listeners),
            "zone": load.map(|it| &it.zone),
            "write_bytes_per_s": load.map(|it| it.write_bytes_per_s),
            "read_bytes_per_s": load.map(|it| it.read_bytes_per_s),
            "busy_connections": load.map(|it| it.busy_connections),
            "takes_clients": load.map(|it| it.takes_clients),
        })
    }

    fn cells(&self) -> [String; 8] {
        let Row { name, broker, load } = *self;
        [
            name.to_owned(),
            or_dash(load.map(|it| &it.zone)),
            or_dash(load.map(|it| bytes_rough(it.write_bytes_per_s) + "/s")),
            or_dash(load.map(|it| bytes_rough(it.read_bytes_per_s) + "/s")),
            or_dash(load.map(|it| it.busy_connections)),
            or_dash(broker.map(|it| it.id)),
            or_dash(broker.map(kafka_addrs)),
            or_dash(self.addr()),
        ]
    }
}

fn kafka_addrs(router: &RouterView) -> String {
    let further = router.listeners.iter();
    let further = further.map(|it| format!(" {}={}", it.name, it.addr()));
    router.kafka_addr() + &String::from_iter(further)
}

fn print(routers: &[Row<'_>], out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json(&Vec::from_iter(routers.iter().map(Row::json)));
    }
    if routers.is_empty() {
        return out.line("metad knows no router: start one");
    }
    let headings = [
        "NAME",
        "ZONE",
        "WRITES",
        "READS",
        "BUSY CONNECTIONS",
        "BROKER",
        "KAFKA",
        "ADDRESS",
    ];
    out.table(&headings, routers.iter().map(Row::cells))
}
