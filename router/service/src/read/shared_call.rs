//! Lets all who ask metad the same question share one call, which none of them can cancel.
//!
//! One fetch can raise a question for each range of a topic. As many calls would hold up metad, and
//! metad closes a connection on which hundreds of calls are cancelled.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// The pause between two calls with the same key.
const PAUSE: Duration = Duration::from_millis(50);

/// Those who wait for the next call, by key. Each key has a task that makes its calls.
#[derive(Default)]
pub struct SharedCalls<T>(Mutex<BTreeMap<String, Vec<oneshot::Sender<T>>>>);

impl<T: Clone + Send + 'static> SharedCalls<T> {
    /// Returns the answer of a call for `key` that begins after now, so the answer is not stale.
    pub fn ask<F: Future<Output = T> + Send>(
        self: &Arc<Self>,
        key: String,
        call: impl Fn() -> F + Send + 'static,
    ) -> oneshot::Receiver<T> {
        let (asker, answer) = oneshot::channel();
        let mut waiting = self.0.lock();
        if !waiting.contains_key(&key) {
            let calls = self.clone();
            let key = key.clone();
            seamlog_work::spawn(async move {
                while let Some(askers) = calls.take_askers(&key) {
                    let answer = call().await;
                    for asker in askers {
                        let _ = asker.send(answer.clone());
                    }
                    tokio::time::sleep(PAUSE).await;
                }
            });
        }
        waiting.entry(key).or_default().push(asker);
        answer
    }

    /// Returns `None` if nobody waits, and forgets the key then.
    fn take_askers(&self, key: &str) -> Option<Vec<oneshot::Sender<T>>> {
        let mut waiting = self.0.lock();
        let askers = std::mem::take(waiting.get_mut(key)?);
        if askers.is_empty() {
            waiting.remove(key);
            return None;
        }
        Some(askers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

    #[tokio::test]
    async fn a_crowd_shares_one_call_and_a_later_asker_gets_the_next() {
        static CALLS: AtomicU32 = AtomicU32::new(0);
        let calls = Arc::<SharedCalls<u32>>::default();
        let ask = || calls.ask("t".to_owned(), || async { CALLS.fetch_add(1, Relaxed) });
        drop(ask());
        for answer in [(); 300].map(|()| ask()) {
            assert_eq!(answer.await, Ok(0));
        }
        assert_eq!(ask().await, Ok(1));
    }
}
