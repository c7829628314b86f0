//! Decides when `seam consume --group` without `--follow` has no more to read.
//!
//! The ranges of a member that was killed come to this one after its session timeout. So the
//! command waits for each other member with unread records, until that one shows a sign of life.

use anyhow::Result;
use seamlog::{Client, GroupConsumer, GroupInfo, Groups, Offset};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};

const DESCRIBE_EVERY: Duration = Duration::from_millis(200);

pub struct GroupEnd<'a> {
    groups: Groups,
    group: &'a str,
    topic: &'a str,
    /// The offsets that each range had at the start, by index.
    ends: Vec<Range<Offset>>,
    /// Each member's `last_seen` in the first description that had it.
    first_seen: BTreeMap<String, Option<Offset>>,
    describe_at: Instant,
}

impl<'a> GroupEnd<'a> {
    pub fn new(client: &Client, group: &'a str, topic: &'a str, ends: Vec<Range<Offset>>) -> Self {
        GroupEnd {
            groups: client.groups(),
            group,
            topic,
            ends,
            first_seen: BTreeMap::new(),
            describe_at: Instant::now(),
        }
    }

    /// Returns how many records other members have yet to commit, and whether all those members
    /// run. Returns `None` while `member` has more to read, or if it is too early to ask again.
    pub async fn unread_elsewhere(
        &mut self,
        member: &GroupConsumer,
    ) -> Result<Option<(u64, bool)>> {
        let before = member.assignment();
        let mut others = Vec::new();
        for (range, ends) in self.ends.iter().enumerate() {
            match before.ranges.get(&(self.topic.to_owned(), range as u32)) {
                Some(next) if *next < Some(ends.end) => return Ok(None),
                Some(_) => {}
                None => others.push(range),
            }
        }
        if others.is_empty() {
            return Ok(Some((0, true)));
        }
        if !before.joined || Instant::now() < self.describe_at {
            return Ok(None);
        }
        let info = self.groups.describe(self.group).await?;
        self.describe_at = Instant::now() + DESCRIBE_EVERY;
        let running = self.running(&info);
        let topic = info.topics.iter().find(|it| it.topic == self.topic);
        let mut unread = 0;
        let mut all_run = before.waiting == 0 && member.assignment() == before;
        for index in others {
            let range = topic.and_then(|it| it.ranges.get(index));
            let committed = range.and_then(|it| it.committed).unwrap_or_default();
            let ends = &self.ends[index];
            let left = committed.max(ends.start).until(ends.end);
            let stays = range.filter(|it| it.moving_to.is_none());
            let owner = stays.and_then(|it| it.owner.as_ref());
            unread += left;
            all_run &= left == 0 || owner.is_some_and(|it| running.contains(&it));
        }
        Ok(Some((unread, all_run)))
    }

    /// Returns the ids of the members that have written since their first description.
    fn running<'i>(&mut self, info: &'i GroupInfo) -> Vec<&'i String> {
        let running = info.members.iter().filter(|member| {
            let first = self.first_seen.entry(member.id.clone());
            *first.or_insert(member.last_seen) != member.last_seen
        });
        running.map(|member| &member.id).collect()
    }
}
