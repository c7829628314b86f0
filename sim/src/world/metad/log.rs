//! metad's simulated command log: commits after a delay, members that lag, and watch updates.

use crate::world::World;
use crate::world::event::{Act, Proc};
use crate::world::net::Frame;
use crate::world::sometimes::Sometimes;
use crate::world::trace::trace;
use metad_core::{Command, Input, Meta, ProposalId};
use seam_wire::meta::{MetaItem, MetaUpdate};

impl World {
    /// Schedules the commit of member `n`'s proposal, or drops it if the member does not lead.
    pub(super) fn propose(&mut self, n: u8, token: ProposalId, command: Command) {
        if self.metad.leader != Some(n) {
            self.stats.reached.hit(Sometimes::DeposedProposes);
            return;
        }
        trace!(self, "metad-{} proposes {command:?}", n + 1);
        let plan = &self.plan.metad;
        let takes =
            self.log_rng.between(plan.commit_min_us, plan.commit_max_us) + self.metad.slow_by_us;
        let at = (self.now + takes).max(self.metad.last_commit_at + 1);
        self.metad.last_commit_at = at;
        self.metad.inflight.push_back((token, command));
        let term = self.metad.term;
        self.act_at(at, Act::Commit { term });
    }

    /// Commits the oldest proposal in flight, unless `term` has ended.
    pub(in crate::world) fn commit_next(&mut self, term: u64) {
        if term != self.metad.term {
            return;
        }
        if let (Some((token, command)), Some(leader)) =
            (self.metad.inflight.pop_front(), self.metad.leader)
        {
            self.commit(command, Some((leader, token)));
        }
    }

    /// Appends `command` to the log, informs the oracle and has each member apply it. `by` names
    /// the leader and its proposal, or is `None` for a proposal of a lost leader.
    pub(super) fn commit(&mut self, command: Command, by: Option<(u8, ProposalId)>) {
        let applied = self.metad.meta.apply(&command);
        let version = self.metad.meta.version();
        trace!(self, "v{version} {command:?} -> {:?}", applied.outcome);
        for item in &applied.items {
            if let MetaItem::Segment(view) = item {
                self.see_loss(view);
            }
        }
        self.oracle.decided.recorded(&applied.items);
        self.see_commit(&command, &applied.outcome, &applied.items);
        if let Command::Trim { range, .. } = &command
            && let Some(view) = self.metad.meta.range(*range)
        {
            self.oracle.readers.log_starts(view.index, view.start);
        }
        self.metad.log.push(command.clone());
        self.metad.history.push(applied.items);
        let index = self.metad.log.len();
        if let Some((leader, token)) = by {
            self.apply_through(leader, index);
            let input = Input::Applied {
                token: Some(token),
                command,
                outcome: applied.outcome,
            };
            self.metad_input(leader, input);
            self.push_updates(leader);
        }
        for member in (0..self.plan.sizes.metads)
            .filter(|member| by.is_none_or(|(leader, _)| leader != *member))
        {
            let lag = self
                .log_rng
                .between(100, self.plan.metad.follower_lag_us.max(100));
            self.act_at(self.now + lag, Act::ApplyAt { member, index });
        }
    }

    /// Lets member `n` apply the first `index` commands and update its watchers. Retries later if
    /// the member is deposed or cut off from the leader.
    pub(in crate::world) fn apply_at(&mut self, n: u8, index: usize) {
        if !self.runs(Proc::Metad(n)) {
            return; // The member catches up when it runs again.
        }
        let is_out_of_reach = self
            .metad
            .leader
            .is_some_and(|leader| leader != n && !self.hear_each_other(leader, n));
        if self.member(n).is_deposed || is_out_of_reach {
            return self.act_at(self.now + 10_000, Act::ApplyAt { member: n, index });
        }
        self.apply_through(n, index);
        self.push_updates(n);
    }

    /// Brings the state of member `n` up to the first `index` commands.
    pub(super) fn apply_through(&mut self, n: u8, index: usize) {
        let metad = &mut self.metad;
        let member = &mut metad.members[usize::from(n)];
        for command in metad.log.get(member.applied..index).unwrap_or_default() {
            member.meta.apply(command);
        }
        member.applied = member.applied.max(index);
    }

    /// Schedules member `n` to apply all commands that it has missed.
    pub(in crate::world) fn catch_up(&mut self, n: u8) {
        let index = self.metad.log.len();
        self.act_at(self.now + 1, Act::ApplyAt { member: n, index });
    }

    /// Sends each watcher of member `n` the versions that it lacks, or a snapshot.
    pub(super) fn push_updates(&mut self, n: u8) {
        let applied = self.member(n).applied as u64;
        for (pipe, sent) in self.member(n).watchers.clone() {
            if sent >= applied {
                continue;
            }
            let too_far = applied - sent > self.plan.metad.retained as u64;
            self.reached(Sometimes::WatchReset, sent > 0 && too_far);
            let reset = sent == 0 || too_far;
            let missed = &self.metad.history[sent as usize..applied as usize];
            let updates = if reset {
                vec![(applied, self.member(n).meta.all_items())]
            } else if self.plan.metad.coalesce {
                vec![(applied, missed.concat())]
            } else {
                let versions = (sent + 1..).zip(missed.iter().cloned());
                versions.filter(|(_, items)| !items.is_empty()).collect()
            };
            for (version, items) in updates {
                let update = MetaUpdate {
                    version,
                    reset,
                    items,
                };
                self.send(pipe, Proc::Metad(n), Frame::Update(update));
            }
            self.member(n).watchers.insert(pipe, applied);
        }
    }

    /// Asserts that the last snapshot plus the later commands give the current state (invariant
    /// R11), and takes a new snapshot.
    pub(in crate::world) fn check_replay(&mut self) {
        let (covered, bytes) = &self.metad.snapshot;
        let mut own = Meta::restore(bytes).expect("R11: a snapshot of ours restores");
        for command in &self.metad.log[*covered..] {
            own.apply(command);
        }
        assert_eq!(
            own.hash(),
            self.metad.meta.hash(),
            "R11: the same log gives the same state"
        );
        self.metad.snapshot = (self.metad.log.len(), own.snapshot());
        self.stats.snapshots_restored += 1;
    }
}
