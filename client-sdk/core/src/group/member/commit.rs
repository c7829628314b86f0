//! A member's commits: on request, periodically, at the start of a range, and before leaving.

use super::{Claims, Effect, Member, Positions};
use crate::group::CommitError;
use seamlog_group::entry::{Action, RangeOffset};
use seamlog_group::state::ApplyOutcome;
use seamlog_wire::{Offset, Tick};
use std::collections::BTreeMap;

/// The commits that a member has appended. `seq` is the number of one of the member's entries.
#[derive(Clone, Debug, Default)]
pub(super) struct Commits {
    /// The application's commits that are neither read back from the group's log nor expired, by
    /// `seq`.
    pub pending: BTreeMap<u64, PendingCommit>,
    /// When the next automatic commit is due. The first is due at once.
    pub auto_due: Tick,
    /// The `seq` of the latest automatic commit. `None` if it had nothing to commit, and after a
    /// rejoin.
    pub auto_seq: Option<u64>,
    /// Whether processed records wait for an automatic commit. Otherwise no timer runs for it.
    pub has_progress: bool,
}

#[derive(Clone, Debug)]
pub(super) struct PendingCommit {
    /// The shell's id for the request, which the answer repeats.
    ticket: u64,
    /// The indices of the requested ranges that the member had already lost.
    lost: Vec<u32>,
    /// The commit fails as `Unknown` at this time.
    pub deadline: Tick,
}

impl Commits {
    /// Notes the outcome of the commit `seq` of `offsets`, which the member has read back. If it is
    /// in `pending`, removes it and returns the answer for the application.
    pub fn on_applied(
        &mut self,
        seq: u64,
        offsets: &[RangeOffset],
        outcome: &ApplyOutcome,
    ) -> Option<Effect> {
        let fenced = match outcome {
            ApplyOutcome::Applied => Vec::new(),
            ApplyOutcome::Fenced(ranges) => ranges.clone(),
            _ => offsets.iter().map(|offset| offset.range).collect(),
        };
        let PendingCommit { ticket, lost, .. } = self.pending.remove(&seq)?;
        let result = fail_if_fenced([lost, fenced].concat());
        Some(Effect::Answer { ticket, result })
    }
}

fn fail_if_fenced(mut ranges: Vec<u32>) -> Result<(), CommitError> {
    if ranges.is_empty() {
        return Ok(());
    }
    ranges.sort_unstable();
    Err(CommitError::Fenced { ranges })
}

impl Member {
    /// Appends the application's commit, without the offsets that are already committed. Ranges
    /// that the member has lost make the answer `Fenced`. Answers at once if no owned range has a
    /// new offset.
    pub(super) fn on_commit(
        &mut self,
        now: Tick,
        ticket: u64,
        mut claims: Claims,
        out: &mut Vec<Effect>,
    ) {
        claims.retain(|range, (_, offset)| self.committed(*range) < Some(*offset));
        let lost = claims.extract_if(.., |range, (term, _)| !self.owns(*range, *term));
        let lost = lost.map(|(range, _)| range).collect();
        let Some(seq) = self.append_commit(now, claims, out) else {
            let result = fail_if_fenced(lost);
            return out.push(Effect::Answer { ticket, result });
        };
        self.await_answer(now, seq, ticket, lost);
    }

    /// Appends a `Seek`. The state machine refuses it unless the member owns the range.
    pub(super) fn on_seek(
        &mut self,
        now: Tick,
        ticket: u64,
        range: u32,
        offset: Offset,
        out: &mut Vec<Effect>,
    ) {
        let topic = self.settings.subscription.topic.clone();
        let generation = self.generation();
        let to = RangeOffset {
            topic,
            range,
            offset,
        };
        self.append(now, Action::Seek { generation, to }, out);
        self.await_answer(now, self.seq, ticket, Vec::new());
    }

    fn await_answer(&mut self, now: Tick, seq: u64, ticket: u64, lost: Vec<u32>) {
        let commit = PendingCommit {
            ticket,
            lost,
            deadline: now.after_us(self.settings.commit_deadline_us),
        };
        self.commits.pending.insert(seq, commit);
    }

    /// Answers the commits whose deadline has passed with `Unknown`.
    pub(super) fn expire_commits(&mut self, now: Tick, out: &mut Vec<Effect>) {
        let waited_ms = self.settings.commit_deadline_us / 1_000;
        let pending = &mut self.commits.pending;
        for (_, PendingCommit { ticket, .. }) in pending.extract_if(.., |_, it| now >= it.deadline)
        {
            let result = Err(CommitError::Unknown { waited_ms });
            out.push(Effect::Answer { ticket, result });
        }
    }

    /// Commits the start offset of each owned range whose commit is lower, even without auto
    /// commit, so that a later owner starts at the same record. Repeats the commit after a session
    /// timeout.
    pub(super) fn commit_starts(
        &mut self,
        now: Tick,
        positions: &Positions,
        out: &mut Vec<Effect>,
    ) {
        let is_old = |at| now.since(at) >= self.settings.session_timeout_us;
        let mut starts = Claims::new();
        for (&range, position) in positions {
            if self.committed(range) < Some(position.start)
                && let Some(owned) = self.owned.get_mut(&range)
                && owned.term == position.term
                && owned
                    .start_commit
                    .is_none_or(|(start, at)| start < position.start || is_old(at))
            {
                owned.start_commit = Some((position.start, now));
                starts.insert(range, (position.term, position.start));
            }
        }
        self.append_commit(now, starts, out);
    }

    /// If auto commit is on and due, restarts the interval and commits the processed records. Skips
    /// the commit while the previous one is unconfirmed and younger than the session timeout.
    pub(super) fn auto_commit(&mut self, now: Tick, positions: &Positions, out: &mut Vec<Effect>) {
        let offsets = self.auto_commit_offsets(positions);
        self.commits.has_progress = !offsets.is_empty();
        match self.settings.auto_commit_us.filter(|_| !offsets.is_empty()) {
            Some(us) if now >= self.commits.auto_due => self.commits.auto_due = now.after_us(us),
            _ => return,
        }
        let previous = self.commits.auto_seq;
        let sent_at = previous.and_then(|seq| self.unconfirmed.get(&seq));
        if sent_at.is_none_or(|at| now.since(*at) >= self.settings.session_timeout_us) {
            self.commits.auto_seq = self.append_commit(now, offsets, out);
        }
    }

    /// Returns the uncommitted progress in the owned ranges, or nothing if auto commit is off.
    pub(super) fn auto_commit_offsets(&self, positions: &Positions) -> Claims {
        let mut claims = Claims::new();
        for (&range, at) in positions {
            let offset = at.processed();
            let is_new = self.owns(range, at.term) && self.committed(range) < Some(offset);
            if is_new && self.settings.auto_commit_us.is_some() {
                claims.insert(range, (at.term, offset));
            }
        }
        claims
    }

    /// Whether the member needs a tick when the application finishes a record. Otherwise its timer
    /// is set, or it does not commit by itself.
    pub fn awaits_progress(&self) -> bool {
        self.settings.auto_commit_us.is_some() && !self.commits.has_progress
    }

    /// Appends a `Commit` entry and returns its `seq`. Does nothing if `claims` is empty.
    pub(super) fn append_commit(
        &mut self,
        now: Tick,
        claims: Claims,
        out: &mut Vec<Effect>,
    ) -> Option<u64> {
        if claims.is_empty() {
            return None;
        }
        let offsets = claims.into_iter().map(|(range, (_, offset))| RangeOffset {
            topic: self.settings.subscription.topic.clone(),
            range,
            offset,
        });
        let commit = Action::Commit {
            generation: self.generation(),
            offsets: offsets.collect(),
        };
        self.append(now, commit, out);
        Some(self.seq)
    }

    /// Returns the group's committed offset in the range with this index, or `None` if the member
    /// has read none.
    pub(super) fn committed(&self, range: u32) -> Option<Offset> {
        self.ownerships().get(range as usize)?.committed
    }

    fn owns(&self, range: u32, term: u64) -> bool {
        self.owned.get(&range).is_some_and(|it| it.term == term)
    }
}
