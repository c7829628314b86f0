//! Getting a first leader: in a new cluster, and after all members have restarted.
//!
//! The member with the lowest id bootstraps the cluster, but only if every other member in its
//! settings is blank (its data folder has joined no log), and no member of an existing cluster has
//! called it.

use super::corruption::ask_all;
use super::greeting::cofounders;
use super::member_file::{LogName, MemberFile};
use super::peers::{Dialer, Peers};
use super::settings::RaftSettings;
use super::types::Raft;
use openraft::async_runtime::WatchReceiver;
use std::sync::Arc;
use std::time::Duration;

/// How many early elections a restarted leader starts. Each one discards the votes of the one
/// before, so on a slow link nobody can win until they end.
const EARLY_ELECTIONS: u32 = 16;
const LOWEST_BOOTSTRAPS: &str = "the member with the lowest id bootstraps the cluster";

/// Whether a stopped member would bootstrap a new cluster if it started now.
#[derive(Debug, PartialEq, Eq)]
pub enum Bootstrap {
    Due,
    /// It would not, for this reason.
    NotDue(String),
    /// That depends on this member, which does not answer.
    Awaits(String),
}

/// Reads the stopped member's folder without locking it, and greets the others if it is blank. A
/// folder that cannot be read does not count as blank: the member's start deals with it.
pub async fn check_bootstrap(settings: &RaftSettings, dial: &Dialer) -> Bootstrap {
    if !has_lowest_id(settings) {
        return Bootstrap::NotDue(LOWEST_BOOTSTRAPS.to_owned());
    }
    let home = seamlog_journal::open_shared_dir(&settings.data_dir).map_err(|why| why.to_string());
    match home.and_then(|home| MemberFile::read(&*home).map_err(|why| why.to_string())) {
        Err(why) => return Bootstrap::NotDue(format!("this member's folder is unusable: {why}")),
        Ok(Some(file)) if file.log.is_some() && !file.bootstrapping_again => {
            return Bootstrap::NotDue("this member has a log".to_owned());
        }
        Ok(_) => {}
    }
    let answers = ask_all(settings, settings.others(), dial).await;
    if let Some(used) = answers.iter().find(|answer| answer.log.is_some()) {
        return Bootstrap::NotDue(format!("{} has a log", used.member.name));
    }
    let mut others = settings.others().into_iter().map(|member| member.name);
    let silent = others.find(|name| answers.iter().all(|answer| answer.member.name != *name));
    silent.map_or(Bootstrap::Due, Bootstrap::Awaits)
}

fn has_lowest_id(settings: &RaftSettings) -> bool {
    settings.members.iter().all(|other| other.id >= settings.id)
}

/// Returns once this member belongs to a cluster, and bootstraps the cluster if that is its job.
/// Also returns if the log stops.
pub async fn form_cluster(raft: Raft, peers: Arc<Peers>) {
    let timing = peers.settings.timing;
    let mut last_reason = String::new();
    // Members that the settings do not name get several chances to call first.
    tokio::time::sleep(Duration::from_millis(timing.heartbeat_ms)).await;
    while raft.is_initialized().await == Ok(false) {
        match try_to_found(&raft, &peers).await {
            Ok(()) => return tracing::info!("bootstrapped a new metadata cluster"),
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
    let settings = &peers.settings;
    let founder = peers.identity.id();
    let mut heard = Vec::from_iter(peers.answers().into_iter().map(|(_, answer)| answer));
    // A caller that was blank may have joined a log since. Only a fresh answer proves it blank.
    heard.extend(
        peers
            .callers()
            .into_iter()
            .filter(|caller| caller.log.is_some()),
    );
    let mut voters = cofounders(&settings.others(), &heard)?;
    if !has_lowest_id(settings) {
        return Err(LOWEST_BOOTSTRAPS.to_owned());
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
