//! Runs the loops of a workload one after the other, and prints a line every few seconds.

use super::loops::{Length, Loops};
use super::{marks::Watcher, search::Search, shared::Shared};
use crate::progress;
use crate::report::bench::{Bench, SearchStep};
use crate::report::text::duration;
use crate::{target::TargetError, workload::Pace};
use std::time::Duration;

/// A short trial of a search measures for at most this time, after at most this warm-up.
const TRIAL_US: u64 = 5_000_000;
const TRIAL_WARM_UP_US: u64 = 1_000_000;
/// Readers sustain a rate if their p99 exceeds that of the acks by at most this time.
const READERS_DELAY_US: u64 = 1_000_000;
const LINE_INTERVAL: Duration = Duration::from_secs(3);

/// Runs the closed loop and then the open one, and puts their figures into `bench`.
pub async fn run(loops: &Loops<'_>, bench: &mut Bench) -> Result<(), TargetError> {
    let workload = &loops.settings.own;
    let length = Length {
        warm_up_us: workload.warm_up_us,
        measured_us: workload.duration_us,
    };
    if workload.window > 0 {
        progress::say(&format!("closed loop, {} in flight", workload.window));
        bench.closed = loops.closed(length).await?;
    }
    let closed_rate = bench.closed.as_ref().map_or(0.0, |it| it.records_per_s);
    let rate = match workload.pace {
        _ if loops.is_stopped() => return Ok(()),
        Pace::Skipped => return Ok(()),
        Pace::QuarterOfClosed => (closed_rate as u64 / 4).max(1),
        Pace::Fixed(rate) => rate,
        Pace::Search { p99_us, first_rate } => {
            return search(loops, length, p99_us, first_rate, bench).await;
        }
    };
    progress::say(&format!("open loop, {rate} records/s"));
    bench.open = loops.open(rate, length).await?;
    Ok(())
}

/// Adds each trial to `bench`, and the figures of the last.
async fn search(
    loops: &Loops<'_>,
    full: Length,
    p99_us: u64,
    first_rate: u64,
    bench: &mut Bench,
) -> Result<(), TargetError> {
    let short = Length {
        warm_up_us: full.warm_up_us.min(TRIAL_WARM_UP_US),
        measured_us: full.measured_us.min(TRIAL_US),
    };
    let mut search = Search::new(first_rate);
    loop {
        let rate_per_s = search.trial.rate_per_s;
        let confirms = search.trial.confirms;
        let (verb, length) = if confirms {
            ("confirming", full)
        } else {
            ("trying", short)
        };
        progress::say(&format!("{verb} {rate_per_s} records/s"));
        let found = loops.open(rate_per_s, length).await?;
        let Some(found) = found.filter(|_| !loops.is_stopped()) else {
            return Ok(());
        };
        let append_p99_us = found.append.summary().p99_us;
        let tail_p99_us = found.tail.summary().p99_us;
        let has_failed = loops.shared.meter.lock().errors.count > 0;
        let kept = append_p99_us <= p99_us
            && tail_p99_us <= p99_us.saturating_add(READERS_DELAY_US)
            && found.unsent == 0
            && !has_failed;
        bench.search.push(SearchStep {
            rate_per_s,
            confirms,
            append_p99_us,
            tail_p99_us,
            busy_share: found.busy_share,
            kept,
        });
        bench.open = Some(found);
        if has_failed || !search.proceed(kept) {
            return Ok(());
        }
    }
}

/// Prints what has happened since the previous line, and never returns.
pub async fn print_lines(shared: &Shared, watcher: &Watcher<'_>) {
    let mut ticks = tokio::time::interval(LINE_INTERVAL);
    loop {
        ticks.tick().await;
        let mut meter = shared.meter.lock();
        meter.advance(shared.clock.now_us());
        let point = std::mem::take(&mut meter.unprinted);
        let errors = meter.errors.count;
        drop(meter);
        if point.seconds == 0 {
            continue;
        }
        let acks = point.append.summary();
        let figure = |us| {
            if acks.count > 0 {
                duration(us)
            } else {
                "–".to_owned()
            }
        };
        let [p50, p99, max] = [acks.p50_us, acks.p99_us, acks.max_us].map(figure);
        progress::say(&format!(
            "{:.0} acks/s, {:.1} MiB/s, p50 {p50}, p99 {p99}, max {max}; {:.0} reads/s, \
             backlog {}; rolls {}, errors {errors}",
            point.per_s(point.acked),
            point.per_s(point.acked_bytes) / f64::from(1 << 20),
            point.per_s(point.read),
            point.backlog,
            watcher.rolls(),
        ));
    }
}
