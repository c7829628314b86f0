//! Replaces a leader that most voters have lost, without waiting for its lease to end.
//!
//! A follower that has lost the leader sends pre-votes with the flag `leadership_transfer`. A voter
//! grants one if it has lost that leader too. With a majority, the follower starts the election
//! that a leadership transfer would start, in which leases do not count. Until then openraft sees
//! no change.
//!
//! This is safe because no read relies on a lease. openraft's own timeouts cover all other cases,
//! such as a leader that answers greetings but sends no heartbeats.

use super::greeter::{greet, own_greeting};
use super::leader_probe::{LeaderProbe, Round};
use super::network::Network;
use super::peers::Peers;
use super::types::{LogId, Raft, RaftId, Types, Vote, VoteRequest, VoteResponse};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{self, TransferLeaderRequest};
use seamlog_wire::members::MemberAddr;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Probes each leader that this member follows, and tries to replace it while it is lost. Returns
/// when the log stops.
pub async fn replace_lost_leaders(raft: Raft, peers: Arc<Peers>) {
    let mut metrics = raft.server_metrics();
    loop {
        let vote = metrics.borrow_and_update().vote;
        // Each heartbeat changes the metrics, and the probe must remember that the leader answered.
        let next_vote = metrics.wait_until(move |metrics| metrics.vote != vote);
        let follows = vote.committed && vote.leader_id.node_id != peers.identity.id();
        tokio::select! {
            biased;
            changed = next_vote => if changed.is_err() { return },
            () = keep_probing(&raft, &peers, vote), if follows => {}
            () = campaign_while_lost(&raft, &peers), if follows => {}
        }
        peers.lost_leader.send_replace(None);
    }
}

/// Grants `request` if it asks for a takeover from the leader that this member has lost, and the
/// caller's log is at least as new as this member's. `None` leaves the answer to openraft.
pub fn consent(raft: &Raft, peers: &Peers, request: &VoteRequest) -> Option<VoteResponse> {
    let lost = (*peers.lost_leader.borrow())?;
    let last_log_id = last_log_id(raft);
    let agrees = request.leadership_transfer
        && request.vote.leader_id.term == lost.leader_id.term + 1
        && request.last_log_id >= last_log_id;
    agrees.then_some(VoteResponse {
        vote: lost,
        vote_granted: true,
        last_log_id,
    })
}

fn last_log_id(raft: &Raft) -> Option<LogId> {
    raft.data_metrics().borrow_watched().last_log
}

/// Greets the leader of `vote` again and again, and sets `lost_leader` after each round.
async fn keep_probing(raft: &Raft, peers: &Peers, vote: Vote) {
    let timing = peers.settings.timing;
    let mut probe = LeaderProbe::default();
    let mut note = |round: Round| {
        probe.note(round);
        peers
            .lost_leader
            .send_replace(probe.is_lost(timing).then_some(vote));
    };
    loop {
        let mut greeting = std::pin::pin!(answers(raft, peers, vote.leader_id.node_id));
        let end = loop {
            match timeout(timing.retry_pause(), &mut greeting).await {
                Ok(true) => break Round::Answered,
                Ok(false) => break Round::Failed,
                Err(_) => note(Round::Silent),
            }
        };
        note(end);
        sleep(timing.retry_pause()).await;
    }
}

/// Greets the data folder `leader`, and returns whether it answered.
async fn answers(raft: &Raft, peers: &Peers, leader: RaftId) -> bool {
    let metrics = raft.server_metrics().borrow_watched().clone();
    let member = metrics.membership_config.get_node(&leader);
    let Some(contact) = member.and_then(|member| peers.find(leader, &member.name)) else {
        return false;
    };
    let own = own_greeting(raft, peers);
    let answer = greet(
        contact.heartbeats.clone(),
        &contact.member.name,
        &own,
        &peers.cluster,
    )
    .await;
    answer.is_ok_and(|answer| answer.id == leader)
}

/// Asks the voters each time the probe reports a lost leader, and starts an election if most agree.
async fn campaign_while_lost(raft: &Raft, peers: &Arc<Peers>) {
    let mut reports = peers.lost_leader.subscribe();
    while reports.changed().await.is_ok() {
        let report = *reports.borrow();
        let Some(lost) = report else { continue };
        let agreed = most_voters_agree(raft, peers, lost).await;
        if agreed && peers.lost_leader.borrow().is_some() {
            tracing::warn!("most members have lost the metadata leader; starting an election");
            let request = TransferLeaderRequest::new(lost, peers.identity.id(), None);
            let outcome = raft.handle_transfer_leader(request).await;
            tracing::debug!(?outcome, "asked the log for an election");
        }
    }
}

/// Returns whether this member votes, and a majority would elect it in place of the `lost` leader.
async fn most_voters_agree(raft: &Raft, peers: &Arc<Peers>, lost: Vote) -> bool {
    let metrics = raft.server_metrics().borrow_watched().clone();
    let members = metrics.membership_config.membership();
    let own = peers.identity.id();
    let mut voters = BTreeSet::from_iter(members.voter_ids());
    if !voters.remove(&own) {
        return false;
    }
    voters.remove(&lost.leader_id.node_id);
    let request = raft::VoteRequest {
        vote: Vote::new(lost.leader_id.term + 1, own),
        last_log_id: last_log_id(raft),
        leadership_transfer_from: Some(lost),
    };
    let mut calls = FuturesUnordered::new();
    for (id, member) in members.nodes() {
        if voters.contains(id) {
            calls.push(ask(peers.clone(), *id, member.clone(), request.clone()));
        }
    }
    let mut agreeing = BTreeSet::from([own]);
    while let Some(voter) = calls.next().await {
        agreeing.extend(voter);
        let has_most = |all: &BTreeSet<RaftId>| all.intersection(&agreeing).count() * 2 > all.len();
        if members.get_joint_config().iter().all(has_most) {
            return true;
        }
    }
    false
}

/// Sends the pre-vote `request` to the voter `id`, and returns `id` if the voter grants it in time.
async fn ask(
    peers: Arc<Peers>,
    id: RaftId,
    member: MemberAddr,
    request: raft::VoteRequest<Types>,
) -> Option<RaftId> {
    let limit = RPCOption::new(Duration::from_millis(peers.settings.timing.heartbeat_ms));
    let mut link = Network(peers).new_client(id, &member).await;
    let answer = link.pre_vote(request, limit).await.ok()?;
    answer.vote_granted.then_some(id)
}
