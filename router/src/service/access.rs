//! Admits clients, and looks up the topics and ranges that they name.
//!
//! Each look-up asks [`permit`] first, so a refusal does not reveal whether a topic exists.

use super::Session;
use super::admin::ADMIN_CALLS_PER_SESSION;
use crate::router::Router;
use seam_wire::access::{Action, Denied, Principal, Resource, permit};
use seam_wire::{RangeId, TopicId, WireError};
use std::sync::Arc;
use tokio::sync::Semaphore;

/// A listener's handle on the router.
pub struct Service {
    pub(super) router: Arc<Router>,
}

impl Service {
    pub fn new(router: Arc<Router>) -> Self {
        Service { router }
    }

    /// Starts a session with a client's rights under the router's name, for work that belongs to no
    /// single client.
    pub fn own_session(&self) -> Session {
        let principal = Principal::client(&self.router.name);
        self.admit(principal).expect("a client may use a router")
    }

    /// Starts a session for a principal that the listener has verified. Counts and logs a refusal;
    /// the listener must then close the connection.
    pub fn admit(&self, principal: Principal) -> Result<Session, Denied> {
        let router = self.router.clone();
        permit(&principal, Action::UseRouter, Resource::Cluster).inspect_err(|denied| {
            router.metrics.not_authorized.inc();
            tracing::warn!(%denied, "refused a connection");
        })?;
        Ok(Session {
            router,
            principal,
            admin_turns: Arc::new(Semaphore::new(ADMIN_CALLS_PER_SESSION)),
        })
    }
}

/// A range as a client names it.
#[derive(Clone)]
pub struct RangeName {
    topic: String,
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
    /// Returns the id and the number of ranges of the topic that has this name now. Fails if the
    /// client may not describe it, or the router does not know it.
    pub fn find_topic(&self, topic: &str) -> Result<(TopicId, u32), WireError> {
        permit(&self.principal, Action::Describe, Resource::Topic(topic))?;
        let chains = self.router.metadata.read();
        let found = chains.find_topic(topic, None)?;
        Ok((found.id, found.ranges.len() as u32))
    }

    /// Returns the id of a range, if the client may take `action` on its topic.
    pub(super) fn resolve(&self, action: Action, name: RangeName) -> Result<RangeId, WireError> {
        permit(&self.principal, action, Resource::Topic(&name.topic))?;
        let chains = self.router.metadata.read();
        chains.resolve(&name.topic, name.topic_id, name.index)
    }
}
