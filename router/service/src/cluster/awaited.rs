//! Tells metad which groups' logs keep clients waiting, so that it recovers them first (ADR 87).

use parking_lot::Mutex;
use seamlog_transport::meta_client::MetaClient;
use seamlog_wire::RangeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// The router reports a wait that is this old, and repeats the report at this interval.
const REPORT_AFTER: Duration = Duration::from_millis(100);
const MAX_REPORTED: usize = 4096;

#[derive(Default)]
pub struct AwaitedLogs {
    /// The number of waits for each log, and since when it has had any.
    waits: Mutex<BTreeMap<RangeId, (usize, Instant)>>,
    began: Notify,
}

/// A client waits for a log until this is dropped.
pub struct Wait {
    logs: Arc<AwaitedLogs>,
    range: RangeId,
}

impl AwaitedLogs {
    pub fn begin(self: &Arc<Self>, range: RangeId) -> Wait {
        self.waits
            .lock()
            .entry(range)
            .or_insert((0, Instant::now()))
            .0 += 1;
        self.began.notify_one();
        Wait {
            logs: self.clone(),
            range,
        }
    }

    /// Never returns.
    pub async fn report(self: Arc<Self>, metad: MetaClient) {
        loop {
            if self.waits.lock().is_empty() {
                self.began.notified().await;
            }
            sleep(REPORT_AFTER).await;
            let ranges = self.overdue();
            if !ranges.is_empty()
                && let Err(error) = metad.unreachable(&[], &ranges).await
            {
                tracing::debug!(?error, "cannot tell metad which groups wait");
            }
        }
    }

    fn overdue(&self) -> Vec<RangeId> {
        let waits = self.waits.lock();
        let old = waits
            .iter()
            .filter(|(_, (_, since))| since.elapsed() >= REPORT_AFTER);
        old.map(|(range, _)| *range).take(MAX_REPORTED).collect()
    }
}

impl Drop for Wait {
    fn drop(&mut self) {
        let mut waits = self.logs.waits.lock();
        match waits.get_mut(&self.range) {
            Some((count, _)) if *count > 1 => *count -= 1,
            _ => drop(waits.remove(&self.range)),
        }
    }
}
