//! Limits the clusters of one process, because `cargo test` starts a test for each CPU.

use parking_lot::{Condvar, Mutex};

const CLUSTERS_MAX: usize = 2;

static CLUSTERS: Mutex<usize> = Mutex::new(0);
static RELEASED: Condvar = Condvar::new();

/// The right to run a cluster. A test must drop one before it asks for the next.
pub struct Permit(());

impl Permit {
    pub fn acquire() -> Self {
        let mut clusters = CLUSTERS.lock();
        RELEASED.wait_while(&mut clusters, |count| *count == CLUSTERS_MAX);
        *clusters += 1;
        Permit(())
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        *CLUSTERS.lock() -= 1;
        RELEASED.notify_one();
    }
}
