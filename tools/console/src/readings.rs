//! Shares the cluster's answers between all open pages, and keeps them when the cluster is silent.
//!
//! A reading is the latest answer to one query. The query runs again only when a page asks for it
//! and a pause, its *rest*, is over. So ten pages cost the cluster as much as one, and no query
//! runs while no page is open.

use crate::failure::Failure;
use axum::Json;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

/// How long a request waits for a running query, before it gets the earlier answer.
const PATIENCE: Duration = Duration::from_secs(1);
/// An answer is stale once the next one is overdue by this time.
const GRACE: Duration = Duration::from_secs(5);
const REST_AFTER_FAILURE: Duration = Duration::from_secs(1);
/// The most cached readings. A new one then evicts the one that has been due for the longest time.
const MAX_READINGS: usize = 128;

/// What a query has found.
pub struct Found {
    pub value: Value,
    /// How long the query rests. A query that costs the cluster more rests longer.
    pub rest_ms: u64,
}

/// A reading as the page gets it.
#[derive(Serialize)]
pub struct Shown {
    /// `null` before the first answer, and after a refusal.
    value: Value,
    age_ms: u64,
    /// Why `value` is stale or missing.
    trouble: Option<String>,
}

struct Reading {
    value: Value,
    /// When `value` came.
    taken: Instant,
    /// When the query's rest ends.
    due: Instant,
    is_running: bool,
    /// Why the latest query has failed.
    failure: Option<String>,
}

impl Reading {
    fn empty() -> Reading {
        let now = Instant::now();
        Reading {
            value: Value::Null,
            taken: now,
            due: now,
            is_running: false,
            failure: None,
        }
    }

    /// Marks the query as running if it is due, and returns whether the caller must run it.
    fn begin(&mut self) -> bool {
        let begins = !self.is_running && Instant::now() >= self.due;
        self.is_running |= begins;
        begins
    }

    fn end(&mut self, outcome: Result<Found, Failure>) {
        let now = Instant::now();
        self.is_running = false;
        match outcome {
            Ok(Found { value, rest_ms }) => {
                (self.value, self.taken, self.failure) = (value, now, None);
                self.due = now + Duration::from_millis(rest_ms);
            }
            Err(failure) => {
                // The page must not go on showing what is deleted or forbidden.
                if failure.status.is_client_error() {
                    self.value = Value::Null;
                }
                (self.failure, self.due) = (Some(failure.text), now + REST_AFTER_FAILURE);
            }
        }
    }

    fn shown(&self) -> Shown {
        let late = (self.due.elapsed() > GRACE).then(|| "the cluster has not answered".to_owned());
        Shown {
            value: self.value.clone(),
            age_ms: self.taken.elapsed().as_millis() as u64,
            trouble: self.failure.clone().or(late),
        }
    }
}

/// The readings, by a key that names the query with its arguments.
#[derive(Default)]
pub struct Readings(Mutex<BTreeMap<String, watch::Sender<Reading>>>);

impl Readings {
    /// Returns the reading of `key` within [`PATIENCE`]. Runs `query` in a task if it is due.
    pub async fn get(
        &self,
        key: String,
        query: BoxFuture<'static, Result<Found, Failure>>,
    ) -> Json<Shown> {
        let reading = self.find_or_add(key);
        let mut changes = reading.subscribe();
        if reading.send_if_modified(Reading::begin) {
            tokio::spawn(async move {
                let outcome = query.await;
                reading.send_modify(|reading| reading.end(outcome));
            });
        }
        drop(timeout(PATIENCE, changes.wait_for(|reading| !reading.is_running)).await);
        Json(changes.borrow().shown())
    }

    /// Forgets all readings, so that the pages show the effect of an action at once.
    pub fn clear(&self) {
        self.0.lock().clear();
    }

    fn find_or_add(&self, key: String) -> watch::Sender<Reading> {
        let mut all = self.0.lock();
        if all.len() >= MAX_READINGS && !all.contains_key(&key) {
            let oldest = all.iter().min_by_key(|(_, reading)| reading.borrow().due);
            let oldest = oldest.expect("the map is full").0.clone();
            all.remove(&oldest);
        }
        let add = || watch::Sender::new(Reading::empty());
        all.entry(key).or_insert_with(add).clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};
    use tokio::time::sleep;

    async fn ask(readings: &Readings, outcome: Result<u64, Failure>) -> Shown {
        let outcome = outcome.map(|number| Found {
            value: number.into(),
            rest_ms: 500,
        });
        readings
            .get(String::new(), Box::pin(ready(outcome)))
            .await
            .0
    }

    #[tokio::test(start_paused = true)]
    async fn an_answer_serves_during_its_rest_and_outlives_a_failure_but_no_refusal() {
        let readings = Readings::default();
        assert_eq!(ask(&readings, Ok(1)).await.value, 1);
        assert_eq!(ask(&readings, Ok(2)).await.value, 1);
        sleep(GRACE).await;
        let stale = ask(&readings, Err(Failure::unavailable("down"))).await;
        assert_eq!(stale.trouble.as_deref(), Some("down"));
        assert!(stale.value == 1 && stale.age_ms >= 5_000);
        sleep(GRACE).await;
        assert!(
            ask(&readings, Err(Failure::invalid("no")))
                .await
                .value
                .is_null()
        );
        sleep(GRACE).await;
        assert_eq!(ask(&readings, Ok(3)).await.trouble, None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_hanging_query_runs_once_and_makes_its_answer_stale() {
        let readings = Readings::default();
        ask(&readings, Ok(1)).await;
        sleep(PATIENCE).await;
        let early = readings.get(String::new(), Box::pin(pending())).await.0;
        assert_eq!(early.trouble, None);
        sleep(GRACE).await;
        let late = ask(&readings, Ok(2)).await;
        assert!(late.value == 1 && late.trouble.is_some());
    }
}
