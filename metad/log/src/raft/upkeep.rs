//! Background tasks that run until openraft stops. Two of them limit the log in bytes, because
//! openraft's own limits count only entries.

use super::peers::Peers;
use super::store::LogStore;
use super::types::{Raft, Types};
use crate::Leadership;
use openraft::async_runtime::WatchReceiver;
use openraft::type_config::TypeConfigExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Triggers a snapshot each time the log has grown by its limit in bytes.
pub async fn snapshot_by_bytes(raft: Raft, store: LogStore) {
    loop {
        store.snapshot_due.notified().await;
        if raft.trigger().snapshot().await.is_err() {
            return;
        }
    }
}

/// At startup and after each snapshot, purges the oldest entries until at most `keep_bytes` of log
/// remain. Never purges entries that no snapshot covers, so more may remain.
pub async fn purge_by_bytes(raft: Raft, store: LogStore, keep_bytes: u64) {
    let mut snapshots = raft.watch_snapshot_progress();
    loop {
        let excess = store.image().last_index_to_purge(keep_bytes);
        let covered = snapshots.get().map(|id| id.index);
        if let Some(upto) = excess.min(covered)
            && raft.trigger().purge_log(upto).await.is_err()
        {
            return;
        }
        if snapshots.changed().await.is_err() {
            return;
        }
    }
}

/// Publishes each change of term or leader on `out`. A stopped member is shown as not leading.
///
/// openraft names a leader until another is elected. This names none once a leader has had no
/// answer from a majority for two leases, or a follower none from its leader.
pub async fn publish_leadership(raft: Raft, peers: Arc<Peers>, out: watch::Sender<Leadership>) {
    let lease = Duration::from_millis(peers.settings.timing.election_max_ms);
    let mut metrics = raft.metrics();
    let mut last_vote = None;
    let mut confirmed_at = Types::now();
    loop {
        let leadership = {
            let metrics = metrics.borrow_and_update();
            let now = Types::now();
            let is_alone = metrics.membership_config.voter_ids().eq([metrics.id]);
            let is_followed = metrics.current_leader.is_some_and(|id| peers.reaches(id));
            if last_vote.replace(metrics.vote) != Some(metrics.vote) || is_alone || is_followed {
                confirmed_at = now;
            } else if let Some(acked) = &metrics.last_quorum_acked {
                confirmed_at = confirmed_at.max(**acked);
            }
            let leader = metrics
                .current_leader
                .filter(|_| now < confirmed_at + lease * 2)
                .and_then(|id| metrics.membership_config.get_node(&id));
            Leadership {
                term: metrics.current_term,
                is_leader: metrics.running_state.is_ok() && metrics.state.is_leader(),
                leader: leader.map(|member| member.name.clone()),
            }
        };
        leadership.publish(&out);
        if let Ok(Err(_)) = tokio::time::timeout(lease / 2, metrics.changed()).await {
            return out.send_modify(|last| last.is_leader = false);
        }
    }
}
