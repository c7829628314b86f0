//! Refuses callers that belong to another cluster, or have seen metadata that this cluster never
//! had or has lost. They must never act on this member's views or orders (invariant H6).
//!
//! A history point names one version of a cluster's metadata. A state contains the points that it
//! has passed through. A lineage is the history from one bootstrap of the cluster on.

use crate::api::status::{bad_request, not_leader, read_failed};
use crate::engine::Engine;
use metad_core::HistoryMismatch;
use seamlog_transport::cluster::{OtherCluster, cluster_named_in};
use seamlog_transport::meta_client::HISTORY_POINT_KEY;
use seamlog_wire::identity::HistoryPoint;
use seamlog_wire::message::Body;
use seamlog_wire::traps::{self, Trap};
use std::time::Duration;
use tonic::Status;
use tonic::metadata::MetadataMap;

/// How long a member that lags has to catch up with a new watcher.
const LAG_WAIT: Duration = Duration::from_millis(250);

/// Returns the newest point that the caller has seen, from the call's headers; `None` if it sent
/// none. Fails as a bad request if the header does not parse.
pub fn seen_by(engine: &Engine, call: &MetadataMap) -> Result<Option<HistoryPoint>, Status> {
    let Some(value) = call.get_bin(HISTORY_POINT_KEY) else {
        return Ok(None);
    };
    let seen = HistoryPoint::decode(&value.to_bytes().unwrap_or_default()).map(Some);
    seen.map_err(|why| bad_request(engine, format!("{HISTORY_POINT_KEY} does not parse: {why}")))
}

/// Refuses a call that names another cluster. Any member does so. The refusal names no leader and
/// no members, because the caller would take them for those of its own cluster.
pub fn check_cluster(engine: &Engine, call: &MetadataMap) -> Result<(), Status> {
    let theirs = cluster_named_in(call).filter(|_| !traps::active(Trap::AnyHistoryAccepted));
    let Err(OtherCluster { ours, theirs }) = engine.cluster.check(theirs) else {
        return Ok(());
    };
    let mut refusal = refuse(engine, &HistoryMismatch::Cluster { ours, theirs });
    engine.cluster.name_in(refusal.metadata_mut());
    Err(refusal)
}

fn mismatch(engine: &Engine, seen: Option<HistoryPoint>) -> Option<HistoryMismatch> {
    engine.lock().meta().check_history(&seen?).err()
}

/// Returns why the cluster's newest state does not contain `seen`, if so. Any member returns `None`
/// at once if `seen` is `None` or its own state contains it. Otherwise the leader first waits for
/// proof that it still leads, and another member fails with a redirection.
pub async fn leaders_mismatch(
    engine: &Engine,
    seen: Option<HistoryPoint>,
) -> Result<Option<HistoryMismatch>, Status> {
    if mismatch(engine, seen).is_none() {
        return Ok(None);
    }
    if !*engine.leads.borrow() {
        return Err(not_leader(engine));
    }
    let barrier = engine.log().barrier().await;
    barrier.map_err(|why| read_failed(engine, &why))?;
    Ok(mismatch(engine, seen))
}

/// Counts a bad request and returns `FailedPrecondition`. The refusal is not final: a state that
/// contains the caller's point may be restored later.
pub fn refuse(engine: &Engine, why: &HistoryMismatch) -> Status {
    engine.metrics.bad_requests.inc();
    Status::failed_precondition(why.to_string())
}

/// Refuses a call unless the state contains what the caller has seen, if it has seen anything. A
/// member that does not lead redirects the caller instead of refusing.
pub async fn check_caller(engine: &Engine, call: &MetadataMap) -> Result<(), Status> {
    let mismatch = leaders_mismatch(engine, seen_by(engine, call)?).await?;
    mismatch.map_or(Ok(()), |why| Err(refuse(engine, &why)))
}

/// Refuses a watch unless `seen` is `None`, or this member's state contains it or belongs to a
/// later lineage. A member that is behind waits up to [`LAG_WAIT`], then fails with `Unavailable`.
pub async fn check_watcher(engine: &Engine, seen: Option<HistoryPoint>) -> Result<(), Status> {
    if let Some(HistoryMismatch::Behind { theirs, .. }) = mismatch(engine, seen) {
        let mut versions = engine.hub.changes();
        let caught_up = versions.wait_for(|version| *version >= theirs);
        drop(tokio::time::timeout(LAG_WAIT, caught_up).await);
    }
    match mismatch(engine, seen) {
        None | Some(HistoryMismatch::BootstrappedAgain(_)) => Ok(()),
        Some(why @ HistoryMismatch::Behind { .. }) => Err(Status::unavailable(why.to_string())),
        Some(why) => Err(refuse(engine, &why)),
    }
}
