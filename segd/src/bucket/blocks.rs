//! The blocks of objects that the node keeps in memory for all its readers, within one limit.
//!
//! A block outlives the tail that asked for it, because a Kafka client's next fetch may open
//! another. Half of the memory is for blocks that were read ahead and that nobody has used yet.

use super::{ObjectError, Remote};
use bytes::Bytes;
use parking_lot::Mutex;
use seamlog_wire::bucket::ObjectName;
use seamlog_wire::identity::ClusterId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The size of a block, and so of one get. An object's last block is shorter.
pub const BLOCK_BYTES: u64 = 1 << 20;
/// A block counts as at least this size, which bounds their number.
const LEAST_BYTES: u64 = 64 << 10;

/// One block of one object.
#[derive(Clone, Copy)]
pub struct BlockOf {
    pub cluster: ClusterId,
    pub name: ObjectName,
    /// The size of the object.
    pub bytes: u64,
    pub number: u64,
}

impl BlockOf {
    fn key(&self) -> Key {
        (self.name, self.number)
    }

    fn range(&self) -> std::ops::Range<u64> {
        let start = self.number * BLOCK_BYTES;
        start..self.bytes.min(start + BLOCK_BYTES)
    }

    fn cost(&self) -> u64 {
        (self.range().end - self.range().start).max(LEAST_BYTES)
    }
}

type Key = (ObjectName, u64);
type Arrival = watch::Receiver<Option<Result<Bytes, ObjectError>>>;

struct Entry {
    arrival: Arrival,
    cost: u64,
    used_at: Instant,
    /// Set until the first use of a block that was read ahead: how much its reader had read.
    streak_bytes: Option<u64>,
}

#[derive(Default)]
struct State {
    entries: BTreeMap<Key, Entry>,
    bytes: u64,
    /// The part of `bytes` that was read ahead, and not used yet.
    ahead_bytes: u64,
}

impl State {
    fn remove(&mut self, key: &Key) {
        if let Some(entry) = self.entries.remove(key) {
            self.bytes -= entry.cost;
            self.ahead_bytes -= entry.streak_bytes.map_or(0, |_| entry.cost);
        }
    }

    /// Removes used blocks, the oldest first, until `bytes` are left.
    fn shrink_to(&mut self, bytes: u64) {
        while self.bytes > bytes {
            let used = self
                .entries
                .iter()
                .filter(|(_, it)| it.streak_bytes.is_none());
            let Some((&key, _)) = used.min_by_key(|(_, it)| it.used_at) else {
                return;
            };
            self.remove(&key);
        }
    }
}

pub struct Blocks {
    remote: Remote,
    limit_bytes: u64,
    /// A block goes after this time without a use.
    idle: Duration,
    state: Mutex<State>,
}

impl Blocks {
    pub fn new(remote: Remote, limit_bytes: u64, idle: Duration) -> Arc<Blocks> {
        Arc::new(Blocks {
            remote,
            limit_bytes,
            idle,
            state: Mutex::default(),
        })
    }

    /// Starts to get a block that a reader needs, unless it is known. If the block was read ahead,
    /// returns how much that reader had read, so that the next tail goes on at its pace.
    pub fn request(
        self: &Arc<Self>,
        block: BlockOf,
    ) -> (
        impl Future<Output = Result<Bytes, ObjectError>> + use<>,
        u64,
    ) {
        let state = &mut *self.state.lock();
        if !state.entries.contains_key(&block.key()) {
            self.load(state, block, None);
        }
        let entry = state
            .entries
            .get_mut(&block.key())
            .expect("it is known by now");
        let unused_for = std::mem::replace(&mut entry.used_at, Instant::now()).elapsed();
        let streak_bytes = entry.streak_bytes.take();
        state.ahead_bytes -= streak_bytes.map_or(0, |_| entry.cost);
        let mut arrival = entry.arrival.clone();
        let arrived = async move {
            let outcome = arrival
                .wait_for(Option::is_some)
                .await
                .ok()
                .and_then(|it| it.clone());
            outcome
                .unwrap_or_else(|| Err(ObjectError::Unreachable("the node is stopping".to_owned())))
        };
        (arrived, self.faded(streak_bytes.unwrap_or(0), unused_for))
    }

    /// Returns how much of a reader's streak still counts after a `pause`.
    pub fn faded(&self, streak_bytes: u64, pause: Duration) -> u64 {
        fade(streak_bytes, pause, self.idle)
    }

    /// Starts to get those of `blocks` that are not known, in order and while there is room.
    pub fn read_ahead(self: &Arc<Self>, blocks: impl Iterator<Item = BlockOf>, streak_bytes: u64) {
        let state = &mut *self.state.lock();
        for block in blocks {
            if state.entries.contains_key(&block.key()) {
                continue;
            }
            if state.ahead_bytes + block.cost() > self.limit_bytes / 2 {
                return;
            }
            self.load(state, block, Some(streak_bytes));
        }
    }

    fn load(self: &Arc<Self>, state: &mut State, block: BlockOf, streak_bytes: Option<u64>) {
        let ((sender, arrival), cost) = (watch::channel(None), block.cost());
        state.shrink_to(self.limit_bytes.saturating_sub(cost));
        state.bytes += cost;
        state.ahead_bytes += streak_bytes.map_or(0, |_| cost);
        let entry = Entry {
            arrival,
            cost,
            used_at: Instant::now(),
            streak_bytes,
        };
        state.entries.insert(block.key(), entry);
        let blocks = Arc::clone(self);
        seamlog_work::spawn(async move {
            let path = block.name.path(block.cluster);
            let outcome = tokio::select! {
                biased;
                () = sender.closed() => return,
                outcome = blocks.remote.get_front(&path, block.range()) => outcome,
            };
            if outcome.is_err() {
                blocks.state.lock().remove(&block.key());
            }
            sender.send_replace(Some(outcome));
        });
    }

    /// Forgets the blocks of an object. The bucket may give better bytes the next time.
    pub fn forget(&self, name: ObjectName) {
        let mut state = self.state.lock();
        let keys = state.entries.range((name, 0)..=(name, u64::MAX));
        for key in Vec::from_iter(keys.map(|(key, _)| *key)) {
            state.remove(&key);
        }
    }

    /// Frees idle blocks. Never returns.
    pub async fn keep_trimmed(&self) {
        loop {
            tokio::time::sleep((self.idle / 4).max(Duration::from_millis(10))).await;
            let mut state = self.state.lock();
            let idle = state
                .entries
                .iter()
                .filter(|(_, it)| it.used_at.elapsed() >= self.idle);
            for key in Vec::from_iter(idle.map(|(key, _)| *key)) {
                state.remove(&key);
            }
            self.remote
                .metrics
                .bucket_cache_bytes
                .set(state.bytes as i64);
        }
    }
}

/// Shrinks a reader's read-ahead so that it converges on what the reader takes in a quarter of
/// `idle`. A block much further ahead would be evicted before its use, and the node would get it
/// again.
fn fade(streak_bytes: u64, pause: Duration, idle: Duration) -> u64 {
    let horizon = idle / 4;
    (streak_bytes as f64 * horizon.div_duration_f64(horizon + pause)) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Regression: the node fetched 32 blocks ahead of a slow reader, and dropped most as idle.
    #[test]
    fn a_streak_settles_at_the_pace_of_its_reader() {
        let settled = |pause_ms| {
            let pause = Duration::from_millis(pause_ms);
            let idle = Duration::from_secs(10);
            let read = |streak, _| fade(streak, pause, idle) + BLOCK_BYTES;
            (0..200).fold(32 * BLOCK_BYTES, read) / BLOCK_BYTES
        };
        assert_eq!([60_000, 1_000].map(settled), [1, 3]);
        assert!(settled(20) > 32);
    }
}
