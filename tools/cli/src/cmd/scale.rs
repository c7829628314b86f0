//! `seam cluster scale`: sets the number of segd nodes and of metad's members.

use crate::consent::Consent;
use crate::global::Global;
use crate::output::{Out, warn};
use crate::{interrupt, session};
use anyhow::{Context, Result};
use clap::Args;
use seam_ops::{Progress, scale::Target};
use serde_json::json;

#[derive(Clone, Debug, Args)]
#[command(after_help = "\
Run this first, and then start or stop the processes. It returns when those with higher numbers
are removed, and does not wait for new ones. It changes nothing if a topic would have fewer nodes
than replicas, or metad no majority. It is safe to repeat.

Example:
  seam cluster scale --segd 5 --metad 3")]
pub struct Scale {
    /// Keep or admit the nodes from segd-1 up to this number, and remove all others.
    #[arg(long, value_name = "COUNT", required_unless_present = "metad")]
    segd: Option<u32>,
    /// Keep or admit the members from metad-1 up to this number, and remove all others. With etcd
    /// this does nothing, because each running metad is a member.
    #[arg(long, value_name = "COUNT")]
    metad: Option<u32>,
    /// The address of new members, with {} for the number. Not needed if the members' host names
    /// contain their own names, as in metad-1.example.com.
    #[arg(long, value_name = "HOST:PORT")]
    metad_address: Option<String>,
    #[command(flatten)]
    consent: Consent,
}

impl Scale {
    /// Asks before it removes anything. A signal fails the command, but ordered removals go on.
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let admin = session::admin(global).await?;
        let target = Target {
            segd: self.segd,
            metad: self.metad,
            metad_address: self.metad_address,
        };
        let plan = target.plan(&admin).await?;
        warn(&plan.warnings);
        let removed = plan.removed();
        let admitted = plan.admitted();
        let mut lines = Vec::new();
        if !removed.is_empty() {
            let names = removed.join(", ");
            self.consent.ask(&format!("remove {names}"))?;
            lines.push(format!("metad has removed {names}, which you can stop now"));
        }
        if !admitted.is_empty() {
            lines.push(format!("{} may join", admitted.join(", ")));
        }
        if lines.is_empty() {
            lines.push("metad has nobody to admit or remove".to_owned());
        }
        let mut signals = interrupt::Signals::watch()?;
        let progress = Progress::on_stderr();
        tokio::select! {
            done = plan.run(&admin, &progress) => done?,
            signal = signals.next() => {
                let note = "removals go on: repeat the command, or cancel with the former counts";
                return Err(signal).context(note);
            }
        }
        let json = json!({ "removed": removed, "admitted": admitted });
        out.json_or_line(&json, lines.join("\n"))
    }
}
