//! Divides a resource of a server among principals, so that none can use it up (ADR 69).
//!
//! A pool's capacity is twice its limit. A principal may take more only while it holds less than is
//! still free. A lone principal can thus reach the limit, and a second one then half of it. The
//! rule ignores the size of the request, so small requests cannot starve a large one.
//!
//! Several pools can count against an outer pool, the *total*, which bounds their sum by the same
//! rule. A principal's *load* is what it holds plus half of what the others hold.

use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Weak};
use tokio::sync::{Notify, watch};

/// An amount of bytes, or of slots such as connections, that all principals share.
#[derive(Debug, Default)]
pub struct Pool {
    limit: usize,
    /// The outer pool, and the load there at which a principal may take no more from this one.
    total: Option<(Arc<Pool>, usize)>,
    used: AtomicUsize,
    shortages: AtomicU64,
    /// The number of calls that wait in [`Share::take`].
    waiting: AtomicUsize,
    freed: Notify,
    shares: Mutex<BTreeMap<Arc<str>, Weak<Share>>>,
}

impl Pool {
    /// Creates a pool of which one principal may hold `limit`.
    pub fn new(limit: usize) -> Arc<Pool> {
        Arc::new(Pool {
            limit,
            ..Pool::default()
        })
    }

    /// Creates an inner pool whose use also counts in this one, the total. A principal may take no
    /// more from it while its load in the total is `ceiling` or more. It still gets a sixteenth of
    /// `limit`, so that two pools cannot wait for each other.
    pub fn inner(self: &Arc<Self>, limit: usize, ceiling: usize) -> Arc<Pool> {
        Arc::new(Pool {
            limit,
            total: Some((self.clone(), ceiling)),
            ..Pool::default()
        })
    }

    /// Returns the pool that wakes this one's waiters.
    fn outermost(&self) -> &Pool {
        self.total
            .as_ref()
            .map_or(self, |(total, _)| total.as_ref())
    }

    /// Returns the share of the principal `user`. All its connections get the same one.
    pub fn share(self: &Arc<Self>, user: &Arc<str>) -> Arc<Share> {
        let mut shares = self.shares.lock();
        if let Some(share) = shares.get(user).and_then(Weak::upgrade) {
            return share;
        }
        let share = Arc::new(Share {
            pool: self.clone(),
            total: self.total.as_ref().map(|(total, _)| total.share(user)),
            user: user.clone(),
            held: AtomicUsize::new(0),
            bar_changes: AtomicU64::new(0),
            barred: watch::Sender::new(()),
            waiting: AtomicUsize::new(0),
            line: tokio::sync::Mutex::new(()),
        });
        shares.insert(user.clone(), Arc::downgrade(&share));
        share
    }

    pub fn limit(&self) -> usize {
        self.limit
    }

    /// Returns what all principals hold together.
    pub fn used(&self) -> usize {
        self.used.load(SeqCst)
    }

    /// Returns each principal that has a share, with what it holds.
    pub fn holders(&self) -> Vec<(Arc<str>, usize)> {
        // Dropping a share takes this lock, so no share is upgraded under it.
        let shares = Vec::from_iter(self.shares.lock().values().cloned());
        let live = shares.iter().filter_map(Weak::upgrade);
        live.map(|it| (it.user.clone(), it.held())).collect()
    }

    /// Returns how often a principal was refused or had to wait.
    pub fn shortages(&self) -> u64 {
        self.shortages.load(SeqCst)
    }
}

/// One principal's account in a pool: it counts what the principal holds.
#[derive(Debug)]
pub struct Share {
    pool: Arc<Pool>,
    total: Option<Arc<Share>>,
    user: Arc<str>,
    held: AtomicUsize,
    /// [`Share::bar`] adds one, and so does the drop of its result. An odd value means barred.
    bar_changes: AtomicU64,
    /// Wakes this principal's [`BarWatch`]es.
    barred: watch::Sender<()>,
    /// The number of this principal's calls that wait in [`Share::take`].
    waiting: AtomicUsize,
    /// Keeps these calls in order. Only the first one watches the pool.
    line: tokio::sync::Mutex<()>,
}

impl Share {
    pub fn pool(&self) -> &Pool {
        &self.pool
    }

    pub fn held(&self) -> usize {
        self.held.load(SeqCst)
    }

    /// Returns what counts against the limit: all that this principal holds, and half of what the
    /// others hold. It is higher if the total leaves less room.
    pub fn load(&self) -> usize {
        let held = self.held();
        let limit = self.pool.limit;
        let own = held.midpoint(self.pool.used());
        let (Some(total), Some((_, ceiling))) = (&self.total, &self.pool.total) else {
            return own;
        };
        if total.bar_changes.load(SeqCst) % 2 == 1 {
            return own.max(2 * limit);
        }
        let by_total = (limit + total.load()).saturating_sub(*ceiling);
        own.max(by_total.min(held + limit - limit / 16))
    }

    /// Denies the principal room in every pool that counts in this total, until the caller drops
    /// the [`Bar`]. Do not bar a principal twice: the first drop would end both bars.
    pub fn bar(self: Arc<Self>) -> Bar {
        self.bar_changes.fetch_add(1, SeqCst);
        self.barred.send_replace(());
        Bar(self)
    }

    /// Returns a watch for the bar that lasts now, or else for the next one.
    pub fn watch_bar(self: Arc<Self>) -> BarWatch {
        BarWatch {
            changes_at_bar: self.bar_changes.load(SeqCst) | 1,
            share: self,
        }
    }

    /// Returns true if the load is an eighth above the limit. Then small things must stop too.
    pub fn is_overdrawn(&self) -> bool {
        self.load() > self.pool.limit + self.pool.limit / 8
    }

    /// Takes `amount` ahead of the calls that wait, unless the share is overdrawn.
    pub fn overdraw(self: &Arc<Self>, amount: usize) -> Option<Held> {
        (!self.is_overdrawn()).then(|| self.force(amount))
    }

    /// Returns how much more the principal may take.
    pub fn room(&self) -> usize {
        self.pool.limit.saturating_sub(self.load())
    }

    /// Returns true if a call of this principal waits for room.
    pub fn has_waiters(&self) -> bool {
        self.waiting.load(SeqCst) > 0
    }

    /// Takes `amount` even without room. Use it for memory that exists already.
    pub fn force(self: &Arc<Self>, amount: usize) -> Held {
        let share = self.clone();
        let mut held = Held { share, amount: 0 };
        held.resize(amount);
        held
    }

    /// Takes `amount` if the principal has room, and none of its calls waits for some. Threads that
    /// call at the same moment may each take the last room.
    pub fn try_take(self: &Arc<Self>, amount: usize) -> Option<Held> {
        self.admits().then(|| self.force(amount))
    }

    fn admits(&self) -> bool {
        let admits = self.room() > 0 && !self.has_waiters();
        if !admits {
            self.pool.shortages.fetch_add(1, SeqCst);
        }
        admits
    }

    /// Waits for room, behind the principal's earlier calls, and takes `amount`. Cancel safe.
    pub async fn take(self: &Arc<Self>, amount: usize) -> Held {
        if let Some(held) = self.try_take(amount) {
            return held;
        }
        let pool = self.pool.outermost();
        let _counted = [&self.waiting, &pool.waiting].map(Counted::new);
        let _first = self.line.lock().await;
        loop {
            // `freed` is created before the check, so that it misses no notification.
            let freed = pool.freed.notified();
            if self.room() > 0 {
                return self.force(amount);
            }
            freed.await;
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let mut shares = self.pool.shares.lock();
        // A new connection of the principal may have replaced the entry.
        if shares.get(&self.user).map(Weak::strong_count) == Some(0) {
            shares.remove(&self.user);
        }
    }
}

/// Keeps a principal from taking more of a total. See [`Share::bar`].
#[derive(Debug)]
#[must_use]
pub struct Bar(Arc<Share>);

impl Drop for Bar {
    fn drop(&mut self) {
        self.0.bar_changes.fetch_add(1, SeqCst);
        self.0.pool.freed.notify_waiters();
    }
}

/// Tells a task that its principal was barred with [`Share::bar`]. It remembers that after the bar
/// has ended, so a task that runs late still learns of it.
#[derive(Clone, Debug)]
pub struct BarWatch {
    share: Arc<Share>,
    /// The value of the share's `bar_changes` while that bar lasts.
    changes_at_bar: u64,
}

impl BarWatch {
    pub fn has_begun(&self) -> bool {
        self.share.bar_changes.load(SeqCst) >= self.changes_at_bar
    }

    /// Waits until the bar has begun. Cancel safe.
    pub async fn until_begun(&self) {
        let mut barred = self.share.barred.subscribe();
        let begun = barred.wait_for(|()| self.has_begun()).await;
        begun.expect("`self` has the sender");
    }
}

/// Adds one to a counter until it is dropped.
struct Counted<'a>(&'a AtomicUsize);

impl<'a> Counted<'a> {
    fn new(counter: &'a AtomicUsize) -> Self {
        counter.fetch_add(1, SeqCst);
        Counted(counter)
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

/// A part of a pool. Dropping it gives the part back.
#[derive(Debug)]
#[must_use]
pub struct Held {
    share: Arc<Share>,
    amount: usize,
}

impl Held {
    pub fn amount(&self) -> usize {
        self.amount
    }

    /// Changes the part to `amount`, even without room.
    pub fn resize(&mut self, amount: usize) {
        let before = std::mem::replace(&mut self.amount, amount);
        if amount == before {
            return;
        }
        // The sums wrap around too, so a decrease subtracts.
        let pool = self.share.pool.outermost();
        let change = amount.wrapping_sub(before);
        for share in std::iter::once(&self.share).chain(&self.share.total) {
            share.held.fetch_add(change, SeqCst);
            share.pool.used.fetch_add(change, SeqCst);
        }
        if amount < before && pool.waiting.load(SeqCst) > 0 {
            pool.freed.notify_waiters();
        }
    }

    /// Like [`Self::resize`], but returns false instead of growing without room.
    #[must_use]
    pub fn try_resize(&mut self, amount: usize) -> bool {
        let fits = amount <= self.amount || self.share.admits();
        if fits {
            self.resize(amount);
        }
        fits
    }

    /// Returns the same bytes, which keep this part until their last slice is dropped.
    pub fn attach_to(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(HeldBytes { bytes, _held: self })
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.resize(0);
    }
}

/// Counts the small messages of one stream with few allocations. A stream frees its messages in
/// order, so one of them can carry the part for those before it.
#[derive(Debug, Default)]
pub struct Tally {
    uncounted_bytes: usize,
}

impl Tally {
    const STEP_BYTES: usize = 4 << 10;
    /// An estimate of what a queued message takes besides its bytes.
    const MESSAGE_BYTES: usize = 128;

    /// Adds a message of `bytes`. Returns the part that it must carry, if one is due.
    pub fn add(&mut self, share: &Arc<Share>, bytes: usize) -> Option<Held> {
        self.uncounted_bytes += bytes + Self::MESSAGE_BYTES;
        let is_due = self.uncounted_bytes >= Self::STEP_BYTES;
        is_due.then(|| share.force(std::mem::take(&mut self.uncounted_bytes)))
    }
}

struct HeldBytes {
    bytes: Bytes,
    _held: Held,
}

impl AsRef<[u8]> for HeldBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::pin::pin;

    #[test]
    fn each_greedy_principal_leaves_as_much_as_it_takes() {
        let pool = Pool::new(16);
        let take_all = |user: &str| {
            Vec::from_iter(std::iter::from_fn(|| pool.share(&user.into()).try_take(1)))
        };
        let taken = ["a", "b", "a", "c"].map(take_all);
        assert_eq!(taken.each_ref().map(Vec::len), [16, 8, 0, 4]);
        drop(taken);
        assert_eq!((pool.used(), pool.shares.lock().len()), (0, 0));
    }

    #[test]
    fn a_total_bounds_the_sum_and_starves_no_pool_and_no_other_principal() {
        let total = Pool::new(48);
        let pools = [(); 3].map(|()| total.inner(32, 48));
        let shares = pools.each_ref().map(|pool| pool.share(&"a".into()));
        let take_all = |it: &Arc<Share>| Vec::from_iter(std::iter::from_fn(|| it.try_take(1)));
        let mut taken = shares.each_ref().map(take_all);
        assert_eq!(taken.each_ref().map(Vec::len), [32, 16, 2]);
        assert_eq!(pools[2].share(&"b".into()).room(), 23);
        let overdraft = Vec::from_iter(std::iter::from_fn(|| shares[1].overdraw(1)));
        assert_eq!(overdraft.len(), 3);
        let mut waiting = pin!(shares[2].take(1));
        assert!(waiting.as_mut().now_or_never().is_none());
        taken[0].clear();
        assert!(waiting.now_or_never().is_some());
    }

    #[test]
    fn a_bar_stops_only_its_principal_and_its_end_wakes_the_waiters() {
        let total = Pool::new(48);
        let pool = total.inner(32, 48);
        let bar = total.share(&"a".into()).bar();
        let (barred, other) = (pool.share(&"a".into()), pool.share(&"b".into()));
        assert!(barred.overdraw(1).is_none());
        assert_eq!(other.room(), 32);
        let mut waiting = pin!(barred.take(1));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(bar);
        assert!(waiting.now_or_never().is_some());
    }

    /// Regression: a connection whose task came two seconds late missed its eviction.
    #[test]
    fn a_watch_tells_of_its_principals_bar_even_after_the_end() {
        let total = Pool::new(48);
        let share = |user: &str| total.share(&user.into());
        let (before, other) = (share("a").watch_bar(), share("b").watch_bar());
        let mut waiting = pin!(before.until_begun());
        assert!(waiting.as_mut().now_or_never().is_none());
        let bar = share("a").bar();
        let during = share("a").watch_bar();
        drop(bar);
        assert!(waiting.now_or_never().is_some() && during.has_begun());
        assert!(!other.has_begun() && !share("a").watch_bar().has_begun());
    }

    #[test]
    fn a_call_waits_only_behind_its_own_principal() {
        let pool = Pool::new(1);
        let (busy, other) = (pool.share(&"a".into()), pool.share(&"b".into()));
        let slice = busy.force(1).attach_to(vec![0; 9].into()).slice(3..);
        let mut waiting = pin!(busy.take(1));
        assert!(waiting.as_mut().now_or_never().is_none());
        assert!(other.take(1).now_or_never().is_some());
        drop(slice);
        assert!(busy.take(1).now_or_never().is_none());
        assert!(waiting.now_or_never().is_some());
        assert!(busy.try_take(1).is_some());
    }
}
