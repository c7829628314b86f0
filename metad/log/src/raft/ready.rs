//! Decides whether this member is ready, and lets a removed one wait to be added again (ADR 52).

use super::RaftLog;
use super::corruption::{ASK_EVERY, ask_all};
use super::greeting::removal_notice;
use super::rollback::WENT_BACK;
use crate::MetaLog;
use openraft::async_runtime::WatchReceiver;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

impl RaftLog {
    /// Fails with the reason unless this member votes, has caught up since it started, and reaches
    /// its leader and a majority.
    pub fn readiness(&self) -> Result<(), String> {
        if let Some(why) = self.peers.reason_to_stop.get() {
            return Err(why.clone());
        }
        let metrics = self.raft.metrics().borrow_watched().clone();
        // Only a leader sets `cluster_committed`. All else may be left over from before a restart.
        if metrics.cluster_committed.is_some() && metrics.last_applied >= metrics.cluster_committed
        {
            self.was_current.store(true, Ordering::Relaxed);
        }
        let mut reached = BTreeSet::from([metrics.id]);
        reached.extend(self.peers.answers().iter().map(|(_, answer)| answer.id));
        let voters = BTreeSet::from_iter(metrics.membership_config.voter_ids());
        let has_majority = voters.intersection(&reached).count() * 2 > voters.len();
        let has_leader = metrics
            .current_leader
            .is_some_and(|id| reached.contains(&id));
        let why = if voters.is_empty() {
            "this member waits to join: a new cluster needs all its members, and a new member \
             needs `seam metad add` or `seam cluster scale`"
        } else if !has_majority || !has_leader {
            "this member reaches no majority with a leader"
        } else if !self.votes() || !self.was_current.load(Ordering::Relaxed) {
            "this member is catching up with the leader"
        } else {
            return Ok(());
        };
        Err(why.to_owned())
    }

    /// Returns whether the log has failed only because the cluster has removed this member.
    pub fn is_removed(&self) -> bool {
        self.peers.reason_to_stop.get() == Some(&removal_notice(&self.settings.own().name))
    }

    /// Returns whether the log has failed because it lacks entries that this member had confirmed.
    /// The next start gives the data folder up.
    pub fn has_gone_back(&self) -> bool {
        self.peers
            .reason_to_stop
            .get()
            .is_some_and(|why| why == WENT_BACK)
    }

    /// Waits until a leader counts this member again. Asks the members in the settings and in the
    /// log, and also works after the shutdown.
    pub async fn added_again(&self) {
        let own = self.settings.own();
        let mut others = self.settings.others();
        for member in self.members() {
            if member.name != own.name && !others.contains(&member) {
                others.push(member);
            }
        }
        loop {
            tokio::time::sleep(ASK_EVERY).await;
            for answer in ask_all(&self.settings, others.clone(), &self.peers.dial).await {
                let is_own_log = answer.log == self.peers.identity.log();
                if is_own_log && answer.leads.is_some_and(|names| names.contains(&own.name)) {
                    return;
                }
            }
        }
    }
}
