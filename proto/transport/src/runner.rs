//! Runs a pure core in real time. Every shell uses this loop:
//!
//! ```text
//! loop {
//!     let input = select! { input = inbox.recv() => input, () = alarm.rings() => Input::Tick };
//!     runner.step(input, &shared);
//!     while let Some(effect) = runner.next_effect() { carry_out(effect) }
//! }
//! ```
//!
//! A shell may also keep the runner behind a lock and step it from many tasks. One task then waits
//! on a clone of the alarm.

use crate::clock::Clock;
#[cfg(feature = "sim")]
use crate::memory::{Seen, probe};
use parking_lot::Mutex;
use seamlog_wire::{Machine, Tick};
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, Sleep};

/// An alarm that nobody sets rings after this time. The early tick does no harm.
const IDLE: Duration = Duration::from_secs(24 * 3600);

/// A [`Machine`] with its timer and the effects that the shell has not yet carried out.
pub struct Runner<M: Machine> {
    /// The core. Only [`Runner::step`] sets the alarm, so call it after changing a deadline here.
    pub machine: M,
    /// Rings when the machine needs its tick input, and sometimes earlier.
    pub alarm: Alarm,
    effects: VecDeque<M::Effect>,
}

impl<M: Machine + 'static> Runner<M> {
    /// Wraps `machine`, which gets its time from `clock`, and sets the alarm to its first deadline.
    /// Panics outside a tokio runtime.
    pub fn new(machine: M, clock: Clock) -> Self {
        let sleep = Arc::new(Mutex::new(Box::pin(tokio::time::sleep(IDLE))));
        let alarm = Alarm { clock, sleep };
        alarm.ring_by(machine.next_deadline());
        Runner {
            machine,
            alarm,
            effects: VecDeque::new(),
        }
    }

    /// Gives the machine `input`, lets it do the follow-up work (`settle`), queues its effects and
    /// sets the alarm.
    pub fn step(&mut self, input: M::Input, shared: &M::Shared) {
        self.step_at(self.alarm.clock.now(), input, shared);
        self.alarm.ring_by(self.machine.next_deadline());
    }

    /// Like [`Runner::step`], for a shell whose clock can pause. Does not set the alarm: the shell
    /// waits for [`Machine::next_deadline`] on its own clock.
    pub fn step_at(&mut self, now: Tick, input: M::Input, shared: &M::Shared) {
        self.take_at(now, input, shared);
        self.settle_at(now, shared);
    }

    /// The first half of [`Runner::step`], for a shell that settles once for several inputs.
    pub fn take(&mut self, input: M::Input, shared: &M::Shared) {
        self.take_at(self.alarm.clock.now(), input, shared);
    }

    /// The second half of [`Runner::step`]. Call it before [`Runner::next_effect`].
    pub fn settle(&mut self, shared: &M::Shared) {
        self.settle_at(self.alarm.clock.now(), shared);
        self.alarm.ring_by(self.machine.next_deadline());
    }

    fn take_at(&mut self, now: Tick, input: M::Input, shared: &M::Shared) {
        #[cfg(feature = "sim")]
        probe(&self.machine, Seen::Input(&input));
        self.queue_effects(|machine, out| machine.take(now, input, shared, out));
    }

    fn settle_at(&mut self, now: Tick, shared: &M::Shared) {
        self.queue_effects(|machine, out| machine.settle(now, shared, out));
        #[cfg(feature = "sim")]
        probe(&self.machine, Seen::Stepped);
    }

    fn queue_effects(&mut self, call: impl FnOnce(&mut M, &mut Vec<M::Effect>)) {
        // Both conversions keep the allocation.
        let mut out = Vec::from(std::mem::take(&mut self.effects));
        call(&mut self.machine, &mut out);
        self.effects = out.into();
    }

    /// Removes and returns the oldest effect that the shell has not yet carried out.
    pub fn next_effect(&mut self) -> Option<M::Effect> {
        #[cfg(feature = "sim")]
        if !probe(&self.machine, Seen::Effect(self.effects.front()?)) {
            self.effects.clear();
        }
        self.effects.pop_front()
    }
}

/// A timer that any task may bring forward while one task waits for it. Clones share the timer.
#[derive(Clone)]
pub struct Alarm {
    clock: Clock,
    /// Ends at the next ring: `IDLE` after the last one, unless `ring_by` has brought it forward.
    sleep: Arc<Mutex<Pin<Box<Sleep>>>>,
}

impl Alarm {
    /// Makes the alarm ring at `deadline`, unless it is set to ring earlier. `None` changes
    /// nothing. Most deadlines move later with every input, and one early tick costs less than
    /// resetting the timer each time.
    pub fn ring_by(&self, deadline: Option<Tick>) {
        let Some(deadline) = deadline else { return };
        let at = self.clock.instant(deadline);
        let mut sleep = self.sleep.lock();
        if at < sleep.deadline() {
            sleep.as_mut().reset(at);
        }
    }

    /// Waits until the alarm rings, and clears it. The caller must then step the machine with its
    /// tick input, which sets the alarm again. Cancelling the wait loses nothing.
    pub async fn rings(&self) {
        std::future::poll_fn(|context| {
            let mut sleep = self.sleep.lock();
            let poll = sleep.as_mut().poll(context);
            poll.map(|()| sleep.as_mut().reset(Instant::now() + IDLE))
        })
        .await;
    }
}
