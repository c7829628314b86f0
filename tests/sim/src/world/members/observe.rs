//! Passes what the members do to the oracle, and counts their rare situations. A probe shows the
//! requests and the answers of the SDK's members, because an application sees neither.

use crate::host::{self, Seen};
use crate::world::World;
use crate::world::coverage::Situation;
use crate::world::oracle::{Answered, MemberCommit, Term};
use crate::world::probe::cast;
use crate::world::process::Proc;
use crate::world::trace::trace;
use seamlog_group::admin::GroupAnswer;
use seamlog_group::entry::GroupEntry;
use seamlog_group::member::{Assignment, MemberAction, MemberAnswer, Refusal};
use seamlog_group::membership::Change;
use seamlog_group::state::{ApplyOutcome, Group};
use seamlog_sdk_core::group::member::{Effect, Input, Member};
use seamlog_wire::Offset;
use std::ops::Range;

/// The latest request of a member of the SDK.
pub struct SentRequest {
    at: u64,
    commits: Vec<MemberCommit>,
    /// Whether the member has given up its router for it.
    elsewhere: bool,
}

impl World {
    pub(in crate::world) fn see_sdk_member(&mut self, who: Proc, member: &Member, seen: Seen<'_>) {
        let id = &member.settings().id;
        match seen {
            Seen::Effect(effect) => {
                trace!(self, "{who:?} {id:.4} {:?}", cast::<Effect>(effect));
                if let Effect::Send { request, elsewhere } = cast(effect) {
                    self.see_request(id, &request.action, *elsewhere);
                }
            }
            Seen::Input(input) => {
                trace!(self, "{who:?} {id:.4} <- {:?}", cast::<Input>(input));
                let Input::Answer(Ok(GroupAnswer::Member(answer))) = cast(input) else {
                    return;
                };
                if let MemberAnswer::Assigned(assignment) = answer {
                    self.see_assignment(who, id, assignment);
                } else if let MemberAnswer::Refused(Refusal::UnknownMember | Refusal::FencedEpoch) =
                    answer
                {
                    self.see_member_turned_away(id);
                }
            }
            Seen::Stepped => {}
        }
    }

    fn see_request(&mut self, id: &str, action: &MemberAction, elsewhere: bool) {
        let mut commits = Vec::new();
        match action {
            MemberAction::Heartbeat { released } => {
                for key in released {
                    self.see_member_release(id, key.range);
                }
            }
            MemberAction::Commit { offsets } => {
                for (key, offset) in offsets {
                    let term = self.oracle.members.latest_term(id, key.range);
                    commits.push(self.see_member_commit(id, term, *offset));
                }
            }
            MemberAction::Leave => self.oracle.members.leaves(id),
            MemberAction::Join { .. } | MemberAction::Seek { .. } | MemberAction::Watch { .. } => {}
        }
        let request = SentRequest {
            at: host::now_us(),
            commits,
            elsewhere,
        };
        self.group.requests.insert(id.to_owned(), request);
    }

    fn see_assignment(&mut self, who: Proc, id: &str, assignment: &Assignment) {
        let request = self.group.requests.remove(id);
        let request = request.expect("an answer has a request");
        let oracle = &mut self.oracle.members;
        for commit in request.commits {
            oracle.commit_confirmed(host::now_us(), commit);
        }
        let ranges = &assignment.ranges;
        for range in ranges {
            oracle.check_read(request.at, range.key.range, range.committed);
        }
        let keeps = request.elsewhere && !ranges.is_empty();
        self.reached(Situation::MemberChangesRouter, keeps);
        self.see_member_answered(Answered {
            who,
            id,
            is_kafka: false,
            sent_at: request.at,
            is_logged: true,
            terms: ranges.iter().map(|it| (it.key.range, it.term)).collect(),
        });
    }

    pub(super) fn see_member_answered(&mut self, answer: Answered<'_>) {
        self.note_heartbeat(answer.who);
        for situation in self.oracle.members.answered(host::now_us(), answer) {
            self.reached(situation, true);
        }
    }

    pub(super) fn see_member_turned_away(&mut self, id: &str) {
        let had_ranges = self.oracle.members.turned_away(host::now_us(), id);
        self.reached(Situation::MemberEvicted, had_ranges);
    }

    pub(super) fn see_member_release(&mut self, id: &str, range: u32) {
        self.oracle.members.releases(id, range);
        self.reached(Situation::RangeReleased, true);
    }

    pub(super) fn see_member_commit(&mut self, id: &str, term: Term, to: Offset) -> MemberCommit {
        let has_moved = self.oracle.members.is_superseded(term);
        self.reached(Situation::FormerOwnerCommits, has_moved);
        self.oracle.members.commit_sent(id, term, to)
    }

    pub(super) fn see_member_deliver(
        &mut self,
        who: Proc,
        range: u32,
        number: u64,
        offsets: Range<Offset>,
    ) {
        trace!(self, "{who:?} gets {offsets:?} of {range} in term {number}");
        let known = self.meta.range(self.ranges()[range as usize]);
        let start = known.expect("no range is deleted").start;
        let oracle = &mut self.oracle.members;
        oracle.check_progress(range, offsets, start);
        let is_stale = oracle.delivered(host::now_us(), who, Term { range, number });
        self.reached(Situation::EvictedClientFetches, is_stale);
    }

    /// Replays the group's whole log, and checks the commits at its end.
    pub(in crate::world) fn audit_members(&mut self, entries: &[(Offset, GroupEntry)]) {
        let mut group = Group::default();
        for (at, entry) in entries {
            assert!(group.next() == *at || group.skip(group.next(), *at));
            let outcome = group.apply(*at, 0, Some(entry));
            group.assert_invariants();
            let GroupEntry::Membership(change) = entry else {
                continue;
            };
            let situation = match (change, outcome) {
                (Change::Assign(_), ApplyOutcome::Stale) => Situation::RivalTargets,
                (Change::Evict { .. }, ApplyOutcome::Stale) => Situation::LateEviction,
                (Change::Commit { .. }, ApplyOutcome::NotAMember | ApplyOutcome::Fenced(_)) => {
                    Situation::MemberCommitFenced
                }
                _ => continue,
            };
            self.reached(situation, true);
        }
        let owners = group.ownerships(crate::world::TOPIC);
        for range in 0..self.plan.topic.ranges {
            let found = owners.get(range as usize).and_then(|it| it.committed);
            self.oracle.members.check_read(u64::MAX, range, found);
        }
    }
}
