//! Limits the rate of one principal with a token bucket. Its tasks wait in the order of their
//! arrival, and each gets a turn: the right to proceed and be charged (ADR 73).

use parking_lot::Mutex;
use seamlog_transport::clock::Clock;
use seamlog_wire::token_bucket::TokenBucket;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::{Notify, futures::Notified};

/// A waiting task notices a new rate within this time.
const RECHECK: Duration = Duration::from_millis(250);

/// The throttles of all principals for one kind of work.
pub struct Throttles {
    clock: Clock,
    burst_us: u64,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    by_user: BTreeMap<Arc<str>, Arc<Throttle>>,
    /// The table drops its unused throttles when it has more than this many.
    sweep_above: usize,
}

impl Throttles {
    /// After a pause, a principal may use at once what its rate allows in `burst_us`.
    pub fn new(burst_us: u64) -> Self {
        Throttles {
            clock: Clock::new(),
            burst_us,
            table: Mutex::default(),
        }
    }

    /// Returns the throttle of `user`, and sets its rate; `None` means no limit. A throttle that is
    /// in debt outlives its tasks, so a client gains nothing by connecting again.
    pub fn of(&self, user: &Arc<str>, per_s: Option<u64>) -> Arc<Throttle> {
        let (mut table, now) = (self.table.lock(), self.clock.now());
        if table.by_user.len() > table.sweep_above {
            table
                .by_user
                .retain(|_, it| Arc::strong_count(it) > 1 || !it.bucket.lock().is_full(now));
            table.sweep_above = 2 * table.by_user.len();
        }
        let throttle = table.by_user.entry(user.clone()).or_insert_with(|| {
            Arc::new(Throttle {
                clock: self.clock,
                per_s: AtomicU64::new(u64::MAX),
                bucket: Mutex::new(TokenBucket::new(u64::MAX, self.burst_us)),
                queue: tokio::sync::Mutex::new(()),
                news: Notify::new(),
            })
        });
        throttle.set_rate(per_s);
        throttle.clone()
    }

    /// Gives each throttle the rate that `rate_of` returns for its principal.
    pub fn set_rates(&self, rate_of: impl Fn(&str) -> Option<u64>) {
        for (user, throttle) in &self.table.lock().by_user {
            throttle.set_rate(rate_of(user));
        }
    }
}

/// One principal's rate, and the tasks that wait for it.
pub struct Throttle {
    clock: Clock,
    /// The bucket's rate, which a task can read without a lock. `u64::MAX` means no limit.
    per_s: AtomicU64,
    bucket: Mutex<TokenBucket>,
    queue: tokio::sync::Mutex<()>,
    news: Notify,
}

impl Throttle {
    /// Returns the amount that may pass in a second. With `None` a task needs no turn.
    pub fn rate(&self) -> Option<u64> {
        Some(self.per_s.load(Relaxed)).filter(|per_s| *per_s < u64::MAX)
    }

    fn set_rate(&self, per_s: Option<u64>) {
        let per_s = per_s.unwrap_or(u64::MAX);
        if self.per_s.swap(per_s, Relaxed) != per_s {
            self.bucket.lock().set_rate(self.clock.now(), per_s);
            self.news.notify_waiters();
        }
    }

    /// Returns a future that ends soon after a task waits for the rate, or the rate changes.
    pub fn news(&self) -> Notified<'_> {
        self.news.notified()
    }

    /// Adds `cost` to what the next turn waits for.
    pub fn charge(&self, cost: u64) {
        if self.rate().is_some() {
            self.bucket.lock().take(self.clock.now(), cost);
        }
    }

    /// Returns how long the next turn must wait.
    pub fn delay(&self) -> Duration {
        Duration::from_micros(self.bucket.lock().wait_us(self.clock.now()))
    }

    /// Returns a turn that costs `cost`, if that needs no wait.
    pub fn try_turn(&self, cost: u64) -> Option<Turn<'_>> {
        let place = self.queue.try_lock().ok()?;
        self.delay().is_zero().then(|| Turn {
            throttle: self,
            cost,
            _place: place,
        })
    }

    /// Waits until all earlier turns have ended and are paid for. A cancelled call costs nothing.
    pub async fn turn(&self, cost: u64) -> Turn<'_> {
        let place = self.queue.lock().await;
        while let Some(delay) = Some(self.delay()).filter(|delay| !delay.is_zero()) {
            self.news.notify_waiters();
            tokio::time::sleep(delay.min(RECHECK)).await;
        }
        Turn {
            throttle: self,
            cost,
            _place: place,
        }
    }
}

/// Keeps the principal's other tasks waiting while this one finds out what its work costs.
pub struct Turn<'t> {
    throttle: &'t Throttle,
    /// What the principal pays when the turn is dropped.
    cost: u64,
    _place: tokio::sync::MutexGuard<'t, ()>,
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.throttle.charge(self.cost);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{Instant, timeout};

    #[tokio::test]
    async fn the_tasks_of_a_principal_share_its_rate() {
        let throttles = Throttles::new(0);
        let began = Instant::now();
        let pass = async || drop(throttles.of(&"a".into(), Some(1_000)).turn(20).await);
        tokio::join!(pass(), pass(), pass());
        assert!(began.elapsed() >= Duration::from_millis(39));
    }

    #[tokio::test]
    async fn a_debt_outlives_its_connection_and_ends_with_its_quota() {
        let throttles = Throttles::new(0);
        drop(throttles.of(&"a".into(), Some(1)).turn(1_000).await);
        for other in 0..100 {
            let other = throttles.of(&other.to_string().into(), Some(1));
            assert!(other.try_turn(0).is_some());
        }
        assert!(throttles.table.lock().by_user.len() < 10);
        let throttle = throttles.of(&"a".into(), Some(1));
        assert!(throttle.try_turn(1).is_none());
        let mut turn = std::pin::pin!(throttle.turn(1));
        assert!(timeout(RECHECK / 10, &mut turn).await.is_err());
        throttles.set_rates(|_| None);
        assert!(timeout(80 * RECHECK, turn).await.is_ok());
    }
}
