//! Passes each entry for the transaction log (the topic `seam.txn`) to the task of its range in
//! that log, and starts the task if needed.
//!
//! Any router may coordinate any range. Kafka clients are sent to one router for each range, which
//! also keeps the range's task running, so that timeouts fire without a request. A router without a
//! Kafka listener knows no other routers, and keeps the tasks of all ranges running.

use super::log;
use super::task::{Ask, Gauges, Inspect, Job, Task};
use crate::groups::coordination::Groups;
use crate::process::error::unavailable;
use crate::session::handle::Session;
use crate::state_log::STEP_LIMIT;
use parking_lot::Mutex;
use router_core::txn::{Answer, Entry, LOG_RANGES, Transactions};
use seamlog_transport::clock::unix_ms;
use seamlog_wire::admin::request::AlterTopic;
use seamlog_wire::{ErrorCode, RangeId, Tick, WireError};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

/// The most entries that wait for one range's task. Clients repeat further requests.
const INBOX_JOBS: usize = 4096;
const RESTART_PAUSE: Duration = Duration::from_millis(100);
/// The shortest time between two warnings, and between two requests for more copies of the log.
const RARELY: Duration = Duration::from_secs(10);
const ADOPT_EVERY: Duration = Duration::from_secs(1);

pub struct TxnCoordinator {
    /// The router's own session, because a transaction outlives its client.
    pub(super) own: Session,
    inboxes: Mutex<BTreeMap<RangeId, mpsc::Sender<Job>>>,
    pub(super) groups: Arc<Groups>,
    gauges: Gauges,
    warned_at: Mutex<Option<Instant>>,
    raised_at: Mutex<Option<Instant>>,
}

/// Returns true at most once in [`RARELY`].
fn is_time(last: &Mutex<Option<Instant>>) -> bool {
    let mut last = last.lock();
    let is_time = last.is_none_or(|at| at.elapsed() >= RARELY);
    if is_time {
        *last = Some(Instant::now());
    }
    is_time
}

fn slow_log() -> WireError {
    unavailable("the log of transactions is slow; see `seam status`")
}

/// Wraps `read` for a range's task, and returns the receiver of its result.
fn inspection<T: Send + 'static>(
    read: impl FnOnce(&Transactions) -> T + Send + 'static,
) -> (Inspect, oneshot::Receiver<T>) {
    let (sender, found) = oneshot::channel();
    (Box::new(|state| drop(sender.send(read(state)))), found)
}

impl TxnCoordinator {
    pub(crate) fn new(own: Session, groups: Arc<Groups>) -> Arc<Self> {
        Arc::new(TxnCoordinator {
            own,
            inboxes: Mutex::default(),
            groups,
            gauges: Gauges::default(),
            warned_at: Mutex::default(),
            raised_at: Mutex::default(),
        })
    }

    pub(crate) fn refresh_gauges(&self) {
        let all = self.gauges.lock();
        let oldest_ms = all.values().filter_map(|it| it.oldest_ms).min();
        let age_ms = oldest_ms.map_or(0, |ms| (unix_ms() as i64).saturating_sub(ms).max(0));
        let metrics = &self.own.cluster.process.metrics;
        metrics.oldest_transaction_seconds.set(age_ms / 1_000);
        let fullest = all.values().map(|it| it.commits_used_percent).max();
        metrics
            .commit_memory_percent
            .set(fullest.unwrap_or(0).into());
    }

    /// Returns the indices of the ranges whose timeouts this router must fire.
    pub(super) fn led_indices(&self) -> Vec<u32> {
        let has_listener = self.own.cluster.brokers.is_some();
        let brokers = has_listener.then(|| self.own.brokers());
        let leads = |range| match &brokers {
            Some(brokers) => brokers.leader(range, None) == brokers.own().id,
            None => true,
        };
        Vec::from_iter((0..LOG_RANGES).filter(|it| log::find(&self.own, *it).is_ok_and(leads)))
    }

    /// Keeps the tasks of the ranges in `led_indices` running, and closes idle logs of groups.
    /// Never returns.
    pub(crate) async fn adopt(self: Arc<Self>) {
        if let Some(list) = &self.own.cluster.brokers {
            list.until_settled().await;
        }
        loop {
            for index in self.led_indices() {
                // A full inbox keeps its task running too.
                let _ = log::find(&self.own, index).and_then(|range| self.send(range, Job::Stay));
            }
            // The router's reports to metad carry the gauge `commit_memory_percent`.
            self.refresh_gauges();
            sleep(ADOPT_EVERY).await;
        }
    }

    /// Appends `entry`, and returns its answer once the router may give that. The entry may apply
    /// after an error or a cancellation.
    pub(super) async fn submit(
        self: &Arc<Self>,
        index: u32,
        entry: Entry,
        connected: Option<Tick>,
        inspect: Option<Inspect>,
    ) -> Result<Answer, WireError> {
        let range = log::ensure(&self.own, index).await?;
        let (reply, answer) = oneshot::channel();
        let ask = Ask {
            entry,
            connected,
            inspect,
            reply,
        };
        self.send(range, Job::Ask(Box::new(ask)))?;
        answer.await.map_err(|_| {
            let detail = "the log of transactions does not answer; see `seam status`";
            WireError::unknown(ErrorCode::Unavailable, detail)
        })
    }

    /// Returns what `read` finds in the state of a range, as of some moment during the call.
    pub(super) async fn look<T: Send + 'static>(
        self: &Arc<Self>,
        index: u32,
        read: impl FnOnce(&Transactions) -> T + Send + 'static,
    ) -> Result<T, WireError> {
        let (inspect, found) = inspection(read);
        let probe = timeout(
            STEP_LIMIT,
            self.submit(index, Entry::Probe, None, Some(inspect)),
        );
        probe.await.map_err(|_| slow_log())??;
        Ok(found.await.expect("the task inspects before it answers"))
    }

    /// Like [`Self::look`], but appends nothing. So the state may be an earlier one.
    pub(super) async fn peek<T: Send + 'static>(
        self: &Arc<Self>,
        index: u32,
        read: impl FnOnce(&Transactions) -> T + Send + 'static,
    ) -> Result<T, WireError> {
        let (inspect, found) = inspection(read);
        self.send(log::find(&self.own, index)?, Job::Peek(inspect))?;
        let found = timeout(STEP_LIMIT, found).await.ok();
        found.and_then(Result::ok).ok_or_else(slow_log)
    }

    fn send(self: &Arc<Self>, range: RangeId, job: Job) -> Result<(), WireError> {
        let mut inboxes = self.inboxes.lock();
        let inbox = inboxes.entry(range).or_insert_with(|| {
            let (sender, inbox) = mpsc::channel(INBOX_JOBS);
            seamlog_work::spawn(self.clone().serve(range, inbox));
            sender
        });
        inbox.try_send(job).map_err(|_| {
            let detail = "too many requests wait for the log of transactions; try again";
            WireError::retry(ErrorCode::Overloaded, detail)
        })
    }

    /// Runs the task of `range`, and restarts it from the log after a failure.
    async fn serve(self: Arc<Self>, range: RangeId, mut inbox: mpsc::Receiver<Job>) {
        loop {
            let running = Task::run(&self.own, range, &mut inbox, &self.gauges);
            let end = self.own.stop().run_until_cancelled(running).await;
            self.gauges.lock().remove(&range);
            let is_over = end.is_none() || self.own.cluster.metadata.read().deleted(range);
            if let (Some(Err(error)), false) = (end, is_over) {
                self.warn("cannot coordinate transactions", &error);
                sleep(RESTART_PAUSE).await;
                continue;
            }
            // Senders hold this lock, so no job arrives between the check and the removal.
            let mut inboxes = self.inboxes.lock();
            if is_over || inbox.is_empty() {
                inboxes.remove(&range);
                return;
            }
        }
    }

    /// Asks metad in the background for more copies of the log.
    pub(super) fn raise_copies(self: &Arc<Self>, request: AlterTopic) {
        if is_time(&self.raised_at) {
            let coordinator = self.clone();
            seamlog_work::spawn(async move {
                if let Err(error) = coordinator.own.call_metad(request, STEP_LIMIT).await {
                    coordinator.warn("cannot give the log of transactions more copies", &error);
                }
            });
        }
    }

    pub(super) fn warn(&self, what: &str, error: &WireError) {
        if is_time(&self.warned_at) {
            tracing::warn!(%error, "{what}");
        }
    }
}
