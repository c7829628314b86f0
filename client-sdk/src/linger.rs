//! Wakes a producer's loop when a batch's linger time ends. The timer has its own thread, because
//! tokio's timers round up to milliseconds twice: a linger of 1 ms would last up to 2 ms.

use parking_lot::Mutex;
use seamlog_work::{Bell, Next, Work, Worker};
use std::collections::VecDeque;
use std::sync::{Arc, OnceLock};
use std::time::Instant;
use tokio::sync::Notify;

#[derive(Default)]
struct Wakeups {
    /// When to wake whom, earliest first.
    queue: VecDeque<(Instant, Arc<Notify>)>,
    /// Tells the thread to end.
    stop: bool,
}

/// A precise timer. Its thread starts at the first use and ends when the timer is dropped.
#[derive(Default)]
pub(crate) struct LingerTimer {
    wakeups: Arc<Mutex<Wakeups>>,
    /// Wakes the thread when the earliest time or `stop` has changed.
    changed: Bell,
    thread_started: OnceLock<()>,
}

impl LingerTimer {
    /// Makes the thread notify `wake` once at `at`, never earlier. Returns at once, and does not
    /// replace earlier requests.
    pub fn wake_at(&self, at: Instant, wake: &Arc<Notify>) {
        self.thread_started.get_or_init(|| {
            let work = TimerLoop(Arc::clone(&self.wakeups));
            Worker::start("seam-linger", self.changed.clone(), work).expect("a thread can start");
        });
        let mut wakeups = self.wakeups.lock();
        let index = wakeups.queue.partition_point(|(due, _)| *due <= at);
        wakeups.queue.insert(index, (at, Arc::clone(wake)));
        drop(wakeups);
        if index == 0 {
            self.changed.ring();
        }
    }
}

impl Drop for LingerTimer {
    fn drop(&mut self) {
        self.wakeups.lock().stop = true;
        self.changed.ring();
    }
}

/// The work of the timer's thread.
struct TimerLoop(Arc<Mutex<Wakeups>>);

impl Work for TimerLoop {
    fn turn(&mut self) -> Next {
        let mut wakeups = self.0.lock();
        if wakeups.stop {
            return Next::End;
        }
        let now = Instant::now();
        while let Some((_, wake)) = wakeups.queue.pop_front_if(|(due, _)| *due <= now) {
            wake.notify_one();
        }
        Next::Wait(wakeups.queue.front().map(|(due, _)| *due))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test]
    async fn wakes_in_order_and_never_early() {
        let timer = LingerTimer::default();
        let (late, early) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let start = Instant::now();
        timer.wake_at(start + Duration::from_millis(60), &late);
        timer.wake_at(start + Duration::from_millis(20), &early);
        early.notified().await;
        assert!(start.elapsed() >= Duration::from_millis(20));
        late.notified().await;
        assert!(start.elapsed() >= Duration::from_millis(60));
    }
}
