//! Measures this router's load, and keeps the other routers' loads as metad reports them (ADR 94).

use crate::process::busy::SWEEP_INTERVAL;
use crate::process::state::Process;
use parking_lot::Mutex;
use seamlog_wire::routers::{IssuerFailure, RouterLoad};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// A rate is the mean over this many rounds of check-ins.
const RATE_ROUNDS: usize = 4;
/// The router asks for the others' loads when they are this old.
const REFRESH_AFTER: Duration = Duration::from_millis(1_500);
/// Clients get no loads that are older than this.
const VALID_FOR: Duration = Duration::from_secs(10);

pub struct Loads {
    /// The address at which clients may reach this router.
    addr: Option<String>,
    measured: Mutex<Measured>,
    /// When metad last reported the other routers' loads, and those loads.
    others: Mutex<Option<(Instant, Vec<RouterLoad>)>>,
}

#[derive(Default)]
struct Measured {
    /// The totals of written and read bytes at the ends of the last rounds, oldest first.
    totals: VecDeque<(Instant, [u64; 2])>,
    swept_at: Option<Instant>,
    takes_clients: bool,
    issuer_failure: Option<IssuerFailure>,
}

impl Measured {
    fn rates(&self) -> [u64; 2] {
        let (Some((then, old)), Some((now, new))) = (self.totals.front(), self.totals.back())
        else {
            return [0; 2];
        };
        let ms = (*now - *then).as_millis().max(1) as u64;
        [0, 1].map(|kind| (new[kind] - old[kind]) * 1_000 / ms)
    }
}

impl Loads {
    pub fn new(addr: Option<String>) -> Self {
        Loads {
            addr,
            measured: Mutex::default(),
            others: Mutex::default(),
        }
    }

    /// Reads the counters of `process`. The caller does so once in each round.
    pub fn measure(&self, process: &Process) {
        let now = Instant::now();
        let metrics = &process.metrics;
        let mut measured = self.measured.lock();
        let totals = [metrics.append_bytes.get(), metrics.tail_bytes.get()];
        if measured.totals.len() > RATE_ROUNDS {
            measured.totals.pop_front();
        }
        measured.totals.push_back((now, totals));
        if measured
            .swept_at
            .is_none_or(|at| now >= at + SWEEP_INTERVAL)
        {
            measured.swept_at = Some(now);
            process.busy.sweep();
        }
    }

    pub fn set_takes_clients(&self, takes_clients: bool) {
        self.measured.lock().takes_clients = takes_clients;
    }

    /// Returns the failure before.
    pub fn set_issuer_failure(&self, failure: Option<IssuerFailure>) -> Option<IssuerFailure> {
        std::mem::replace(&mut self.measured.lock().issuer_failure, failure)
    }

    pub fn own(&self, process: &Process) -> RouterLoad {
        let measured = self.measured.lock();
        let [write_bytes_per_s, read_bytes_per_s] = measured.rates();
        RouterLoad {
            name: process.name.clone(),
            zone: process.zone.clone(),
            addr: self.addr.clone(),
            write_bytes_per_s,
            read_bytes_per_s,
            commit_memory_percent: process.metrics.commit_memory_percent.get() as u8,
            issuer_failure: measured.issuer_failure.clone(),
            busy_connections: process.busy.count(),
            takes_clients: measured.takes_clients && !process.stop.is_cancelled(),
        }
    }

    pub fn others(&self) -> Vec<RouterLoad> {
        let others = self.others.lock();
        let valid = others.as_ref().filter(|(at, _)| at.elapsed() < VALID_FOR);
        valid.map(|(_, all)| all.clone()).unwrap_or_default()
    }

    /// Returns whether the next check-in should ask for the others' loads.
    pub fn needs_others(&self) -> bool {
        let others = self.others.lock();
        (others.as_ref()).is_none_or(|(at, _)| at.elapsed() >= REFRESH_AFTER)
    }

    /// Takes the loads of `all` routers from metad.
    pub fn set_others(&self, process: &Process, mut all: Vec<RouterLoad>) {
        all.retain(|router| router.name != process.name);
        *self.others.lock() = Some((Instant::now(), all));
    }
}
