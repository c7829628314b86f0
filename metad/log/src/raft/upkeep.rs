//! Background tasks that run until openraft stops. Two of them limit the log in bytes, because
//! openraft's own limits count only entries.

use super::store::LogStore;
use super::types::Raft;
use crate::Leadership;
use openraft::async_runtime::WatchReceiver;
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
pub async fn publish_leadership(raft: Raft, out: watch::Sender<Leadership>) {
    let mut metrics = raft.metrics();
    loop {
        let leadership = {
            let metrics = metrics.borrow_and_update();
            let leader = metrics
                .current_leader
                .and_then(|id| metrics.membership_config.get_node(&id));
            Leadership {
                term: metrics.current_term,
                is_leader: metrics.running_state.is_ok() && metrics.state.is_leader(),
                leader: leader.map(|member| member.name.clone()),
            }
        };
        leadership.publish(&out);
        if metrics.changed().await.is_err() {
            return out.send_modify(|last| last.is_leader = false);
        }
    }
}
