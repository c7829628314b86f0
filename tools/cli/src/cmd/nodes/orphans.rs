//! `seam nodes orphans`: lists the segments that nodes keep although no topic has them.

use crate::global::Global;
use crate::output::{Out, spaced};
use crate::session;
use anyhow::Result;
use seamlog::unstable::NodeOrphans;

/// The most ids in one row of the table.
const SHOWN: usize = 10;

/// Prints the number of such segments on each node, and their lowest ids. Deletes nothing.
pub async fn list(acknowledge: bool, global: &Global, out: &mut Out) -> Result<()> {
    let admin = session::admin(global).await?;
    let nodes = admin.list_orphans().await?;
    if acknowledge {
        admin.acknowledge_losses().await?;
    }
    if out.is_json() {
        return out.json_with_new_keys(&nodes);
    }
    if nodes.iter().all(|node| node.count == Some(0)) {
        return out.line("no node has orphans");
    }
    out.table(&["NODE", "ORPHANS", "SEGMENTS"], nodes.iter().map(row))?;
    out.line("Nobody serves or deletes orphans. Their files are segments/ID.log in data_dir.")
}

fn row(node: &NodeOrphans) -> [String; 3] {
    let count = node
        .count
        .map_or("unknown".to_owned(), |count| count.to_string());
    let mut ids = spaced(node.segments.iter().take(SHOWN));
    if node.segments.len() > SHOWN {
        ids += " ... (more with --json)";
    }
    [node.node.clone(), count, ids]
}
