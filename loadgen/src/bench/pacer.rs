//! Sends the records of an open loop on their schedule, from a thread with raised priority.
//!
//! It waits for the cluster only when too many appends are in flight, which bounds the memory.
//! Latencies still count from the due times.

use super::{sender::Sender, shared::Shared};
use crate::drive::priority::{self, Priority};
use crate::measure::{latency::Latencies, lateness::Lateness};
use crate::target::TargetError;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::oneshot;

/// How long after the loop's end the thread still sends overdue records.
const GRACE_US: u64 = 2_000_000;
const ROOM_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// What the thread saw.
#[derive(Default)]
pub struct Paced {
    pub priority: Priority,
    /// How late it sent the records that the cluster did not hold back.
    pub lateness: Lateness,
    /// The delays of the same records.
    pub delays: Latencies,
    /// The time that it spent on making and queuing records.
    pub busy_us: u64,
    /// The length of the schedule's last part, which it did not send.
    pub unsent_us: u64,
}

/// The time at which the loop ends. Dropping it stops the thread.
pub struct End(Arc<AtomicU64>);

impl End {
    pub fn set(&self, us: u64) {
        self.0.store(us, Relaxed);
    }
}

impl Drop for End {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// Starts the thread, which runs until the time that the caller sets.
pub fn start(
    shared: Arc<Shared>,
    sender: Arc<Mutex<Sender>>,
    schedule_us: impl Iterator<Item = u64> + Send + 'static,
    in_flight_max: u64,
) -> (End, impl Future<Output = Result<Paced, TargetError>>) {
    let end_us = Arc::new(AtomicU64::new(u64::MAX));
    let end = End(Arc::clone(&end_us));
    let (report, result) = oneshot::channel();
    let thread = std::thread::Builder::new().name("generator".to_owned());
    let started = thread.spawn(move || {
        let sender = &mut sender.lock();
        let _ = report.send(pace(&shared, sender, schedule_us, in_flight_max, &end_us));
    });
    let result = async {
        started.map_err(|error| TargetError(format!("starting the generator: {error}")))?;
        let panicked = |_| TargetError("the generator panicked".to_owned());
        result.await.map_err(panicked)?
    };
    (end, result)
}

fn pace(
    shared: &Shared,
    sender: &mut Sender,
    schedule_us: impl Iterator<Item = u64>,
    in_flight_max: u64,
    end_us: &AtomicU64,
) -> Result<Paced, TargetError> {
    let clock = shared.clock;
    let mut paced = Paced {
        priority: priority::raise(),
        ..Paced::default()
    };
    let is_over = |now_us| now_us >= end_us.load(Relaxed).saturating_add(GRACE_US);
    let mut held_until_us = 0;
    for due_us in schedule_us.take_while(|due_us| *due_us < end_us.load(Relaxed)) {
        clock.block_until(due_us);
        let mut now_us = clock.now_us();
        while shared.in_flight.load(Relaxed) >= in_flight_max && !is_over(now_us) {
            std::thread::sleep(ROOM_POLL_INTERVAL);
            now_us = clock.now_us();
            held_until_us = now_us;
        }
        if is_over(now_us) {
            paced.unsent_us = end_us.load(Relaxed).saturating_sub(due_us);
            break;
        }
        if due_us > held_until_us {
            paced.lateness.record(due_us, now_us);
            paced.delays.record(now_us - due_us);
        }
        sender.send(due_us)?;
        paced.busy_us += clock.now_us() - now_us;
    }
    Ok(paced)
}
