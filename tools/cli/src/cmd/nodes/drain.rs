//! `seam nodes drain` and `undrain`: takes a segd node out of use, so that stopping it disturbs no
//! client, and puts it back.

use crate::global::Global;
use crate::output::Out;
use crate::session;
use anyhow::Result;
use seam_ops::{Progress, drain, nodes::find};
use seamlog::unstable::NodeStatus;
use serde_json::json;

/// Drains the node `name` and waits until its open segments have rolled to other nodes. Fails if
/// too few other nodes remain or a roll takes too long; the node then stays in use.
pub async fn drain(name: &str, global: &Global, out: &mut Out) -> Result<()> {
    let admin = session::admin(global).await?;
    let node = find(&admin, name).await?;
    drain::run(&admin, &[node.id], &Progress::on_stderr()).await?;
    let stay = find(&admin, name).await?.copies.held;
    let mut text = format!("{name} is drained: it takes no writes and gets no new segments\n");
    if stay > 0 {
        let segments = crate::units::count(stay, "sealed segment");
        text += &format!("{segments} will have one copy fewer while {name} is stopped\n");
    }
    text += &format!("`seam nodes undrain {name}` takes it back into use");
    let json = json!({ "node": name, "state": NodeStatus::Draining, "sealed_replicas": stay });
    out.json_or_line(&json, text)
}

/// Lets metad place new segments on the node `name` again, and cancels its removal.
pub async fn undrain(name: &str, global: &Global, out: &mut Out) -> Result<()> {
    let admin = session::admin(global).await?;
    let node = find(&admin, name).await?;
    admin.drain_node(node.id, false).await?;
    let json = json!({ "node": name, "state": NodeStatus::Live });
    out.json_or_line(&json, format!("{name} is in use again"))
}
