//! Getting a first leader: in a new cluster, and after all members have restarted.
//!
//! The member with the lowest id founds the cluster, but only if every other member in its settings
//! is blank, and no member of an existing cluster has called it.

use super::greeting::cofounders;
use super::member_file::LogName;
use super::peers::Peers;
use super::types::Raft;
use openraft::async_runtime::WatchReceiver;
use std::sync::Arc;
use std::time::Duration;

/// How many early elections a restarted leader starts. Each one discards the votes of the one
/// before, so on a slow link nobody can win until they end.
const EARLY_ELECTIONS: u32 = 16;

/// Returns once this member belongs to a cluster, and founds the cluster if that is its job. Also
/// returns if the log stops.
pub async fn form_cluster(raft: Raft, peers: Arc<Peers>) {
    let (timing, mut last_reason) = (peers.settings.timing, String::new());
    // Members that the settings do not name get several chances to call first.
    tokio::time::sleep(Duration::from_millis(timing.heartbeat_ms)).await;
    while raft.is_initialized().await == Ok(false) {
        match try_to_found(&raft, &peers).await {
            Ok(()) => return tracing::info!("founded a new metadata cluster"),
            Err(why) if why == last_reason => {}
            Err(why) => {
                tracing::info!("this member has an empty log and waits: {why}");
                last_reason = why;
            }
        }
        tokio::time::sleep(timing.retry_pause()).await;
    }
}

async fn try_to_found(raft: &Raft, peers: &Peers) -> Result<(), String> {
    let (settings, founder) = (&peers.settings, peers.identity.id());
    let mut heard = Vec::from_iter(peers.answers().into_iter().map(|(_, answer)| answer));
    // A caller that was blank may have joined a log since. Only a fresh answer proves it blank.
    heard.extend(
        peers
            .callers()
            .into_iter()
            .filter(|caller| caller.log.is_some()),
    );
    let mut voters = cofounders(&settings.others(), &heard)?;
    if settings
        .members
        .iter()
        .any(|member| member.id < settings.id)
    {
        return Err("the member with the lowest id founds the cluster".to_owned());
    }
    let joined = peers
        .identity
        .join(LogName {
            founder,
            lineage: 0,
        })
        .await;
    if !joined.map_err(|why| why.to_string())? {
        return Err("it has joined a cluster, whose leader must send the log".to_owned());
    }
    voters.insert(founder, settings.own());
    raft.initialize(voters).await.map_err(|why| why.to_string())
}

/// Lets a restarted leader start an election every `pause` until some member leads, so that a
/// restarted cluster need not wait for a timeout. Pre-votes keep it from disturbing a new leader.
/// Gives up after `EARLY_ELECTIONS` tries.
pub async fn campaign_after_restart(raft: Raft, pause: Duration) {
    for _ in 0..EARLY_ELECTIONS {
        let has_leader = raft.metrics().borrow_watched().current_leader.is_some();
        if has_leader || raft.trigger().elect(true).await.is_err() {
            return;
        }
        tokio::time::sleep(pause).await;
    }
}
