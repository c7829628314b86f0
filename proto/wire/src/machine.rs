//! The interface that every pure core offers to its shell and to the simulator.

use crate::Tick;

/// A deterministic state machine: inputs go in, effects come out, and the caller does the I/O.
///
/// `now` is the caller's monotonic clock and never goes back. The caller carries out the effects
/// in the order in which the machine pushed them to `out`.
pub trait Machine {
    /// An event that the machine reacts to: a message, a finished disk write, a timer tick.
    type Input;
    /// An action that the machine asks its caller to carry out.
    type Effect;
    /// State that the machine reads but does not own, such as the cluster's metadata, or `()`.
    type Shared: ?Sized;

    /// Applies one input. The machine may leave follow-up work for [`Machine::settle`].
    fn take(
        &mut self,
        now: Tick,
        input: Self::Input,
        shared: &Self::Shared,
        out: &mut Vec<Self::Effect>,
    );

    /// Does the work that follows from the inputs taken since the last call.
    fn settle(&mut self, now: Tick, shared: &Self::Shared, out: &mut Vec<Self::Effect>);

    /// Returns the time at which the machine needs its tick input, or `None` if no timer runs.
    /// An early tick does no harm.
    fn next_deadline(&self) -> Option<Tick>;

    /// Takes one input and settles.
    fn step(
        &mut self,
        now: Tick,
        input: Self::Input,
        shared: &Self::Shared,
        out: &mut Vec<Self::Effect>,
    ) {
        self.take(now, input, shared, out);
        self.settle(now, shared, out);
    }
}
