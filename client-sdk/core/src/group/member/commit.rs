//! A member's commits: on request, periodically, at the start of a range, and before a release.
//!
//! The member keeps no list of commits to repeat. Before each request it compares what should be
//! committed with what is, so a lost answer or a lost range needs no case of its own.

use super::{Call, Effect, Member, Positions};
use crate::group::CommitError;
use seamlog_group::member::MemberAction;
use seamlog_group::membership::RangeKey;
use seamlog_wire::{Offset, Tick};
use std::collections::BTreeMap;

/// A call of the application that has no result yet.
#[derive(Clone, Debug)]
pub(super) struct OpenCall {
    pub ticket: u64,
    pub call: Call,
    /// The call fails as `Unknown` at this time.
    pub deadline: Tick,
}

impl Member {
    fn owns(&self, range: RangeKey, term: u64) -> bool {
        self.owned.get(&range).is_some_and(|it| it.number == term)
    }

    fn is_committed(&self, range: RangeKey, (term, offset): (u64, Offset)) -> bool {
        let mut terms = self
            .owned
            .get(&range)
            .into_iter()
            .chain(self.ended.get(&range));
        terms.any(|it| it.number == term && it.committed >= Some(offset))
    }

    /// Notes what a request has changed, before the member takes the assignment that came with it.
    pub(super) fn on_applied(&mut self, action: MemberAction, out: &mut Vec<Effect>) {
        if let MemberAction::Commit { offsets } = action {
            for (range, offset) in offsets {
                let term = self.owned.entry(range);
                term.and_modify(|it| it.committed = it.committed.max(Some(offset)));
            }
        } else if let MemberAction::Seek { range, to } = action {
            let is_it = |open: &mut OpenCall| open.call == Call::Seek { range, to };
            let done = self.calls.pop_front_if(is_it).map(|it| it.ticket);
            let result = Ok(());
            out.extend(done.map(|ticket| Effect::Done { ticket, result }));
        }
    }

    /// Answers the oldest calls, as far as they need no further request.
    pub(super) fn finish_calls(&mut self, now: Tick, out: &mut Vec<Effect>) {
        while let Some(open) = self.calls.front() {
            let result = match self.lost_by(&open.call) {
                Some(lost) if lost.is_empty() => Ok(()),
                Some(lost) => Err(self.fenced(lost)),
                None if now >= open.deadline => Err(self.unknown()),
                None => return,
            };
            let ticket = open.ticket;
            self.calls.pop_front();
            out.push(Effect::Done { ticket, result });
        }
    }

    /// Returns the ranges in which `call` can no longer apply, or `None` while it needs a request.
    fn lost_by(&self, call: &Call) -> Option<Vec<RangeKey>> {
        match call {
            Call::Seek { range, .. } => (!self.owned.contains_key(range)).then(|| vec![*range]),
            Call::Commit(claims) => {
                let open = claims.iter().filter(|it| !self.is_committed(*it.0, *it.1));
                open.map(|(&range, &(term, _))| (!self.owns(range, term)).then_some(range))
                    .collect()
            }
        }
    }

    fn fenced(&self, lost: Vec<RangeKey>) -> CommitError {
        let named = lost.into_iter().filter_map(|key| {
            let topic = self.settings.topics.iter().find(|it| it.id == key.topic)?;
            Some((topic.topic.clone(), key.range))
        });
        let ranges = named.collect();
        CommitError::Fenced { ranges }
    }

    pub(super) fn unknown(&self) -> CommitError {
        let waited_ms = self.settings.commit_deadline_us / 1_000;
        CommitError::Unknown { waited_ms }
    }

    /// Returns the offsets that the member commits by itself, as far as they are new. Those are the
    /// starts of its ranges, so that a later owner starts there too, or the processed records.
    fn own_offsets(
        &self,
        positions: &Positions,
        with_processed: bool,
    ) -> impl Iterator<Item = (RangeKey, Offset)> {
        let with_processed = with_processed && self.settings.auto_commit_us.is_some();
        let owned = positions.iter().filter(|it| self.owns(*it.0, it.1.term));
        let offsets = owned.map(move |(range, at)| (*range, at.to_commit(with_processed)));
        offsets.filter(|(range, offset)| self.committed(*range) < Some(*offset))
    }

    /// Notes whether an automatic commit would have something to do. Otherwise no timer runs.
    pub(super) fn note_progress(&mut self, positions: &Positions) {
        let has_progress = self.own_offsets(positions, true).next().is_some();
        self.has_progress = has_progress && self.settings.auto_commit_us.is_some();
    }

    /// Whether the member needs a tick when the application finishes a record. Otherwise its timer
    /// is set, or it does not commit by itself.
    pub fn awaits_progress(&self) -> bool {
        self.settings.auto_commit_us.is_some() && !self.has_progress
    }

    /// Returns the seek or the commit that is due.
    pub(super) fn next_change(&mut self, now: Tick, positions: &Positions) -> Option<MemberAction> {
        let mut wanted = Vec::new();
        match self.calls.front().map(|it| &it.call) {
            Some(&Call::Seek { range, to }) => return Some(MemberAction::Seek { range, to }),
            Some(Call::Commit(claims)) => {
                let owned = claims.iter().filter(|it| self.owns(*it.0, it.1.0));
                wanted.extend(owned.map(|(range, (_, offset))| (*range, *offset)));
            }
            None => {}
        }
        let is_due = self.has_progress && (now >= self.auto_due || self.close_by.is_some());
        if is_due && let Some(interval_us) = self.settings.auto_commit_us {
            self.auto_due = now.after_us(interval_us);
        }
        wanted.extend(self.own_offsets(positions, is_due));
        wanted.extend((self.releasing()).filter_map(|(range, last)| Some((range, last?))));
        wanted.retain(|(range, offset)| self.committed(*range) < Some(*offset));
        // The map keeps the last offset of each range, which is its highest.
        wanted.sort_unstable();
        let offsets = Vec::from_iter(BTreeMap::from_iter(wanted));
        (!offsets.is_empty()).then_some(MemberAction::Commit { offsets })
    }
}
