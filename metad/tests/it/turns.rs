//! Bounds how many tests run a cluster at once. On a busy machine with two cores, sixteen clusters
//! starve each other until none elects a leader.

use parking_lot::{Condvar, Mutex};

const TESTS_PER_CORE: usize = 2;

static RUNNING: Mutex<usize> = Mutex::new(0);
static ENDED: Condvar = Condvar::new();

struct Turn;

impl Turn {
    fn take() -> Turn {
        let most = TESTS_PER_CORE * std::thread::available_parallelism().unwrap().get();
        let mut running = RUNNING.lock();
        ENDED.wait_while(&mut running, |running| *running >= most);
        *running += 1;
        Turn
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        *RUNNING.lock() -= 1;
        ENDED.notify_one();
    }
}

/// Blocks until this test may run clusters. It keeps its turn until its thread ends.
pub fn wait_for_turn() {
    thread_local!(static TURN: Turn = Turn::take());
    TURN.with(|_| {});
}
