//! Checks the commits of the Kafka group. It does not use the routers' state machine.
//!
//! - `commit`: a confirmed commit is in the log, and no later read returns an older one.
//! - `superseded`: no coordinator confirms a commit after another has taken the log over.
//! - `generation`: no coordinator confirms a commit after a later generation has begun.
//!
//! A commit without a confirmation may apply at any time, or never. An accepted loss in the group's
//! log may drop the commits that were sent before it. Times are simulated microseconds.

use seamlog_group::entry::GroupEntry;
use seamlog_group::kafka::KafkaChange;
use seamlog_wire::Offset;
use std::collections::BTreeSet;

/// Identifies one commit in one partition. It travels as the commit's metadata.
#[derive(Clone, Copy, Debug)]
pub struct CommitId(usize);

impl CommitId {
    pub fn encode(self) -> String {
        self.0.to_string()
    }

    pub fn decode(metadata: &str) -> CommitId {
        CommitId(metadata.parse().expect("commit: nobody sent this metadata"))
    }
}

#[derive(Debug)]
struct Commit {
    generation: i32,
    partition: u32,
    offset: Offset,
    sent_at: u64,
    confirmed_at: Option<u64>,
}

#[derive(Default)]
pub struct Commits {
    /// In the order of sending, and indexed by [`CommitId`].
    all: Vec<Commit>,
    /// The number of commits that were sent before the last accepted loss.
    before_loss: usize,
}

impl Commits {
    pub fn sent(&mut self, now: u64, generation: i32, partition: u32, offset: Offset) -> CommitId {
        self.all.push(Commit {
            generation,
            partition,
            offset,
            sent_at: now,
            confirmed_at: None,
        });
        CommitId(self.all.len() - 1)
    }

    pub fn confirmed(&mut self, now: u64, id: CommitId) {
        self.all[id.0].confirmed_at = Some(now);
    }

    /// Records that metad has committed an accepted loss in the group's log.
    pub fn loss_accepted(&mut self) {
        self.before_loss = self.all.len();
    }

    /// Returns the last commit that must have applied before the time `at`.
    fn confirmed_before(&self, at: u64, partition: u32) -> Option<&Commit> {
        let mut kept = self.all[self.before_loss..].iter();
        kept.rfind(|it| it.partition == partition && it.confirmed_at.is_some_and(|it| it < at))
    }

    /// Returns whether some member has sent this commit, confirmed or not.
    pub fn was_sent(&self, partition: u32, offset: Offset) -> bool {
        let mut all = self.all.iter();
        all.any(|it| (it.partition, it.offset) == (partition, offset))
    }

    pub fn last_confirmed(&self, partition: u32) -> Option<Offset> {
        Some(self.confirmed_before(u64::MAX, partition)?.offset)
    }

    /// Checks the answer to an OffsetFetch that a member sent at the time `asked_at`.
    pub fn check_read(&self, asked_at: u64, partition: u32, found: Option<(CommitId, Offset)>) {
        let found = found.map(|(id, offset)| {
            let commit = &self.all[id.0];
            assert!(
                (commit.partition, commit.offset) == (partition, offset),
                "commit: {commit:?} reads back as {offset} of partition {partition}"
            );
            commit
        });
        if let Some(due) = self.confirmed_before(asked_at, partition) {
            let may_be_later = |it: &Commit| it.confirmed_at.is_none_or(|at| at > due.sent_at);
            assert!(
                found.is_some_and(may_be_later),
                "commit: a member reads {found:?} after {due:?}"
            );
        }
    }

    /// Checks the group's whole log. Returns how many commits came from superseded coordinators.
    pub fn check_log(&self, entries: &[(Offset, GroupEntry)]) -> usize {
        let mut applied = BTreeSet::new();
        let mut fenced = 0;
        // The writer and the offset of the last entry that counts.
        let mut last: Option<(u64, Offset)> = None;
        let mut generation = 0;
        for (at, entry) in entries {
            let GroupEntry::Kafka { writer, change } = entry else {
                continue;
            };
            let counts = last.is_none_or(|(id, at)| id == writer.id || at < writer.read_until);
            for CommitId(index) in commits_in(change) {
                let commit = &self.all[index];
                fenced += usize::from(!counts);
                if commit.confirmed_at.is_some() && index >= self.before_loss {
                    assert!(
                        counts,
                        "superseded: {writer:?} confirms {commit:?} at {at}, behind {last:?}"
                    );
                    assert!(
                        commit.generation == generation,
                        "generation: {commit:?} applies in generation {generation}"
                    );
                    applied.insert(index);
                }
            }
            if counts {
                last = Some((writer.id, *at));
                if let KafkaChange::Round(round) = change {
                    generation = round.generation;
                }
            }
        }
        for (index, commit) in self.all.iter().enumerate().skip(self.before_loss) {
            assert!(
                commit.confirmed_at.is_none() || applied.contains(&index),
                "commit: the group's log lacks {commit:?}"
            );
        }
        fenced
    }
}

fn commits_in(change: &KafkaChange) -> impl Iterator<Item = CommitId> {
    let topics = match change {
        KafkaChange::Offsets(topics) => &topics[..],
        KafkaChange::Round(_)
        | KafkaChange::Alive
        | KafkaChange::Name(_)
        | KafkaChange::Pending(_) => &[],
    };
    let commits = topics.iter().flat_map(|it| &it.commits);
    commits.map(|commit| CommitId::decode(&commit.metadata))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Confirms a second commit at time 4, and returns the first in a read at `asked_at`.
    fn read_the_first(is_confirmed: bool, asked_at: u64) {
        let mut commits = Commits::default();
        let first = commits.sent(1, 1, 0, Offset(5));
        if is_confirmed {
            commits.confirmed(2, first);
        }
        let second = commits.sent(3, 1, 0, Offset(9));
        commits.confirmed(4, second);
        commits.check_read(asked_at, 0, Some((first, Offset(5))));
    }

    #[test]
    #[should_panic(expected = "commit: a member reads")]
    fn a_read_of_a_replaced_commit_is_detected() {
        read_the_first(true, 5);
    }

    #[test]
    fn commits_and_reads_that_overlap_may_take_any_order() {
        read_the_first(true, 3);
        read_the_first(false, 5);
    }
}
