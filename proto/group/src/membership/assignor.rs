//! Chooses the target of each range. The state machine does not run this code, so a later release
//! may choose otherwise.

use super::{Assignor, MemberKey, Membership, RangeKey, Targets};
use seamlog_wire::TopicId;
use std::collections::{BTreeMap, BTreeSet};

/// The uniform assignor stops to even the loads out after this many comparisons. Only hundreds of
/// members with different subscriptions need so many.
const MAX_STEPS: usize = 2_000_000;
/// A member gives a range of one of this many topics.
const TOPICS_COMPARED: usize = 16;

impl Membership {
    /// Returns the assignor that most members prefer.
    pub fn assignor(&self) -> Assignor {
        let votes = |choice| {
            let members = self.members.values();
            members
                .filter(|it| it.spec.assignor == Some(choice))
                .count()
        };
        if votes(Assignor::Range) > votes(Assignor::Uniform) {
            return Assignor::Range;
        }
        Assignor::Uniform
    }

    /// Runs the assignor. Each range of a topic with a subscriber gets a target.
    pub fn assign(&self) -> Targets {
        let mut moves = match self.assignor() {
            Assignor::Uniform => Uniform::new(self).run(),
            Assignor::Range => self.in_blocks(),
        };
        moves.retain(|(key, to)| self.range(*key).is_some_and(|it| it.target != Some(*to)));
        Targets {
            changed: self.changed,
            assigned: self.assigned,
            moves,
        }
    }

    /// Cuts each topic into one block for each subscriber. Static members keep their place across
    /// restarts.
    fn in_blocks(&self) -> Vec<(RangeKey, MemberKey)> {
        let mut members = Vec::from_iter(&self.members);
        members.sort_by_key(|(key, it)| (it.spec.instance.is_none(), &it.spec.instance, **key));
        let mut subscribers = BTreeMap::<TopicId, Vec<MemberKey>>::new();
        for (key, member) in members {
            for topic in &member.topics {
                subscribers.entry(*topic).or_default().push(*key);
            }
        }
        let mut targets = Vec::new();
        for (topic, members) in subscribers {
            let ranges = self.topics[&topic].ranges.len();
            let size = |rank| ranges / members.len() + usize::from(rank < ranges % members.len());
            let blocks = members.iter().enumerate();
            let blocks = blocks.flat_map(|(rank, key)| std::iter::repeat_n(*key, size(rank)));
            targets.extend((0..).map(|range| RangeKey { topic, range }).zip(blocks));
        }
        targets
    }
}

/// The uniform assignor. It keeps the present targets, gives each other range to the subscriber
/// with the fewest, and then moves ranges from the fullest members to those with two fewer.
struct Uniform<'a> {
    group: &'a Membership,
    /// Each member's range indices by topic. It gives up the last one first.
    targets: BTreeMap<MemberKey, BTreeMap<TopicId, Vec<u32>>>,
    /// The members, ordered by their number of ranges.
    by_load: BTreeSet<(usize, MemberKey)>,
    steps: usize,
}

impl<'a> Uniform<'a> {
    fn new(group: &'a Membership) -> Self {
        let mut targets =
            BTreeMap::from_iter(group.members.keys().map(|it| (*it, BTreeMap::new())));
        let mut ranges = Vec::from_iter(group.ranges());
        // To move a range that its target does not read yet stops nobody.
        ranges.sort_by_key(|(_, it)| it.owner.is_none() || it.is_revoked());
        for (key, range) in ranges {
            if let Some(own) = range.target.and_then(|it| targets.get_mut(&it)) {
                own.entry(key.topic).or_insert(Vec::new()).push(key.range);
            }
        }
        let loads = targets.iter();
        let loads = loads.map(|(key, own)| (own.values().map(Vec::len).sum(), *key));
        Uniform {
            group,
            by_load: loads.collect(),
            targets,
            steps: 0,
        }
    }

    fn run(mut self) -> Vec<(RangeKey, MemberKey)> {
        for (key, _) in self.group.ranges().filter(|(_, it)| it.target.is_none()) {
            let mut members = self.by_load.iter();
            if let Some(&taker) = members.find(|(_, it)| self.subscribes(*it, key.topic)) {
                self.give(taker, key);
            }
        }
        while let Some((giver, taker, topic)) = self.next_move() {
            let range = self.take(giver, topic);
            self.give(taker, RangeKey { topic, range });
        }
        let mut all = Vec::new();
        for (member, own) in self.targets {
            for (topic, ranges) in own {
                let keys = ranges.into_iter().map(|range| RangeKey { topic, range });
                all.extend(keys.map(|key| (key, member)));
            }
        }
        all
    }

    fn subscribes(&self, member: MemberKey, topic: TopicId) -> bool {
        self.group.members[&member].topics.contains(&topic)
    }

    /// Finds the fullest member that can give a range, the emptiest that can take it, and the topic
    /// in which the two differ most.
    fn next_move(&mut self) -> Option<(Loaded, Loaded, TopicId)> {
        for &giver in self.by_load.iter().rev() {
            let given = &self.targets[&giver.1];
            for &taker in self.by_load.iter().take_while(|it| it.0 + 2 <= giver.0) {
                let taken = &self.targets[&taker.1];
                let surplus = |(topic, ranges): &(&TopicId, &Vec<u32>)| {
                    ranges.len() as isize - taken.get(topic).map_or(0, Vec::len) as isize
                };
                let mut compared = 0;
                let common = given.iter().inspect(|_| compared += 1);
                let common = common.filter(|(topic, _)| self.subscribes(taker.1, **topic));
                let best = common.take(TOPICS_COMPARED).max_by_key(surplus);
                self.steps += compared;
                if self.steps > MAX_STEPS {
                    return None;
                }
                if let Some((topic, _)) = best {
                    return Some((giver, taker, *topic));
                }
            }
        }
        None
    }

    fn give(&mut self, (load, member): Loaded, key: RangeKey) {
        let own = self.targets.entry(member).or_default();
        own.entry(key.topic).or_default().push(key.range);
        self.by_load.remove(&(load, member));
        self.by_load.insert((load + 1, member));
    }

    fn take(&mut self, (load, member): Loaded, topic: TopicId) -> u32 {
        let own = self.targets.entry(member).or_default();
        let ranges = own.entry(topic).or_default();
        let range = ranges.pop().expect("no list of ranges is empty");
        if ranges.is_empty() {
            own.remove(&topic);
        }
        self.by_load.remove(&(load, member));
        self.by_load.insert((load - 1, member));
        range
    }
}

/// A member with its number of ranges.
type Loaded = (usize, MemberKey);
