//! `seam txn`: lists, describes and aborts transactions.

use crate::consent::Consent;
use crate::global::Global;
use crate::output::{Out, or_dash, printable, spaced};
use crate::{session, units};
use anyhow::{Context, Result};
use clap::Subcommand;
use seam_ops::{activity, reach::Tier};
use seamlog::Client;
use seamlog::unstable::{TransactionInfo, TransactionStatus};
use serde_json::json;
use std::time::Duration;

const MAX_ID_COLUMNS: usize = 128;

#[derive(Clone, Debug, Subcommand)]
#[command(after_help = "\
A producer with a transactional id runs one transaction after another. Readers of committed records
wait at an open one, until it ends or times out. The commands also work for Kafka clients.")]
pub enum TxnCommand {
    /// Show the transactions that have not finished.
    #[command(after_help = "Examples:\n  seam txn list\n  seam txn list --all --json")]
    List {
        /// Also show the transactional ids that have no such transaction.
        #[arg(long)]
        all: bool,
    },
    /// Show the producer of a transactional id, and the ranges of its transaction.
    #[command(after_help = "Example:\n  seam txn describe billing-1")]
    Describe {
        /// The transactional id.
        id: String,
    },
    /// Abort an open transaction, so that its readers go on. Its producer must start again.
    #[command(after_help = "Example:\n  seam txn abort billing-1 --yes")]
    Abort {
        /// The transactional id.
        id: String,
        #[command(flatten)]
        consent: Consent,
    },
}

impl TxnCommand {
    pub async fn run(self, global: &Global, out: &mut Out) -> Result<()> {
        let client = session::open(global)?;
        Tier::Router.reach(&client, global.wait).await?;
        activity::set("waiting for the log of transactions");
        match self {
            TxnCommand::List { all } => {
                list(&client.operator().transactions().list(all).await?, out)
            }
            TxnCommand::Describe { id } => describe(&find(&client, &id).await?, out),
            TxnCommand::Abort { id, consent } => {
                let found = find(&client, &id).await?;
                let status = found.status;
                let open = found.number.filter(|_| status == TransactionStatus::Open);
                let number = open.with_context(|| {
                    format!("{id} has no open transaction; its status is {status}")
                })?;
                consent.ask(&format!(
                    "abort the transaction of {id} and fence its producer"
                ))?;
                client.operator().transactions().abort(&id, number).await?;
                let text = format!("the transaction of {id} is aborted");
                out.json_or_line(&json!({ "aborted": id, "number": number }), text)
            }
        }
    }
}

async fn find(client: &Client, id: &str) -> Result<TransactionInfo> {
    let found = client.operator().transactions().describe(id).await?;
    found.with_context(|| format!("there is no transactional id {id:?}; see `seam txn list --all`"))
}

fn list(all: &[TransactionInfo], out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json(&all);
    }
    if all.is_empty() {
        return out.line("no transactions, among those that this client may describe");
    }
    let rows = all.iter().map(|it| {
        [
            shortened(&it.id),
            it.status.to_string(),
            or_dash(it.started_ms.map(age)),
            units::millis(it.timeout_ms.into()),
            it.principal.clone(),
            spaced(it.ranges.keys()),
        ]
    });
    out.table(
        &["ID", "STATUS", "AGE", "TIMEOUT", "PRINCIPAL", "TOPICS"],
        rows,
    )
}

fn describe(info: &TransactionInfo, out: &mut Out) -> Result<()> {
    if out.is_json() {
        return out.json(info);
    }
    let producer = info.producer;
    let timeout = units::millis(info.timeout_ms.into());
    let began = info.started_ms.map(|ms| format!(", began {} ago", age(ms)));
    out.line(printable(&format!(
        "{}: {}{}",
        info.id,
        info.status,
        began.unwrap_or_default()
    )))?;
    out.line(printable(&format!(
        "producer {} of {}, epoch {}, timeout {timeout}",
        producer.id.0, info.principal, producer.epoch
    )))?;
    if info.ranges.is_empty() {
        return Ok(());
    }
    out.line("")?;
    let rows = info
        .ranges
        .iter()
        .map(|(topic, ranges)| [topic.clone(), spaced(ranges)]);
    out.table(&["TOPIC", "RANGES"], rows)
}

/// Cuts a long id, which would widen every row. `--json` has all of it.
fn shortened(id: &str) -> String {
    match id.char_indices().nth(MAX_ID_COLUMNS) {
        Some((end, _)) => format!("{}…", &id[..end]),
        None => id.to_owned(),
    }
}

fn age(started_ms: i64) -> String {
    let age_ms = (seamlog_transport::clock::unix_ms() as i64).saturating_sub(started_ms);
    units::span(Duration::from_millis(age_ms.max(0) as u64))
}
