//! One member of a consumer group: a client of the routers' coordinator (ADR 120).
//!
//! The member has one request under way, and a `Watch` that ends when a heartbeat would bring news.
//! It delivers records only under a lease, which starts when it *sent* its latest request that was
//! answered with an assignment. No router evicts it before the lease ends, so two members never
//! deliver the same range at the same time. Only a member that replaces one with the same instance
//! name does not wait for that one's lease.

mod answer;
mod commit;
mod io;
mod link;
mod ranges;

pub use io::{Call, Claims, Effect, Failure, Input, MemberSettings, Positions};

use super::{CommitError, GroupError};
use commit::OpenCall;
use link::Link;
use ranges::Term;
use seamlog_group::member::{Caller, MemberAction, MemberRequest};
use seamlog_group::membership::RangeKey;
use seamlog_wire::{Machine, Tick};
use std::collections::{BTreeMap, VecDeque};
use std::mem::Discriminant;

/// The pause between a watch that has failed and the next one.
const WATCH_PAUSE_US: u64 = 250_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The member is not in the group.
    Outside,
    /// A join may have applied. The member needs its answer even to leave.
    Joining,
    Joined,
    Stopped,
}

#[derive(Clone, Copy, Debug)]
enum Watch {
    /// The next one starts at this time or later.
    Due(Tick),
    /// It waits for news since this generation.
    Open(u64),
}

/// The state machine of a group member. It reads the application's [`Positions`] at each step.
#[derive(Clone, Debug)]
pub struct Member {
    /// The topics' numbers of ranges rise with the assignments.
    settings: MemberSettings,
    phase: Phase,
    link: Link,
    watch: Watch,
    // These three are those of the latest assignment.
    epoch: u64,
    generation: u64,
    awaited: u32,
    owned: BTreeMap<RangeKey, Term>,
    /// The last term that has ended in each range. A call may still claim its records.
    ended: BTreeMap<RangeKey, Term>,
    /// The application's calls, oldest first.
    calls: VecDeque<OpenCall>,
    /// Whether processed records wait for an automatic commit, and when that may leave.
    has_progress: bool,
    auto_due: Tick,
    /// When a heartbeat is due ahead of its interval.
    early_heartbeat: Option<Tick>,
    /// How many assignments in a row have lacked a topic, or some of its ranges.
    lags: u32,
    /// The kind of wait that the application has heard of since the latest assignment.
    reported: Option<Discriminant<GroupError>>,
    /// Set while the member leaves: when it stops waiting for the confirmation.
    close_by: Option<Tick>,
    /// The time of the latest step.
    stepped_at: Tick,
}

impl Machine for Member {
    type Input = Input;
    type Effect = Effect;
    type Shared = Positions;

    fn take(&mut self, now: Tick, input: Input, _: &Positions, out: &mut Vec<Effect>) {
        match input {
            _ if self.phase == Phase::Stopped => {}
            Input::Answer(answer) => self.on_answer(now, answer, out),
            Input::WatchEnded { has_failed } => self.on_watch_ended(now, has_failed),
            Input::TopicDeleted(topic) => {
                out.push(Effect::Failed(Failure::TopicDeleted(topic)));
                self.close(now);
            }
            Input::Call { ticket, call } => self.calls.push_back(OpenCall {
                ticket,
                call,
                deadline: now.after_us(self.settings.commit_deadline_us),
            }),
            Input::Close => self.close(now),
            Input::Tick => {}
        }
    }

    fn settle(&mut self, now: Tick, positions: &Positions, out: &mut Vec<Effect>) {
        self.stepped_at = now;
        if self.phase == Phase::Stopped {
            return;
        }
        self.finish_calls(now, out);
        match self.close_by {
            Some(_) if self.phase == Phase::Outside => return self.stop(now, Ok(()), out),
            Some(by) if now >= by => return self.stop(now, Err(self.unknown()), out),
            Some(_) | None => {}
        }
        self.drain_ranges(now, positions);
        self.note_progress(positions);
        self.link.expire(now);
        if self.link.busy_until(now).is_none()
            && let Some(action) = self.next_action(now, positions)
        {
            self.send(now, action, out);
        }
        if self.watch_due().is_some_and(|due| due <= now) {
            let generation = self.generation;
            self.watch = Watch::Open(generation);
            let watch = self.request(MemberAction::Watch { generation });
            out.push(Effect::Watch(watch));
        }
    }

    fn next_deadline(&self) -> Option<Tick> {
        if self.phase == Phase::Stopped {
            return None;
        }
        let auto_due = self.has_progress.then_some(self.auto_due);
        let request_due = auto_due.into_iter().fold(self.heartbeat_due(), Tick::min);
        let request_due = self.link.busy_until(self.stepped_at).unwrap_or(request_due);
        let call_due = self.calls.front().map(|it| it.deadline);
        let others = [
            call_due,
            self.close_by,
            self.drain_deadline(),
            self.watch_due(),
        ];
        Some(others.into_iter().flatten().fold(request_due, Tick::min))
    }
}

impl Member {
    pub fn new(settings: MemberSettings) -> Self {
        Member {
            link: Link::new(settings.session_timeout_us),
            settings,
            phase: Phase::Outside,
            watch: Watch::Due(Tick(0)),
            epoch: 0,
            generation: 0,
            awaited: 0,
            owned: BTreeMap::new(),
            ended: BTreeMap::new(),
            calls: VecDeque::new(),
            has_progress: false,
            auto_due: Tick(0),
            early_heartbeat: None,
            lags: 0,
            reported: None,
            close_by: None,
            stepped_at: Tick(0),
        }
    }

    pub fn settings(&self) -> &MemberSettings {
        &self.settings
    }

    /// Whether the member is in the group, as far as it knows, and is not leaving.
    pub fn is_joined(&self) -> bool {
        self.phase == Phase::Joined && self.close_by.is_none()
    }

    /// Returns the time before which the shell may deliver records. It may have passed. `None`
    /// unless the member [is joined](Self::is_joined).
    pub fn lease_until(&self) -> Option<Tick> {
        self.link.lease_until().filter(|_| self.is_joined())
    }

    /// Returns the group's generation in the latest assignment, or 0.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Returns how many further ranges the member is about to get.
    pub fn awaited(&self) -> u32 {
        self.awaited
    }

    fn heartbeat_due(&self) -> Tick {
        let early = self.early_heartbeat.into_iter();
        early.fold(self.link.heartbeat_due(), Tick::min)
    }

    /// A watch waits for the request under way, whose answer may bring the same news.
    fn watch_due(&self) -> Option<Tick> {
        let is_calm = self.is_joined() && self.link.sent.is_none() && self.link.failures == 0;
        match self.watch {
            Watch::Due(at) => is_calm.then_some(at),
            Watch::Open(_) => None,
        }
    }

    fn on_watch_ended(&mut self, now: Tick, has_failed: bool) {
        if has_failed {
            self.watch = Watch::Due(now.after_us(WATCH_PAUSE_US));
            return;
        }
        // Otherwise the member may have the news already, and the next watch will tell.
        if matches!(self.watch, Watch::Open(since) if since == self.generation) {
            self.early_heartbeat = Some(now);
        }
        self.watch = Watch::Due(now);
    }

    /// After any failure a heartbeat goes first. It renews the lease even if a commit keeps
    /// failing, and its answer tells what the failed request has changed.
    fn next_action(&mut self, now: Tick, positions: &Positions) -> Option<MemberAction> {
        if self.phase != Phase::Joined {
            self.phase = Phase::Joining;
            let topics = self.settings.topics.iter().map(|it| it.topic.clone());
            return Some(MemberAction::Join {
                label: self.settings.label.clone(),
                session_timeout_ms: self.settings.session_timeout_us.div_ceil(1_000),
                topics: topics.collect(),
            });
        }
        let released = self.released();
        let is_closing = self.close_by.is_some();
        if !is_closing && (self.link.failures > 0 || !released.is_empty()) {
            return Some(MemberAction::Heartbeat { released });
        }
        match self.next_change(now, positions) {
            None if is_closing => Some(MemberAction::Leave),
            Some(change) if self.link.failures == 0 => Some(change),
            Some(_) => Some(MemberAction::Heartbeat { released }),
            None => (now >= self.heartbeat_due()).then_some(MemberAction::Heartbeat { released }),
        }
    }

    fn request(&self, action: MemberAction) -> MemberRequest {
        let from = Caller {
            id: self.settings.id.clone(),
            instance: self.settings.instance.clone(),
            epoch: self.epoch,
        };
        MemberRequest { from, action }
    }

    fn send(&mut self, now: Tick, action: MemberAction, out: &mut Vec<Effect>) {
        let elsewhere = self.link.send(now, action.clone());
        if elsewhere {
            self.watch = Watch::Due(now);
        }
        let request = self.request(action);
        out.push(Effect::Send { request, elsewhere });
    }

    fn close(&mut self, now: Tick) {
        let by = now.after_us(self.settings.commit_deadline_us);
        self.close_by.get_or_insert(by);
    }

    fn stop(&mut self, now: Tick, result: Result<(), CommitError>, out: &mut Vec<Effect>) {
        self.phase = Phase::Stopped;
        self.sync_ranges(now, &[], out);
        out.push(Effect::Stopped(result));
    }
}
