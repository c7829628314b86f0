//! What a member makes of a router's answer.

use super::{Effect, Failure, Member, Phase};
use crate::group::GroupError;
use seamlog_group::admin::GroupAnswer;
use seamlog_group::member::{Assignment, MemberAction, MemberAnswer, Refusal};
use seamlog_wire::{ErrorCode, Tick, WireError};

impl Member {
    pub(super) fn on_answer(
        &mut self,
        now: Tick,
        answer: Result<GroupAnswer, WireError>,
        out: &mut Vec<Effect>,
    ) {
        let Some((action, sent_at)) = self.link.sent.take() else {
            return;
        };
        let group = self.settings.group.clone();
        match answer {
            Ok(GroupAnswer::Member(MemberAnswer::Assigned(assignment))) => {
                self.link.on_assigned(sent_at);
                self.on_applied(action, out);
                self.on_assigned(now, assignment, out);
            }
            Ok(GroupAnswer::Member(MemberAnswer::Done)) if action == MemberAction::Leave => {
                self.stop(now, Ok(()), out);
            }
            Ok(GroupAnswer::Member(MemberAnswer::Refused(why))) => self.on_refusal(now, why, out),
            Ok(GroupAnswer::Gone) => self.expel(now, GroupError::Deleted { group }, out),
            Ok(other) => {
                let detail = format!("the router sent the unexpected answer {other:?}");
                self.expel(now, GroupError::Log { group, detail }, out);
            }
            Err(error) => self.on_error(now, &action, error, out),
        }
    }

    fn on_assigned(&mut self, now: Tick, assignment: Assignment, out: &mut Vec<Effect>) {
        self.phase = Phase::Joined;
        self.epoch = assignment.epoch;
        self.generation = assignment.generation;
        self.awaited = assignment.awaited;
        self.early_heartbeat = None;
        self.reported = None;
        self.sync_ranges(now, &assignment.ranges, out);
        if out.iter().any(|it| matches!(it, Effect::Begin { .. })) {
            self.link.wait_one_step(now);
        }
        let mut unknown = Vec::new();
        for ours in &mut self.settings.topics {
            let theirs = assignment.topics.iter().find(|it| it.id == ours.id);
            match theirs.filter(|it| it.ranges >= ours.ranges) {
                Some(theirs) => ours.ranges = theirs.ranges,
                None => unknown.push(ours.clone()),
            }
        }
        if unknown.is_empty() {
            self.lags = 0;
            return;
        }
        // No watch ends when the router learns of a topic.
        self.early_heartbeat = Some(now.after_us(self.link.pause_us(self.lags)));
        self.lags += 1;
        out.push(Effect::LookUp(unknown));
    }

    fn on_refusal(&mut self, now: Tick, why: Refusal, out: &mut Vec<Effect>) {
        self.link.on_refusal(now);
        let group = self.settings.group.clone();
        match why {
            Refusal::UnknownMember | Refusal::FencedEpoch => {
                if self.phase == Phase::Joined && self.close_by.is_none() {
                    out.push(Effect::Evicted);
                }
                self.lose_place(now, out);
            }
            Refusal::OldMembers => {
                self.lose_place(now, out);
                self.report(GroupError::OldMembers { group }, out);
            }
            Refusal::Replaced => {
                let instance = self.settings.instance.clone().unwrap_or_default();
                self.expel(now, GroupError::Replaced { group, instance }, out);
            }
            Refusal::ClassicMembers => self.expel(now, GroupError::KafkaMembers { group }, out),
            Refusal::Full(what) => {
                self.give_up(now, Failure::Group(GroupError::Full { group, what }), out);
            }
            // The heartbeat that follows each failure tells what has changed.
            Refusal::NotOwner
            | Refusal::AskAgain
            | Refusal::InstanceInUse
            | Refusal::ProducerFenced => {}
        }
    }

    fn on_error(
        &mut self,
        now: Tick,
        action: &MemberAction,
        error: WireError,
        out: &mut Vec<Effect>,
    ) {
        let (group, detail) = (self.settings.group.clone(), error.detail);
        if let ErrorCode::NoCopy { .. } = error.code {
            self.link.on_refusal(now);
            self.report(GroupError::NoCopy { group, detail }, out);
        } else if error.retryable || error.code == ErrorCode::Fenced {
            // `Fenced` comes from a router that has yet to learn of the cluster's format level.
            self.link.on_error(now);
        } else if *action == MemberAction::Leave {
            self.stop(now, Err(self.unknown()), out);
        } else if error.code == ErrorCode::NotAuthorized {
            self.give_up(now, Failure::NotAuthorized(detail), out);
        } else {
            self.give_up(now, Failure::Group(GroupError::Log { group, detail }), out);
        }
    }

    /// Tells the application of each kind of wait once.
    fn report(&mut self, wait: GroupError, out: &mut Vec<Effect>) {
        let kind = Some(std::mem::discriminant(&wait));
        if std::mem::replace(&mut self.reported, kind) != kind {
            out.push(Effect::Waiting(wait));
        }
    }

    fn lose_place(&mut self, now: Tick, out: &mut Vec<Effect>) {
        self.phase = Phase::Outside;
        self.epoch = 0;
        self.awaited = 0;
        self.sync_ranges(now, &[], out);
    }

    /// Ends a member that is not in the group.
    fn expel(&mut self, now: Tick, error: GroupError, out: &mut Vec<Effect>) {
        out.push(Effect::Failed(Failure::Group(error)));
        self.stop(now, Ok(()), out);
    }

    /// Ends a member that can no longer commit. It still leaves, so that its ranges move at once.
    fn give_up(&mut self, now: Tick, failure: Failure, out: &mut Vec<Effect>) {
        out.push(Effect::Failed(failure));
        if self.phase != Phase::Joined {
            return self.stop(now, Ok(()), out);
        }
        self.calls.clear();
        self.sync_ranges(now, &[], out);
        self.close(now);
    }
}
