//! `seam cluster finish-upgrade`: raises the format level.

use crate::consent::Consent;
use crate::global::Global;
use crate::output::Out;
use crate::session;
use anyhow::Result;
use clap::Args;
use serde_json::json;

#[derive(Clone, Copy, Debug, Args)]
pub struct FinishUpgrade {
    #[command(flatten)]
    consent: Consent,
}

impl FinishUpgrade {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        self.consent.ask("finish the upgrade, with no way back")?;
        let admin = session::admin(global).await?;
        // After this call the client knows the leader, whose format level is the newest.
        admin.list_members().await?;
        let before = admin.status().await?.format_level;
        let level = admin.finish_upgrade().await?;
        let line = if level > before {
            format!("the format level rose from {before} to {level}; there is no way back")
        } else {
            format!("the format level stays {level}: no process knows a newer one")
        };
        let json = json!({ "format_level": level, "raised": level > before });
        out.json_or_line(&json, line)
    }
}
