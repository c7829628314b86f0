//! Keeps sending the other members greetings: calls outside of Raft in which both sides describe
//! themselves.
//!
//! The answers show which data folder is behind each address. The calls also keep the connections
//! open: on a slow link, a new TCP and TLS connection would cost an election three round trips.

use super::greeting::Greeting;
use super::peers::{Contact, Peers};
use super::types::{Raft, decode, encode};
use openraft::async_runtime::WatchReceiver;
use seamlog_grpc::raft_client::RaftClient;
use seamlog_transport::cluster::KnownCluster;
use seamlog_transport::grpc::Channel;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tonic::Status;

/// The interval between greetings to a member that answers and belongs to a log.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long the answer to a greeting may take.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Describes this member as it is now.
pub fn own_greeting(raft: &Raft, peers: &Peers) -> Greeting {
    let metrics = raft.server_metrics().borrow_watched().clone();
    let members = &metrics.membership_config;
    let is_committed = members.log_id() == metrics.committed_membership_config.log_id();
    let names = || {
        members
            .nodes()
            .map(|(_, member)| member.name.clone())
            .collect()
    };
    Greeting {
        member: peers.settings.own(),
        id: peers.identity.id(),
        log: peers.identity.log(),
        term: metrics.vote.leader_id.term,
        leads: (metrics.state.is_leader() && is_committed).then(names),
    }
}

/// Sends `own` to the member `name`, and returns its answer. Fails after [`TIMEOUT`], or if a
/// member with another name, or of another cluster than `cluster`, answers.
pub async fn greet(
    mut client: RaftClient<Channel>,
    name: &str,
    own: &Greeting,
    cluster: &KnownCluster,
) -> Result<Greeting, Status> {
    let request = cluster.request(encode(own));
    let answer = tokio::time::timeout(TIMEOUT, client.greet(request)).await;
    let answer = answer.map_err(|_| Status::deadline_exceeded("no answer"))??;
    let answer: Greeting = decode(answer.get_ref())?;
    match answer.member.name == name {
        true => Ok(answer),
        false => Err(Status::unavailable("another member has this address")),
    }
}

/// Keeps the contacts up to date, greets each of them, and stores its answer and round trip. Sets
/// `peers.reason_to_stop` if an answer shows that this member must stop. Never returns.
pub async fn greet_all(raft: Raft, peers: Arc<Peers>) {
    let mut tasks = JoinSet::new();
    loop {
        let metrics = raft.server_metrics().borrow_watched().clone();
        let has_leader = metrics.current_leader.is_some();
        for contact in peers.update(metrics.membership_config.membership(), has_leader) {
            tasks.spawn(seamlog_work::task(keep_greeting(
                raft.clone(),
                peers.clone(),
                Arc::downgrade(&contact),
            )));
        }
        while tasks.try_join_next().is_some() {}
        tokio::time::sleep(peers.settings.timing.retry_pause()).await;
    }
}

/// Greets `contact` until it is dropped. Logs each change of what is wrong with it.
async fn keep_greeting(raft: Raft, peers: Arc<Peers>, contact: Weak<Contact>) {
    let timing = peers.settings.timing;
    let mut last_problem = None;
    while let Some(contact) = contact.upgrade() {
        let (peer, addr) = (&contact.member.name, &contact.member.addr);
        let own = own_greeting(&raft, &peers);
        let started = Instant::now();
        let first = greet(contact.control.clone(), peer, &own, &peers.cluster);
        // One connection is enough to notice that a dead member has returned.
        let has_answered = contact.answer.lock().is_some();
        let second = greet(contact.heartbeats.clone(), peer, &own, &peers.cluster);
        let answer = match has_answered {
            true => tokio::join!(first, second).0,
            false => first.await,
        };
        let round_trip = started.elapsed();
        let both_logs = answer
            .as_ref()
            .ok()
            .and_then(|answer| answer.log.zip(own.log));
        let problem = match both_logs {
            _ if answer.is_err() => Some("a metadata member is unreachable"),
            Some((other, own)) if other != own => Some(
                "a metadata member belongs to another log; check its address, or empty the data \
                 folder that is outdated",
            ),
            _ if round_trip > Duration::from_millis(timing.heartbeat_ms) => Some(
                "the round trip exceeds heartbeat_ms: an idle leader will lose its lease; raise \
                 timing.heartbeat_ms",
            ),
            _ => None,
        };
        if std::mem::replace(&mut last_problem, problem) != problem {
            let why = answer.as_ref().err().map(Status::message);
            match problem {
                Some(problem) => tracing::warn!(%peer, %addr, ?round_trip, why, "{problem}"),
                None => tracing::info!(%peer, %addr, "a metadata member is reachable again"),
            }
        }
        if let Ok(answer) = &answer {
            contact
                .round_trip_us
                .store(round_trip.as_micros() as u64, Ordering::Relaxed);
            if let Some(why) = own.reason_to_stop(answer) {
                peers.reason_to_stop.get_or_init(|| why);
            }
        }
        *contact.answer.lock() = answer.ok();
        // A member that returns with an empty folder must hear of this log before it bootstraps
        // one.
        let settled = both_logs.filter(|_| has_answered);
        tokio::time::sleep(settled.map_or(timing.retry_pause(), |_| INTERVAL)).await;
    }
}
