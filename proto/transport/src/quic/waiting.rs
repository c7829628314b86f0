//! Orders the dials that wait for their handshake (ADR 105).
//!
//! The newest dial goes first, because the dialers of older ones may have given up. A source that
//! already keeps the listener busy goes after all others, so that its flood delays only itself.

use crate::handshake_slots::source_of;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

/// The most dials that may wait.
pub(super) const MAX_WAITING: usize = 256;

/// The dials of one source with their numbers, oldest first.
type Dials<T> = VecDeque<(u64, T)>;

pub(super) struct WaitingDials<T> {
    /// Each source here has a dial.
    sources: BTreeMap<IpAddr, Dials<T>>,
    count: usize,
    next_number: u64,
}

impl<T> WaitingDials<T> {
    pub fn new() -> Self {
        WaitingDials {
            sources: BTreeMap::new(),
            count: 0,
            next_number: 0,
        }
    }

    pub fn count(&self) -> usize {
        self.count
    }

    /// Adds a dial. If too many wait, returns the oldest dial of the source that has most.
    pub fn push(&mut self, peer: IpAddr, dial: T) -> Option<T> {
        let dials = self.sources.entry(source_of(peer)).or_default();
        dials.push_back((self.next_number, dial));
        self.next_number += 1;
        self.count += 1;
        if self.count <= MAX_WAITING {
            return None;
        }
        let greed = |dials: &Dials<T>| (dials.len(), Reverse(dials[0].0));
        let greediest = *self.sources.iter().max_by_key(|it| greed(it.1))?.0;
        self.take(greediest, VecDeque::pop_front)
    }

    /// Takes the newest dial among the sources with the fewest handshake slots.
    pub fn pop(&mut self, slots_of: impl Fn(IpAddr) -> usize) -> Option<T> {
        let ranked = self.sources.iter().filter_map(|(&source, dials)| {
            Some((slots_of(source), Reverse(dials.back()?.0), source))
        });
        let (.., source) = ranked.min()?;
        self.take(source, VecDeque::pop_back)
    }

    fn take(
        &mut self,
        source: IpAddr,
        pop: impl Fn(&mut Dials<T>) -> Option<(u64, T)>,
    ) -> Option<T> {
        let dials = self.sources.get_mut(&source)?;
        let (_, dial) = pop(dials)?;
        if dials.is_empty() {
            self.sources.remove(&source);
        }
        self.count -= 1;
        Some(dial)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host(number: usize) -> IpAddr {
        IpAddr::from((number as u32).to_be_bytes())
    }

    #[test]
    fn a_flood_from_one_address_displaces_and_delays_only_itself() {
        let mut waiting = WaitingDials::new();
        let client = host(1);
        let stranger = host(2);
        waiting.push(client, 0);
        let dropped = Vec::from_iter((1..1000).filter_map(|dial| waiting.push(stranger, dial)));
        assert_eq!(dropped, Vec::from_iter(1..=1000 - MAX_WAITING));
        assert_eq!(waiting.pop(|_| 0), Some(999));
        assert_eq!(waiting.pop(|it| usize::from(it == stranger)), Some(0));
    }

    #[test]
    fn of_a_crowd_the_oldest_dials_are_dropped_and_the_newest_go_first() {
        let mut waiting = WaitingDials::new();
        let dropped = Vec::from_iter((0..300).filter_map(|dial| waiting.push(host(dial), dial)));
        assert_eq!(dropped, Vec::from_iter(0..300 - MAX_WAITING));
        let served = Vec::from_iter(std::iter::from_fn(|| waiting.pop(|_| 0)));
        assert_eq!(served, Vec::from_iter((300 - MAX_WAITING..300).rev()));
        assert_eq!(waiting.count(), 0);
    }
}
