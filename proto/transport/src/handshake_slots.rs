//! Bounds the peers of a listener that have not yet proved who they are (ADR 68).
//!
//! A newcomer always gets a slot. If none is free, the address with the most slots loses its oldest
//! one. A stranger who opens connections and stays silent therefore displaces only itself.

use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// A peer that keeps its slot for longer than this has probably stalled.
const FAIR_TIME: Duration = Duration::from_secs(2);

/// The peers of one address lock this before they wait for costly work. Other addresses then wait
/// behind only one of them.
pub type Queue = Arc<tokio::sync::Mutex<()>>;

/// The slots of one listener.
pub struct HandshakeSlots {
    most: usize,
    table: Arc<Mutex<Table>>,
}

#[derive(Default)]
struct Table {
    /// The occupants from each source, by their numbers. No inner map is empty.
    sources: BTreeMap<IpAddr, BTreeMap<u64, Occupant>>,
    taken: usize,
    next_number: u64,
}

struct Occupant {
    since: Instant,
    queue: Queue,
    /// Dropping this ousts the occupant.
    _stay: oneshot::Sender<()>,
}

/// One peer's slot. Dropping it frees the slot.
pub struct HandshakeSlot {
    pub queue: Queue,
    table: Arc<Mutex<Table>>,
    source: IpAddr,
    number: u64,
    ousted: oneshot::Receiver<()>,
}

/// A newcomer has taken the slot.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("too many handshakes are unfinished, and no address has more of them than this one")]
pub struct Ousted;

impl HandshakeSlots {
    pub fn new(most: usize) -> HandshakeSlots {
        let table = Arc::default();
        HandshakeSlots { most, table }
    }

    /// Like `new`, but strangers get at most a quarter of the process's file descriptors.
    #[cfg(feature = "tcp-server")]
    pub fn for_sockets(most: usize) -> HandshakeSlots {
        let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        HandshakeSlots::new(limit.map_or(most, |files| most.min(files as usize / 4)))
    }

    /// Gives `peer` a slot, and ousts another peer if all were taken.
    pub fn enter(&self, peer: IpAddr) -> HandshakeSlot {
        let mut table = self.table.lock();
        let source = source_of(peer);
        let number = table.next_number;
        let (stay, ousted) = oneshot::channel();
        let occupants = table.sources.entry(source).or_default();
        let oldest = occupants.values().next();
        let queue = oldest.map(|it| it.queue.clone()).unwrap_or_default();
        let occupant = Occupant {
            since: Instant::now(),
            queue: queue.clone(),
            _stay: stay,
        };
        occupants.insert(number, occupant);
        table.next_number += 1;
        table.taken += 1;
        if table.taken > self.most
            && let Some((greediest, oldest)) = table.next_to_go()
        {
            table.remove(greediest, oldest);
        }
        HandshakeSlot {
            queue,
            table: self.table.clone(),
            source,
            number,
            ousted,
        }
    }

    pub(crate) fn is_half_full(&self) -> bool {
        self.table.lock().taken >= self.most / 2
    }

    pub(crate) fn taken_by(&self, peer: IpAddr) -> usize {
        self.table.lock().taken_by(peer)
    }

    /// Returns whether `peer` would oust a peer that is neither greedier nor slow. In such a burst
    /// more handshakes finish if the newcomers wait.
    pub(crate) fn should_wait(&self, peer: IpAddr, now: Instant) -> bool {
        let table = self.table.lock();
        let own = table.taken_by(peer);
        table.taken >= self.most
            && table.next_to_go().is_some_and(|(greediest, oldest)| {
                let theirs = &table.sources[&greediest];
                theirs.len() <= own + 1 && now < theirs[&oldest].since + FAIR_TIME
            })
    }
}

impl Table {
    fn taken_by(&self, peer: IpAddr) -> usize {
        self.sources.get(&source_of(peer)).map_or(0, BTreeMap::len)
    }

    /// Returns the source with most occupants, and the number of its oldest.
    fn next_to_go(&self) -> Option<(IpAddr, u64)> {
        let ranked = self.sources.iter().filter_map(|(source, occupants)| {
            Some((occupants.len(), Reverse(*occupants.keys().next()?), *source))
        });
        let (_, Reverse(oldest), source) = ranked.max()?;
        Some((source, oldest))
    }

    fn remove(&mut self, source: IpAddr, number: u64) {
        if let Some(occupants) = self.sources.get_mut(&source)
            && occupants.remove(&number).is_some()
        {
            self.taken -= 1;
            if occupants.is_empty() {
                self.sources.remove(&source);
            }
        }
    }
}

impl HandshakeSlot {
    /// Runs `work`, and then frees the slot. Drops `work` if a newcomer takes the slot first.
    pub async fn hold<T>(mut self, work: impl Future<Output = T>) -> Result<T, Ousted> {
        tokio::select! {
            biased;
            done = work => Ok(done),
            _ = &mut self.ousted => Err(Ousted),
        }
    }
}

impl Drop for HandshakeSlot {
    fn drop(&mut self) {
        self.table.lock().remove(self.source, self.number);
    }
}

/// Counts an IPv6 network as one source, because one machine may use all its addresses.
pub(crate) fn source_of(peer: IpAddr) -> IpAddr {
    match peer.to_canonical() {
        IpAddr::V4(v4) => v4.into(),
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() & (u128::MAX << 64)).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn is_ousted(slot: HandshakeSlot) -> bool {
        slot.hold(std::future::pending::<()>())
            .now_or_never()
            .is_some()
    }

    #[test]
    fn a_flood_from_one_network_displaces_only_its_own_oldest() {
        let slots = HandshakeSlots::new(4);
        let gentle = ["::ffff:10.0.0.1", "::ffff:10.0.0.2"].map(|at| slots.enter(ip(at)));
        let flood = [1, 2, 3, 4, 5].map(|host| slots.enter(ip(&format!("2001:db8::{host}"))));
        assert_eq!(gentle.map(is_ousted), [false, false]);
        assert_eq!(flood.map(is_ousted), [true, true, true, false, false]);
        let table = slots.table.lock();
        assert_eq!((table.taken, table.sources.len()), (0, 0));
    }

    #[test]
    fn a_burst_waits_for_its_own_handshakes_until_they_stall() {
        let slots = HandshakeSlots::new(2);
        let busy = ip("10.0.0.1");
        let start = Instant::now();
        let _first = slots.enter(busy);
        assert!(!slots.should_wait(busy, start));
        let _second = slots.enter(busy);
        assert!(slots.should_wait(busy, start));
        assert!(!slots.should_wait(ip("10.0.0.2"), start));
        assert!(!slots.should_wait(busy, Instant::now() + FAIR_TIME));
    }
}
