//! Starts, crashes, pauses and resumes simulated processes.

use super::World;
use super::event::{Act, Proc, What};
use super::trace::trace;
use std::collections::VecDeque;

#[derive(Default)]
pub struct ProcState {
    /// Whether the process has started and not crashed. A paused process is up.
    pub up: bool,
    pub paused: bool,
    /// The number of times that the process has started.
    pub life: u32,
    /// The true time of the latest start, in microseconds.
    pub started: u64,
    /// The events that arrived during the current pause.
    pub held: VecDeque<What>,
    /// The true time for which the process's timer is set.
    pub wake_at: Option<u64>,
}

impl World {
    pub(super) fn state(&self, who: Proc) -> &ProcState {
        &self.procs[self.plan.sizes.index(who)]
    }

    pub(super) fn state_mut(&mut self, who: Proc) -> &mut ProcState {
        &mut self.procs[self.plan.sizes.index(who)]
    }

    /// Returns whether the process is up and not paused.
    pub(super) fn runs(&self, who: Proc) -> bool {
        let state = self.state(who);
        state.up && !state.paused
    }

    /// Starts a new incarnation of the process.
    pub(super) fn start(&mut self, who: Proc) {
        trace!(self, "start {who:?}");
        let now = self.now;
        let state = self.state_mut(who);
        *state = ProcState {
            up: true,
            life: state.life + 1,
            started: now,
            ..ProcState::default()
        };
        match who {
            Proc::Metad(n) => self.start_metad(n),
            Proc::Segd(n) => self.start_segd(n),
            Proc::Router(n) => self.start_router(n),
            Proc::Client(n) if n < self.plan.sizes.producers => self.start_producer(n),
            Proc::Client(n) => self.start_consumer(n - self.plan.sizes.producers),
        }
    }

    /// Kills the process if it is up, breaks its pipes, and schedules its restart in `down_us`.
    pub(super) fn crash(&mut self, who: Proc, down_us: u64) {
        if !self.state(who).up {
            return;
        }
        trace!(self, "crash {who:?}");
        self.stats.crashes += 1;
        let state = self.state_mut(who);
        state.up = false;
        state.paused = false;
        state.held.clear();
        let life = state.life;
        for pipe in self.net.pipes_of(who) {
            self.break_pipe(pipe);
        }
        match who {
            Proc::Metad(n) => self.crash_metad(n),
            Proc::Segd(n) => self.crash_segd(n),
            Proc::Router(n) => self.crash_router(n),
            Proc::Client(_) => {}
        }
        self.act_at(self.now + down_us.max(1), Act::Restart { who, life });
    }

    /// Freezes a running process for `for_us`. Its connections may time out meanwhile.
    pub(super) fn pause(&mut self, who: Proc, for_us: u64) {
        if !self.runs(who) {
            return;
        }
        self.stats.pauses += 1;
        let state = self.state_mut(who);
        state.paused = true;
        let life = state.life;
        self.act_at(self.now + for_us, Act::Resume { who, life });
        let timeout = self.now + self.net.plan.idle_us;
        for peer in self.plan.sizes.procs().filter(|peer| *peer != who) {
            self.act_at(timeout, Act::Idle { a: who, b: peer });
        }
        if let Proc::Metad(n) = who {
            self.metad_pauses(n);
        }
    }

    /// Continues a paused process and delivers the events that it missed, in order.
    pub(super) fn resume(&mut self, who: Proc) {
        let state = self.state_mut(who);
        if !state.paused {
            return;
        }
        state.paused = false;
        for what in std::mem::take(&mut state.held) {
            self.at(self.now, who, what);
        }
        if let Proc::Metad(n) = who {
            self.catch_up(n);
        }
        self.see_resume(who);
    }
}
