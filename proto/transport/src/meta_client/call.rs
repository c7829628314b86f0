//! Makes one call to metad. It tries the known leader first, then the members in turn, until the
//! call's deadline. When a watch names a new leader, the call goes there at once.

use super::MetaClient;
use super::error::{AfterFailure, MetaError, UNSURE_KEY, next_after};
use super::members::Members;
use crate::cluster::cluster_named_in;
use crate::grpc::Channel;
use crate::grpc::{NoConnection, root_cause};
use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use std::any::Any;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Response, Status};

/// The name of the call that carries admin requests.
pub(super) const ADMIN_CALL: &str = "admin";

type AnyAnswer = Box<dyn Any + Send>;
type Attempt<'a> = BoxFuture<'a, Result<Response<AnyAnswer>, Status>>;

/// Chooses the member for each attempt of one call. Members are named by their index.
struct MemberRotation {
    /// The number of members.
    members: usize,
    /// The member to ask now.
    at: usize,
    /// The members that did not answer, starting with the leader that failed before this call. The
    /// call follows no hint (a member's naming of the leader) to them. Cleared when it holds all.
    silent: Vec<usize>,
    /// Counts the hints followed without a pause, so that two members cannot redirect us for ever.
    hints: usize,
    /// Counts the pauses so far, for the backoff.
    tries: u32,
}

impl MemberRotation {
    /// Starts at `leader` if known, else at the member after the former leader that has `failed`.
    fn new(members: usize, leader: Option<usize>, failed: Option<usize>) -> MemberRotation {
        let failed = failed.filter(|_| leader.is_none());
        let at = leader
            .or(failed.map(|failed| (failed + 1) % members))
            .unwrap_or(0);
        MemberRotation {
            members,
            at,
            silent: failed.into_iter().collect(),
            hints: 0,
            tries: 0,
        }
    }

    /// Moves to the member that an answer named as leader, if that is worth a try. Returns true if
    /// so.
    fn follow(&mut self, hint: Option<usize>) -> bool {
        match hint {
            Some(leader)
                if leader != self.at
                    && !self.silent.contains(&leader)
                    && self.hints < self.members =>
            {
                self.hints += 1;
                self.at = leader;
                true
            }
            _ => false,
        }
    }

    /// Moves to the next member in turn. `was_silent` says that the current one did not answer.
    fn next(&mut self, was_silent: bool) {
        if was_silent && !self.silent.contains(&self.at) {
            self.silent.push(self.at);
        }
        if self.silent.len() >= self.members {
            self.silent.clear();
        }
        self.hints = 0;
        self.at = (self.at + 1) % self.members;
    }
}

/// The last failure of one member during a call.
struct MemberFailure {
    /// True if one side rejected the other's certificate.
    untrusted: bool,
    /// True if the member belongs to another cluster.
    is_stranger: bool,
    why: String,
}

/// Lists the failures, which are keyed by member index, for an error message.
fn describe(failures: &BTreeMap<usize, MemberFailure>, members: &Members) -> String {
    let lines = failures.iter().map(|(at, failure)| {
        let member = members.get(*at);
        format!("{} at {}: {}", member.name, member.addr, failure.why)
    });
    lines.collect::<Vec<_>>().join("; ")
}

impl MetaClient {
    /// Repeats `attempt` with `request` until a member answers or refuses for good, TLS trust fails
    /// with most members, most belong to another cluster, or the deadline passes. Updates the
    /// presumed leader. `name` names the call in errors.
    pub(super) async fn call<Q, A, F>(
        &self,
        name: &'static str,
        request: &Q,
        attempt: impl Fn(Channel, Q) -> F + Sync,
    ) -> Result<A, MetaError>
    where
        Q: Clone + Sync,
        A: Send + 'static,
        F: Future<Output = Result<Response<A>, Status>> + Send,
    {
        self.call_noting(name, request, attempt, &mut false).await
    }

    /// Like `call`. Also sets `unsure` if a failed attempt may have taken effect.
    pub(super) async fn call_noting<Q, A, F>(
        &self,
        name: &'static str,
        request: &Q,
        attempt: impl Fn(Channel, Q) -> F + Sync,
        unsure: &mut bool,
    ) -> Result<A, MetaError>
    where
        Q: Clone + Sync,
        A: Send + 'static,
        F: Future<Output = Result<Response<A>, Status>> + Send,
    {
        let attempt = |channel| {
            let answer = attempt(channel, request.clone());
            answer
                .map_ok(|answer| answer.map(|body| Box::new(body) as AnyAnswer))
                .boxed()
        };
        let answer = self.repeat(name, &attempt, unsure).await?;
        Ok(*answer.downcast().expect("each attempt returns an A"))
    }

    /// The loop of all calls. It knows no types of messages, so the compiler builds it once.
    async fn repeat<'a>(
        &self,
        name: &'static str,
        attempt: &(dyn Fn(Channel) -> Attempt<'a> + Sync),
        unsure: &mut bool,
    ) -> Result<AnyAnswer, MetaError> {
        let config = &self.config;
        let members = &self.members;
        let started = Instant::now();
        let deadline = started + Duration::from_millis(config.call_timeout_ms);
        let mut changes = members.follow_leader();
        let start_at = |leader| MemberRotation::new(members.count(), Some(leader), None);
        let mut rotation = MemberRotation::new(members.count(), members.leader(), members.failed());
        let mut failures = BTreeMap::new();
        let mut busy = None;
        while Instant::now() < deadline {
            let until = deadline.min(Instant::now() + config.attempt_timeout());
            let answer = attempt(members.channel(rotation.at));
            let answer = tokio::select! {
                biased;
                answer = tokio::time::timeout_at(until, answer) => answer,
                leader = members.next_announced(&mut changes, Some(rotation.at)) => {
                    *unsure = true;
                    rotation = start_at(leader);
                    continue;
                }
            };
            let mut status = match answer {
                Ok(Ok(answer)) => match self.cluster().learn(cluster_named_in(answer.metadata())) {
                    Ok(()) => {
                        // A follower's answer names the leader. Any other answer is the leader's.
                        let named = members.named_in(answer.metadata(), Some(rotation.at));
                        members.set_leader(named.unwrap_or(rotation.at));
                        return Ok(answer.into_inner());
                    }
                    // The process learned its cluster while this attempt, which named none, ran.
                    Err(other) => Status::unavailable(other.to_string()),
                },
                Ok(Err(status)) => status,
                // The deadline has cut a wait for a quota short. Other calls keep their leader.
                Err(_) if until == deadline && busy == Some(rotation.at) => {
                    *unsure = true;
                    break;
                }
                Err(_) => Status::from_error("no answer".into()),
            };
            let is_stranger = self
                .cluster()
                .check(cluster_named_in(status.metadata()))
                .is_err();
            let next = if is_stranger {
                AfterFailure::Elsewhere
            } else {
                next_after(&status)
            };
            busy = (next == AfterFailure::Later).then_some(rotation.at);
            // metad refuses a retry while it commits an earlier attempt of the same change. That
            // attempt may still succeed, so the client retries until its deadline.
            let settled = started.elapsed() >= Duration::from_millis(config.settle_ms)
                && !(*unsure && name == ADMIN_CALL);
            if next == AfterFailure::GiveUp || (next == AfterFailure::Settle && settled) {
                if *unsure {
                    status.metadata_mut().insert(UNSURE_KEY, 1.into());
                }
                return Err(MetaError::Refused(status));
            }
            let hint = if is_stranger {
                None
            } else {
                members.named_in(status.metadata(), Some(rotation.at))
            };
            rotation.members = members.count();
            // Only a status that this process made has a cause: the member sent nothing.
            let cause = || std::error::Error::source(&status);
            let unconnected = cause().and_then(NoConnection::of);
            let untrusted = matches!(unconnected, Some(NoConnection::Untrusted(_)));
            let why = match (&unconnected, cause()) {
                (Some(unconnected), _) => unconnected.to_string(),
                (None, Some(cause)) => root_cause(cause),
                (None, None) => status.message().to_owned(),
            };
            failures.insert(
                rotation.at,
                MemberFailure {
                    untrusted,
                    is_stranger,
                    why,
                },
            );
            let strangers = failures.values().filter(|it| it.is_stranger).count();
            if is_stranger && !*unsure && strangers * 2 > members.count() {
                return Err(MetaError::Refused(status));
            }
            let distrusting = failures.values().filter(|failure| failure.untrusted);
            if distrusting.count() * 2 > members.count() {
                let members = describe(&failures, members);
                let unsure = *unsure;
                return Err(MetaError::Untrusted { members, unsure });
            }
            if next == AfterFailure::Elsewhere {
                *unsure |= hint.is_none() && unconnected.is_none() && !is_stranger;
                members.forget_leader(rotation.at);
                if rotation.follow(hint) {
                    continue;
                }
                // A leader that still waits for its leader lease names itself. Ask it again.
                if hint != Some(rotation.at) {
                    rotation.next(cause().is_some());
                }
            }
            rotation.tries += 1;
            let resume = Instant::now() + config.backoff(rotation.tries);
            let announced = members.next_announced(&mut changes, None);
            if let Ok(leader) = tokio::time::timeout_at(resume.min(deadline), announced).await {
                rotation = start_at(leader);
            }
        }
        Err(MetaError::Deadline {
            call: name,
            timeout_ms: config.call_timeout_ms,
            last: describe(&failures, members),
            unsure: *unsure,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hint_is_followed_at_once_but_not_for_ever() {
        let mut rotation = MemberRotation::new(3, None, None);
        assert!(rotation.follow(Some(2)) && rotation.at == 2);
        assert!(rotation.follow(Some(1)) && rotation.at == 1);
        assert!(rotation.follow(Some(2)) && rotation.at == 2);
        assert!(
            !rotation.follow(Some(1)),
            "two members that name each other cannot keep us"
        );
        assert!(
            !rotation.follow(Some(2)),
            "a member that names itself is asked again after a pause"
        );
        assert!(!rotation.follow(None));
    }

    /// Following that hint once cost a node a second timeout, and metad declared the node dead.
    #[test]
    fn a_hint_to_the_leader_that_has_just_failed_is_not_followed() {
        let mut rotation = MemberRotation::new(3, None, Some(0));
        assert_eq!(rotation.at, 1);
        assert!(!rotation.follow(Some(0)) && rotation.follow(Some(2)));
    }

    #[test]
    fn a_hint_to_a_silent_member_is_not_followed() {
        let mut rotation = MemberRotation::new(3, Some(1), None);
        rotation.next(true);
        assert_eq!(rotation.at, 2);
        assert!(!rotation.follow(Some(1)), "1 did not answer in this round");
        rotation.next(true);
        rotation.next(true);
        assert_eq!(rotation.at, 1);
        assert!(
            rotation.silent.is_empty(),
            "when all are silent the round begins anew"
        );
    }
}
