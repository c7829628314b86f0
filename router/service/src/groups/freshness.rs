//! Reads a group's log to its true end, although a replaced primary may report an older end.
//!
//! An acknowledged append proves the end, but it keeps an idle group from expiring. So for such a
//! group the router appends only if metad does not confirm the log's head.

use super::failure::GroupLogError;
use super::log::GroupLog;
use parking_lot::Mutex;
use router_core::group::barrier;
use seamlog_wire::SegmentId;
use seamlog_wire::admin::TopicInfo;
use seamlog_wire::traps::{self, Trap};
use std::time::Duration;
use tokio::time::Instant;

const METAD_PATIENCE: Duration = Duration::from_secs(1);
/// After a failed call the router does without metad for this long, so that few readers wait.
const METAD_PAUSE: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct Freshness {
    metad_failed_at: Mutex<Option<Instant>>,
}

impl Freshness {
    /// Applies every entry that was acknowledged before the call.
    pub async fn read_all(&self, log: &mut GroupLog) -> Result<(), GroupLogError> {
        let is_idle = log.state().membership().members().is_empty();
        if is_idle && (traps::active(Trap::StaleIdleRead) || self.metad_confirms_head(log).await?) {
            return log.refresh().await;
        }
        log.append(vec![barrier()]).await.map(drop)
    }

    async fn metad_confirms_head(&self, log: &mut GroupLog) -> Result<bool, GroupLogError> {
        let failed_at = *self.metad_failed_at.lock();
        if failed_at.is_some_and(|at| at.elapsed() < METAD_PAUSE) {
            return Ok(false);
        }
        let (session, id) = (&log.session, &log.id);
        match session.describe_log(id, METAD_PATIENCE).await {
            Ok(Some(topic)) => {
                let known = session.cluster.metadata.read().head(log.range());
                Ok(known.is_some() && known == last_segment(&topic))
            }
            Ok(None) => Err(GroupLogError::Superseded),
            Err(_) => {
                *self.metad_failed_at.lock() = Some(Instant::now());
                Ok(false)
            }
        }
    }
}

/// Returns the head, unless it has a candidate, which may commit before metad hears of the roll.
fn last_segment(log: &TopicInfo) -> Option<SegmentId> {
    let range = log.ranges.first()?;
    let head = range.head().filter(|head| head.recovery.is_none())?;
    let has_candidate = range.segments.iter().any(|it| it.prior == Some(head.id));
    (!has_candidate).then_some(SegmentId(head.id))
}
