//! Makes tasks wait for a [`Throttle`], in the order of their arrival.

use seam_transport::clock::Clock;
use seam_wire::Tick;
use segd_core::fill::Throttle;

/// Limits the tasks that share it to one rate. A step is one read of batches.
pub struct Pacer {
    throttle: parking_lot::Mutex<Throttle>,
    /// Held by the task whose step comes next.
    turn: tokio::sync::Mutex<()>,
    clock: Clock,
}

impl Pacer {
    pub fn new(bytes_per_s: u64, clock: Clock) -> Self {
        Pacer {
            throttle: Throttle::new(bytes_per_s).into(),
            turn: Default::default(),
            clock,
        }
    }

    /// Returns how many bytes one step should move.
    pub fn step_bytes(&self) -> u32 {
        self.throttle.lock().step_bytes()
    }

    /// Returns the minimum cost of a step, in bytes.
    pub fn fee_bytes(&self) -> usize {
        self.throttle.lock().fee_bytes() as usize
    }

    /// Waits until a step may begin, and charges its minimum cost. Steps may overlap. Cancel safe.
    pub async fn begin_step(&self) {
        let _turn = self.turn.lock().await;
        while let Err(at) = self.try_begin_step() {
            tokio::time::sleep_until(self.clock.instant(at)).await;
        }
    }

    /// Delays later steps for the `bytes` that a step has moved beyond its minimum cost.
    pub fn end_step(&self, bytes: usize) {
        self.throttle.lock().end_step(bytes as u64);
    }

    fn try_begin_step(&self) -> Result<(), Tick> {
        self.throttle.lock().begin_step(self.clock.now())
    }
}
