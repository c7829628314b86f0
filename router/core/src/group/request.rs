//! Takes one call through its cycles: the caller's own change, an update of its subscription, the
//! ranges that it can acquire, and the answer.

use super::call::{Action, Call, Released};
use super::index::Index;
use super::liveness::Liveness;
use seamlog_group::member::{MemberAnswer, Refusal};
use seamlog_group::membership::{
    Change, Claim, Holdings, Member, MemberKey, MemberKind, MemberSpec, RangeKey,
};
use seamlog_group::state::{ApplyOutcome, Group};
use seamlog_wire::Tick;
use seamlog_wire::traps::{self, Trap};
use std::hash::Hash;

/// What a call needs in a cycle.
pub enum Step {
    Answer(MemberAnswer),
    Write(Change),
    /// Removes the member with this label, which has missed its rebalance timeout.
    Expel(Change, String),
    /// The log must show this member alive.
    Renew(MemberKey),
    /// The cycle must write something, so that the next one sees the latest state.
    Barrier,
}

/// The steps of a call, in order. A call omits those that it does not need.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Stage {
    Join,
    Act,
    Update,
    AwaitTargets,
    Acquire,
    Answer,
}

#[derive(Clone, Debug)]
pub struct Request {
    call: Call,
    /// The first step that is still to come.
    stage: Stage,
    /// The index of the call's own entry in the present cycle.
    pub entry: Option<usize>,
    /// The outcome of that entry, unless it has applied.
    failure: Option<ApplyOutcome>,
    /// Whether the router has read back an entry since the call came.
    is_fresh: bool,
    /// Whether one of those entries names the member, and whether one must.
    is_renewed: bool,
    needs_renewal: bool,
}

fn refuse(refusal: Refusal) -> Step {
    Step::Answer(MemberAnswer::Refused(refusal))
}

fn refusal_for(outcome: &ApplyOutcome, group: &Group) -> Refusal {
    match outcome {
        ApplyOutcome::NotAMember => Refusal::UnknownMember,
        ApplyOutcome::Fenced(_) => Refusal::NotOwner,
        ApplyOutcome::InUse(_) => Refusal::InstanceInUse,
        ApplyOutcome::OtherKind if !group.members().is_empty() => Refusal::OldMembers,
        ApplyOutcome::OtherKind if !group.kafka_members().is_empty() => Refusal::ClassicMembers,
        ApplyOutcome::Full(what) => Refusal::Full((*what).to_owned()),
        ApplyOutcome::ProducerFenced => Refusal::ProducerFenced,
        ApplyOutcome::Applied
        | ApplyOutcome::OtherKind
        | ApplyOutcome::Stale
        | ApplyOutcome::AskAgain => Refusal::AskAgain,
    }
}

impl Request {
    pub fn new(call: Call) -> Self {
        Request {
            call,
            stage: Stage::Join,
            entry: None,
            failure: None,
            is_fresh: false,
            is_renewed: false,
            needs_renewal: false,
        }
    }

    pub fn confirm(&mut self, outcomes: &[ApplyOutcome]) {
        let outcome = self.entry.take().map(|at| outcomes[at].clone());
        self.failure = outcome.filter(|it| *it != ApplyOutcome::Applied);
        self.is_fresh = true;
    }

    pub fn progress(&self) -> impl Hash {
        let flags = [self.is_fresh, self.is_renewed, self.needs_renewal];
        (self.stage, self.entry, flags)
    }

    /// Returns whether `stage` is still to come, and passes it.
    fn enter(&mut self, stage: Stage, next: Stage) -> bool {
        let is_due = self.stage <= stage;
        self.stage = self.stage.max(next);
        is_due
    }

    pub fn next(
        &mut self,
        now: Tick,
        group: &Group,
        index: &Index,
        liveness: &mut Liveness,
    ) -> Step {
        let step = self.decide(now, group, index, liveness);
        match &step {
            Step::Write(change) => match group.refusal_of_membership(change) {
                Some(outcome) => return refuse(refusal_for(&outcome, group)),
                None => self.is_renewed = true,
            },
            Step::Renew(_) => self.is_renewed = true,
            Step::Answer(_) | Step::Expel(..) | Step::Barrier => {}
        }
        step
    }

    fn decide(&mut self, now: Tick, group: &Group, index: &Index, liveness: &mut Liveness) -> Step {
        let has_acted = self.stage > Stage::Act;
        match (self.failure.take(), &self.call.action) {
            (Some(ApplyOutcome::NotAMember), _) => return self.refuse_stranger(group, index),
            (Some(outcome), _) => return refuse(refusal_for(&outcome, group)),
            (None, Action::Leave { .. } | Action::Pending(_)) if has_acted => {
                return Step::Answer(MemberAnswer::Done);
            }
            (None, _) => {}
        }
        if self.enter(Stage::Join, Stage::Act)
            && let (Action::Join, Some((spec, topics))) = (&self.call.action, &self.call.wanted)
        {
            let spec = spec.clone();
            let topics = topics.clone();
            return Step::Write(Change::Join { spec, topics });
        }
        let found = index.member(group, &self.call.from.id);
        if let Some((member, away)) = found.filter(|(_, it)| it.is_away)
            && away.spec.kind == MemberKind::Kafka
            && self.call.action == (Action::Leave { returns: false })
        {
            // It has no epoch to claim, and no lease.
            self.stage = Stage::Answer;
            let last_seen = away.last_seen;
            return Step::Write(Change::Evict { member, last_seen });
        }
        let Some((by, member)) = found.and_then(|it| self.claim(it)) else {
            if self.is_fresh || traps::active(Trap::LaggingRouterRefuses) {
                return self.refuse_stranger(group, index);
            }
            return Step::Barrier;
        };
        self.needs_renewal |= liveness.hear(now, by.member, member);
        let holdings = index.holdings(by.member);
        // A client sends its list only once, and a router that lags learns of a revocation later.
        let has_list = matches!(self.call.action, Action::Heartbeat(Released::AllBut(_)));
        if (self.enter(Stage::Act, Stage::Update) || has_list)
            && let Some(change) = self.own_change(by, holdings)
        {
            return Step::Write(change);
        }
        let is_kafka = member.spec.kind == MemberKind::Kafka;
        if is_kafka && matches!(self.call.action, Action::Commit(_)) {
            return Step::Answer(MemberAnswer::Done);
        }
        if liveness.overstays(now, by.member, member, holdings.has_revoked()) {
            let returns = false;
            return Step::Expel(Change::Leave { by, returns }, member.spec.label());
        }
        if self.stage <= Stage::Update
            && let Some(change) = self.update(by, member, group)
        {
            self.stage = Stage::AwaitTargets;
            return Step::Write(change);
        }
        let needs_targets = group.membership().needs_targets();
        if self.stage <= Stage::AwaitTargets && needs_targets {
            self.stage = Stage::Acquire;
            return Step::Barrier;
        }
        let ranges = index.acquirable(group, by.member);
        if self.stage <= Stage::Acquire && !ranges.is_empty() {
            self.stage = Stage::Answer;
            return Step::Write(Change::Acquire { by, ranges });
        }
        let has_news = !is_kafka || self.is_outdated(member, holdings);
        let is_renewed = self.is_renewed || (traps::active(Trap::LeaseFromMemory) && !is_kafka);
        if (has_news || self.needs_renewal) && !is_renewed {
            return Step::Renew(by.member);
        }
        Step::Answer(if has_news {
            MemberAnswer::Assigned(index.assignment(group, by.member))
        } else {
            let is_waiting = needs_targets || !holdings.awaited.is_empty();
            MemberAnswer::Unchanged { is_waiting }
        })
    }

    /// Returns `None` unless the caller is this member.
    fn claim<'a>(&self, (key, member): (MemberKey, &'a Member)) -> Option<(Claim, &'a Member)> {
        let epoch = match self.call.action {
            Action::Join => member.joined,
            // A Kafka client leaves without an epoch.
            Action::Leave { .. } if member.spec.kind == MemberKind::Kafka => member.epoch,
            Action::Heartbeat(_)
            | Action::Commit(_)
            | Action::Pending(_)
            | Action::Seek(_)
            | Action::Leave { .. } => self.call.from.epoch,
        };
        let by = Claim { member: key, epoch };
        member.has_had(epoch).then_some((by, member))
    }

    fn refuse_stranger(&self, group: &Group, index: &Index) -> Step {
        let from = &self.call.from;
        let mut members = group.membership().members().values();
        refuse(match index.member(group, &from.id) {
            Some((_, member)) if !member.is_away => Refusal::FencedEpoch,
            None if from.instance.is_some()
                && members.any(|it| it.spec.instance == from.instance) =>
            {
                Refusal::Replaced
            }
            Some(_) | None => Refusal::UnknownMember,
        })
    }

    fn own_change(&self, by: Claim, holdings: &Holdings) -> Option<Change> {
        Some(match self.call.action.clone() {
            Action::Join => return None,
            Action::Heartbeat(released) => {
                let ranges = match released {
                    Released::These(ranges) => ranges,
                    Released::AllBut(kept) => {
                        let owned = holdings.owned.iter();
                        let revoked = owned.filter(|(_, it)| it.is_revoked());
                        let known = revoked.filter(|(_, it)| it.term <= by.epoch);
                        let keys = known.map(|(key, _)| *key);
                        Vec::<RangeKey>::from_iter(keys.filter(|key| !kept.contains(key)))
                    }
                };
                return (!ranges.is_empty()).then_some(Change::Release { by, ranges });
            }
            Action::Commit(topics) => Change::Commit { by, topics },
            Action::Pending(offsets) => Change::Pending { by, offsets },
            Action::Seek(to) => Change::Seek { by, to },
            Action::Leave { returns } => Change::Leave { by, returns },
        })
    }

    /// Returns the change that makes the member what it wants to be. Others rely on its identity
    /// and its session timeout, so those stay.
    fn update(&self, by: Claim, member: &Member, group: &Group) -> Option<Change> {
        let (wanted, topics) = self.call.wanted.as_ref()?;
        let spec = MemberSpec {
            instance: member.spec.instance.clone(),
            kind: member.spec.kind,
            session_timeout_ms: member.spec.session_timeout_ms,
            ..wanted.clone()
        };
        let is_current = group.membership().is_current(member, &spec, topics);
        (!is_current).then(|| Change::Update {
            by,
            updated: member.updated,
            spec,
            topics: topics.clone(),
        })
    }

    /// Whether a Kafka client may lack something of its present assignment.
    fn is_outdated(&self, member: &Member, holdings: &Holdings) -> bool {
        let owned = || holdings.owned.iter().map(|(key, _)| key);
        let differs = |kept: &Released| match kept {
            Released::These(_) => false,
            Released::AllBut(kept) => !owned().eq(kept),
        };
        self.call.from.epoch != member.epoch
            || holdings.has_revoked()
            || matches!(&self.call.action, Action::Heartbeat(kept) if differs(kept))
    }
}
