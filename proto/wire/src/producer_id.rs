//! Ties each producer id to a principal, so that a router can refuse a borrowed one (ADR 71).
//!
//! The highest bit is 0, because Kafka's ids are signed. The next 16 bits are a hash of the
//! principal, and the other 47 are random. Clients and routers of all releases must agree on this.

use crate::ProducerId;
use crate::batch::ProducerStamp;
use crate::mix::{Fnv, SplitMix64};

const RANDOM_MASK: u64 = (1 << 47) - 1;

/// A router numbers batches under ids with these high bits, and in this epoch (ADR 84). Kafka gives
/// no client that epoch. Both decide what a producer table keeps, so they must never change.
const ROUTER_IDS: ProducerId = ProducerId(0x5ea3 << 47);
const ROUTER_EPOCH: i16 = i16::MAX;

/// Returns a router's own stamp for a batch that came without a producer id.
pub fn router_stamp(random: u64, base_sequence: i32) -> ProducerStamp {
    (ROUTER_IDS.redrawn(random), ROUTER_EPOCH, base_sequence)
}

/// Returns true for the id and the epoch of a [`router_stamp`].
pub fn is_router(id: ProducerId, epoch: i16) -> bool {
    epoch == ROUTER_EPOCH && id.has_owner_of(ROUTER_IDS)
}

impl ProducerId {
    /// Returns an id of `principal`, such as `User:CN=billing`, with the low bits of `random`.
    pub fn of_principal(principal: &str, random: u64) -> ProducerId {
        // The last byte of a name hardly changes the high bits of FNV.
        let hash = SplitMix64(Fnv::default().write(principal.as_bytes()).finish()).next_u64();
        ProducerId(hash >> 1).redrawn(random)
    }

    /// Returns another id of the same principal, with the low bits of `random`.
    pub fn redrawn(self, random: u64) -> ProducerId {
        ProducerId((self.0 & !RANDOM_MASK) | (random & RANDOM_MASK))
    }

    /// Whether both ids have the same hash of a principal.
    pub fn has_owner_of(self, other: ProducerId) -> bool {
        self.redrawn(0) == other.redrawn(0)
    }
}

#[test]
fn the_ids_of_a_principal_never_change_and_differ_from_those_of_a_similar_name() {
    let id = ProducerId::of_principal("User:CN=app-1", u64::MAX);
    assert_eq!(id, ProducerId(0x2b14_7fff_ffff_ffff));
    assert!(id.redrawn(7).has_owner_of(id));
    assert!(!ProducerId::of_principal("User:CN=app-2", u64::MAX).has_owner_of(id));
}

#[test]
fn the_stamps_of_routers_never_change() {
    let (id, epoch, _) = router_stamp(u64::MAX, 0);
    assert_eq!((id, epoch), (ProducerId(0x2f51_ffff_ffff_ffff), 32_767));
    assert!(is_router(id, epoch) && !is_router(id, 0) && !is_router(ProducerId(7), epoch));
}
