//! Finds the nodes that are away: metad calls them dead, and they do not answer this router.
//!
//! metad's word is not enough to refuse a batch, because a node that has lost only metad still
//! stores records (invariant R12).

use super::pings::ping;
use super::state::Cluster;
use futures::future::join_all;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PAUSE: Duration = Duration::from_millis(250);
const PING_TIMEOUT: Duration = Duration::from_millis(600);

/// Never returns.
pub async fn run(cluster: Arc<Cluster>) {
    let cluster = &*cluster;
    loop {
        sleep(PAUSE).await;
        let dead = cluster.metadata.read().dead_nodes();
        let pings = dead.into_iter().map(|node| async move {
            let answer = timeout(PING_TIMEOUT, ping(&cluster.nodes, node)).await;
            answer.ok().flatten().is_none().then_some(node)
        });
        let silent = join_all(pings).await.into_iter().flatten();
        cluster.metadata.note_away(silent.collect());
    }
}
