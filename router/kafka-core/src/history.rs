//! Remembers earlier lists of live routers, which clients may still have as their brokers (ADR 93).

use crate::leaders::{Brokers, Partition};
use seamlog_wire::{RangeId, Tick};
use std::collections::VecDeque;
use std::sync::Arc;

/// A change has *settled* after this time: all routers know of it, and a new router listens.
const SETTLE_MS: u64 = 3_000;
/// Kafka's clients ask for the leaders every five minutes by default.
const MEMORY_MS: u64 = 360_000;
/// Changes within this time count as one, because a starting router meets the others one by one.
const BURST_MS: u64 = 1_000;
const MAX_LISTS: usize = 16;

#[derive(Clone, Debug)]
struct EarlierList {
    brokers: Arc<Brokers>,
    ended: Tick,
    /// The highest range id when this list ended. It never named a leader for a newer range.
    newest_range: RangeId,
}

/// The live routers, and the lists before that one.
#[derive(Clone, Debug)]
pub struct BrokerHistory {
    current: Arc<Brokers>,
    /// Oldest first.
    earlier: VecDeque<EarlierList>,
}

impl BrokerHistory {
    pub fn new(current: Arc<Brokers>) -> Self {
        let earlier = VecDeque::new();
        BrokerHistory { current, earlier }
    }

    /// Replaces the current list. No range has a higher id than `newest_range` so far.
    pub fn change(&mut self, now: Tick, brokers: Arc<Brokers>, newest_range: RangeId) {
        let mut brokers = std::mem::replace(&mut self.current, brokers);
        if let Some(last) = self.earlier.back()
            && now < last.ended.after_ms(BURST_MS)
        {
            brokers = last.brokers.clone();
            self.earlier.pop_back();
        }
        if self.earlier.len() == MAX_LISTS {
            self.earlier.pop_front();
        }
        self.earlier.push_back(EarlierList {
            brokers,
            ended: now,
            newest_range,
        });
    }

    pub fn current(&self) -> &Brokers {
        &self.current
    }

    /// Returns the time from which all routers should know the current list.
    pub fn settles_at(&self) -> Tick {
        let last = self.earlier.back();
        last.map_or(Tick(0), |it| it.ended.after_ms(SETTLE_MS))
    }

    /// Returns whether the list has changed within the last `ms`.
    pub fn changed_within(&self, now: Tick, ms: u64) -> bool {
        self.earlier
            .back()
            .is_some_and(|it| now < it.ended.after_ms(ms))
    }

    /// Returns whether the current list has replaced another, and settled within the last `ms`.
    pub fn settled_within(&self, now: Tick, ms: u64) -> bool {
        let settles_at = self.settles_at();
        !self.earlier.is_empty() && (settles_at..settles_at.after_ms(ms)).contains(&now)
    }

    /// Returns when this router has taken `range` over for the clients of `zone`, if some of them
    /// may still write to the earlier leader. It calls `partition` only after a recent change.
    pub fn gained_at(
        &self,
        now: Tick,
        range: RangeId,
        partition: impl Fn() -> Partition,
        zone: Option<&str>,
    ) -> Option<Tick> {
        let leads = |list: &Brokers| list.leader(partition(), zone) == self.current.own().id;
        let recent = self.earlier.iter().rev();
        let mut recent = recent.take_while(|it| now < it.ended.after_ms(MEMORY_MS));
        let other = recent.find(|it| range <= it.newest_range && !leads(&it.brokers))?;
        (self.current.has_others() && leads(&self.current)).then_some(other.ended)
    }
}
