//! Runs one closed or open loop, waits for its acks and deliveries, and returns its figures.

use super::{Settings, backlog, busy::BusySince, pacer, sender::Sender, shared::Shared};
use crate::environment::ProcessorTicks;
use crate::measure::{schedule::due_times, window::Window};
use crate::report::bench::Loop;
use crate::target::TargetError;
use parking_lot::Mutex;
use std::sync::{Arc, atomic::Ordering::Relaxed};
use tokio::sync::watch;
use tokio::time::{sleep_until, timeout_at};

/// The delay before an open loop's first record, in which the generator's thread starts.
const START_DELAY_US: u64 = 50_000;
/// An open loop keeps at most these bytes in flight, and at most these seconds of its load. A
/// longer queue would make the appends of an overloaded cluster miss their deadline.
const IN_FLIGHT_BYTES: u64 = 32 << 20;
const IN_FLIGHT_S: u64 = 5;
/// The SDK needs about this much for each queued record, beside its value.
const QUEUED_RECORD_BYTES: u64 = 128;

/// The two parts of a loop.
#[derive(Clone, Copy)]
pub struct Length {
    pub warm_up_us: u64,
    pub measured_us: u64,
}

pub struct Loops<'a> {
    pub shared: Arc<Shared>,
    pub sender: Arc<Mutex<Sender>>,
    pub settings: &'a Settings,
    /// Ends the running loop early. It has no figures if it was still warming up.
    pub stop: watch::Receiver<bool>,
}

/// The counters at the start of a loop.
struct Begun {
    busy: BusySince,
    ticks: Option<ProcessorTicks>,
}

impl Loops<'_> {
    pub fn is_stopped(&self) -> bool {
        *self.stop.borrow()
    }

    /// Keeps the workload's window of appends in flight.
    pub async fn closed(&self, length: Length) -> Result<Option<Loop>, TargetError> {
        let shared = &self.shared;
        let clock = shared.clock;
        let from_us = clock.now_us() + length.warm_up_us;
        let end_us = from_us + length.measured_us;
        let begun = self.begin(Window::new(from_us, end_us));
        let mut busy_us = 0;
        while let now_us = clock.now_us()
            && now_us < end_us
            && !self.is_stopped()
        {
            let room = u64::from(self.settings.own.window) - shared.in_flight.load(Relaxed);
            (0..room).try_for_each(|_| self.sender.lock().send(clock.now_us()))?;
            busy_us += clock.now_us() - now_us;
            let _ = timeout_at(clock.at(end_us).into(), shared.answered.notified()).await;
            tokio::task::coop::consume_budget().await;
        }
        shared.meter.lock().window.end_us = end_us.min(clock.now_us());
        Ok(self.finish(begun, busy_us).await)
    }

    /// Sends `rate_per_s` records a second. If the workload has a backlog, the loop builds and
    /// drains it after the warm-up, and then goes on for the measured length.
    pub async fn open(&self, rate_per_s: u64, length: Length) -> Result<Option<Loop>, TargetError> {
        let Loops {
            shared, settings, ..
        } = self;
        let clock = shared.clock;
        let start_us = clock.now_us() + START_DELAY_US;
        let from_us = start_us + length.warm_up_us;
        let begun = self.begin(Window::new(from_us, u64::MAX));
        let seed = settings.poisson.then_some(settings.seed);
        let schedule = due_times(rate_per_s, seed, Window::new(start_us, u64::MAX));
        let fitting = IN_FLIGHT_BYTES / (settings.record_bytes() + QUEUED_RECORD_BYTES);
        let in_flight_max = fitting.min(rate_per_s.saturating_mul(IN_FLIGHT_S)).max(1);
        let sender = Arc::clone(&self.sender);
        let (end, paced) = pacer::start(Arc::clone(shared), sender, schedule, in_flight_max);
        let steer = async {
            let mut backlog = None;
            let mut end_us = from_us + length.measured_us;
            if settings.own.backlog_bytes > 0 {
                sleep_until(clock.at(from_us).into()).await;
                backlog = Some(backlog::build_and_drain(shared, settings, rate_per_s).await);
                end_us = clock.now_us() + length.measured_us;
            }
            end.set(end_us);
            shared.meter.lock().window.end_us = end_us;
            sleep_until(clock.at(end_us).into()).await;
            Ok(backlog)
        };
        let mut stop = self.stop.clone();
        let steer_or_stop = async {
            tokio::select! {
                backlog = steer => return backlog,
                _ = stop.wait_for(|is_stopped| *is_stopped) => {}
            }
            end.set(clock.now_us());
            shared.meter.lock().window.end_us = clock.now_us();
            shared.reading.send_replace(settings.own.readers() > 0);
            Ok(None)
        };
        let (backlog, mut paced) = tokio::try_join!(steer_or_stop, paced)?;
        let Some(found) = self.finish(begun, paced.busy_us).await else {
            return Ok(None);
        };
        let unsent = (paced.unsent_us as f64 / 1e6 * rate_per_s as f64).ceil() as u64;
        Ok(Some(Loop {
            rate_per_s,
            overdue: found.overdue + unsent,
            unsent,
            lateness: paced.lateness,
            timer_delays: paced.delays.take(),
            priority: paced.priority,
            backlog,
            ..found
        }))
    }

    fn begin(&self, window: Window) -> Begun {
        let mut meter = self.shared.meter.lock();
        meter.window = window;
        meter.overdue = 0;
        meter.measured = Default::default();
        Begun {
            busy: BusySince::now(),
            ticks: ProcessorTicks::now(),
        }
    }

    /// Call it when the last record is sent. The generator has spent `sending_us` on the records.
    async fn finish(&self, begun: Begun, sending_us: u64) -> Option<Loop> {
        let shared = &self.shared;
        let busy_share = begun.busy.share(sending_us);
        let ticks = ProcessorTicks::now().zip(begun.ticks);

        // Each append has an outcome within its deadline, which a quota can extend.
        while !shared.count_down(|| shared.in_flight.load(Relaxed)).await {
            seam_ops::activity::say("the last appends still wait; a quota may hold them back");
        }
        if self.settings.own.readers() > 0 {
            shared.await_readers().await;
        }
        let mut meter = shared.meter.lock();
        let seconds = meter.window.len_us() as f64 / 1e6;
        (seconds > 0.0).then(|| Loop {
            seconds,
            records_per_s: meter.measured.acked as f64 / seconds,
            mib_per_s: meter.measured.acked_bytes as f64 / f64::from(1 << 20) / seconds,
            overdue: meter.overdue,
            failed: meter.measured.failed,
            append: meter.measured.append.take(),
            tail: meter.measured.tail.take(),
            busy_share,
            steal_share: ticks.map(|(after, before)| after.steal_share_since(before)),
            ..Loop::default()
        })
    }
}
