//! Checks the members whose ranges routers assign, by what they send and hear. It does not use the
//! routers' state machine.
//!
//! A member is *protected* while no router may evict it yet.
//!
//! - G1: no two protected members hold one range, and no delivery goes back to an older term. The
//!   SDK delivers only while it is protected.
//! - G2: a protected member stays in the group and keeps its ranges, whichever router it asks.
//! - G3: no router confirms a commit that was sent after the next term had begun.
//! - `commit`: a confirmed commit stays, and the group skips no record.
//!
//! An accepted loss in the group's log ends these checks, because it takes terms and commits back.
//! Times are simulated microseconds.

use crate::world::coverage::Situation;
use crate::world::fault::Fault;
use crate::world::plan::Plan;
use crate::world::process::Proc;
use seamlog_wire::Offset;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The share of a session timeout that passes even on the fastest clock of a router.
const LEASE_PERCENT: u64 = 94;
/// A router answers a Kafka client from memory, and logs one heartbeat in a third of the timeout.
/// So the client is protected only while each answer comes within `STEADY_PERCENT` of the timeout
/// after the heartbeat before, and once that has been so for `LOGGED_PERCENT`.
const STEADY_PERCENT: u64 = 25;
const LOGGED_PERCENT: u64 = 40;

/// One member's time with one range. A later owner's has a higher number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Term {
    pub range: u32,
    pub number: u64,
}

/// An answer that leaves a member in its group.
pub struct Answered<'a> {
    pub who: Proc,
    pub id: &'a str,
    pub is_kafka: bool,
    pub sent_at: u64,
    /// Whether the answer promises that the log has an entry for the request.
    pub is_logged: bool,
    /// The number of the member's term in each of its ranges.
    pub terms: BTreeMap<u32, u64>,
}

/// Identifies one commit in one range.
#[derive(Clone, Copy)]
pub struct MemberCommit(usize);

#[derive(Debug)]
struct Commit {
    term: Term,
    offset: Offset,
    /// A late commit of a Kafka client may lower the offset.
    is_kafka: bool,
    /// Whether some member had a later term when this one was sent.
    is_superseded: bool,
    confirmed_at: Option<u64>,
}

#[derive(Debug)]
struct Member {
    who: Proc,
    is_kafka: bool,
    protected_until: u64,
    /// Since when its answers have been steady, and by when the next one must come.
    steady: Range<u64>,
    /// Its latest assignment, and the terms that it has given up.
    terms: BTreeMap<u32, u64>,
    released: BTreeSet<Term>,
    has_left: bool,
}

impl Member {
    fn held(&self) -> impl Iterator<Item = Term> {
        let terms = self.terms.iter();
        let terms = terms.map(|(&range, &number)| Term { range, number });
        terms.filter(|it| !self.has_left && !self.released.contains(it))
    }

    fn is_protected(&self, now: u64) -> bool {
        now < self.protected_until && !self.has_left
    }
}

#[derive(Default)]
struct RangeState {
    /// The latest term that a member has heard of, and whether that was a Kafka client.
    latest: Option<(u64, bool)>,
    /// No member has got a record at this offset or above.
    undelivered: Offset,
    /// The highest offset that a router has confirmed or told.
    committed: Option<Offset>,
}

#[derive(Default)]
pub struct Members {
    session_us: u64,
    /// Whether routers may remove a Kafka client for its rebalance timeout, at any time.
    expels: bool,
    /// Whether the topic may lack records above its start.
    has_gaps: bool,
    is_log_lost: bool,
    members: BTreeMap<String, Member>,
    ranges: BTreeMap<u32, RangeState>,
    /// In the order of sending, and indexed by [`MemberCommit`].
    commits: Vec<Commit>,
}

impl Members {
    pub fn new(plan: &Plan) -> Self {
        let mut in_episodes = plan.episodes.iter().flatten();
        let has_holes = in_episodes.any(|(_, it)| matches!(it, Fault::HarmAllCopies { .. }));
        Members {
            session_us: plan.members.map_or(0, |it| it.session_us()),
            expels: plan.members.is_some_and(|it| it.expels),
            has_gaps: has_holes || plan.compaction.is_some() || plan.operator_us.is_some(),
            ..Members::default()
        }
    }

    /// Records that metad has committed an accepted loss in the group's log.
    pub fn loss_accepted(&mut self) {
        self.is_log_lost = true;
    }

    /// Returns the situations that the answer shows.
    pub fn answered(&mut self, now: u64, answer: Answered<'_>) -> Vec<Situation> {
        let Answered {
            who,
            id,
            is_kafka,
            sent_at,
            ..
        } = answer;
        let mut member = self.members.remove(id).unwrap_or(Member {
            who,
            is_kafka,
            protected_until: 0,
            steady: 0..0,
            terms: BTreeMap::new(),
            released: BTreeSet::new(),
            has_left: false,
        });
        let before = BTreeSet::from_iter(member.held());
        let was_protected = member.is_protected(now);
        member.terms = answer.terms;
        let after = BTreeSet::from_iter(member.held());
        assert!(
            before.is_subset(&after) || !was_protected || self.is_log_lost,
            "G1: {who:?} loses some of {before:?} without a release"
        );
        let after_percent = |percent: u64| sent_at + self.session_us * percent / 100;
        let since = (now < member.steady.end).then_some(member.steady.start);
        member.steady = since.unwrap_or(now)..after_percent(STEADY_PERCENT);
        let is_steady = sent_at >= member.steady.start + self.session_us * LOGGED_PERCENT / 100;
        let until = match (answer.is_logged, is_steady) {
            _ if is_kafka && self.expels => 0,
            (true, _) => after_percent(LEASE_PERCENT),
            (false, true) => member.steady.end,
            (false, false) => 0,
        };
        member.protected_until = member.protected_until.max(until);

        let mut situations = Vec::new();
        if !is_kafka && !was_protected && !before.is_disjoint(&after) {
            situations.push(Situation::LeaseRegained);
        }
        for term in &after {
            let holds = |it: &&Member| it.held().any(|it| it.range == term.range);
            for other in self.members.values().filter(holds) {
                assert!(
                    !other.is_protected(now) || !member.is_protected(now) || self.is_log_lost,
                    "G1: {who:?} has {term:?} beside {other:?}"
                );
            }
            let latest = &mut self.ranges.entry(term.range).or_default().latest;
            if latest.is_none_or(|(number, _)| number < term.number) {
                let was_kafka = latest.replace((term.number, is_kafka)).map(|it| it.1);
                situations.extend((was_kafka == Some(!is_kafka)).then_some(Situation::KindsMix));
            }
        }
        self.members.insert(id.to_owned(), member);
        situations
    }

    /// Takes an answer that calls the member unknown. Returns whether the member held a range.
    pub fn turned_away(&mut self, now: u64, id: &str) -> bool {
        let Some(member) = self.members.remove(id) else {
            return false;
        };
        assert!(
            !member.is_protected(now) || self.is_log_lost,
            "G2: at {now} a router turns away {member:?}"
        );
        member.held().next().is_some()
    }

    pub fn releases(&mut self, id: &str, range: u32) {
        let term = self.latest_term(id, range);
        let member = self.members.get_mut(id).expect("it has a term");
        member.released.insert(term);
    }

    pub fn leaves(&mut self, id: &str) {
        if let Some(member) = self.members.get_mut(id) {
            member.has_left = true;
        }
    }

    pub fn latest_term(&self, id: &str, range: u32) -> Term {
        let number = self.members.get(id).and_then(|it| it.terms.get(&range));
        let number = *number.expect("G1: a member acts on a range that it was not given");
        Term { range, number }
    }

    /// Returns whether some member has heard of a later term in the same range.
    pub fn is_superseded(&self, term: Term) -> bool {
        let latest = self.ranges.get(&term.range).and_then(|it| it.latest);
        latest.is_some_and(|(number, _)| number > term.number)
    }

    /// Returns whether another member has a later term. Only a Kafka client may deliver then,
    /// because it has no lease.
    pub fn delivered(&self, now: u64, who: Proc, term: Term) -> bool {
        let is_superseded = self.is_superseded(term);
        let mut holders = self.members.values();
        let holder = holders.find(|it| it.who == who && it.held().any(|it| it == term));
        let may_deliver = holder.is_some_and(|it| match it.is_protected(now) {
            true => !is_superseded,
            false => it.is_kafka,
        });
        assert!(
            may_deliver || self.is_log_lost,
            "G1: at {now} {who:?} delivers in {term:?}, as {holder:?}"
        );
        is_superseded
    }

    /// Takes the `offsets` that a member has got in a range which starts at `start`.
    pub fn check_progress(&mut self, range: u32, offsets: Range<Offset>, start: Offset) {
        let undelivered = &mut self.ranges.entry(range).or_default().undelivered;
        assert!(
            offsets.start <= start.max(*undelivered) || self.has_gaps,
            "commit: the group skips from {undelivered} to {offsets:?} in range {range}"
        );
        *undelivered = offsets.end.max(*undelivered);
    }

    pub fn commit_sent(&mut self, id: &str, term: Term, offset: Offset) -> MemberCommit {
        self.commits.push(Commit {
            term,
            offset,
            is_kafka: self.members[id].is_kafka,
            is_superseded: self.is_superseded(term),
            confirmed_at: None,
        });
        MemberCommit(self.commits.len() - 1)
    }

    pub fn commit_confirmed(&mut self, now: u64, MemberCommit(index): MemberCommit) {
        let commit = &mut self.commits[index];
        assert!(
            !commit.is_superseded || self.is_log_lost,
            "G3: a router confirms {commit:?}"
        );
        commit.confirmed_at = Some(now);
        let known = &mut self.ranges.entry(commit.term.range).or_default().committed;
        *known = Some(commit.offset).max(*known);
    }

    /// Checks the commit that a router has told for a request from the time `asked_at`.
    pub fn check_read(&mut self, asked_at: u64, range: u32, found: Option<Offset>) {
        let commits = || self.commits.iter().filter(|it| it.term.range == range);
        let confirmed = commits().filter(|it| it.confirmed_at.is_some_and(|at| at < asked_at));
        let due = confirmed.max_by_key(|it| (it.term, it.offset));
        let may_be_later = |it: &Commit| {
            let is_late = it.is_kafka && it.confirmed_at.is_none();
            due.is_none_or(|due| {
                (it.term, it.offset) >= (due.term, due.offset) || (it.term == due.term && is_late)
            })
        };
        let fits = match found {
            Some(offset) => commits().any(|it| it.offset == offset && may_be_later(it)),
            None => due.is_none(),
        };
        assert!(
            fits || self.is_log_lost,
            "commit: range {range} has the commit {found:?} after {due:?}"
        );
        let known = &mut self.ranges.entry(range).or_default().committed;
        *known = found.max(*known);
    }

    /// Checks the SDK's word to its application that the group has committed `offset`.
    pub fn check_promised(&self, range: u32, offset: Offset) {
        let known = self.committed(range);
        assert!(
            known >= Some(offset),
            "commit: the SDK confirms {offset} in range {range}, and the routers {known:?}"
        );
    }

    pub fn committed(&self, range: u32) -> Option<Offset> {
        self.ranges.get(&range)?.committed
    }

    /// Returns whether some member has sent this commit, confirmed or not.
    pub fn was_sent(&self, range: u32, offset: Offset) -> bool {
        let mut all = self.commits.iter();
        all.any(|it| (it.term.range, it.offset) == (range, offset))
    }
}
