//! Refuses the nodes and routers whose release does not know the cluster's format level (ADR 28).

use crate::api::status::{bad_request, marked};
use crate::engine::Engine;
use crate::engine::releases::mismatch;
use futures::{Stream, StreamExt};
use seamlog_grpc::{ProcessRelease, Release, WatchUpdate};
use seamlog_transport::meta_client::WRONG_RELEASE_KEY;
use seamlog_wire::access::Principal;
use std::sync::Arc;
use tonic::Status;

const MAX_VERSION_BYTES: usize = 64;

/// Refuses a caller for good if its release does not know the level. Only the leader refuses one
/// that is too new, because another member may still have an older level.
pub fn check_caller(engine: &Engine, release: Option<&Release>) -> Result<(), Status> {
    let release = release.filter(|release| release.version.len() <= MAX_VERSION_BYTES);
    let release = release.ok_or_else(|| bad_request(engine, "the caller must name its release"))?;
    let leads = *engine.leads.borrow();
    let level = engine.releases.level.borrow();
    if release.knows(level.number) || (level.number < release.oldest_level && !leads) {
        return Ok(());
    }
    engine.metrics.bad_requests.inc();
    Err(marked(
        Status::permission_denied(mismatch(release, &level)),
        WRONG_RELEASE_KEY,
    ))
}

/// Keeps a node or router in the list of running releases while its stream of `updates` lives. Adds
/// the level to each update, or ends the stream as [`check_caller`] says.
pub fn track<S: Stream<Item = Result<WatchUpdate, Status>>>(
    engine: Arc<Engine>,
    watcher: Principal,
    release: Option<Release>,
    updates: S,
) -> impl Stream<Item = S::Item> {
    let name = watcher.name.to_string();
    let entry = Arc::new(ProcessRelease { name, release });
    engine.releases.add_watcher(&entry);
    updates.map(move |update| {
        let format_level = engine.releases.level.borrow().number;
        check_caller(&engine, entry.release.as_ref())?;
        Ok(WatchUpdate {
            format_level,
            ..update?
        })
    })
}
