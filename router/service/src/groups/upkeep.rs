//! Maintains a group's log: gives it as many replicas as the topics that it has commits in, removes
//! deleted topics from it, and keeps it from expiring. Nothing here makes a commit wait for metad.

use crate::session::handle::Session;
use crate::state_log::STEP_LIMIT;
use seamlog_group::ensure::KAFKA_EXPIRE_MS;
use seamlog_group::entry::{GroupEntry, Subscription};
use seamlog_group::log::as_safe_as;
use seamlog_group::state::Group;
use seamlog_wire::RangeId;
use seamlog_wire::admin::request::AlterTopic;
use std::time::Duration;
use tokio::time::Instant;

/// The shortest time between two requests for more copies of one log.
const RAISE_INTERVAL: Duration = Duration::from_secs(60);
/// A group with members writes this often within the time in which its log would expire.
const WRITES_PER_EXPIRY: u64 = 7;
const MIN_ALIVE_INTERVAL: Duration = Duration::from_millis(500);

pub struct Upkeep {
    session: Session,
    /// The range of the group's log.
    log: RangeId,
    /// When the router last asked metad for more copies of the log.
    raised_at: Option<Instant>,
}

impl Upkeep {
    pub fn new(session: Session, log: RangeId) -> Self {
        Upkeep {
            session,
            log,
            raised_at: None,
        }
    }

    /// Returns the entry that removes the deleted topics from `state`, if one of `used` is new.
    pub fn forget_deleted(&self, state: &Group, used: &[Subscription]) -> Option<GroupEntry> {
        if used.iter().all(|topic| state.knows(topic)) {
            return None;
        }
        let mut topics = Vec::new();
        for (name, topic) in state.topics() {
            if self.session.is_topic_deleted(name, topic.id) {
                topics.push(topic.id);
            }
        }
        (!topics.is_empty()).then_some(GroupEntry::Forget { topics })
    }

    /// Asks metad in the background for more copies of the log, if a topic of `used` has more.
    pub fn raise_copies(&mut self, used: &[Subscription]) {
        if self
            .raised_at
            .is_some_and(|at| at.elapsed() < RAISE_INTERVAL)
        {
            return;
        }
        let Some(request) = self.needed_raise(used) else {
            return;
        };
        self.raised_at = Some(Instant::now());
        let session = self.session.clone();
        let log = request.name.clone();
        seamlog_work::spawn(async move {
            if let Err(error) = session.admin(request.into(), STEP_LIMIT).await {
                tracing::warn!(%log, %error, "cannot give a group as many copies as its topics");
            }
        });
    }

    fn needed_raise(&self, used: &[Subscription]) -> Option<AlterTopic> {
        let chains = self.session.cluster.metadata.read();
        let log = chains.topic_of(self.log)?;
        let mut wanted = log.config.clone();
        for topic in used {
            if let Ok(topic) = chains.find_topic(&topic.topic, Some(topic.id)) {
                wanted = as_safe_as(&topic.config, &wanted).applied_to(&wanted);
            }
        }
        (wanted != log.config).then(|| AlterTopic {
            name: log.name.clone(),
            patch: as_safe_as(&wanted, &log.config),
        })
    }

    /// Returns a day, or less if an operator or a member of the SDK has shortened the log's expiry.
    pub fn alive_interval(&self) -> Duration {
        let chains = self.session.cluster.metadata.read();
        let set_ms = chains.topic_of(self.log).map(|log| log.config.expire_ms);
        let shorter_ms = set_ms.filter(|ms| (1..KAFKA_EXPIRE_MS).contains(ms));
        let interval_ms = shorter_ms.unwrap_or(KAFKA_EXPIRE_MS) / WRITES_PER_EXPIRY;
        Duration::from_millis(interval_ms).max(MIN_ALIVE_INTERVAL)
    }
}
