//! `seam cluster finish-upgrade`: raises the format level, and asks what becomes of the topics that
//! were marked for compaction while Seamlog compacted nothing (ADR 99).

use crate::advice;
use crate::consent::Consent;
use crate::global::Global;
use crate::output::Out;
use crate::session;
use crate::units::bytes_rough;
use anyhow::{Context, Result, bail};
use clap::Args;
use seam_wire::codec::LEVEL_OF_0_3;
use seamlog::{AlterTopic, TopicInfo};
use serde_json::json;

#[derive(Clone, Copy, Debug, Args)]
pub struct FinishUpgrade {
    /// Start to compact the topics with `--cleanup compact` or `compact-delete`. They lose the
    /// older records of each key, and the SDK of 0.2.0 can no longer read them.
    #[arg(long, conflicts_with = "keep_history")]
    compact: bool,
    /// Let those topics keep all their records, by an endless min-compaction-lag.
    #[arg(long)]
    keep_history: bool,
    #[command(flatten)]
    consent: Consent,
}

impl FinishUpgrade {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        self.consent.ask("finish the upgrade, with no way back")?;
        let admin = session::admin(global).await?;
        // After this call the client knows the leader, whose level is the newest.
        admin.list_members().await?;
        let before = admin.status().await?.format_level;
        let mut marked = Vec::new();
        if before < LEVEL_OF_0_3 {
            marked = admin.list_topics().await?;
            marked.retain(|topic| topic.config.cleanup.needs_keys());
        }
        if !marked.is_empty() && !self.compact && !self.keep_history {
            bail!(question(&marked));
        }

        // metad gives the marked topics an endless lag, so a failure from here on loses nothing.
        let level = admin.finish_upgrade().await?;
        let mut lines = vec![if level > before {
            format!("the format level rose from {before} to {level}; there is no way back")
        } else {
            format!("the format level stays {level}: no process knows a newer one")
        }];
        let changes = AlterTopic {
            min_compaction_lag_ms: Some(0),
            ..AlterTopic::default()
        };
        for TopicInfo { name, .. } in marked.iter().filter(|_| level >= LEVEL_OF_0_3) {
            if self.compact {
                admin.alter_topic(name, changes).await.with_context(|| {
                    format!(
                        "the upgrade is finished, but {name} and the topics after it keep their \
                         history: run `seam topic alter NAME --min-compaction-lag 0` for each"
                    )
                })?;
                lines.push(format!("{name} is compacted from now on"));
            } else {
                lines.push(format!("{name} keeps its history"));
            }
        }
        let json = json!({ "format_level": level, "raised": level > before });
        out.json_or_line(&json, lines.join("\n"))
    }
}

fn question(marked: &[TopicInfo]) -> String {
    let rows = marked.iter().map(|topic| {
        let bytes = topic.ranges.iter().map(|range| range.sealed_bytes).sum();
        format!(
            "  {}, with {} in sealed segments\n",
            topic.name,
            bytes_rough(bytes)
        )
    });
    format!(
        "nothing was changed; these topics ask for compaction, which release 0.2.0 did not do:\n\
         {}Compaction removes the older records of each key for good, and the SDK of 0.2.0 cannot \
         read a compacted topic.\nRelease 0.2.0 did not store min.compaction.lag.ms or \
         delete.retention.ms, so these topics have the defaults.\nTo start compaction, run `{}`.\n\
         To keep all records, run `{}`.",
        String::from_iter(rows),
        advice::rerun_with("--compact"),
        advice::rerun_with("--keep-history"),
    )
}
