//! Counts the client connections that carry records (ADR 94).
//!
//! A connection counts from the moment at which it has carried [`BUSY_BYTES`], and until it closes
//! or carries less between two sweeps. A client that moves therefore shows at once at both routers.

use parking_lot::Mutex;
use seamlog_service::metrics::Gauge;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The time between two calls of [`BusyConnections::sweep`].
pub const SWEEP_INTERVAL: Duration = Duration::from_secs(2);
const BUSY_BYTES: u64 = 16 << 10;

pub struct BusyConnections {
    /// The busy connections, and those that have closed since the last sweep.
    listed: Mutex<Vec<Weak<Activity>>>,
    count: Gauge,
}

/// What one connection has carried.
pub struct Activity {
    all: Arc<BusyConnections>,
    /// The bytes since the last sweep that has seen the connection.
    bytes: AtomicU64,
    is_busy: AtomicBool,
}

impl BusyConnections {
    /// Creates an empty set that keeps its size in `count`.
    pub fn new(count: Gauge) -> Arc<Self> {
        let listed = Mutex::default();
        Arc::new(BusyConnections { listed, count })
    }

    pub fn count(&self) -> u32 {
        u32::try_from(self.count.get()).unwrap_or(0)
    }

    /// Returns the activity of a new connection.
    pub fn track(self: &Arc<Self>) -> Arc<Activity> {
        Arc::new(Activity {
            all: self.clone(),
            bytes: AtomicU64::new(0),
            is_busy: AtomicBool::new(false),
        })
    }

    /// Stops counting the connections that have become quiet. It visits no idle connection.
    pub fn sweep(&self) {
        self.listed.lock().retain(|activity| {
            let Some(activity) = activity.upgrade() else {
                return false;
            };
            let is_busy = activity.bytes.swap(0, Relaxed) >= BUSY_BYTES;
            if !is_busy {
                activity.is_busy.store(false, Relaxed);
                self.count.dec();
            }
            is_busy
        });
    }
}

impl Activity {
    /// Notes that the connection has carried a batch of this size.
    pub fn note(self: &Arc<Self>, bytes: u64) {
        let total = self.bytes.fetch_add(bytes, Relaxed) + bytes;
        if total >= BUSY_BYTES && !self.is_busy.load(Relaxed) && !self.is_busy.swap(true, Relaxed) {
            self.all.count.inc();
            self.all.listed.lock().push(Arc::downgrade(self));
        }
    }
}

impl Drop for Activity {
    fn drop(&mut self) {
        if *self.is_busy.get_mut() {
            self.all.count.dec();
        }
    }
}

#[test]
fn a_connection_counts_from_its_first_bytes_until_it_is_quiet_or_closed() {
    let registry = seamlog_service::metrics::Registry::new("router");
    let all = BusyConnections::new(registry.gauge_with("busy", "Busy", &[]));
    let [steady, closing, quiet, light] = [(); 4].map(|()| all.track());
    for activity in [&steady, &steady, &closing, &quiet] {
        activity.note(BUSY_BYTES);
    }
    light.note(BUSY_BYTES - 1);
    assert_eq!(all.count(), 3);
    drop(closing);
    assert_eq!(all.count(), 2);
    all.sweep();
    steady.note(BUSY_BYTES);
    all.sweep();
    assert_eq!(all.count(), 1);
    drop((quiet, light));
    assert_eq!(all.count(), 1);
}
