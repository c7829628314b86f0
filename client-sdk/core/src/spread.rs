//! Decides when a connection moves to another router, and to which (ADR 94).
//!
//! A connection moves into its client's zone. Among routers that are equally near, a busy one moves
//! only to a router with fewer busy connections. Byte rates alone would mislead: saturated routers
//! show equal rates whatever their backlog, and a slow router looks idle.

use seamlog_wire::mix::SplitMix64;
use seamlog_wire::routers::RouterLoad;
use seamlog_wire::{Tick, backoff};
use std::collections::BTreeMap;

/// The shortest and the longest time between two looks. In a look, a connection asks its router for
/// the loads of all routers.
const LOOK_MIN_US: u64 = 2_000_000;
const LOOK_MAX_US: u64 = 6_000_000;
/// A slower connection does not move for load. Routers count one as busy at half of this rate.
const BUSY_BYTES_PER_S: u64 = 16 << 10;
/// A connection moves for load only if its router carries at least this rate.
const LOADED_BYTES_PER_S: u64 = 256 << 10;
/// How long a router that has failed is no target. The time doubles if it fails again afterwards.
const SHUN_MIN_US: u64 = 10_000_000;
const SHUN_MAX_US: u64 = 600_000_000;

/// A connection's current router and its own rate, which it compares with other routers.
#[derive(Clone, Copy, Debug)]
pub struct Standing<'a> {
    /// The load of the connection's router, which includes the connection.
    pub router: &'a RouterLoad,
    /// What the connection itself carries.
    pub bytes_per_s: u64,
}

#[derive(Clone, Copy, Debug)]
struct Shun {
    until: Tick,
    doublings: u32,
}

/// The choice of routers for one connection and its successors.
#[derive(Clone, Debug)]
pub struct Spread {
    zone: Option<String>,
    random: SplitMix64,
    /// The routers that have failed lately, by name.
    shunned: BTreeMap<String, Shun>,
}

impl Spread {
    /// `seed` must differ between connections, or they would all move at once.
    pub fn new(zone: Option<String>, seed: u64) -> Self {
        Spread {
            zone,
            random: SplitMix64(seed),
            shunned: BTreeMap::new(),
        }
    }

    /// Draws the time until the next look.
    pub fn pause_us(&mut self) -> u64 {
        LOOK_MIN_US + self.random.next_u64() % (LOOK_MAX_US - LOOK_MIN_US)
    }

    /// Returns whether a connection with this rate should ask its router for the loads.
    /// `router_zone` is `None` until that router has answered once.
    pub fn wants_look(&self, bytes_per_s: u64, router_zone: Option<&str>) -> bool {
        bytes_per_s >= BUSY_BYTES_PER_S
            || (self.zone.is_some() && self.zone.as_deref() != router_zone)
    }

    /// Returns the one of the `others` that the connection should dial, if any. Their figures may
    /// be old, so the shell asks that router itself, and moves only if [`Self::gains`] holds then.
    pub fn choose<'a>(
        &mut self,
        now: Tick,
        here: Standing<'_>,
        others: &'a [RouterLoad],
    ) -> Option<&'a RouterLoad> {
        let mut better = Vec::from_iter(others.iter().filter(|it| self.gains(now, here, it)));
        if better.iter().any(|it| self.is_near(it)) {
            better.retain(|it| self.is_near(it));
        }
        let index = self.random.next_u64().checked_rem(better.len() as u64)?;
        let target = better[index as usize];
        let is_near = self.is_near(here.router);
        if self.is_near(target) != is_near {
            return Some(target);
        }
        // All clients of a router see the same figures. Each moves only with a probability, so that
        // the router loses just its surplus.
        let is_peer = |it: &&RouterLoad| self.is_open(now, it) && self.is_near(it) == is_near;
        let peers = Vec::from_iter(others.iter().filter(is_peer));
        let by_count = surplus(here.router, &peers, |it| it.busy_connections.into());
        let by_rate = surplus(here.router, &peers, RouterLoad::bytes_per_s);
        let drawn = self.random.next_u64() as f64 / u64::MAX as f64;
        (drawn < by_count.max(by_rate)).then_some(target)
    }

    /// Returns whether the connection is better placed `there`.
    pub fn gains(&self, now: Tick, here: Standing<'_>, there: &RouterLoad) -> bool {
        if there.name == here.router.name || !self.is_open(now, there) {
            return false;
        }
        match (self.is_near(here.router), self.is_near(there)) {
            (false, true) => true,
            (true, false) => false,
            (true, true) | (false, false) => evens_out(here, there),
        }
    }

    /// Notes that the router `name` has failed, or could not be reached.
    pub fn shun(&mut self, now: Tick, name: &str) {
        self.shunned
            .retain(|_, it| now < it.until.after_us(SHUN_MAX_US));
        let doublings = match self.shunned.get(name) {
            // One outage makes a client try each router many times.
            Some(shun) if now < shun.until => return,
            Some(shun) => shun.doublings.saturating_add(1),
            None => 0,
        };
        let until = now.after_us(backoff(SHUN_MIN_US, SHUN_MAX_US, doublings));
        self.shunned
            .insert(name.to_owned(), Shun { until, doublings });
    }

    fn is_near(&self, router: &RouterLoad) -> bool {
        self.zone.as_ref() == Some(&router.zone)
    }

    fn is_open(&self, now: Tick, router: &RouterLoad) -> bool {
        let shun = self.shunned.get(&router.name);
        router.takes_clients && shun.is_none_or(|it| it.until <= now)
    }
}

/// Returns whether a move evens out the busy connections, or the bytes at no cost to those. No
/// move widens a difference in connections, so moves end however the rates change with them.
fn evens_out(here: Standing<'_>, there: &RouterLoad) -> bool {
    if here.bytes_per_s < BUSY_BYTES_PER_S || here.router.bytes_per_s() < LOADED_BYTES_PER_S {
        return false;
    }
    let [count, their_count] = [here.router, there].map(|it| u64::from(it.busy_connections));
    let [rate, their_rate] = [here.router, there].map(|it| u128::from(it.bytes_per_s()));
    let has_fewer = their_count + 1 < count && their_count * 5 <= count * 4;
    let is_as_light = their_rate * 10 <= rate * 11;
    let stays_lighter = (their_rate + u128::from(here.bytes_per_s)) * 3 <= rate * 2;
    (has_fewer && is_as_light) || (their_count < count && stays_lighter)
}

/// Returns the share of its `load` that `router` must give up to fill its lighter `peers` evenly.
fn surplus(router: &RouterLoad, peers: &[&RouterLoad], load: fn(&RouterLoad) -> u64) -> f64 {
    let lacks = |peer: &&RouterLoad| load(router).saturating_sub(load(peer)) as f64;
    peers.iter().map(lacks).sum::<f64>() / (peers.len() + 1) as f64 / load(router).max(1) as f64
}
