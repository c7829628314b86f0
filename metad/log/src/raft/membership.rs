//! Carries out the leader's decisions about members (see `roster`), by itself and for operators.
//!
//! Raft's voters are data folders, each with a random id. A member whose folder was emptied joins
//! again as a learner, which gets the log but has no vote.

use super::RaftLog;
use super::peers::Peers;
use super::roster::{Roster, Seat, Step};
use super::types::{Membership, Raft, RaftId, StoredMembership, Types};
use crate::{MetaLog, ProposeError};
use openraft::async_runtime::WatchReceiver;
use openraft::type_config::TypeConfigExt;
use openraft::{ChangeMembers, Precondition};
use seamlog_wire::members::{MAX_MEMBERS, MemberAddr, MemberInfo};
use std::sync::Arc;
use std::time::Duration;

/// A poll of the members waits at most this long, so that an operator's call is answered within one
/// attempt.
const LONGEST_SURVEY: Duration = Duration::from_millis(1500);

/// Why the members were not listed or changed.
#[derive(Debug, thiserror::Error)]
pub enum MembersError {
    /// This member does not lead, or could not commit the change. A retry is safe.
    #[error(transparent)]
    Log(#[from] ProposeError),
    /// The request is at fault.
    #[error("{0}")]
    Invalid(String),
    /// The removal would leave no majority of voters that answer and are up to date.
    #[error("{0}")]
    Unsafe(String),
}

/// Returns true if `id` votes, and no change is under way that gives or takes its vote.
pub fn votes(membership: &Membership, id: RaftId) -> bool {
    let sets = membership.get_joint_config();
    !sets.is_empty() && sets.iter().all(|voters| voters.contains(&id))
}

/// Returns the last committed membership that this member knows.
pub fn committed(raft: &Raft) -> Arc<StoredMembership> {
    raft.server_metrics()
        .borrow_watched()
        .committed_membership_config
        .clone()
}

/// Sends a heartbeat, and waits until all of `members` have answered it and are up to date, or for
/// an election timeout. Earlier answers do not count: a member may have died since.
async fn survey(
    raft: &Raft,
    peers: &Peers,
    members: &StoredMembership,
) -> Result<Roster, ProposeError> {
    let leader = peers.identity.id();
    let started = Types::now();
    let mut changes = raft.metrics();
    let target = changes.borrow_watched().local_committed;
    let limit = Duration::from_millis(peers.settings.timing.election_min_ms).min(LONGEST_SURVEY);
    let deadline = tokio::time::Instant::now() + limit;
    raft.trigger()
        .heartbeat()
        .await
        .map_err(|_| ProposeError::ShuttingDown)?;
    loop {
        let metrics = changes.borrow_and_update().clone();
        let progress = metrics.heartbeat.zip(metrics.replication);
        let (acked, matched) = progress.ok_or(ProposeError::NotLeader { leader: None })?;
        let seats = Vec::from_iter(members.nodes().map(|(&id, member)| {
            let answers =
                id == leader || matches!(acked.get(&id), Some(Some(at)) if **at >= started);
            Seat {
                id,
                member: member.clone(),
                votes: votes(members.membership(), id),
                answers,
                is_current: answers && matched.get(&id) >= Some(&target),
            }
        }));
        if seats.iter().all(|seat| seat.is_current)
            || !matches!(
                tokio::time::timeout_at(deadline, changes.changed()).await,
                Ok(Ok(()))
            )
        {
            return Ok(Roster { leader, seats });
        }
    }
}

/// Commits `step`, unless the membership has changed since `basis`, for which it was decided.
async fn commit(
    raft: &Raft,
    peers: &Peers,
    basis: &StoredMembership,
    step: Step,
) -> Result<(), ProposeError> {
    use ChangeMembers::{AddNodes, AddVoterIds, Batch, RemoveNodes, RemoveVoters, SetNodes};
    let change = match step.clone() {
        Step::AddLearner(id, member) => AddNodes([(id, member)].into()),
        Step::SwapLearner { old, new, member } => Batch(vec![
            RemoveNodes([old].into()),
            AddNodes([(new, member)].into()),
        ]),
        Step::DropLearner(id) => RemoveNodes([id].into()),
        Step::Promote { learner, replaces } => Batch(vec![
            AddVoterIds([learner].into()),
            RemoveVoters(replaces.into_iter().collect()),
        ]),
        Step::DropVoter(id) => RemoveVoters([id].into()),
        Step::Move(id, member) => SetNodes([(id, member)].into()),
        Step::Finish => AddVoterIds([].into()),
    };
    let unchanged = Precondition::LastMembershipLogId {
        last_membership_log_id: *basis.log_id(),
    };
    let limits = &peers.settings.limits;
    let done = limits
        .in_time(raft.change_membership_if(change, false, [unchanged]))
        .await?;
    let index = done
        .map_err(|why| ProposeError::Unknown(why.to_string()))?
        .log_id
        .index;
    tracing::info!(?step, "changed the members of metad");
    // The caller's next decision must see this change.
    limits
        .in_time(wait_for_members(raft, |now| {
            now.log_id().is_some_and(|id| id.index >= index)
        }))
        .await
}

/// Waits until the committed membership meets `condition`. Never returns if the log stops first.
pub async fn wait_for_members(raft: &Raft, condition: impl Fn(&StoredMembership) -> bool) {
    let mut changes = raft.server_metrics();
    while !condition(&changes.borrow_and_update().committed_membership_config) {
        if changes.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

fn is_halfway(members: &StoredMembership) -> bool {
    members.get_joint_config().len() > 1
}

/// While this member leads, takes in the new folders of members, promotes learners that have caught
/// up, records new addresses, and finishes interrupted changes. Never returns.
pub async fn replace_folders(raft: Raft, peers: Arc<Peers>) {
    loop {
        tokio::time::sleep(peers.settings.timing.retry_pause()).await;
        let members = committed(&raft);
        if raft.is_leader()
            && let Some(step) = next_step(&raft, &peers, &members).await
            && let Err(why) = commit(&raft, &peers, &members, step).await
        {
            tracing::debug!(%why, "cannot change the members of metad yet");
        }
    }
}

async fn next_step(raft: &Raft, peers: &Peers, members: &StoredMembership) -> Option<Step> {
    if is_halfway(members) {
        return Some(Step::Finish);
    }
    // The leader does not greet itself, so only its settings show that it has moved.
    let id = peers.identity.id();
    let own = peers.settings.own();
    if members.get_node(&id).is_some_and(|logged| *logged != own) {
        return Some(Step::Move(id, own));
    }
    let answers = peers.answers();
    let mut newcomers = Vec::new();
    for (at, answer) in &answers {
        match members.get_node(&answer.id) {
            Some(logged) if answer.member == *at && answers.iter().all(|(at, _)| at != logged) => {
                return Some(Step::Move(answer.id, at.clone()));
            }
            None if answer.log.is_none() || answer.log == peers.identity.log() => {
                newcomers.push((answer.id, at.clone()));
            }
            _ => {}
        }
    }
    if newcomers.is_empty() && members.membership().non_write_voter_ids().next().is_none() {
        return None;
    }
    survey(raft, peers, members)
        .await
        .ok()?
        .next_step(&newcomers)
}

impl RaftLog {
    /// Returns true if this member's folder has a vote, as far as it knows.
    pub fn votes(&self) -> bool {
        votes(committed(&self.raft).membership(), self.peers.identity.id())
    }

    /// Returns the newest membership, once no change of the voters is halfway. Fails unless this
    /// member leads.
    async fn settled_members(&self) -> Result<Arc<StoredMembership>, ProposeError> {
        self.barrier().await?;
        loop {
            let members = committed(&self.raft);
            if !is_halfway(&members) {
                return Ok(members);
            }
            self.settings
                .limits
                .in_time(wait_for_members(&self.raft, |now| !is_halfway(now)))
                .await?;
        }
    }

    /// Asks all members how they are, and lists them by name. Waits at most `LONGEST_SURVEY` for
    /// their answers. Fails unless this member leads.
    pub async fn list_members(&self) -> Result<Vec<MemberInfo>, MembersError> {
        let members = self.settled_members().await?;
        Ok(survey(&self.raft, &self.peers, &members).await?.describe())
    }

    /// Allows `member` to join. It gets its vote later, when it runs and has caught up. Idempotent.
    /// Fails unless this member leads. Refuses a name or address that is malformed or another
    /// member's, and more than `MAX_MEMBERS` members.
    pub async fn add_member(&self, member: MemberAddr) -> Result<(), MembersError> {
        let invalid = |why| Err(MembersError::Invalid(why));
        if !member.is_valid() || (self.peers.dial)(&member).is_err() {
            return invalid("give the name in the member's certificate, and HOST:PORT".to_owned());
        }
        let members = self.settled_members().await?;
        for (_, known @ MemberAddr { name, addr }) in members.nodes() {
            if *known == member {
                return Ok(());
            } else if *name == member.name || *addr == member.addr {
                return invalid(format!(
                    "{name} is a member at {addr} already; remove it first"
                ));
            }
        }
        if members.nodes().count() >= MAX_MEMBERS {
            return invalid(format!("metad has {MAX_MEMBERS} members; remove one first"));
        }
        // The id is a placeholder. The id of the member's folder replaces it when that answers.
        let step = Step::AddLearner(rand::random(), member);
        Ok(commit(&self.raft, &self.peers, &members, step).await?)
    }

    /// Removes the member `name`, if there is one. Fails unless this member leads, and with
    /// `Unsafe` if no working majority would be left. A leader that is asked to remove itself hands
    /// over instead, and fails with `NotLeader`.
    pub async fn remove_member(&self, name: &str) -> Result<(), MembersError> {
        let mut members = self.settled_members().await?;
        while members.nodes().any(|(_, member)| member.name == name) {
            let roster = survey(&self.raft, &self.peers, &members).await?;
            match roster.step_to_remove(name).map_err(MembersError::Unsafe)? {
                Some(Step::DropVoter(id)) if id == roster.leader => self.transfer().await,
                Some(step) => commit(&self.raft, &self.peers, &members, step).await?,
                None => break,
            }
            members = self.settled_members().await?;
        }
        Ok(())
    }
}
