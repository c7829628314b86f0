//! Sends the current list of metad's members to nodes, routers and clients, whose settings may not
//! name the members that were added later.

use crate::engine::Engine;
use futures::{Stream, TryStreamExt};
use seamlog_grpc::WatchUpdate;
use seamlog_wire::members::MemberAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;

/// A watch stream looks for changed members at most this often.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Formats the members as `name=host:port,name=host:port`. Returns `None` if the log keeps no list,
/// or if this member knows no leader, because its list may then be outdated.
pub fn list_for_clients(engine: &Engine) -> Option<String> {
    engine.log().leadership().borrow().leader.as_ref()?;
    Some(MemberAddr::format_list(&engine.log().members())).filter(|list| !list.is_empty())
}

/// Puts [`list_for_clients`] into the first of `updates`, and into a later one whenever the list
/// has changed. Looks at most once in [`CHECK_INTERVAL`], and adds no message itself.
///
/// A router may make no call but its watch, and must know the new members before the last old one
/// is removed.
/// Names the leader in every update.
pub fn announce_changes(
    engine: Arc<Engine>,
    updates: impl Stream<Item = Result<WatchUpdate, Status>>,
) -> impl Stream<Item = Result<WatchUpdate, Status>> {
    let mut sent = String::new();
    let mut next_check = Instant::now();
    let leadership = engine.log().leadership();
    updates.map_ok(move |mut update| {
        let known = leadership.borrow().clone();
        (update.leader, update.term) = (known.leader.unwrap_or_default(), known.term);
        if Instant::now() >= next_check {
            next_check = Instant::now() + CHECK_INTERVAL;
            if let Some(list) = list_for_clients(&engine).filter(|list| *list != sent) {
                update.members.clone_from(&list);
                sent = list;
            }
        }
        update
    })
}
