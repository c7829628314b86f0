//! One member of a consumer group. It appends entries to the group's log and reads them back.
//!
//! A join, commit or release takes effect only when the member has read it back and applied it. The
//! member delivers records only while it holds a lease. The lease starts when the member sent its
//! latest confirmed entry, and is shorter than the session timeout. Nobody can evict the member
//! before the lease ends, so two members never deliver the same range at the same time. A member
//! that has just joined judges earlier silence by the log's timestamps, so its evictions are safe
//! only if clocks agree to an eighth of the timeout. A member that replaces one with the same
//! instance name does not wait for that one's lease.

mod commit;
mod io;
mod ranges;

pub use io::{Claims, Effect, Input, MemberSettings, Positions};

use super::GroupError;
use super::liveness::FailureDetector;
use commit::Commits;
use ranges::OwnedRange;
use seamlog_group::entry::{Action, GroupEntry, MemberId};
use seamlog_group::replay::{Applied, LogRecord, Replay};
use seamlog_group::state::{ApplyOutcome, Group, RangeOwnership};
use seamlog_wire::{Machine, Offset, Tick};
use std::collections::BTreeMap;

/// With this many unconfirmed entries, heartbeats slow down to one for each session timeout.
const MAX_UNCONFIRMED: usize = 4;
/// A member waits an extra quarter of the snapshot interval for each member with a lower id, up to
/// this many quarters, so that usually only one member writes the snapshot.
const MAX_SNAPSHOT_QUARTERS: u64 = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MemberPhase {
    /// `Start` has not come yet.
    New,
    /// The member has appended `Join` and not yet read it back.
    Joining,
    Joined,
    /// The member has appended `Leave` and not yet read it back.
    Leaving,
    /// The member has left or failed.
    Stopped,
}

/// The state machine of a group member. It reads the application's [`Positions`] at each step.
#[derive(Clone, Debug)]
pub struct Member {
    settings: MemberSettings,
    /// The current id. It changes when the member rejoins after an eviction.
    id: MemberId,
    /// The number of the member's latest entry, or 0. It keeps rising across rejoins. Evictions and
    /// snapshots have no number.
    seq: u64,
    phase: MemberPhase,
    /// The group's log as far as the member has read it. The shell reports gap entries here.
    pub replay: Replay,
    /// Times the other members' silence, so that this member can evict them.
    detector: FailureDetector,
    /// The ranges that the shell was told to read, including paused ones, by index.
    owned: BTreeMap<u32, OwnedRange>,
    /// The send time of each own entry that is not yet read back, by `seq`. Reading one back also
    /// removes the earlier ones, which are lost.
    unconfirmed: BTreeMap<u64, Tick>,
    /// When the member appended its latest numbered entry.
    last_sent: Tick,
    /// Another member's entry has made the next heartbeat due at once.
    is_prompted: bool,
    /// The log offset after the member's latest join.
    pub joined_at: Offset,
    /// The send time of the latest entry that was read back under the current id.
    lease_start: Option<Tick>,
    /// The commits that wait to be read back, and the schedule of automatic commits.
    commits: Commits,
    /// The log offset at which this member last took a snapshot.
    snapshot_at: Option<Offset>,
    /// The time of the previous input. A long gap shows that the process was paused.
    last_input_at: Tick,
}

impl Machine for Member {
    type Input = Input;
    type Effect = Effect;
    type Shared = Positions;

    fn take(&mut self, now: Tick, input: Input, positions: &Positions, out: &mut Vec<Effect>) {
        self.excuse_silence(now);
        match input {
            _ if self.phase == MemberPhase::Stopped => {}
            Input::Start => self.join(now, out),
            Input::Records(records) => {
                records.iter().for_each(|it| self.on_record(now, it, out));
                self.observe(now);
            }
            Input::Seek { ticket, range, to } => self.on_seek(now, ticket, range, to, out),
            Input::Commit { ticket, claims } => self.on_commit(now, ticket, claims, out),
            Input::Close if self.phase != MemberPhase::Leaving => {
                let offsets = self.auto_commit_offsets(positions);
                self.append_commit(now, offsets, out);
                self.append(now, Action::Leave, out);
                self.phase = MemberPhase::Leaving;
            }
            Input::Close | Input::Tick => {}
        }
    }

    fn settle(&mut self, now: Tick, positions: &Positions, out: &mut Vec<Effect>) {
        let lacks_us = |group: &Group| !group.members().contains_key(&self.id);
        if self.is_joined() && self.replay.group().is_some_and(lacks_us) {
            self.rejoin(now, out);
        }
        self.expire_commits(now, out);
        if self.is_joined() {
            self.sync_ranges(now, out);
            self.release_ranges(now, positions, out);
            self.commit_starts(now, positions, out);
            self.auto_commit(now, positions, out);
            self.evict_and_snapshot(now, out);
        }
        match self.phase {
            _ if now < self.next_entry_due() => {}
            MemberPhase::Joining => self.join(now, out),
            MemberPhase::Joined => self.append(now, Action::Heartbeat, out),
            MemberPhase::Leaving => self.append(now, Action::Leave, out),
            MemberPhase::New | MemberPhase::Stopped => {}
        }
    }

    fn next_deadline(&self) -> Option<Tick> {
        if matches!(self.phase, MemberPhase::New | MemberPhase::Stopped) {
            return None;
        }
        let mut due = vec![self.next_entry_due()];
        due.extend(self.commits.pending.values().map(|commit| commit.deadline));
        if self.is_joined() {
            due.extend(self.commits.has_progress.then_some(self.commits.auto_due));
            due.extend(self.detector.next_deadline());
            due.extend(self.owned.values().filter_map(OwnedRange::release_due));
        }
        due.into_iter().min()
    }
}

impl Member {
    /// Creates a member that joins at [`Input::Start`]. `session` must be random, so that no other
    /// member of the group ever has it.
    pub fn new(session: u64, settings: MemberSettings) -> Self {
        Member {
            settings,
            id: MemberId {
                session,
                rejoins: 0,
            },
            seq: 0,
            phase: MemberPhase::New,
            replay: Replay::new(),
            detector: FailureDetector::default(),
            owned: BTreeMap::new(),
            unconfirmed: BTreeMap::new(),
            last_sent: Tick(0),
            is_prompted: false,
            joined_at: Offset(0),
            lease_start: None,
            commits: Commits::default(),
            snapshot_at: None,
            last_input_at: Tick(0),
        }
    }

    pub fn id(&self) -> MemberId {
        self.id
    }

    /// Whether the member is in the group, as far as it has read the log, and is not leaving.
    pub fn is_joined(&self) -> bool {
        self.phase == MemberPhase::Joined
    }

    /// Returns the time before which the shell may deliver records: 7/8 of the session timeout
    /// after `lease_start`. It may have passed. `None` unless the member [is
    /// joined](Self::is_joined).
    pub fn lease_until(&self) -> Option<Tick> {
        let timeout_us = self.settings.session_timeout_us;
        let start = self.lease_start.filter(|_| self.is_joined())?;
        Some(start.after_us(timeout_us - timeout_us / 8))
    }

    /// Returns the group's generation, or 0 while the group's state is unknown.
    pub fn generation(&self) -> u64 {
        self.replay.group().map_or(0, Group::generation)
    }

    /// Returns the owner and the committed offset of every range of the consumed topic, by range
    /// index. Empty until the topic appears in the group's state.
    pub fn ownerships(&self) -> &[RangeOwnership] {
        let topic = &self.settings.subscription.topic;
        self.replay
            .group()
            .map_or(&[], |group| group.ownerships(topic))
    }

    /// Restarts the other members' timers if this member was paused or lags behind the log.
    fn excuse_silence(&mut self, now: Tick) {
        let timeout_us = self.settings.session_timeout_us;
        let is_old = |start| now.since(start) > timeout_us / 4 * 3;
        if now.since(self.last_input_at) > timeout_us / 2 || self.lease_start.is_none_or(is_old) {
            self.detector.restart_timers(now);
        }
        self.last_input_at = now;
    }

    /// Returns when the member sends its next heartbeat, or repeats its `Join` or `Leave`.
    fn next_entry_due(&self) -> Tick {
        let is_healthy = self.is_joined() && self.unconfirmed.len() < MAX_UNCONFIRMED;
        if is_healthy && self.is_prompted {
            return self.last_sent;
        }
        let interval_us = self.settings.session_timeout_us / if is_healthy { 3 } else { 1 };
        self.last_sent.after_us(interval_us)
    }

    fn append(&mut self, now: Tick, act: Action, out: &mut Vec<Effect>) {
        self.seq += 1;
        self.last_sent = now;
        self.is_prompted = false;
        let (member, seq) = (self.id, self.seq);
        self.unconfirmed.insert(seq, now);
        out.push(Effect::Append(
            GroupEntry::Member { member, seq, act }.encode(),
        ));
    }

    fn join(&mut self, now: Tick, out: &mut Vec<Effect>) {
        self.phase = MemberPhase::Joining;
        let join = Action::Join {
            label: self.settings.label.clone(),
            is_instance: self.settings.is_instance,
            session_timeout_ms: self.settings.session_timeout_us.div_ceil(1_000),
            topics: vec![self.settings.subscription.clone()],
        };
        self.append(now, join, out);
    }

    /// Drops all ranges after an eviction, and joins under a new id. Stops instead if the member
    /// was removed with its topic or by a newer instance.
    fn rejoin(&mut self, now: Tick, out: &mut Vec<Effect>) {
        let state = self.replay.group().expect("the member has joined");
        let MemberSettings {
            subscription,
            label,
            ..
        } = &self.settings;
        if !state.knows(subscription) {
            return self.stop(Effect::TopicDeleted, out);
        }
        let mut members = state.members().values();
        if self.settings.is_instance
            && members.any(|it| it.is_instance_of(label, &subscription.topic))
        {
            let group = self.settings.group.clone();
            let instance = label.clone();
            return self.stop(
                Effect::Failed(GroupError::Replaced { group, instance }),
                out,
            );
        }
        out.push(Effect::Evicted);
        let lost = std::mem::take(&mut self.owned).into_keys();
        out.extend(lost.map(|range| Effect::End { range }));
        self.id.rejoins += 1;
        self.lease_start = None;
        self.commits.auto_seq = None;
        self.join(now, out);
    }

    fn on_record(&mut self, now: Tick, record: &LogRecord, out: &mut Vec<Effect>) {
        if self.phase == MemberPhase::Stopped {
            return;
        }
        let mut applied = self.replay.take(record);
        if self.replay.group().is_none()
            && let Ok(GroupEntry::Member { member, act, .. }) = GroupEntry::decode(&record.value)
            && matches!(act, Action::Join { .. } if member == self.id)
        {
            // The member's own join marks the end of the log, so no snapshot will come.
            applied = self.replay.at_end().map(|_| Vec::new());
        }
        match applied {
            Ok(applied) => applied.iter().for_each(|it| self.on_applied(now, it, out)),
            Err(error) => {
                let group = self.settings.group.clone();
                let detail = error.to_string();
                self.stop(Effect::Failed(GroupError::Log { group, detail }), out);
            }
        }
    }

    fn observe(&mut self, now: Tick) {
        if let Some(group) = self.replay.group() {
            self.detector.observe(now, group, Some(self.id));
        }
    }

    /// Whether the member answers this action of `other` with an early heartbeat.
    fn is_prompt(&self, now: Tick, other: MemberId, act: &Action) -> bool {
        let timeout_us = self.settings.session_timeout_us;
        if let Action::Join { .. } = act {
            // By the newcomer's clock this member seems to have missed a heartbeat.
            return self.replay.silence_us(self.id, other) > timeout_us / 2;
        }
        // If members send their heartbeats together, each wakes a few times, not once per member.
        *act == Action::Heartbeat && now.since(self.last_sent) >= timeout_us / 6
    }

    fn on_joined(&mut self, now: Tick) {
        self.phase = MemberPhase::Joined;
        self.joined_at = self.replay.group().map(Group::next).unwrap_or_default();
        // After a slow join or an eviction, a stalled log may be why the others were silent.
        let is_quick = |sent| now.since(sent) <= self.settings.session_timeout_us / 3;
        if self.id.rejoins == 0 && self.lease_start.is_some_and(is_quick) {
            self.observe(now);
            self.detector
                .backdate(now, |other| self.replay.silence_us(other, self.id));
        }
    }

    /// Reacts to a member's entry that has come from the log.
    fn on_applied(&mut self, now: Tick, (entry, outcome): &Applied, out: &mut Vec<Effect>) {
        let GroupEntry::Member { member, seq, act } = entry else {
            return;
        };
        if member.session != self.id.session {
            self.is_prompted |= self.is_prompt(now, *member, act);
            return;
        }
        let is_current = *member == self.id;
        if let Some(&sent_at) = self.unconfirmed.get(seq) {
            self.lease_start = self.lease_start.max(is_current.then_some(sent_at));
            if now.since(sent_at) > self.settings.session_timeout_us / 3 {
                // The log was stalled, which has delayed the others' heartbeats too.
                self.detector.restart_timers(now);
            }
        }
        // Earlier entries that have not come back are lost.
        self.unconfirmed.retain(|sent, _| sent > seq);
        match (act, outcome) {
            (Action::Join { .. }, ApplyOutcome::Full(what)) => {
                let group = self.settings.group.clone();
                self.stop(Effect::Failed(GroupError::Full { group, what }), out);
            }
            (Action::Join { .. }, ApplyOutcome::OtherKind) => {
                let group = self.settings.group.clone();
                let state = self.replay.group();
                let error = if state.is_some_and(Group::is_deleted) {
                    GroupError::Deleted { group }
                } else if state.is_some_and(|it| it.kafka_members().is_empty()) {
                    GroupError::OpenTransaction { group }
                } else {
                    GroupError::KafkaMembers { group }
                };
                self.stop(Effect::Failed(error), out);
            }
            (Action::Join { .. }, ApplyOutcome::Stale) => self.stop(Effect::TopicDeleted, out),
            (Action::Join { .. }, _) if is_current && self.phase == MemberPhase::Joining => {
                self.on_joined(now);
            }
            (Action::Leave, _) if is_current && self.phase == MemberPhase::Leaving => {
                self.stop(Effect::Left, out);
            }
            (Action::Seek { to, .. }, _) => {
                out.extend(
                    self.commits
                        .on_applied(*seq, std::slice::from_ref(to), outcome),
                );
            }
            (Action::Commit { offsets, .. }, _) => {
                out.extend(self.commits.on_applied(*seq, offsets, outcome));
            }
            _ => {}
        }
    }

    /// Does the member's share of the group's upkeep. Snapshots let retention trim the log.
    fn evict_and_snapshot(&mut self, now: Tick, out: &mut Vec<Effect>) {
        let group = self.replay.group().expect("the member has joined");
        let mut entries = self.detector.evictions(now);
        let rank = group.members().range(..self.id).count() as u64;
        let quarters = 4 + rank.min(MAX_SNAPSHOT_QUARTERS);
        let (records, bytes) = group.since_snapshot();
        let is_due = records >= self.settings.snapshot_records / 4 * quarters
            || bytes >= self.settings.snapshot_bytes / 4 * quarters;
        let is_recent = |at: Offset| at.until(group.next()) < self.settings.snapshot_records / 2;
        if is_due && !self.snapshot_at.is_some_and(is_recent) {
            let at = group.next();
            let group = group.clone();
            self.snapshot_at = Some(at);
            entries.push(GroupEntry::Snapshot { at, group });
        }
        out.extend(entries.iter().map(|entry| Effect::Append(entry.encode())));
    }

    fn stop(&mut self, last_effect: Effect, out: &mut Vec<Effect>) {
        self.phase = MemberPhase::Stopped;
        self.commits.pending.clear();
        out.push(last_effect);
    }
}
