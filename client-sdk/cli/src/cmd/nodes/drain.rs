//! `seam nodes drain` and `undrain`: takes a segd node out of use, so that stopping it disturbs no
//! client, and puts it back.

use crate::args::Global;
use crate::output::Out;
use crate::session;
use anyhow::{Context, Result};
use lab::{Progress, drain};
use seamlog::{Admin, NodeInfo};
use serde_json::json;

/// Drains the node `name` and waits until its open segments have rolled to other nodes. Fails if
/// too few other nodes remain or a roll takes too long; the node then stays in use.
pub async fn drain(name: &str, global: &Global, out: &mut Out) -> Result<()> {
    let admin = session::open(global)?.admin();
    let (node, others) = session::with_hint(global, find(&admin, name)).await?;
    let topics = admin.list_topics().await?;
    drain::ensure_enough_nodes(&topics, others)?;
    drain::run(&admin, &[node.id], &Progress::on_stderr()).await?;
    let stay = drain::segments_on(&admin.list_topics().await?, &[node.id]);
    let mut text = format!("{name} is drained: it takes no writes and gets no new segments\n");
    if stay > 0 {
        let segments = crate::units::count(stay as u64, "sealed segment");
        text += &format!("{segments} will have one replica less while {name} is stopped\n");
    }
    text += &format!("`seam nodes undrain {name}` takes it back into use");
    let json = json!({ "node": name, "state": "draining", "sealed_replicas": stay });
    out.json_or_line(&json, text)
}

/// Lets metad place new segments on the node `name` again.
pub async fn undrain(name: &str, global: &Global, out: &mut Out) -> Result<()> {
    let admin = session::open(global)?.admin();
    let (node, _) = session::with_hint(global, find(&admin, name)).await?;
    admin.drain_node(node.id, false).await?;
    let json = json!({ "node": name, "state": "live" });
    out.json_or_line(&json, format!("{name} is in use again"))
}

/// Returns the node `name` and the number of other nodes that can take new segments.
async fn find(admin: &Admin, name: &str) -> Result<(NodeInfo, usize)> {
    let mut nodes = admin.list_nodes().await?;
    let at = nodes.iter().position(|node| node.name == name);
    let missing = || format!("there is no node {name:?}; `seam nodes` lists the nodes");
    let node = nodes.remove(at.with_context(missing)?);
    nodes.retain(|other| other.state == "live" && !other.disk_failed);
    Ok((node, nodes.len()))
}
