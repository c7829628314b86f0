//! Translates what a group's log says about commits into what a Kafka client is told.

use super::request::{Commit, Commits};
use crate::session::handle::Session;
use router_kafka_core::group::{Outcome, ResponseError};
use seamlog_group::kafka::{RangeCommit, TopicCommits};
use seamlog_group::member::{MemberAnswer, Refusal};
use seamlog_group::state::{ApplyOutcome, Group};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the commits of `group`, without those in deleted topics.
pub fn commits_of(session: &Session, group: &Group) -> Commits {
    let mut commits = BTreeMap::<String, BTreeMap<_, _>>::new();
    for (name, topic) in group.topics() {
        if session.is_topic_deleted(name, topic.id) {
            continue;
        }
        for range in 0..topic.ownerships.len() as u32 {
            if let Some((offset, metadata)) = group.commit_of(name, topic.id, range) {
                let commit = Commit {
                    offset,
                    metadata: metadata.to_owned(),
                    leader_epoch: topic.leader_epoch(range),
                };
                commits
                    .entry(name.clone())
                    .or_default()
                    .insert(range as i32, commit);
            }
        }
    }
    for added in session.unwritten_commits(group) {
        let of_topic = commits.entry(added.topic.topic).or_default();
        for RangeCommit { range, offset, .. } in added.commits {
            let commit = offset.map(|offset| Commit {
                offset,
                ..Commit::default()
            });
            of_topic.extend(commit.map(|it| (range as i32, it)));
        }
    }
    let mut pending = BTreeMap::<String, BTreeSet<_>>::new();
    for TopicCommits { topic, commits, .. } in group.pending() {
        let of_topic = pending.entry(topic.topic.clone()).or_default();
        of_topic.extend(commits.iter().map(|it| it.range as i32));
    }
    Commits {
        committed: commits,
        pending,
    }
}

pub fn commit_outcome(applied: &ApplyOutcome) -> Outcome<()> {
    match applied {
        ApplyOutcome::Applied => Ok(()),
        ApplyOutcome::Stale => Err(ResponseError::UnknownTopicOrPartition),
        ApplyOutcome::Full(_) => Err(ResponseError::InvalidCommitOffsetSize),
        ApplyOutcome::ProducerFenced => Err(ResponseError::InvalidProducerEpoch),
        ApplyOutcome::AskAgain => Err(ResponseError::CoordinatorLoadInProgress),
        ApplyOutcome::OtherKind
        | ApplyOutcome::NotAMember
        | ApplyOutcome::Fenced(_)
        | ApplyOutcome::InUse(_) => Err(ResponseError::UnknownMemberId),
    }
}

/// Like [`commit_outcome`], for a member of KIP-848. `is_pending` is set in a transaction, whose
/// request knows only the errors of the classic protocol.
pub fn member_commit_outcome(said: &MemberAnswer, is_pending: bool) -> Outcome<()> {
    let MemberAnswer::Refused(refusal) = said else {
        return Ok(());
    };
    Err(match refusal {
        Refusal::FencedEpoch | Refusal::NotOwner if is_pending => ResponseError::IllegalGeneration,
        Refusal::FencedEpoch | Refusal::NotOwner => ResponseError::StaleMemberEpoch,
        Refusal::Full(_) => ResponseError::InvalidCommitOffsetSize,
        Refusal::ProducerFenced => ResponseError::InvalidProducerEpoch,
        Refusal::AskAgain => ResponseError::CoordinatorLoadInProgress,
        Refusal::UnknownMember
        | Refusal::Replaced
        | Refusal::InstanceInUse
        | Refusal::ClassicMembers
        | Refusal::OldMembers => ResponseError::UnknownMemberId,
    })
}
