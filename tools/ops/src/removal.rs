//! Orders metad to remove segd nodes, and follows how their copies move away.

use crate::error::{OpsError, Result};
use crate::health::obstacle;
use crate::progress::Progress;
use seamlog::unstable::{ClusterHealth, HealthState, Operator};
use seamlog_wire::units::{bytes_rough, count, span};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long the wait continues while metad is silent, or while nothing moves in a cluster that
/// needs an operator.
const PATIENCE: Duration = Duration::from_secs(60);

/// Orders the removal of the nodes, except for those that are being removed or gone already. If one
/// order fails, puts the nodes of this call's earlier orders back into use, even drained ones.
pub async fn order(admin: &Operator, node_ids: &[u32]) -> Result<()> {
    let mut nodes = admin.list_nodes().await?;
    nodes.retain(|node| node_ids.contains(&node.id) && !node.leaving);
    for (index, node) in nodes.iter().enumerate() {
        if let Err(error) = admin.remove_node(node.id).await {
            for earlier in &nodes[..index] {
                let cancelled = admin.drain_node(earlier.id, false).await;
                cancelled.map_err(|source| OpsError::RemovalNotUndone {
                    refusal: error.to_string(),
                    node: earlier.name.clone(),
                    source: Box::new(source),
                })?;
            }
            return Err(error.into());
        }
    }
    Ok(())
}

/// Waits until metad has forgotten the nodes, however long the copying takes. Fails if somebody
/// cancels the removal. Also fails, and leaves the order in place, if for `PATIENCE` metad is
/// silent or nothing moves in a cluster that needs an operator.
pub async fn wait(admin: &Operator, node_ids: &[u32], progress: &Progress) -> Result<()> {
    let mut shown = String::new();
    let mut give_up = Instant::now() + PATIENCE;
    loop {
        match admin.health().await {
            Ok(health) => {
                let Some(left) = describe(&health, node_ids)? else {
                    progress.clear();
                    return Ok(());
                };
                if left != shown || health.copies.state != HealthState::NeedsOperator {
                    give_up = Instant::now() + PATIENCE;
                }
                if Instant::now() >= give_up {
                    return Err(OpsError::RemovalStalled(left));
                }
                progress.explain(obstacle(health, node_ids));
                progress.show(&left);
                shown = left;
            }
            Err(_) if Instant::now() < give_up => progress.show("waiting for metad"),
            Err(error) => return Err(OpsError::RemovalUnobserved(error)),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Says what the nodes still hold. Returns `None` when all are gone.
fn describe(health: &ClusterHealth, node_ids: &[u32]) -> Result<Option<String>> {
    let mut names = Vec::new();
    let mut segments = 0;
    let mut bytes = 0;
    for node in health.nodes.iter().filter(|one| node_ids.contains(&one.id)) {
        if !node.leaving {
            return Err(OpsError::RemovalCancelled(node.name.clone()));
        }
        names.push(&*node.name);
        segments += node.copies.held + u64::from(node.replicas);
        bytes += node.copies.held_bytes;
    }
    let segments = count(segments, "segment");
    let bytes = bytes_rough(bytes);
    let mut text = format!(
        "removing {}: {segments} with {bytes} to move",
        names.join(" ")
    );
    if let Some(seconds @ 1..) = health.copies.seconds_left {
        text += &format!(", about {}", span(Duration::from_secs(seconds)));
    }
    Ok((!names.is_empty()).then_some(text))
}
