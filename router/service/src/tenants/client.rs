//! Checks a client's permissions, and looks up the topics and ranges that it names.
//!
//! Each look-up asks the policy first, so a refusal does not reveal whether a topic exists.

use super::Session;
use crate::router::Router;
use seam_wire::access::{Principal, Resource};
use seam_wire::policy::{Operation, Policy, Verdict};
use seam_wire::{ProducerId, RangeId, TopicId, WireError};
use std::sync::Arc;

/// A listener's handle on the router.
pub struct Service {
    pub(super) router: Arc<Router>,
}

impl Service {
    pub fn new(router: Arc<Router>) -> Self {
        Service { router }
    }
}

/// A range as a client names it.
#[derive(Clone)]
pub struct RangeName {
    pub(super) topic: String,
    topic_id: Option<TopicId>,
    index: u32,
}

impl RangeName {
    /// Names the range at `index`, from 0, of `topic`. With a `topic_id`, another topic of the same
    /// name does not match.
    pub fn new(topic: String, topic_id: Option<TopicId>, index: u32) -> Self {
        RangeName {
            topic,
            topic_id,
            index,
        }
    }
}

impl Session {
    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// Decides whether the client may do `operation` on `resource`, and audits a refusal.
    ///
    /// # Errors
    /// `NotAuthorized`, or `Unavailable` while the router has no current policy.
    pub fn check(&self, operation: Operation, resource: Resource<'_>) -> Result<(), WireError> {
        self.settle(|policy| policy.decide(&self.principal, operation, resource))
    }

    /// Like [`Self::check`], but audits no refusal. Use it to filter a list.
    pub fn may(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let verdict = self.verdict(|policy| policy.decide(&self.principal, operation, resource));
        verdict.is_ok_and(|verdict| verdict.allows())
    }

    /// Waits until [`Self::check`] fails. Cancel safe.
    pub async fn until_refused(&self, operation: Operation, resource: Resource<'_>) -> WireError {
        let check = || self.check(operation, resource);
        self.router.access.until_fails(check).await
    }

    /// Draws one of the client's producer ids. Fails if the client may write to no topic.
    pub fn new_producer_id(&self) -> Result<ProducerId, WireError> {
        self.settle(|policy| policy.decide_any_write(&self.principal))?;
        Ok(ProducerId::of_principal(
            &self.principal.user,
            rand::random(),
        ))
    }

    fn verdict(&self, decide: impl FnOnce(&Policy) -> Verdict) -> Result<Verdict, WireError> {
        if self.is_own() {
            return Ok(Verdict::Allowed);
        }
        let policy = self.router.access.current_policy()?;
        self.check_login(&policy)?;
        Ok(decide(&policy))
    }

    fn settle(&self, decide: impl FnOnce(&Policy) -> Verdict) -> Result<(), WireError> {
        let verdict = self.verdict(decide)?;
        Ok(self.router.access.audit.settle(self.source(), verdict)?)
    }

    /// Returns the id and the number of ranges of the topic that has this name now. Fails if the
    /// client may not describe it, or the router does not know it.
    pub fn find_topic(&self, topic: &str) -> Result<(TopicId, u32), WireError> {
        self.check(Operation::Describe, Resource::Topic(topic))?;
        let chains = self.router.metadata.read();
        let found = chains.find_topic(topic, None)?;
        Ok((found.id, found.ranges.len() as u32))
    }

    /// Returns the id of a range, if the client may do `operation` on its topic.
    pub(super) fn resolve(
        &self,
        operation: Operation,
        name: RangeName,
    ) -> Result<RangeId, WireError> {
        self.check(operation, Resource::Topic(&name.topic))?;
        let chains = self.router.metadata.read();
        chains.resolve(&name.topic, name.topic_id, name.index)
    }
}
