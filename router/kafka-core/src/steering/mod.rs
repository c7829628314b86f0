//! Decides when a router sends one connection's requests to another router (ADR 93).
//!
//! Every router can serve every partition, so each answer here is only a hint. A client that
//! ignores it, or that another router sends back, is served.

#[cfg(test)]
mod tests;

use crate::history::BrokerHistory;
use crate::leaders::Partition;
use router_core::chain::RangeCopies;
use seamlog_wire::{RangeId, Tick, TopicId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How long a new leader holds a batch back, so that those at the earlier leader reach the log
/// first. It is the default of `retry.backoff.ms`, which gives them as much time when Kafka changes
/// a leader.
pub const HOLD_MS: u64 = 100;
/// For this long after a redirect, the router serves a consumer that comes back from its preferred
/// replica.
const REDIRECT_PAUSE_MS: u64 = 10_000;
/// The router repeats the preferred replica for this long, because librdkafka may send one more
/// fetch before it leaves.
const REDIRECT_REPEAT_MS: u64 = 500;

/// Returns the zone that a client names with `zone=NAME` in its id, between commas or spaces.
pub fn zone_in(client_id: &str) -> Option<&str> {
    let mut words = client_id.split([',', ' ']);
    words.find_map(|word| word.strip_prefix("zone="))
}

/// What the router's metadata says about a range.
#[derive(Clone, Copy, Debug)]
pub struct RangeFacts {
    pub topic: TopicId,
    pub partition: Partition,
    /// The topic's number of replicas.
    pub replicas: u8,
    pub copies: RangeCopies,
}

/// How a fetch tells a consumer to read a partition at another router.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Elsewhere {
    /// The consumer must ask for the leaders.
    NotLeader,
    /// The router with this id is in the consumer's rack.
    PreferredReplica(u32),
}

/// What one connection has been told. The shell calls [`Self::begin`] for each request.
pub struct Steering {
    opened: Tick,
    now: Tick,
    history: Arc<BrokerHistory>,
    zone: Option<String>,
    /// The topics that got `NotLeaderOrFollower` since the routers last changed. librdkafka asks
    /// only for the leaders of the topic that was refused.
    refused: BTreeSet<TopicId>,
    /// When each partition was sent to its preferred replica.
    redirected: BTreeMap<RangeId, Tick>,
    /// When the router has last held a batch back.
    held_at: Option<Tick>,
}

impl Steering {
    pub fn new(now: Tick, history: Arc<BrokerHistory>) -> Self {
        Steering {
            opened: now,
            now,
            history,
            zone: None,
            refused: BTreeSet::new(),
            redirected: BTreeMap::new(),
            held_at: None,
        }
    }

    /// Notes the time, the routers and the client's id for the next request.
    pub fn begin(&mut self, now: Tick, history: Arc<BrokerHistory>, client_id: &str) {
        if history.settles_at() != self.history.settles_at() {
            self.refused.clear();
        }
        (self.now, self.history) = (now, history);
        let zone = zone_in(client_id);
        if self.zone.as_deref() != zone {
            self.zone = zone.map(str::to_owned);
        }
        self.redirected
            .retain(|_, at| now < at.after_ms(REDIRECT_PAUSE_MS));
    }

    /// Returns whether to refuse a fetch or an idempotent batch, because another router now leads
    /// its range. A connection from after the change is never refused: a client that reconnects
    /// after each error could otherwise be refused for as long as two routers disagree.
    pub fn refuses(&mut self, facts: impl FnOnce() -> Option<RangeFacts>) -> bool {
        let brokers = self.history.current();
        let settles_at = self.history.settles_at();
        self.opened < settles_at
            && settles_at <= self.now
            && facts().is_some_and(|it| {
                brokers.leader(it.partition, self.zone.as_deref()) != brokers.own().id
                    && self.refused.insert(it.topic)
            })
    }

    /// Returns whether a batch without idempotence must wait [`HOLD_MS`], because its producer may
    /// just have come from the earlier leader. One wait covers all partitions that moved with it.
    pub fn holds(&mut self, range: RangeId, facts: impl Fn() -> Option<RangeFacts>) -> bool {
        let partition = || facts().map_or(range.into(), |it| it.partition);
        let gained_at = self
            .history
            .gained_at(self.now, range, partition, self.zone.as_deref());
        let holds = gained_at > self.held_at;
        if holds {
            self.held_at = Some(self.now);
        }
        holds
    }

    /// Returns where a consumer in `rack` should read `range`, or `None` if it should do so here.
    pub fn place_fetch(
        &mut self,
        range: RangeId,
        rack: &str,
        facts: impl Fn() -> Option<RangeFacts>,
    ) -> Option<Elsewhere> {
        let brokers = self.history.current();
        if !rack.is_empty()
            && let Some(known) = facts()
            && let Some(near) = brokers.leader_within(known.partition, rack)
        {
            let sent_at = self.redirected.get(&range);
            let is_back = sent_at.is_some_and(|at| self.now >= at.after_ms(REDIRECT_REPEAT_MS));
            if near == brokers.own().id || self.now < self.history.settles_at() || is_back {
                return None;
            }
            // The Java client reads only from a replica that Metadata shows as online.
            let zone = self.zone.as_deref();
            let view = brokers.partition(known.partition, known.replicas, known.copies, zone);
            if view.replicas.contains(&near) && !view.offline.contains(&near) {
                self.redirected.entry(range).or_insert(self.now);
                return Some(Elsewhere::PreferredReplica(near));
            }
        }
        self.refuses(facts).then_some(Elsewhere::NotLeader)
    }
}
