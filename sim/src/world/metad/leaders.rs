//! Simulated elections in metad. A leader loses its role when it crashes, pauses or cannot reach a
//! majority. Members are named by their index.

use crate::world::World;
use crate::world::event::{Act, Proc};
use crate::world::sometimes::Sometimes;
use crate::world::trace::trace;
use metad_core::Input;

impl World {
    /// Returns whether the network between two members is open in both directions.
    pub(super) fn hear_each_other(&self, a: u8, b: u8) -> bool {
        let (a, b) = (Proc::Metad(a), Proc::Metad(b));
        !self.net.is_cut(a, b) && !self.net.is_cut(b, a)
    }

    fn has_majority(&self, n: u8) -> bool {
        let runs = |m: &u8| self.runs(Proc::Metad(*m));
        let heard = (0..self.plan.sizes.metads)
            .filter(runs)
            .filter(|m| *m == n || self.hear_each_other(n, *m))
            .count();
        runs(&n) && heard * 2 > usize::from(self.plan.sizes.metads)
    }

    /// Deposes the leader if it has no majority. It notices only after an election timeout.
    pub(in crate::world) fn look_at_leader(&mut self) {
        let Some(leader) = self
            .metad
            .leader
            .filter(|leader| !self.has_majority(*leader))
        else {
            return;
        };
        trace!(self, "metad-{} is left with a minority", leader + 1);
        self.stats.reached.hit(Sometimes::LeaderCutOff);
        let election_us = self.plan.metad.election_us;
        self.depose(leader, 50, election_us, election_us);
    }

    /// Ends the term and schedules an election in `for_us`. Each proposal in flight survives with a
    /// chance of `kept_percent`, up to the first that is lost.
    pub(super) fn lose_leader(&mut self, kept_percent: u32, for_us: u64) {
        if self.metad.leader.take().is_none() {
            return;
        }
        self.stats.leaders_lost += 1;
        self.metad.term += 1;
        let inflight = std::mem::take(&mut self.metad.inflight);
        let kept = inflight
            .iter()
            .take_while(|_| self.log_rng.percent(kept_percent))
            .count();
        self.metad.in_doubt = inflight
            .into_iter()
            .take(kept)
            .map(|(_, command)| command)
            .collect();
        let term = self.metad.term;
        self.act_at(self.now + for_us.max(1), Act::Elect { term });
    }

    /// Like `lose_leader`, but leader `n` keeps acting as one for `zombie_us`.
    pub(in crate::world) fn depose(
        &mut self,
        n: u8,
        kept_percent: u32,
        for_us: u64,
        zombie_us: u64,
    ) {
        self.member(n).is_deposed = true;
        self.lose_leader(kept_percent, for_us);
        let term = self.metad.term;
        self.act_at(
            self.now + zombie_us.max(1),
            Act::StepDown { member: n, term },
        );
    }

    /// Tells a deposed member that it no longer leads, and ends its sessions. Waits while it is
    /// paused.
    pub(in crate::world) fn step_down(&mut self, n: u8, term: u64) {
        if self.metad.leader == Some(n) || !self.member(n).is_deposed {
            return;
        }
        if !self.runs(Proc::Metad(n)) {
            return self.act_at(self.now + 5_000, Act::StepDown { member: n, term });
        }
        self.metad_input(n, Input::LostLeadership);
        self.member(n).is_deposed = false;
        self.end_sessions(n);
    }

    /// Elects a random member that reaches a majority, after committing the proposals that
    /// survived. Retries later if there is no such member. Does nothing if `term` has ended or has
    /// a leader.
    pub(in crate::world) fn elect(&mut self, term: u64) {
        if term != self.metad.term || self.metad.leader.is_some() {
            return;
        }
        let fit: Vec<u8> = (0..self.plan.sizes.metads)
            .filter(|n| self.has_majority(*n))
            .collect();
        if fit.is_empty() {
            return self.act_at(self.now + 10_000, Act::Elect { term });
        }
        let leader = self.log_rng.pick(&fit);
        trace!(self, "metad-{} leads", leader + 1);
        for command in std::mem::take(&mut self.metad.in_doubt) {
            self.commit(command, None);
        }
        self.check_replay();
        if self.member(leader).is_deposed {
            self.metad_input(leader, Input::LostLeadership);
            self.member(leader).is_deposed = false;
            self.end_sessions(leader);
        }
        self.metad.leader = Some(leader);
        self.metad.last_commit_at = self.now;
        self.apply_through(leader, self.metad.log.len());
        assert_eq!(
            self.member(leader).meta.hash(),
            self.metad.meta.hash(),
            "R11: every member comes to the same state"
        );
        self.metad_input(leader, Input::BecameLeader);
        self.push_updates(leader);
    }
}
