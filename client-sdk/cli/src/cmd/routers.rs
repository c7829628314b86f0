//! `seam routers`: lists and removes the routers that Kafka clients know as brokers.

use crate::global::Global;
use crate::output::Out;
use crate::session;
use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use seamlog::RouterView;
use serde_json::json;

#[derive(Debug, Args)]
pub struct Routers {
    #[command(subcommand)]
    command: Option<RoutersCommand>,
}

#[derive(Debug, Subcommand)]
enum RoutersCommand {
    /// Show the broker id and the addresses of each router, running or not. This is the default.
    #[command(after_help = "\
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
            None | Some(RoutersCommand::List) => print(&routers, out),
            Some(RoutersCommand::Remove { name }) => {
                ensure!(
                    routers.iter().any(|router| router.name == name),
                    "{name} is not registered: see `seam routers`"
                );
                admin.remove_router(&name).await?;
                let text = format!("{name} is removed; if it still runs, it registers again");
                out.json_or_line(&json!({ "removed": name }), text)
            }
        }
    }
}

fn print(routers: &[RouterView], out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json(&routers);
    }
    if routers.is_empty() {
        return out.line("no router serves Kafka clients: add [kafka] to a router's settings");
    }
    let rows = routers.iter().map(|router| {
        let (name, addr) = (router.name.clone(), router.addr.clone());
        [name, router.id.to_string(), router.kafka_addr(), addr]
    });
    out.table(&["NAME", "BROKER", "KAFKA", "ADDRESS"], rows)
}
