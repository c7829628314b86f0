//! `seam nodes remove`: takes a segd node out of the cluster for good.

use crate::consent::Consent;
use crate::global::Global;
use crate::output::Out;
use crate::{interrupt, session};
use anyhow::{Context, Result};
use clap::Args;
use seam_ops::{OpsError, Progress, nodes::find, removal};
use seamlog::unstable::NodeStatus;
use serde_json::json;

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Keep a live node running until the removal is complete. For a dead node, the other copies are the
source. The command changes nothing if a topic would have fewer nodes than replicas.

metad carries the removal out, so it continues if you interrupt the command. Run the command again
to watch it, or `seam nodes undrain` to cancel it.

Example:
  seam nodes remove segd-3")]
pub struct RemoveArgs {
    node: String,
    /// Return as soon as metad has recorded the order.
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    consent: Consent,
}

impl RemoveArgs {
    /// Orders the removal. Unless `no_wait` is set, shows its progress until metad has forgotten
    /// the node. A signal or a stalled removal fails the command, but the order stays.
    pub async fn run(&self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::admin(global).await?;
        let name = &self.node;
        let found = find(&admin, name).await;
        let is_unknown = matches!(found, Err(OpsError::UnknownNode(_)));
        if is_unknown && admin.health().await?.removed_nodes.contains(name) {
            return print_removed(name, out);
        }
        let node = found?;
        if !node.leaving {
            self.consent
                .ask(&format!("empty {name} and remove it for good"))?;
        }
        let ids = [node.id];
        removal::order(&admin, &ids).await?;
        if self.no_wait {
            let text = format!("{name} is leaving: keep it running while `seam nodes` lists it");
            return out.json_or_line(&json!({ "node": name, "state": NodeStatus::Leaving }), text);
        }
        let mut signals = interrupt::Signals::watch()?;
        let progress = Progress::on_stderr();
        tokio::select! {
            removed = removal::wait(&admin, &ids, &progress) => removed?,
            signal = signals.next() => {
                let note = format!("{name} is still leaving (`seam nodes undrain {name}` cancels)");
                return Err(signal).context(note);
            }
        }
        print_removed(name, out)
    }
}

fn print_removed(name: &str, out: &mut Out) -> Result<()> {
    let text =
        format!("{name} is removed: switch it off, and wipe its disk, which still has records");
    out.json_or_line(&json!({ "node": name, "state": "removed" }), text)
}
