//! Assigns a topic's ranges to members evenly, and moves as few ranges as possible.

use super::entry::MemberId;
use super::state::RangeOwnership;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// Returns the member that should own each range. `ranges` holds each range's current owner and
/// pending hand-over (a move to another member), by range index. The members' range counts differ
/// by at most one.
///
/// `subscribers` maps each member that consumes the topic to the number of ranges that it has in
/// other topics; in a tie the member with fewer gets the extra range. Panics if it is empty.
pub fn assign(subscribers: &BTreeMap<MemberId, usize>, ranges: &[RangeOwnership]) -> Vec<MemberId> {
    let mut quotas = quotas(subscribers, ranges);
    let mut targets = vec![None; ranges.len()];
    // Within its quota a member keeps first the ranges that it owns and was to keep, then those
    // that it waits for, then those that it was about to hand over.
    let staying = |it: &RangeOwnership| it.owner.filter(|_| it.owner == it.target());
    for preferred in [staying, RangeOwnership::target, |it: &RangeOwnership| {
        it.owner
    }] {
        for (range, target) in ranges.iter().zip(&mut targets) {
            let member = preferred(range).filter(|_| target.is_none());
            if let Some(left @ 1..) = member.and_then(|member| quotas.get_mut(&member)) {
                *left -= 1;
                *target = member;
            }
        }
    }
    let mut most_room = || {
        let found = quotas.iter_mut().min_by_key(|(_, left)| Reverse(**left));
        let (member, left) = found.expect("the topic has a subscriber");
        *left -= 1;
        *member
    };
    let fill = |target: Option<MemberId>| target.unwrap_or_else(&mut most_room);
    targets.into_iter().map(fill).collect()
}

/// Returns how many ranges each member gets. The remainder goes to the members that have the most
/// ranges already, because any other choice moves more.
fn quotas(
    subscribers: &BTreeMap<MemberId, usize>,
    ranges: &[RangeOwnership],
) -> BTreeMap<MemberId, usize> {
    let mut order: Vec<MemberId> = subscribers.keys().copied().collect();
    let mut counts = BTreeMap::new();
    for member in ranges.iter().filter_map(RangeOwnership::target) {
        *counts.entry(member).or_insert(0usize) += 1;
    }
    order.sort_by_cached_key(|id| (Reverse(counts.get(id)), subscribers[id], *id));
    let base = ranges.len() / order.len();
    let remainder = ranges.len() % order.len();
    let quotas = (0..).map(|rank| base + usize::from(rank < remainder));
    order.into_iter().zip(quotas).collect()
}

/// Returns how many of `ranges` belong to `member` once all pending hand-overs are complete.
pub fn assigned_count(ranges: &[RangeOwnership], member: MemberId) -> usize {
    let is_assigned = |it: &&RangeOwnership| it.target() == Some(member);
    ranges.iter().filter(is_assigned).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn member(session: u64) -> MemberId {
        MemberId {
            session,
            rejoins: 0,
        }
    }

    fn ownership(owner: Option<u64>, next_owner: Option<u64>) -> RangeOwnership {
        RangeOwnership {
            owner: owner.map(member),
            next_owner: next_owner.map(member),
            ..RangeOwnership::default()
        }
    }

    /// Finds the fewest ranges that must move, by trying every way to hand out the remainder.
    fn fewest_moves(members: u64, ranges: &[RangeOwnership]) -> usize {
        let base = ranges.len() as u64 / members;
        let remainder = ranges.len() as u64 % members;
        let moves = |chosen: u64| {
            let quota = |n: u64| (base + (chosen >> n & 1)) as usize;
            let excess = |n| assigned_count(ranges, member(n)).saturating_sub(quota(n));
            (0..members).map(excess).sum::<usize>()
        };
        let choices = (0..1u64 << members).filter(|it| u64::from(it.count_ones()) == remainder);
        choices.map(moves).min().unwrap()
    }

    /// Some of the drawn members have left the group.
    fn any_ownership() -> impl Strategy<Value = RangeOwnership> {
        let holder = || prop::option::weighted(0.8, 0..8u64);
        (holder(), holder()).prop_map(|(owner, next_owner)| ownership(owner, next_owner))
    }

    proptest! {
        #[test]
        fn the_assignment_is_balanced_and_moves_the_fewest_ranges(
            members in 1..6u64,
            ranges in prop::collection::vec(any_ownership(), 0..20),
        ) {
            let targets = assign(&(0..members).map(|n| (member(n), 0)).collect(), &ranges);
            prop_assert_eq!(targets.len(), ranges.len());
            let count = |n| targets.iter().filter(|target| **target == member(n)).count();
            let counts: Vec<usize> = (0..members).map(count).collect();
            let least = counts.iter().min().unwrap();
            let most = counts.iter().max().unwrap();
            prop_assert!(most - least <= 1, "{:?}", counts);
            prop_assert_eq!(counts.iter().sum::<usize>(), ranges.len());
            let moved = ranges.iter().zip(&targets).filter(|(range, new)| {
                range.target().is_some_and(|old| old.session < members && old != **new)
            });
            prop_assert_eq!(moved.count(), fewest_moves(members, &ranges));
        }
    }

    #[test]
    fn a_moving_range_stays_with_its_owner_when_the_next_owner_has_left() {
        let moving = ownership(Some(0), Some(9));
        let ranges = [ownership(Some(0), None), moving, ownership(Some(1), None)];
        let subscribers = [(member(0), 0), (member(1), 0)].into();
        assert_eq!(assign(&subscribers, &ranges), [0, 0, 1].map(member));
    }

    #[test]
    fn the_remainder_goes_to_the_member_with_fewer_ranges_in_other_topics() {
        let subscribers = [(member(0), 2), (member(1), 1)].into();
        let targets = assign(&subscribers, &[RangeOwnership::default(); 3]);
        assert_eq!(targets, [1, 0, 1].map(member));
    }
}
