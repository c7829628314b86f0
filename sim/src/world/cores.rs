//! Steps the core of any tier through [`Machine`], on the clock and timer of its process.

use super::World;
use super::event::{Proc, What};
use super::plan::Drift;
use seam_wire::{Machine, Tick};

/// A core that the world can step.
pub trait Core: Machine {
    /// Asserts the core's own invariants. The world calls this after every input.
    fn check(&self) {}
}

impl World {
    /// Gives one input to a core of process `who`, carries out the effects and sets the timer.
    ///
    /// `locate` finds the core and the state that it reads. If it returns `None`, the input is
    /// dropped. A planned crash can end the process between two effects.
    pub(super) fn step_core<C: Core>(
        &mut self,
        who: Proc,
        input: C::Input,
        locate: impl FnOnce(&mut World) -> Option<(&mut C, &C::Shared)>,
        mut carry_out: impl FnMut(&mut World, C::Effect),
    ) {
        let now = self.clock(who);
        let Some((core, shared)) = locate(self) else {
            return;
        };
        let mut effects = Vec::new();
        core.step(now, input, shared, &mut effects);
        core.check();
        let deadline = core.next_deadline();
        for effect in effects {
            if let Proc::Segd(n) = who {
                match self.segd(n).dies_after {
                    Some((0, down_us)) => return self.crash(who, down_us),
                    Some((ref mut left, _)) => *left -= 1,
                    None => {}
                }
            }
            carry_out(self, effect);
        }
        // A router has many cores and one timer, which it sets at the end of each event.
        if !matches!(who, Proc::Router(_)) {
            self.wake_at(who, deadline);
        }
    }

    /// Returns the process's own clock, which starts at 0 with the process and may drift.
    pub(super) fn clock(&self, who: Proc) -> Tick {
        Tick(self.drift(who).local_us(self.now - self.state(who).started))
    }

    fn drift(&self, who: Proc) -> Drift {
        let index = self.plan.sizes.index(who);
        self.plan.drift.get(index).copied().unwrap_or_default()
    }

    /// Returns whether `deadline` has passed. If it has not, sets the timer for it again.
    pub(super) fn is_due_or_rearm(&mut self, who: Proc, deadline: Option<Tick>) -> bool {
        let is_due = deadline.is_some_and(|at| at <= self.clock(who));
        self.wake_at(who, deadline.filter(|_| !is_due));
        is_due
    }

    /// Schedules a wake-up at `deadline` on the process's clock, unless an earlier one is pending.
    pub(super) fn wake_at(&mut self, who: Proc, deadline: Option<Tick>) {
        let Some(deadline) = deadline else { return };
        let now = self.now;
        let after = self.drift(who).true_us(deadline.0);
        let state = self.state_mut(who);
        let at = state.started.saturating_add(after).max(now + 1);
        if state.wake_at.is_none_or(|set| at < set || set <= now) {
            state.wake_at = Some(at);
            self.at(at, who, What::Wake);
        }
    }
}
