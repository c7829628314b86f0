//! Says which nodes fail together: those of a zone, and within a zone those of a host (ADR 95).
//!
//! Placement, repairs and health all rank by [`Location::neighbours`], so none of them undoes the
//! choice of another. The zone comes first, because its loss takes its hosts with it.

use seamlog_wire::NodeId;

/// Stands for a zone: the lowest id among its nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ZoneId(pub NodeId);

/// Stands for a host within one zone. Each leader numbers the hosts anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostId(pub u32);

/// Where a node runs. `Zone` is a [`ZoneId`] or the zone's name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Location<Zone = ZoneId> {
    pub zone: Zone,
    /// `None` if the node has not named its host. It then counts as alone on it.
    pub host: Option<HostId>,
}

/// Numbers of nodes that fail together with another. Fewer are better, and the zone counts first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Neighbours {
    pub in_zone: usize,
    pub on_host: usize,
}

impl<Zone: PartialEq> Location<Zone> {
    /// Counts the `others` that share this zone, and those that also share this host.
    pub fn neighbours(&self, others: impl IntoIterator<Item = Self>) -> Neighbours {
        let mut found = Neighbours::default();
        for other in others.into_iter().filter(|other| other.zone == self.zone) {
            found.in_zone += 1;
            found.on_host += usize::from(self.host.is_some() && other.host == self.host);
        }
        found
    }
}

/// The locations of one segment's copies.
pub struct Layout(pub Vec<Location>);

impl Layout {
    /// Iterates over the copies, each with its neighbours among the earlier ones.
    fn repeats(&self) -> impl Iterator<Item = (Location, Neighbours)> {
        let copies = self.0.iter().enumerate();
        copies.map(|(index, copy)| (*copy, copy.neighbours(self.0[..index].iter().copied())))
    }

    /// Counts the zones that have a copy.
    pub fn zones(&self) -> usize {
        self.repeats().filter(|(_, it)| it.in_zone == 0).count()
    }

    /// Counts the hosts that have a copy.
    pub fn hosts(&self) -> usize {
        self.repeats().filter(|(_, it)| it.on_host == 0).count()
    }

    pub fn uses(&self, zone: ZoneId) -> bool {
        self.0.iter().any(|copy| copy.zone == zone)
    }

    /// Returns whether a copy that shares its host could move to the unused host of `to`, and leave
    /// the zones at least as even as they are.
    pub fn gains_host_at(&self, to: Location) -> bool {
        let around = |place: Location| place.neighbours(self.0.iter().copied());
        let there = around(to);
        let keeps_zones =
            |from: Location| from.zone == to.zone || there.in_zone < around(from).in_zone;
        let mut doubled = self.repeats().filter(|(_, it)| it.on_host > 0);
        there.on_host == 0 && doubled.any(|(from, _)| keeps_zones(from))
    }

    /// Returns whether these copies are spread better than as many `other` ones.
    pub fn is_wider_than(&self, other: &Layout) -> bool {
        let pairs = |layout: &Layout| {
            let add =
                |(zones, hosts), (_, it): (_, Neighbours)| (zones + it.in_zone, hosts + it.on_host);
            layout.repeats().fold((0, 0), add)
        };
        (other.zones(), pairs(self)) < (self.zones(), pairs(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word has a letter for the zone, and a digit if the host is known.
    fn layout(words: &str) -> Layout {
        let location = |word: &str| Location {
            zone: ZoneId(NodeId(word.as_bytes()[0].into())),
            host: word[1..].parse().ok().map(HostId),
        };
        Layout(words.split(' ').map(location).collect())
    }

    #[test]
    fn a_move_to_another_host_never_makes_the_zones_less_even() {
        for (used, to, gains) in [
            ("a1 a1 a2", "a3", true),
            ("a1 a1 a2", "a", true),
            ("a1 a1 a2", "a2", false),
            ("a1 a1 b2", "b3", true),
            ("a1 a2 b3", "b4", false),
            ("a a b", "b", false),
            ("a1 a1 b2 b3", "a4", true),
            ("a1 a1 b2 b3", "b4", false),
        ] {
            let found = layout(used).gains_host_at(layout(to).0[0]);
            assert_eq!(found, gains, "{used} to {to}");
        }
    }

    #[test]
    fn zones_count_before_hosts() {
        let narrowing = ["a1 b2 c3", "a1 b2 b3", "a1 a1 b2", "a1 a2 a3", "a1 a1 a2"].map(layout);
        for pair in narrowing.windows(2) {
            assert!(pair[0].is_wider_than(&pair[1]) && !pair[1].is_wider_than(&pair[0]));
        }
        assert!(!layout("a1 a2 b3").is_wider_than(&layout("a b b")));
    }
}
