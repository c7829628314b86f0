//! Evens out the leaders of a topic with few partitions (ADR 112).
//!
//! With two routers and two partitions, rendezvous hashing alone gives both partitions to one
//! router in half of all topics. So the busiest router passes partitions to the idlest, until they
//! differ by at most one. Few partitions move for that, so a change of the routers moves little
//! more than with the hash alone.

use super::weight;
use seamlog_wire::RangeId;
use seamlog_wire::meta::TopicView;

/// Larger topics are not balanced: the hash spreads them well enough, and finding one leader here
/// means computing those of all partitions.
const MAX_PARTITIONS: usize = 32;

/// A range, and its place in its topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Partition {
    pub range: RangeId,
    /// The topic's first range.
    first: RangeId,
    index: usize,
    /// The number of the topic's ranges, or 1 if they need no balance.
    count: usize,
}

impl From<RangeId> for Partition {
    /// Takes the range as the only one of its topic.
    fn from(range: RangeId) -> Self {
        Partition::among(&[range], range)
    }
}

impl Partition {
    pub fn of(topic: &TopicView, range: RangeId) -> Self {
        Partition::among(&topic.ranges, range)
    }

    pub(crate) fn among(ranges: &[RangeId], range: RangeId) -> Self {
        let few = Some(ranges).filter(|it| it.len() <= MAX_PARTITIONS);
        let place = few.and_then(|all| {
            Some((
                *all.first()?,
                all.iter().position(|it| *it == range)?,
                all.len(),
            ))
        });
        let (first, index, count) = place.unwrap_or((range, 0, 1));
        Partition {
            range,
            first,
            index,
            count,
        }
    }

    /// Returns this partition's leader among `routers`, or `None` if the hash alone decides.
    pub(super) fn even_leader(self, routers: impl Iterator<Item = u32>) -> Option<u32> {
        if self.count == 1 {
            return None;
        }
        let routers = Vec::from_iter(routers);
        let weight =
            |partition: usize, at: usize| weight(self.first.0 + partition as u64, routers[at]);
        let highest = |partition| (0..routers.len()).max_by_key(|at| weight(partition, *at));
        let mut leaders = (0..self.count).map(highest).collect::<Option<Vec<_>>>()?;
        let mut loads = vec![0; routers.len()];
        leaders.iter().for_each(|at| loads[*at] += 1);
        loop {
            let least = *loads.iter().min()?;
            let most = *loads.iter().max()?;
            if most <= least + 1 {
                return Some(routers[leaders[self.index]]);
            }
            let givable = (0..self.count).filter(|it| loads[leaders[*it]] == most);
            let takers = (0..routers.len()).filter(|at| loads[*at] == least);
            let moves = givable.flat_map(|it| takers.clone().map(move |to| (it, to)));
            let loss =
                |(it, to): &(usize, usize)| weight(*it, leaders[*it]).abs_diff(weight(*it, *to));
            let (partition, to) = moves.min_by_key(loss)?;
            loads[std::mem::replace(&mut leaders[partition], to)] -= 1;
            loads[to] += 1;
        }
    }
}
