//! Keeps the ranges that the shell reads in line with the member's assignment, and hands them over.

use super::{Effect, Member, Positions};
use crate::group::progress::Position;
use seamlog_group::member::OwnedRange;
use seamlog_group::membership::RangeKey;
use seamlog_wire::{Offset, Tick};
use std::collections::BTreeMap;

/// The member's latest term in a range.
#[derive(Clone, Copy, Debug)]
pub(super) struct Term {
    pub number: u64,
    /// The highest offset that the member knows to be committed in this term.
    pub committed: Option<Offset>,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Reading,
    /// The range is revoked. The member waits for the application, at most until this time.
    Draining(Tick),
    /// The member commits this offset, if any, and then releases the range.
    Releasing(Option<Offset>),
}

impl Member {
    fn subscribes(&self, range: RangeKey) -> bool {
        self.settings.topics.iter().any(|it| it.id == range.topic)
    }

    /// Returns the offset that the member knows to be committed in its latest term in `range`.
    pub fn committed(&self, range: RangeKey) -> Option<Offset> {
        self.owned.get(&range).or(self.ended.get(&range))?.committed
    }

    /// Tells the shell to begin, revoke and end ranges, so that it has those of `assigned`.
    pub(super) fn sync_ranges(
        &mut self,
        now: Tick,
        assigned: &[OwnedRange],
        out: &mut Vec<Effect>,
    ) {
        let terms = BTreeMap::from_iter(assigned.iter().map(|it| (it.key, it.term)));
        let has_ended = |range: &RangeKey, term: &mut Term| terms.get(range) != Some(&term.number);
        for (range, term) in Vec::from_iter(self.owned.extract_if(.., has_ended)) {
            self.ended.insert(range, term);
            out.extend(self.subscribes(range).then_some(Effect::End { range }));
        }
        for new in assigned {
            // A router that lags may assign ranges of a deleted topic with the same name.
            let is_read = self.subscribes(new.key);
            let range = new.key;
            let owned = self.owned.entry(range).or_insert_with(|| {
                let (term, from) = (new.term, new.committed);
                out.extend(is_read.then_some(Effect::Begin { range, term, from }));
                Term {
                    number: term,
                    committed: None,
                    stage: Stage::Reading,
                }
            });
            owned.committed = owned.committed.max(new.committed);
            if new.is_revoked && owned.stage == Stage::Reading {
                owned.stage = Stage::Draining(now.after_us(self.settings.release_patience_us));
                out.extend(is_read.then_some(Effect::Revoke { range }));
            }
        }
    }

    /// Ends the wait of each range that the application has finished or given up, or whose patience
    /// has run out.
    pub(super) fn drain_ranges(&mut self, now: Tick, positions: &Positions) {
        let auto_commits = self.settings.auto_commit_us.is_some();
        for (range, term) in &mut self.owned {
            let position = positions.get(range).filter(|it| it.term == term.number);
            let last = position.map(|it| it.to_commit(auto_commits));
            let finished = last.max(term.committed.filter(|_| !auto_commits));
            let is_given_up = position.is_some_and(Position::is_given_up);
            let is_over = match term.stage {
                Stage::Reading => is_given_up,
                Stage::Draining(until) => {
                    is_given_up || now >= until || finished >= position.map(|it| it.delivered)
                }
                Stage::Releasing(_) => false,
            };
            if is_over {
                term.stage = Stage::Releasing(last);
            }
        }
    }

    /// Returns when the first revoked range stops waiting for the application.
    pub(super) fn drain_deadline(&self) -> Option<Tick> {
        let until = |term: &Term| match term.stage {
            Stage::Draining(until) => Some(until),
            Stage::Reading | Stage::Releasing(_) => None,
        };
        self.owned.values().filter_map(until).min()
    }

    /// Returns the ranges that are about to be released, each with its last offset to commit.
    pub(super) fn releasing(&self) -> impl Iterator<Item = (RangeKey, Option<Offset>)> {
        self.owned.iter().filter_map(|(range, it)| match it.stage {
            Stage::Releasing(last) => Some((*range, last)),
            Stage::Reading | Stage::Draining(_) => None,
        })
    }

    /// Returns the ranges that the next heartbeat gives up.
    pub(super) fn released(&self) -> Vec<RangeKey> {
        let releasing = self.releasing();
        let ready = releasing.filter(|(range, last)| *last <= self.committed(*range));
        ready.map(|(range, _)| range).collect()
    }
}
