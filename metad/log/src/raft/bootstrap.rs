//! Getting a first leader: in a new cluster, and after all members have restarted.
//!
//! The member with the lowest id forms the cluster, but only if every other member confirms that it
//! has no log. So a member that lost its disk never forms a second cluster.

use super::peers::{Peers, RaftPeer};
use super::settings::RaftSettings;
use super::types::{Raft, Vote, VoteRequest, VoteResponse, decode, encode};
use futures::future::join_all;
use openraft::async_runtime::WatchReceiver;
use std::collections::BTreeSet;
use std::time::Duration;

/// The interval at which a member without a log checks whether the cluster is or can be formed.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The timeout for asking another member whether it has a log.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// How many early elections a restarted leader starts. Each one discards the votes of the one
/// before, so on a slow link nobody can win until they end.
const EARLY_ELECTIONS: u32 = 16;

/// Returns once this member belongs to a cluster, and forms the cluster if that is its job. Logs an
/// error if the cluster's members are not the configured ones. Also returns if the log stops.
pub async fn form_cluster(raft: Raft, peers: Peers, settings: RaftSettings) {
    let configured: BTreeSet<u64> = settings.members.iter().map(|member| member.id).collect();
    for round in 1u64.. {
        match raft.is_initialized().await {
            Ok(true) => break,
            Ok(false) => {}
            Err(why) => return tracing::error!(%why, "the metadata log stopped during bootstrap"),
        }
        let probes = join_all(peers.all().map(|peer| is_unused(peer, settings.id)));
        if configured.first() == Some(&settings.id) && !probes.await.contains(&false) {
            match raft.initialize(configured.clone()).await {
                Ok(()) => tracing::info!("formed the metadata cluster"),
                Err(why) => tracing::warn!(%why, "cannot form the metadata cluster yet"),
            }
        }
        if round.is_multiple_of(50) {
            tracing::info!("waiting for all members to form the metadata cluster");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let logged: BTreeSet<u64> = raft.voter_ids().collect();
    if !logged.is_empty() && logged != configured {
        tracing::error!(
            ?logged,
            ?configured,
            "[[members]] differs from the cluster that was formed; restore the original members, \
             because changing them is not supported yet"
        );
    }
}

/// Returns true if `peer` answers that it has no log and has never voted. The question is a
/// pre-vote for term 0, which changes nothing.
async fn is_unused(peer: &RaftPeer, own_id: u64) -> bool {
    let question = encode(&VoteRequest::new(Vote::new(0, own_id), None));
    let mut client = peer.control.clone();
    let Ok(Ok(answer)) = tokio::time::timeout(PROBE_TIMEOUT, client.pre_vote(question)).await
    else {
        return false;
    };
    decode::<VoteResponse>(answer.get_ref())
        .is_ok_and(|answer| answer.last_log_id.is_none() && answer.vote.leader_id.term == 0)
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
